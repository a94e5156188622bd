// On a Node.js that's too old, rollcall loads, and then says which version it needs.
const assert = require('node:assert/strict')
const { spawnSync } = require('node:child_process')
const { Membership } = require('rollcall')
const { Cluster } = require('rollcall/sim')

const NEEDS_26 = /needs Node\.js 26 or later/
assert.throws(() => new Membership({ bind: '127.0.0.1:0' }), NEEDS_26)
assert.throws(() => new Cluster({ seed: 1 }), NEEDS_26)

const command = spawnSync(process.execPath, ['node_modules/rollcall/dist/cli.mjs', '--help'], { encoding: 'utf8' })
assert.match(command.stderr, NEEDS_26)
assert.equal(command.status, 2)
