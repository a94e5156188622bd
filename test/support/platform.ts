// Lets a test run the code that's meant for another operating system.
import type { TestContext } from 'node:test'

/** Changes `process.platform` until the test ends. */
export function pretendPlatform(test: TestContext, platform: NodeJS.Platform): void {
  const original = process.platform
  Object.defineProperty(process, 'platform', { value: platform })
  test.after(() => Object.defineProperty(process, 'platform', { value: original }))
}
