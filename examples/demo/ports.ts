// Finds ports that are free for both UDP and TCP. They're below the ephemeral range, so an outgoing connection can't
// take a port while its member is down.
import { randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer } from 'node:net'

const HOST = '127.0.0.1'
const MIN_PORT = 12_000
const MAX_PORT = 32_000
const MAX_ATTEMPTS = 100

/** Returns `count` distinct `127.0.0.1:port` addresses. */
export async function freeAddresses(count: number): Promise<string[]> {
  const ports = new Set<number>()
  for (let attempt = 0; attempt < MAX_ATTEMPTS && ports.size < count; attempt++) {
    const port = randomInt(MIN_PORT, MAX_PORT)
    if (await isFree(port)) ports.add(port)
  }
  if (ports.size < count) throw new Error(`found fewer than ${count} free ports in ${MAX_ATTEMPTS} attempts`)
  return [...ports].map((port) => `${HOST}:${port}`)
}

async function isFree(port: number): Promise<boolean> {
  const tcp = createServer()
  const udp = createSocket('udp4')
  try {
    tcp.listen({ host: HOST, port, exclusive: true })
    await once(tcp, 'listening')
    udp.bind({ address: HOST, port, exclusive: true })
    await once(udp, 'listening')
    return true
  } catch {
    return false
  } finally {
    tcp.close()
    udp.close()
  }
}
