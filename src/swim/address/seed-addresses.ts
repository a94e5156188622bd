// The addresses that a group of seeds leads to. They show which IP versions (ip-version.ts) and which network
// (loopback.ts) the user wants members to use. Each round of the join resolves the seeds again, and adds what it
// finds.
import { type Address, isIpv4, kindOf } from '../../wire/address.ts'

type IpVersion = 4 | 6

interface Round {
  readonly keys: Set<string>
  readonly versions: Set<IpVersion>
}

export class SeedAddresses {
  /** This machine's address on the route to the other machines, if a round has found one (rounds/seed-route.ts). */
  sourceIp: Uint8Array | undefined
  /** True from the start of a round until that round has resolved its seeds and started all its contacts. */
  isResolving = false
  /** The previous round still counts, because the latest one may be waiting for DNS. */
  #rounds: readonly [latest: Round, previous: Round] = [emptyRound(), emptyRound()]

  includes({ key }: Address): boolean {
    return this.#rounds.some(({ keys }) => keys.has(key))
  }

  /** Loopback doesn't count here, because `localhost` has both versions, and says nothing about the network. */
  hasVersion(version: IpVersion): boolean {
    return this.#rounds.some(({ versions }) => versions.has(version))
  }

  startRound(): void {
    const [latest] = this.#rounds
    this.#rounds = [emptyRound(), latest]
  }

  add({ ip, key }: Address): void {
    const [latest] = this.#rounds
    latest.keys.add(key)
    if (kindOf(ip) !== 'loopback') latest.versions.add(isIpv4(ip) ? 4 : 6)
  }
}

function emptyRound(): Round {
  return { keys: new Set(), versions: new Set() }
}
