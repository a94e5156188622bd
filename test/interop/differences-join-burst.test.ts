// The difference from Serf in a join burst: eighty rollcall members, all in this process, join real agents.
import { Membership } from '../../src/membership/membership.ts'
import { interopTest } from './support/cluster.ts'
import { freshHost } from './support/members.ts'

const JOINING = 80

interopTest('D-22: a member requests extra push/pulls while many members join', async (cluster) => {
  const first = await cluster.start('agent', { name: 'agent-1' })
  await cluster.start('agent', { name: 'agent-2', join: [first.address] })
  await cluster.start('serf', { name: 'serf', join: [first.address] })
  // Without periodic push/pulls, only gossip and the extra push/pulls can complete the member lists.
  const joining = Array.from(
    { length: JOINING },
    (_, index) =>
      new Membership({
        name: `node-${index}`,
        bind: `${freshHost()}:7946`,
        internal: { pushPullIntervalMs: 3_600_000 },
      }),
  )
  try {
    await Promise.all(joining.map((member) => member.join([first.address], { required: true })))
    const all = JOINING + cluster.members.length
    await cluster.until('each rollcall member lists all', () => {
      const incomplete = joining.find((member) => member.members({ state: 'alive' }).length !== all)
      return incomplete && `${incomplete.local.name} lists ${incomplete.members({ state: 'alive' }).length} of ${all}`
    })
    await cluster.until('each Go member lists all', async () => {
      for (const member of cluster.members) {
        const alive = [...(await member.view()).values()].filter(({ state }) => state === 'alive').length
        if (alive !== all) return `${member.name} lists ${alive} of ${all}`
      }
      return undefined
    })
  } finally {
    await Promise.all(joining.map((member) => member.destroy()))
  }
})
