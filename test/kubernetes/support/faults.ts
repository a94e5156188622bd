// Faults that a scenario can cause outside its own Kubernetes namespace.
import assert from 'node:assert/strict'
import { Resolver } from 'node:dns/promises'
import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { DNS_IP, execute, kubectl, type Pod } from './kubectl.ts'

/** Waits until DNS no longer serves what it has cached so far. */
export function dnsCacheExpiry(): Promise<void> {
  return sleep(32_000)
}

/** Resolves a Service's name, so that DNS keeps giving the current answer for 30 s, even if that's "no such name". */
export async function cacheInDns(service: string, namespace: string): Promise<string[]> {
  const resolver = new Resolver()
  resolver.setServers([DNS_IP])
  return resolver.resolve4(`${service}.${namespace}.svc.cluster.local`)
}

/** Runs `work` while the cluster has no DNS server. */
export async function withoutDns<T>(work: () => Promise<T>): Promise<T> {
  try {
    await kubectl('kube-system', 'scale deployment/coredns --replicas 0')
    await kubectl('kube-system', 'wait pods --selector app=coredns --for delete --timeout 60s')
    return await work()
  } finally {
    await kubectl('kube-system', 'scale deployment/coredns --replicas 1')
    await kubectl('kube-system', 'rollout status deployment/coredns --timeout 120s')
  }
}

/** Runs `work` while all packets between one pod and the others are dropped. The kubelet still reaches every pod. */
export async function partitioned<T>(isolated: Pod, others: readonly Pod[], work: () => Promise<T>): Promise<T> {
  const addresses = others.map(({ ip }) => ip).join(',')
  // In the table `raw`, because kube-proxy keeps its own rules at the top of FORWARD.
  const rules = [`-s ${isolated.ip} -d ${addresses}`, `-s ${addresses} -d ${isolated.ip}`]
  try {
    for (const rule of rules) await execute(`iptables --wait -t raw -A PREROUTING ${rule} -j DROP`)
    return await work()
  } finally {
    await execute('iptables --wait -t raw -F PREROUTING')
  }
}

/**
 * Runs `work` while no other pod can reach these on the member port, or be reached by them. That's what new pods see
 * until a network policy has been applied to them. This cluster has no policy controller, so it's done by hand.
 */
export async function closedToNewPods<T>(pods: readonly Pod[], work: () => Promise<T>): Promise<T> {
  const addresses = pods.map(({ ip }) => ip).join(',')
  const rules = ['tcp', 'udp'].flatMap((protocol) =>
    ['-s', '-d'].map((side) => `${side} ${addresses} -p ${protocol} --dport 7946 -j DROP`),
  )
  try {
    for (const rule of [`-s ${addresses} -d ${addresses} -j ACCEPT`, ...rules])
      await execute(`iptables --wait -t raw -A PREROUTING ${rule}`)
    return await work()
  } finally {
    await execute('iptables --wait -t raw -F PREROUTING')
  }
}

/** Returns the id of a pod's Node.js process. `/proc` lists only the processes of the cluster. */
export function pidOf({ name }: Pod): number {
  const isService = (pid: string): boolean => {
    try {
      const read = (file: string): string[] => readFileSync(`/proc/${pid}/${file}`, 'utf8').split('\0')
      return read('cmdline')[0] === 'node' && read('environ').includes(`HOSTNAME=${name}`)
    } catch {
      return false // not a process, or it has just exited
    }
  }
  return Number(readdirSync('/proc').find(isService) ?? assert.fail(`the pod ${name} has no process`))
}
