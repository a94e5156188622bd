// A real browser for tests. Needs `chromium`.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import type { Readable, Writable } from 'node:stream'
import type { TestContext } from 'node:test'
import { temporaryFolder } from '../support/folders.ts'

export interface Page {
  /** Evaluates JavaScript in the page, and returns the value. */
  evaluate(expression: string): Promise<unknown>
  /** Sends a command of the DevTools protocol. */
  send<Result>(method: string, params?: object): Promise<Result>
}

/**
 * Starts Chromium. Returns a function that opens a page. The commands of its DevTools protocol go through a pipe: each
 * is JSON with a zero byte at the end.
 */
export async function startBrowser(t: TestContext): Promise<(url: string) => Promise<Page>> {
  const profile = temporaryFolder('chromium')
  const options = ['--headless', '--no-sandbox', '--remote-debugging-pipe', `--user-data-dir=${profile.path}`]
  const child = spawn('chromium', options, { stdio: ['ignore', 'ignore', 'ignore', 'pipe', 'pipe'] })
  await once(child, 'spawn')
  const [, , , input, output] = child.stdio as unknown as [null, null, null, Writable, Readable]
  const responses = new Map<number, (response: { result?: unknown }) => void>()
  let received = ''
  output.setEncoding('utf8').on('data', (text: string) => {
    const messages = (received + text).split('\0')
    received = messages.pop() as string
    for (const response of messages.map((message) => JSON.parse(message))) responses.get(response.id)?.(response)
  })
  let lastId = 0
  const send = async <Result>(method: string, params = {}, sessionId?: string): Promise<Result> => {
    const id = ++lastId
    input.write(`${JSON.stringify({ id, method, params, sessionId })}\0`)
    const response = await new Promise<{ result?: unknown }>((resolve) => responses.set(id, resolve))
    assert.ok('result' in response, `${method}: ${JSON.stringify(response)}`)
    return response.result as Result
  }
  t.after(() => Promise.all([once(child, 'exit'), send('Browser.close')]))
  // Chromium's child processes can still write to the profile for a moment.
  t.after(() => rm(profile.path, { recursive: true, maxRetries: 10 }))
  return async (url) => {
    // Its own context gives each page its own storage, and its own window, which is never in the background.
    const context = await send<object>('Target.createBrowserContext')
    const { targetId } = await send<{ targetId: string }>('Target.createTarget', { url, ...context })
    const { sessionId } = await send<{ sessionId: string }>('Target.attachToTarget', { targetId, flatten: true })
    return {
      send: (method, params) => send(method, params, sessionId),
      async evaluate(expression) {
        type Evaluated = { result: { value?: unknown } }
        const { result } = await send<Evaluated>('Runtime.evaluate', { expression, returnByValue: true }, sessionId)
        return result.value
      },
    }
  }
}

/** For polling: returns `undefined` if a link or a reload replaces the page meanwhile, so that the next poll can ask. */
export function evaluateUnlessNavigating(page: Page, expression: string): Promise<unknown> {
  return page.evaluate(expression).catch((error) => {
    if (!error.message.includes('navigated')) throw error
  })
}
