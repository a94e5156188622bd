// A network of Linux namespaces, one for each member, connected by a bridge. iptables drops packets at the receiver,
// because the sender would see an error if they were dropped there. Needs root.
import { execFile, spawnSync } from 'node:child_process'
import { promisify } from 'node:util'

const run = promisify(execFile)

/** The namespace of one member. */
export interface Place {
  readonly host: string
  /** A command that runs the command after it in the namespace. */
  readonly prefix: readonly string[]
}

export interface Drop {
  /** The receivers. */
  readonly at: readonly Place[]
  /** The senders. Default: all. */
  readonly from?: readonly Place[]
  /** Default: both. */
  readonly protocol?: 'udp' | 'tcp'
  /** Default: 1. */
  readonly lossRatio?: number
}

/** Returns why this machine cannot create such a network, or `undefined` if it can. */
export async function lacksNamespaces(): Promise<string | undefined> {
  for (const tool of ['ip', 'iptables']) {
    if (spawnSync(tool, ['-V']).error !== undefined) return `no \`${tool}\` on the PATH`
  }
  try {
    const network = await Network.make(1)
    await network.drop({ at: network.places, protocol: 'udp', lossRatio: 0.5 }).finally(() => network.remove())
    return undefined
  } catch (error) {
    return `network namespaces cannot be created: ${(error as Error).message}`
  }
}

let made = 0

export class Network {
  readonly places: readonly Place[]
  readonly #names: readonly string[]
  readonly #removeNow = (): void => {
    for (const name of this.#names) spawnSync('ip', ['netns', 'delete', name])
  }

  private constructor(names: readonly string[], places: readonly Place[]) {
    this.#names = names
    this.places = places
    process.on('exit', this.#removeNow)
  }

  /** Creates a network of at most 250 places, with addresses from 10.77.0.1. */
  static async make(count: number): Promise<Network> {
    const stem = `rc-${process.pid}-${++made}`
    const hub = `${stem}-hub`
    const names = Array.from({ length: count }, (_, index) => `${stem}-${index + 1}`)
    const places = names.map((name, index) => ({
      host: `10.77.0.${index + 1}`,
      prefix: ['ip', 'netns', 'exec', name],
    }))
    const network = new Network([hub, ...names], places)
    try {
      for (const name of [hub, ...names]) await run('ip', ['netns', 'add', name])
      const ip = (name: string, command: string) => run('ip', ['-n', name, ...command.split(' ')])
      await ip(hub, 'link add hub type bridge')
      await ip(hub, 'link set hub up')
      for (const [index, name] of names.entries()) {
        await ip(hub, `link add port${index} type veth peer name eth0 netns ${name}`)
        await ip(hub, `link set port${index} master hub up`)
        await ip(name, 'link set lo up')
        await ip(name, `address add ${places[index]?.host}/24 broadcast + dev eth0`)
        await ip(name, 'link set eth0 up')
      }
      return network
    } catch (error) {
      await network.remove()
      throw error
    }
  }

  /** Starts to drop packets. Earlier drops stay in force. */
  async drop({ at, from, protocol, lossRatio }: Drop): Promise<void> {
    const rule = ['-A', 'INPUT', '-i', 'eth0']
    if (protocol !== undefined) rule.push('-p', protocol)
    if (from !== undefined) rule.push('-s', from.map(({ host }) => host).join(','))
    if (lossRatio !== undefined) rule.push('-m', 'statistic', '--mode', 'random', '--probability', `${lossRatio}`)
    await Promise.all(at.map((place) => iptables(place, [...rule, '-j', 'DROP'])))
  }

  /** Ends all drops. */
  async heal(): Promise<void> {
    await Promise.all(this.places.map((place) => iptables(place, ['-F', 'INPUT'])))
  }

  /** Removes the namespaces. Their processes must have ended. */
  async remove(): Promise<void> {
    process.off('exit', this.#removeNow)
    for (const name of this.#names) await run('ip', ['netns', 'delete', name]).catch(() => {})
  }
}

async function iptables({ prefix }: Place, args: readonly string[]): Promise<void> {
  const [file = '', ...rest] = [...prefix, 'iptables', '-w', ...args]
  await run(file, rest)
}
