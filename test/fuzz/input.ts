// An input of a fuzz run: bytes, the channel on which they arrive, and the kind of cluster that they are for. It has a
// text form of one line, which a failed run prints, a corpus file contains and `--replay` accepts.
import { utf8 } from '../../src/base/bytes.ts'
import { nodeCipher } from '../../src/node/cipher.ts'
import { Keyring } from '../../src/wire/layers/keyring.ts'
import type { WireSecurity } from '../../src/wire/packet.ts'

/** The combinations of label and encryption. */
export const CLUSTERS = ['plain', 'labelled', 'encrypted', 'both'] as const
export type ClusterKind = (typeof CLUSTERS)[number]

/**
 * How the bytes arrive.
 * - `packet`: in a UDP packet
 * - `stream`: on a TCP connection that another process has opened
 * - `response`: on a TCP connection that the member has opened
 * - `items`: in a frame, on a connection for messages that the member has accepted
 * - `serf`, `tags`, `payload`: only in the decoder for them
 */
export const CHANNELS = ['packet', 'stream', 'response', 'items', 'serf', 'tags', 'payload'] as const
export type Channel = (typeof CHANNELS)[number]

export interface Input {
  readonly channel: Channel
  readonly cluster: ClusterKind
  readonly bytes: Uint8Array
}

export const KEY: Uint8Array = new Uint8Array(16).fill(7)
export const OLD_KEY: Uint8Array = new Uint8Array(32).fill(9)
export const LABEL = 'fuzz'

const keyring = new Keyring([KEY, OLD_KEY])

/** The label and the encryption of each kind of cluster. */
export const SECURITIES: Readonly<Record<ClusterKind, WireSecurity>> = {
  plain: { label: new Uint8Array(0), keyring: undefined, cipher: nodeCipher },
  labelled: { label: utf8(LABEL), keyring: undefined, cipher: nodeCipher },
  encrypted: { label: new Uint8Array(0), keyring, cipher: nodeCipher },
  both: { label: utf8(LABEL), keyring, cipher: nodeCipher },
}

/** Returns the text form, such as `packet plain 0800ff`. */
export function formatInput({ channel, cluster, bytes }: Input): string {
  return `${channel} ${cluster} ${Buffer.from(bytes).toString('hex')}`
}

/**
 * Parses inputs in text form, one per line. Ignores empty lines and lines that begin with `#`. Throws if a line is
 * invalid.
 */
export function parseInputs(text: string): Input[] {
  const lines = text.split('\n').filter((line) => line.trim() !== '' && !line.startsWith('#'))
  return lines.map((line) => {
    const [channel, cluster, hex = '', ...rest] = line.trim().split(/\s+/)
    const isInput =
      CHANNELS.includes(channel as Channel) &&
      CLUSTERS.includes(cluster as ClusterKind) &&
      rest.length === 0 &&
      /^(?:[0-9a-f]{2})*$/.test(hex)
    if (!isInput) throw new Error(`invalid input: ${line.slice(0, 80)}`)
    return {
      channel: channel as Channel,
      cluster: cluster as ClusterKind,
      bytes: Uint8Array.from(Buffer.from(hex, 'hex')),
    }
  })
}
