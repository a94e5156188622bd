// Finds the cluster through a table in your database, on any platform where instances can reach each other:
//
//   await cluster.join(postgresSeeds(cluster, pool, 'web-production'))
//
// Create the table with your other migrations:
//
//   CREATE TABLE rollcall_seeds (
//     cluster text, address text, seen_at timestamptz NOT NULL, PRIMARY KEY (cluster, address)
//   );
import { once } from 'node:events'
import { connect } from 'node:net'
import { networkInterfaces } from 'node:os'
import type { Pool } from 'pg'
import type { Member, Membership } from 'rollcall'

/** Without a secret key, a member rejects peers that come from a public address, and that would keep them unready. */
const PRIVATE_IP = /^(10\.|172\.(1[6-9]|2\d|3[01])\.|192\.168\.|100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7])\.|f[cd]\w\w:)/
/** Networks inside one machine. On another machine, their addresses lead to another process, or nowhere. */
const MACHINE_NETWORK = /^(docker|br-|veth|podman|cni|lxc|lxd|incus|virbr)/

export function postgresSeeds(cluster: Membership, pool: Pool, clusterName: string): () => Promise<string[]> {
  // Our queries keep a connection open. If the database drops it, a pool without this listener crashes the process.
  pool.on('error', () => {})

  // Don't catch errors here: while this function throws, a new member waits instead of starting a second cluster.
  return async () => {
    // Write before we read, so that of two members that start together, at least one sees the other.
    await pool.query(
      `INSERT INTO rollcall_seeds (cluster, address, seen_at) SELECT $1, unnest($2::text[]), now()
       ON CONFLICT (cluster, address) DO UPDATE SET seen_at = now()`,
      [clusterName, await addressesOf(cluster.local)],
    )
    const { rows } = await pool.query('SELECT address FROM rollcall_seeds WHERE cluster = $1', [clusterName])

    // Delete only after we've read, because after a database outage every row is old. Members take turns calling this
    // function, so in a large cluster the rows of running members expire too. That's fine, because one is enough.
    const expired = "cluster = $1 AND seen_at < now() - interval '1 minute'"
    await pool.query(`DELETE FROM rollcall_seeds WHERE ${expired}`, [clusterName])
    return rows.map(({ address }) => address)
  }
}

/** On a machine with several networks, a new member can't know yet which one leads to its peers. So we list them all. */
async function addressesOf(local: Member): Promise<string[]> {
  const interfaces = Object.entries(networkInterfaces()).flatMap(([device, list = []]) =>
    list.filter(({ internal }) => !internal).map((info) => ({ device, ...info })),
  )
  // With `bind` on loopback, or `advertise` behind NAT, the machine's addresses aren't meant for peers.
  if (!interfaces.some(({ address }) => address === local.host)) return [local.address]

  const addresses = new Set([local.address])
  for (const { device, address, family } of interfaces) {
    if (MACHINE_NETWORK.test(device) || !PRIVATE_IP.test(address)) continue
    if (!(await listensEverywhere(family, local.port))) continue
    addresses.add(family === 'IPv6' ? `[${address}]:${local.port}` : `${address}:${local.port}`)
  }
  return [...addresses]
}

/** If `bind` names one address, the port is closed on loopback, and may belong to another cluster on other addresses. */
async function listensEverywhere(family: 'IPv4' | 'IPv6', port: number): Promise<boolean> {
  const socket = connect(port, family === 'IPv6' ? '::1' : '127.0.0.1')
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(1000) })
    return true
  } catch {
    return false
  } finally {
    socket.destroy()
  }
}
