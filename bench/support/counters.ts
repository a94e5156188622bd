// Reads what a cluster has used so far: the traffic of its network namespace from iptables, and processor time, memory
// and wake-ups from /proc. Works in the same way for all kinds of members.
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import type { Place } from '../../test/support/netns.ts'

/** The sums over all members since the start of the cluster. */
export interface Counts {
  readonly atMs: number
  readonly udpPackets: number
  /** Includes the headers of IP and UDP. */
  readonly udpBytes: number
  /** The number of connections that were opened. */
  readonly tcpStreams: number
  readonly tcpPackets: number
  /** Includes the headers of IP and TCP. */
  readonly tcpBytes: number
  readonly cpuMs: number
  /** How often a thread has waited for something and was woken (voluntary context switches). */
  readonly wakeUps: number
  readonly residentBytes: number
}

const NS_PER_MS = 1_000_000
const PAGE_BYTES = 4096

/** Starts counting the packets that are sent in the namespace. */
export function countTraffic({ prefix }: Place): void {
  for (const protocol of ['udp', 'tcp']) runAt(prefix, ['iptables', '-w', '-A', 'OUTPUT', '-p', protocol])
}

export function readCounts({ prefix }: Place, pids: readonly number[]): Counts {
  const table = runAt(prefix, ['iptables', '-w', '-L', 'OUTPUT', '-v', '-x', '-n'])
  const [udpPackets, udpBytes] = countsOf(table, 'udp|17')
  const [tcpPackets, tcpBytes] = countsOf(table, 'tcp|6')
  const tcpStreams = activeOpens(runAt(prefix, ['cat', '/proc/net/snmp']))
  const atMs = performance.now()
  const cpuMs = readCpuMs(pids)
  let wakeUps = 0
  let residentBytes = 0
  for (const pid of pids) {
    // The fields after the name of the program, which is in brackets. rss is the 22nd of them.
    const fields = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').at(-1)?.split(' ') ?? []
    residentBytes += Number(fields[21]) * PAGE_BYTES
    for (const thread of readdirSync(`/proc/${pid}/task`)) {
      const status = readFileSync(`/proc/${pid}/task/${thread}/status`, 'latin1')
      wakeUps += Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(status)?.[1])
    }
  }
  return { atMs, udpPackets, udpBytes, tcpStreams, tcpPackets, tcpBytes, cpuMs, wakeUps, residentBytes }
}

/**
 * Returns the processor time that the current threads of these processes have used in total. /proc/<pid>/stat would
 * round down to ticks of 10 ms, and a Go member needs only a few ticks to join. So we read schedstat instead.
 */
export function readCpuMs(pids: readonly number[]): number {
  let cpuNs = 0
  for (const pid of pids) {
    for (const thread of readdirSync(`/proc/${pid}/task`)) {
      const [runningNs] = readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'latin1').split(' ')
      cpuNs += Number(runningNs)
    }
  }
  return cpuNs / NS_PER_MS
}

/**
 * Returns the counts of a rule.
 * @param protocol the name and the number of the protocol, because versions of iptables print one or the other
 */
function countsOf(table: string, protocol: string): readonly [packets: number, bytes: number] {
  const line = new RegExp(`^\\s*(\\d+)\\s+(\\d+)\\s+(?:${protocol})\\s`, 'm').exec(table)
  if (line === null) throw new Error(`no iptables rule for ${protocol}:\n${table}`)
  return [Number(line[1]), Number(line[2])]
}

/**
 * Returns the number of TCP connections that were opened. Two lines begin with `Tcp:`, one with names and one with
 * values.
 */
function activeOpens(snmp: string): number {
  const [names = '', values = ''] = snmp.split('\n').filter((line) => line.startsWith('Tcp:'))
  return Number(values.split(' ')[names.split(' ').indexOf('ActiveOpens')])
}

function runAt(prefix: readonly string[], command: readonly string[]): string {
  const [file, ...args] = [...prefix, ...command] as [string, ...string[]]
  return execFileSync(file, args, { encoding: 'utf8', timeout: 20_000 })
}
