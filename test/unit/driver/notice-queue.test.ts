import assert from 'node:assert/strict'
import { it } from 'node:test'
import { NoticeQueue } from '../../../src/driver/notice-queue.ts'

it('any number of held-back notices is delivered before the waiting ones', () => {
  const delivered: string[] = []
  const queue = new NoticeQueue<string>({ deliver: (notice) => void delivered.push(notice), batchDone() {} })
  queue.add('waiting')
  queue.addFirst(new Array(200_000).fill('held back'))
  queue.deliver()
  assert.equal(delivered.indexOf('waiting'), 200_000)
})
