// A V8 startup snapshot can have rollcall in it, but no member. Processes that start from one snapshot have the same
// heap, so random bytes that were drawn before could give them all the same nonces.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { it } from 'node:test'
import { build } from 'esbuild'
import { ROOT } from '../support/built.ts'
import { temporaryFolder } from '../support/folders.ts'
import { LIMIT } from '../support/loopback.ts'
import { run } from '../support/run.ts'

const PROGRAM = `
  import { startupSnapshot } from 'node:v8'
  import { Membership } from './src/index.ts'
  import { nodeHost } from './src/node/host.ts'

  const options = { bind: '127.0.0.1:0', secretKey: 'cm9sbGNhbGwtc21va2UtMQ==' }
  try {
    new Membership(options)
  } catch (error) {
    console.log(error.message)
  }

  // Fills the pool, as a member would on a V8 that lets it run before the snapshot.
  const nonce = new Uint8Array(12)
  nodeHost().entropy(nonce)

  startupSnapshot.setDeserializeMainFunction(async () => {
    const [one, two] = [new Membership(options), new Membership(options)]
    await one.start()
    nodeHost().entropy(nonce)

    await one.join([])
    await two.join([one.local.address], { required: true })
    console.log(JSON.stringify({ size: two.size, nonce: nonce.toHex() }))
    await Promise.all([one.destroy(), two.destroy()])
  })`

it('members are created only after a startup snapshot is restored, and get different nonces', LIMIT, async (t) => {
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
  assert.match(await node('--build-snapshot', outfile), /startup snapshot, so create members only after it's restored/)

  const first = JSON.parse(await node())
  const second = JSON.parse(await node())
  assert.deepEqual([first.size, second.size], [2, 2])
  assert.notEqual(first.nonce, second.nonce)
})
