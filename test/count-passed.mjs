// A reporter that prints only how many tests have passed. run.ts reads it, because Node.js succeeds if no test ran.
import { resolve } from 'node:path'

// biome-ignore lint/style/noDefaultExport: Node's test runner expects it
export default async function* countPassed(events) {
  let passed = 0
  for await (const { type, data } of events) {
    if (type !== 'test:pass' || data.skip || data.todo || data.details.type === 'suite') continue
    // Node.js reports a file without tests as one test that has passed.
    const isEmptyFile = resolve(data.name) === data.file
    if (!isEmptyFile) passed++
  }
  yield `${passed}`
}
