// Processes that start from one V8 startup snapshot have the same heap, including any random bytes in it.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { it } from 'node:test'
import { build } from 'esbuild'
import { ROOT, run, temporaryFolder } from '../package/built.ts'
import { LIMIT } from './support.ts'

// The program uses the host alone, because Node.js 20 can't take a snapshot of a process in which a member has run.
const PROGRAM = `
  import { startupSnapshot } from 'node:v8'
  import { nodeHost } from './src/node/host.ts'
  import { Address } from './src/wire/address.ts'

  function nonce() {
    const bytes = new Uint8Array(12)
    nodeHost().entropy(bytes)
    return bytes.join()
  }

  nonce()
  startupSnapshot.setDeserializeMainFunction(async () => {
    const handlers = { packet() {}, stream() {}, sendFailed() {}, failed() {} }
    const transport = await nodeHost().bind(new Address(Uint8Array.of(127, 0, 0, 1), 0), handlers)
    console.log(nonce())
    await transport.close()
  })`

it('processes from one startup snapshot get different nonces', LIMIT, async (t) => {
  const folder = temporaryFolder('startup-snapshot')
  t.after(folder.remove)
  const outfile = join(folder.path, 'program.cjs')
  await build({ stdin: { contents: PROGRAM, resolveDir: ROOT }, outfile, bundle: true, platform: 'node' })

  async function node(...args: string[]): Promise<string> {
    const { code, output } = await run(
      process.execPath,
      ['--no-warnings', '--snapshot-blob', 'blob', ...args],
      folder.path,
    )
    assert.equal(code, 0, output)
    return output
  }
  await node('--build-snapshot', outfile)
  assert.notEqual(await node(), await node())
})
