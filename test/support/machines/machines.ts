// Machines with IPv4 and IPv6, each a network namespace with one process that can host many members. Their hostnames
// are `machine-1` and so on. Each machine has its own /etc/hosts, with these hostnames, with `both.test` (A and AAAA
// records), `ipv4.test` and `ipv6.test` for all machines, and with `machine-1.ipv6.test` and so on. Needs root.
import { type ChildProcess, spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { temporaryFolder } from '../folders.ts'
import { Network, type Place } from '../netns.ts'
import { runOrFail } from '../run.ts'
import { until } from '../until.ts'
import type { Commands } from './machine-child.ts'

const PROGRAM = join(import.meta.dirname, 'machine-child.ts')

export interface MachineSetup {
  /** The addresses that the names list for this machine. They're on `eth0`, which leads to the other machines. */
  readonly ipv4?: string | undefined
  readonly ipv6?: string | undefined
  /** The prefix length of `ipv4`. Default: 24. */
  readonly ipv4PrefixLength?: number
  /** Whether the machine resolves its own hostname to 127.0.1.1, as Debian does. */
  readonly hasLoopbackName?: boolean
  /** Shell commands that change the machine afterwards. */
  readonly commands?: readonly string[]
}

export interface Machine extends MachineSetup {
  readonly name: string
  /** Stops the machine's process until the result is disposed. */
  freeze(): Disposable
  ask<Name extends keyof Commands>(
    command: Name,
    ...args: Parameters<Commands[Name]>
  ): Promise<Awaited<ReturnType<Commands[Name]>>>
}

export interface Machines extends AsyncDisposable {
  readonly all: readonly Machine[]
}

export async function startMachines(setups: readonly MachineSetup[]): Promise<Machines> {
  await using cleanup = new AsyncDisposableStack()

  const folder = temporaryFolder('hosts')
  cleanup.defer(folder.remove)

  const network = await Network.make(setups.length)
  cleanup.defer(() => network.remove())

  const start = async (setup: MachineSetup, index: number): Promise<Machine> => {
    const place = network.places[index]!
    await configure(place, setup)

    const name = nameOf(index)
    const hostsPath = join(folder.path, name)
    writeFileSync(hostsPath, hostsFile(setups, index))

    const child = spawnMachine(place, name, hostsPath)
    cleanup.defer(() => void child.kill('SIGKILL'))
    await untilRunning(child)
    return { ...setup, name, ask: askerOf(child), freeze: () => freeze(child) }
  }
  const all = await Promise.all(setups.map(start))

  const kept = cleanup.move()
  return { all, [Symbol.asyncDispose]: () => kept.disposeAsync() }
}

function nameOf(index: number): string {
  return `machine-${index + 1}`
}

function hostsFile(setups: readonly MachineSetup[], ownIndex: number): string {
  const lines = ['127.0.0.1 localhost', '::1 localhost']
  for (const [index, { ipv4, ipv6, hasLoopbackName }] of setups.entries()) {
    if (ipv4 !== undefined) lines.push(`${ipv4} both.test`, `${ipv4} ipv4.test`)
    if (ipv6 !== undefined) lines.push(`${ipv6} both.test`, `${ipv6} ipv6.test ${nameOf(index)}.ipv6.test`)

    const addresses = hasLoopbackName && index === ownIndex ? ['127.0.1.1'] : [ipv4, ipv6]
    for (const address of addresses) {
      if (address !== undefined) lines.push(`${address} ${nameOf(index)}`)
    }
  }
  return `${lines.join('\n')}\n`
}

async function configure({ prefix }: Place, setup: MachineSetup): Promise<void> {
  const { ipv4, ipv6, ipv4PrefixLength = 24, commands = [] } = setup
  const [program = '', ...args] = prefix
  const shell = (script: string) => runOrFail(program, [...args, 'sh', '-ec', script], '/')

  const steps = ['ip -4 address flush dev eth0']
  if (ipv4 !== undefined) steps.push(`ip address add ${ipv4}/${ipv4PrefixLength} dev eth0`)
  if (ipv6 !== undefined) steps.push(`ip address add ${ipv6}/64 dev eth0 nodad`)
  await shell([...steps, ...commands].join('\n'))

  // IPv6 can't look for neighbors until the link has its link-local address.
  await until('IPv6 is up', () => shell('ip -6 address show dev eth0 scope link -tentative'))

  // Node.js doesn't list an interface until it has a carrier.
  await until('all links have a carrier', async () => !(await shell('ip link show up')).includes('NO-CARRIER'))
}

/** `ip netns exec` gives the process mounts of its own, so nobody else sees this /etc/hosts. */
function spawnMachine({ prefix }: Place, hostname: string, hostsPath: string): ChildProcess {
  const [program = '', ...args] = prefix
  const script = 'hostname "$1" && mount --bind "$2" /etc/hosts && exec "$3" "$4"'
  const command = ['sh', '-c', script, 'sh', hostname, hostsPath, process.execPath, PROGRAM]
  return spawn(program, [...args, 'unshare', '--uts', ...command], {
    env: { ...process.env, RESOLV_MULTI: 'on' }, // or else the resolver can return only a name's first line
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  })
}

function untilRunning(child: ChildProcess): Promise<unknown> {
  return new Promise((resolve, reject) => {
    child.once('message', resolve)
    child.once('exit', (code) => reject(new Error(`the machine's process didn't start, and has exited with ${code}`)))
  })
}

function freeze(child: ChildProcess): Disposable {
  child.kill('SIGSTOP')
  return { [Symbol.dispose]: () => child.kill('SIGCONT') }
}

function askerOf(child: ChildProcess): Machine['ask'] {
  const calls: PromiseWithResolvers<never>[] = []
  child.on('message', ({ id, result }: { id: number; result: never }) => calls[id]?.resolve(result))
  child.on('exit', (code) => {
    for (const { reject } of calls) reject(new Error(`the machine's process has exited with ${code}`))
  })

  return (command, ...args) => {
    const call = Promise.withResolvers<never>()
    child.send({ id: calls.push(call) - 1, command, args }, (error) => {
      if (error !== null) call.reject(error)
    })
    return call.promise
  }
}
