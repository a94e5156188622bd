// Go members that answer a join, but do not let the rollcall member in.
import assert from 'node:assert/strict'
import { interopTest } from './support/cluster.ts'

interopTest('D-78: join knows that the merge filter of a Serf member rejects this member', async (cluster) => {
  const serf = await cluster.start('serf', { name: 'serf', flags: ['-reject', 'rejected'] })
  const rejected = await cluster.startOutsider('node', { name: 'rejected' })
  await assert.rejects(rejected.join([serf.address]), /responded, but the cluster hasn't accepted this member/)
  await rejected.kill()
  await cluster.start('node', { name: 'accepted', join: [serf.address] })
  await cluster.agree()
})

interopTest('join says that a seed uses memberlist without Serf', async (cluster) => {
  const memberlist = await cluster.startOutsider('memberlist', { name: 'memberlist', flags: ['-plain'] })
  const node = await cluster.startOutsider('node', { name: 'node' })
  await assert.rejects(node.join([memberlist.address]), /uses memberlist without Serf/)
})
