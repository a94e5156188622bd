// Polls for a condition. Unlike `t.waitFor`, it stops at the first error, such as a crash, and works outside a test.
// Also use it for an async check, which `t.waitFor` can keep repeating after its time limit.
import assert from 'node:assert/strict'
import { setTimeout as wait } from 'node:timers/promises'

interface Options {
  /** Default: two minutes. It doesn't interrupt a `check` that hangs. */
  readonly limitMs?: number
  /** Returns what `check` last saw, for the failure's message. */
  readonly lastSeen?: () => string
}

/** Waits for a truthy result, and returns it. */
export async function until<Value>(
  what: string,
  check: () => Value | Promise<Value>,
  { limitMs = 120_000, lastSeen }: Options = {},
): Promise<Value & {}> {
  for (const endsAt = Date.now() + limitMs; Date.now() < endsAt; await wait(50)) {
    const value = await check()
    if (value) return value
  }
  const detail = lastSeen === undefined ? '' : `. Last seen: ${lastSeen()}`
  return assert.fail(`timed out waiting until ${what}${detail}`)
}
