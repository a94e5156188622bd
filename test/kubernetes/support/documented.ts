// The code blocks of docs/deployment that the scenarios run.
import { codeIn } from '../../support/documented.ts'

export const documented = {
  service: codeIn('deployment/production.md'),
  oneOffTask: codeIn('deployment/kubernetes.md#One-off tasks'),
  dockerfile: codeIn('deployment/docker.md', 'dockerfile'),
  manifests: codeIn('deployment/kubernetes.md', 'yaml'),
}

/** Returns the arguments of each Dockerfile line with this instruction, such as `ENV`. */
export function instructions(name: string): string[] {
  return [...documented.dockerfile.matchAll(new RegExp(`^${name} (.*)$`, 'gm'))].map(([, rest = '']) => rest)
}
