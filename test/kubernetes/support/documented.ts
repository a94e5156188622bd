// The code blocks of docs/deploy.md that the scenarios run.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'

const page = readFileSync(new URL('../../../docs/deploy.md', import.meta.url), 'utf8')

export const documented = {
  service: firstBlock('## A complete service', 'ts'),
  oneOffTask: firstBlock('### One-off tasks', 'ts'),
  dockerfile: firstBlock('## Docker', 'dockerfile'),
  manifests: firstBlock('## Kubernetes', 'yaml'),
}

/** Returns the arguments of each Dockerfile line with this instruction, such as `ENV`. */
export function instructions(name: string): string[] {
  return [...documented.dockerfile.matchAll(new RegExp(`^${name} (.*)$`, 'gm'))].map(([, rest = '']) => rest)
}

function firstBlock(heading: string, language: string): string {
  const section = page.split(`\n${heading}\n`)[1]?.split('\n## ')[0] ?? ''
  const block = new RegExp(`^\`\`\`${language}\\b.*\n([^]*?)^\`\`\`$`, 'm').exec(section)?.[1]
  return block ?? assert.fail(`docs/deploy.md has no ${language} block under "${heading}"`)
}
