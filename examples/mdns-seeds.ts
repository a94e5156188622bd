// Finds the cluster on a LAN without any addresses, like `serf agent -discover=web`, and together with such agents:
//
//   await cluster.join(mdnsSeeds(cluster, 'web'))
//
// Anyone on the LAN can respond, so never use `secretKey: false`. If multicast is blocked, each member runs alone.
// IPv4 only. Needs the package multicast-dns.
import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { BlockList } from 'node:net'
import { networkInterfaces } from 'node:os'
import { setTimeout } from 'node:timers/promises'
import mdns from 'multicast-dns'
import type { Member, Membership } from 'rollcall'

const GROUP = { address: '224.0.0.251', port: 5353 }
/** A flood of responses mustn't fill the memory. */
const MAX_SEEDS = 1000
/** A crafted packet of 64 kB takes most of a second to decode. Real ones have about 200 bytes. */
const MAX_PACKET_BYTES = 1500

export function mdnsSeeds(cluster: Membership, clusterName: string): () => Promise<string[]> {
  const service = `_serf_${clusterName}._tcp.local`
  let responder: mdns.MulticastDNS | undefined
  let announcedAddress: string | undefined
  cluster.on('closed', () => responder?.destroy())

  return async () => {
    const { local } = cluster
    const lan = subnetOf(local.host)

    // Respond before we ask, so that of two members that start together, at least one finds the other.
    if (announcedAddress !== local.address) {
      responder?.destroy()
      const socket = createSocket({ type: 'udp4', reuseAddr: true })
      responder = respondToQueries(socket, local, service, lan)
      // Without `exclusive`, the workers of PM2 or node:cluster share one socket, and only one of them gets each query.
      socket.bind({ port: GROUP.port, exclusive: true })
      await once(socket, 'listening') // rejects if another program has taken port 5353 for itself
      announcedAddress = local.address
    }
    return findMembers(local, service, lan)
  }
}

function subnetOf(host: string): BlockList {
  const interfaces = Object.values(networkInterfaces()).flatMap((list) => list ?? [])
  const cidr = interfaces.find(({ address, family }) => address === host && family === 'IPv4')?.cidr
  if (!cidr) throw new Error(`mDNS needs an IPv4 address of this machine, but this member advertises ${host}`)

  const subnet = new BlockList()
  subnet.addSubnet(host, Number(cidr.split('/')[1]))
  return subnet
}

function respondToQueries(socket: Socket, { host, port }: Member, service: string, lan: BlockList): mdns.MulticastDNS {
  const name = `${host.replaceAll('.', '-')}-${port}.${service}`
  const ttl = 10 // seconds: the most for a response to a one-shot query (RFC 6762, 6.7). 0 would withdraw a record
  const answers: mdns.ResponseOutgoingPacket['answers'] = [
    { type: 'PTR', name: service, ttl, data: name },
    { type: 'SRV', name, ttl, data: { target: name, port } },
    { type: 'TXT', name, ttl, data: 'rollcall' }, // Serf ignores a member without one
    { type: 'A', name, ttl, data: host },
  ]

  const responder = mdnsOn(socket, { bind: false, interface: host }, lan)
  responder.on('error', () => {}) // the caller handles a failed bind
  responder.on('query', ({ id, questions = [] }, sender) => {
    const question = questions.find((each) => each.name === service)
    if (question === undefined) return

    // A query from any other port is a plain DNS query, whose response repeats its question.
    const response = { id, answers, questions: sender.port === GROUP.port ? [] : [question] }
    responder.respond(response, sender)
  })
  return responder
}

async function findMembers(local: Member, service: string, lan: BlockList): Promise<string[]> {
  const seeds = new Set([local.address])

  // Responses come by unicast, so we ask from a port of our own: other processes on this machine share 5353.
  const client = mdnsOn(createSocket('udp4'), { port: 0, interface: local.host }, lan)
  client.on('response', ({ answers = [] }, sender) => {
    const member = answers.find((record) => record.type === 'SRV' && record.name.endsWith(`.${service}`))
    if (member?.type !== 'SRV' || member.data.port === 0) return

    const host = answers.flatMap((record) => (record.type === 'A' ? record.data : []))[0] ?? sender.address
    if (lan.check(host) && seeds.size < MAX_SEEDS) seeds.add(`${host}:${member.data.port}`)
  })

  // Ask three times, because a new member that gets no response starts a cluster of its own.
  for (let attempt = 0; attempt < 3; attempt++) {
    client.query([{ name: service, type: 'PTR' }], GROUP)
    await setTimeout(300)
  }
  client.destroy()
  return [...seeds]
}

/** Ignores packets that are too long, from outside the LAN, or from port 0, to which responding would throw. */
function mdnsOn(socket: Socket, options: mdns.Options, lan: BlockList): mdns.MulticastDNS {
  const opened = mdns({ ...options, socket })

  const [decode] = socket.listeners('message')
  socket.removeAllListeners('message').on('message', (packet, sender) => {
    if (packet.length <= MAX_PACKET_BYTES && sender.port > 0 && lan.check(sender.address)) decode?.(packet, sender)
  })
  return opened
}
