import { Membership } from 'rollcall'
import { Cluster } from 'rollcall/sim'
import { expect, test } from 'vitest'
import { testAssertions } from './assertions.cjs'
import { smoke } from './smoke.cjs'

test('smoke', () => smoke(Membership, Cluster))
testAssertions(Cluster, test, (actual, expected) => expect(actual).toBe(expected))
