// A mock model that needs no API key. Ask it to "count to 60", and it streams
// two numbers a second. Replace it with the model of your provider.
import { setTimeout as wait } from 'node:timers/promises'
import { MockLanguageModelV4 } from 'ai/test'

export const model = new MockLanguageModelV4({
  async doStream({ prompt, abortSignal }) {
    const [last = 10] = prompt.at(-1).content[0].text.match(/\d+/) ?? []
    return { stream: ReadableStream.from(count(Number(last), abortSignal)) }
  },
})

async function* count(last, signal) {
  yield { type: 'text-start', id: 'text' }
  for (let number = 1; number <= last; number++) {
    await wait(500, undefined, { signal })
    yield { type: 'text-delta', id: 'text', delta: `${number} ` }
  }
  yield { type: 'text-end', id: 'text' }
  yield {
    type: 'finish',
    finishReason: { unified: 'stop' },
    usage: { inputTokens: {}, outputTokens: { total: last } },
  }
}
