// The same seed gives the same run: in one process, and in another.
import assert from 'node:assert/strict'
import { before, describe, it } from 'node:test'
import { Cluster } from '../../../src/sim/cluster.ts'
import { type Everything, everything } from '../../support/sim/everything.ts'
import { firstDifference } from '../../support/sim/first-difference.ts'
import { currentTranscripts, storedTranscripts } from '../../support/sim/transcripts.ts'

describe('a run with all kinds of faults', () => {
  let firstRun: Everything
  before(async () => {
    firstRun = await everything(1)
  })

  it('contains each fault, and each fault has an effect', () => {
    const { text, effects, dropped, diskFailures } = firstRun
    const unused = (counts: object): string[] =>
      Object.entries(counts)
        .filter(([, count]) => count === 0)
        .map(([name]) => name)
    assert.deepEqual([unused(effects), unused(diskFailures)], [[], []])
    for (const fault of ['leaves', 'paused', 'cut', 'partition']) assert.match(text, new RegExp(` ${fault}\\b`))
    const causes = Object.entries(dropped).map(([cause, { packets }]) => [cause, packets] as const)
    // The run sets no packet rule, and no member sends to an address without a host.
    assert.deepEqual(unused(Object.fromEntries(causes)).sort(), ['no-host', 'rule'])
  })

  it('is the same in the same process', async () => {
    assert.equal(firstDifference(firstRun.text, (await everything(1)).text), undefined)
  })
})

describe('transcripts', () => {
  it('the short runs give the stored transcripts', async () => {
    const stored = storedTranscripts()
    const current = await currentTranscripts()
    const differences = [...new Set([...Object.keys(stored), ...Object.keys(current)])].flatMap((file) => {
      const difference = firstDifference(stored[file] ?? '', current[file] ?? '')
      return difference === undefined ? [] : [`test/sim/transcripts/${file}, ${difference}`]
    })
    const advice = 'If the change is intended, renew the transcripts: npm run transcripts'
    assert.ok(differences.length === 0, [...differences, advice].join('\n\n'))
  })

  it('sends the same packets with and without a transcript', async () => {
    const trafficWith = async (transcript: 'off' | 'packets'): Promise<object> => {
      const cluster = new Cluster({ seed: 3, transcript, lossRatio: 0.1 })
      await cluster.start(6)
      await cluster.run(10_000)
      await cluster.close()
      return cluster.simulation.network.traffic
    }
    assert.deepEqual(await trafficWith('off'), await trafficWith('packets'))
  })
})
