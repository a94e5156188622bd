// The checksum in a packet's crc layer: CRC-32 (IEEE 802.3, reflected, polynomial 0xedb88320).

/** CRC-32's lookup table, which lets `crc32` process a whole byte in one step, instead of bit by bit. */
const TABLE = Int32Array.from({ length: 256 }, (_, byte) => {
  let sum = byte
  for (let bit = 0; bit < 8; bit++) sum = sum & 1 ? (sum >>> 1) ^ 0xedb88320 : sum >>> 1
  return sum
})

/** Returns the CRC-32 of the bytes from offset `from`, as an unsigned 32-bit number. */
export function crc32(bytes: Uint8Array, from = 0): number {
  let sum = -1
  for (let at = from; at < bytes.length; at++) {
    sum = (TABLE[(sum ^ (bytes[at] as number)) & 0xff] as number) ^ (sum >>> 8)
  }
  return ~sum >>> 0
}
