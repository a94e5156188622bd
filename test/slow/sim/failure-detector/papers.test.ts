// The failure detector has the properties that the SWIM and Lifeguard papers compute or measure. The tolerances are at
// least three standard errors, so that they hold for any seed.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { runExperiment } from '../../../../bench/lifeguard.ts'
import { LIFEGUARD, SWIM } from '../../../../bench/support/detectors.ts'
import { failedProbesFormula, measureCluster, measureFailedProbes } from '../../../../bench/swim.ts'

const MEMBERS = 10

describe('SWIM', () => {
  it('§3.1, §4.1: load, detection time and dissemination are as computed', async () => {
    const { packets, detection, dissemination } = await measureCluster(MEMBERS, 200)
    // A ping and an ack per period.
    assert.ok(Math.abs(packets - 2) < 0.02, `${packets} packets`)
    // The mean time until a member is probed. In a large cluster it is e / (e - 1) periods.
    const expected = 1 / (1 - (1 - 1 / (MEMBERS - 1)) ** (MEMBERS - 1))
    assert.ok(Math.abs(detection / expected - 1) < 0.15, `probed in period ${detection}, expected ${expected}`)
    // x(t) = n / (1 + (n - 1) e^(-(2 - 1/n) t)) members know after t periods.
    const half = Math.log(MEMBERS - 1) / (2 - 1 / MEMBERS)
    assert.ok(dissemination > 0 && dissemination < half, `half know after ${dissemination} periods, expected ${half}`)
  })

  it('§3.1: as many probes of living members fail as the packet loss explains', async () => {
    const [measured, expected] = [await measureFailedProbes(0.1), failedProbesFormula(0.1)]
    assert.ok(Math.abs(measured / expected - 1) < 0.2, `${measured}, expected ${expected}`)
  })
})

describe('Lifeguard', () => {
  it('§V: gives at most a tenth of the false positives of SWIM, and both detect every crash', async () => {
    const swim = await runExperiment(SWIM, 'slow members', 16, 1)
    const lifeguard = await runExperiment(LIFEGUARD, 'slow members', 16, 1)
    assert.ok(swim.falsePositives >= 100 && swim.atHealthy > 0, `${swim.falsePositives} by SWIM`)
    assert.ok(lifeguard.falsePositives <= swim.falsePositives / 10, `${lifeguard.falsePositives} by Lifeguard`)
    for (const { last } of [swim, lifeguard]) assert.ok(last.every(Number.isFinite), `detected after ${last} ms`)
  })
})
