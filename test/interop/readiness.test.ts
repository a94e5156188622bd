// What readiness adds to the wire: the field `Looking` in a push/pull, and the tag `ready`.
import assert from 'node:assert/strict'
import { Membership } from '../../src/index.ts'
import { interopTest } from './support/cluster.ts'
import { freshHost } from './support/members.ts'

for (const program of ['agent', 'serf'] as const) {
  interopTest(
    `D-10: a Go member (${program}) ends the search, and lists the tag ready like any other`,
    async (cluster) => {
      const node = new Membership({ name: 'node', bind: `${freshHost()}:7946` }).on('warning', () => {})
      try {
        await node.join(() => Promise.reject(new Error('no registry')))
        assert.equal(node.isReady, false)
        const go = await cluster.start(program, { name: 'go', join: [node.local.address] })
        await cluster.until('the member is ready', () => (node.isReady ? undefined : 'it is still looking'))
        for (const ready of [false, true]) {
          node.setReady(ready)
          await cluster.until(`Go lists the tags after setReady(${ready})`, async () => {
            const { state, tags } = (await go.view()).get('node') ?? {}
            return state === 'alive' && tags?.ready === (ready ? undefined : 'no') ? undefined : JSON.stringify(tags)
          })
        }
        assert.deepEqual([go.errors, node.member('go')?.isReady], [[], true])
      } finally {
        await node.destroy()
      }
    },
  )
}
