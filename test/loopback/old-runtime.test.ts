// What a runtime that's too old says. This imitates one, and `npm run test:install` tries the real Node.js 24.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ROOT } from '../support/built.ts'
import { LIMIT } from '../support/loopback.ts'
import { run } from '../support/run.ts'

const OLD_RUNTIME = ['--import', 'data:text/javascript,delete Map.prototype.getOrInsert']

for (const [name, entry] of [
  ['Membership', 'src/index.ts'],
  ['Cluster', 'src/sim/index.ts'],
]) {
  it(`new ${name} says which Node.js it needs`, LIMIT, async () => {
    const program = `import { ${name} } from './${entry}'
      try { new ${name}() } catch (error) { console.log(error.message) }`
    const { code, output } = await run(process.execPath, [...OLD_RUNTIME, '--eval', program], ROOT)
    assert.match(output, /^rollcall needs Node\.js 26 or later/)
    assert.equal(code, 0)
  })
}

it('the command says which Node.js it needs, without a stack trace', LIMIT, async () => {
  const { code, output } = await run(process.execPath, [...OLD_RUNTIME, 'src/cli/main.ts', '--help'], ROOT)
  assert.match(output, /^rollcall needs Node\.js 26 or later.*\n$/)
  assert.equal(code, 2)
})
