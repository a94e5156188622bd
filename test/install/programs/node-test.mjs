import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Membership } from 'rollcall'
import { Cluster } from 'rollcall/sim'
import { testAssertions } from './assertions.cjs'
import { smoke } from './smoke.cjs'

test('smoke', () => smoke(Membership, Cluster))
testAssertions(Cluster, test, assert.equal)
