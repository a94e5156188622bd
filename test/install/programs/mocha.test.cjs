// Mocha ignores unhandled rejections, so the simulator can't leave an async listener's error to those.
const assert = require('node:assert/strict')
const { Cluster } = require('rollcall/sim')
const { testAssertions } = require('./assertions.cjs')

testAssertions(Cluster, it, assert.equal)
