import { Membership } from 'rollcall'
import { Cluster } from 'rollcall/sim'
import { smoke } from './smoke.cjs'

test('smoke', () => smoke(Membership, Cluster))
