import { Membership } from 'rollcall'
import { Cluster } from 'rollcall/sim'
import { expect, test, vi } from 'vitest'
import { testAssertions } from './assertions.cjs'
import { smoke } from './smoke.cjs'

test('smoke', () => smoke(Membership, Cluster))
testAssertions(Cluster, { test, expect, mock: vi.fn })
