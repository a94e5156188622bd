// Lists the layers of a packet, such as encryption and compression. `decodePacket` removes them without listing them.
import { decodeCompound } from '../../src/wire/layers/compound.ts'
import { unwrapCompressed } from '../../src/wire/layers/compress.ts'
import { open } from '../../src/wire/layers/encrypt.ts'
import { MAX_DECOMPRESSED_PACKET_BYTES } from '../../src/wire/limits.ts'
import type { WireSecurity } from '../../src/wire/packet.ts'
import { SwimType } from '../../src/wire/types.ts'

/**
 * Returns the layers, the outermost first: `label`, `encrypt:<version>`, `crc`, `compress`, `compound:<messages>`.
 * @throws DecodeError if the packet is malformed
 */
export function layersOf(packet: Uint8Array, { label, keyring, cipher }: WireSecurity): readonly string[] {
  const layers: string[] = []
  let inner = packet
  if (inner[0] === SwimType.label) {
    layers.push('label')
    inner = inner.subarray(2 + label.length)
  }
  if (keyring !== undefined) {
    layers.push(`encrypt:${inner[0]}`)
    inner = open(inner, keyring, cipher, label)
  }
  if (inner[0] === SwimType.crc) {
    layers.push('crc')
    inner = inner.subarray(5)
  }
  return [...layers, ...innerLayersOf(inner)]
}

function innerLayersOf(bytes: Uint8Array): readonly string[] {
  if (bytes[0] === SwimType.compress) {
    return ['compress', ...innerLayersOf(unwrapCompressed(bytes, MAX_DECOMPRESSED_PACKET_BYTES))]
  }
  if (bytes[0] !== SwimType.compound) return []
  const { parts, count } = decodeCompound(bytes)
  return [`compound:${count}`, ...parts.flatMap(innerLayersOf)]
}
