// Polls for a condition. Unlike `t.waitFor`, it stops at the first error, such as a crash, and works outside a test.
import assert from 'node:assert/strict'
import { setTimeout as wait } from 'node:timers/promises'

/**
 * Waits for a truthy result, and returns it. Fails after two minutes.
 * @param lastSeen returns what `check` last saw, for the failure's message
 */
export async function until<Value>(
  what: string,
  check: () => Value | Promise<Value>,
  lastSeen?: () => string,
): Promise<Value & {}> {
  for (const endsAt = Date.now() + 120_000; Date.now() < endsAt; await wait(50)) {
    const value = await check()
    if (value) return value
  }
  const detail = lastSeen === undefined ? '' : `. Last seen: ${lastSeen()}`
  return assert.fail(`timed out waiting until ${what}${detail}`)
}
