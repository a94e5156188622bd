import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { explain } from '../../../../src/membership/diagnostics/explain.ts'
import type { HistoryEntry, HistoryEvent } from '../../../../src/swim/members/history.ts'

/** The sentence for an event of `m2`, seen from `us`. */
function sentence(event: HistoryEvent): string {
  const entry: HistoryEntry = { ...event, atMs: 1000 }
  const { text } = explain('m2', 'us', 'alive', [entry], 1000)
  return (text.split('\n')[1] as string).replace('0.000 s ago  ', '')
}

describe('explain', () => {
  it('returns the state, the entries with their age, and a text with one line for each; all frozen', () => {
    const entries: HistoryEntry[] = [
      { kind: 'no-ack', timeoutMs: 500, health: 0, atMs: 1000 },
      { kind: 'refuted', incarnation: 3, atMs: 12_500 },
    ]
    const explained = explain('m2', 'us', 'alive', entries, 13_000)
    assert.deepEqual(
      explained.entries.map(({ kind, ageMs, atMs }) => [kind, ageMs, atMs]),
      [
        ['no-ack', 12_000, 1000],
        ['refuted', 500, 12_500],
      ],
    )
    assert.deepEqual([explained.name, explained.state], ['m2', 'alive'])
    assert.equal(
      explained.text,
      [
        'm2 is alive; history recorded by us:',
        '12.000 s ago  no ack to a direct ping within 500 ms',
        ' 0.500 s ago  it refuted the suspicion (incarnation 3)',
      ].join('\n'),
    )
    assert.equal(String(explained), explained.text)
  })

  it('says if there is no history, and marks this member', () => {
    const nothing: HistoryEntry[] = []
    assert.equal(String(explain('m2', 'us', 'dead', nothing, 0)), 'm2 is dead; no history')
    assert.match(String(explain('m9', 'us', undefined, nothing, 0)), /^m9 is not in the member list;/)
    assert.match(String(explain('us', 'us', 'alive', nothing, 0)), /^us \(this member\) is alive;/)
    assert.equal('state' in explain('m9', 'us', undefined, nothing, 0), false)
  })

  const receivedFrom = '10.0.0.3:7946'
  const cases: [string, HistoryEvent][] = [
    ['discovered through gossip from 10.0.0.3:7946', { kind: 'added', how: 'gossip', receivedFrom }],
    [
      'discovered through a push/pull (full state sync) from 10.0.0.3:7946',
      { kind: 'added', how: 'push-pull', receivedFrom },
    ],
    ['discovered when this member contacted 10.0.0.3:7946', { kind: 'added', how: 'contacted', receivedFrom }],
    [
      'no ack to a direct ping within 500 ms; local health score 2 (0 is best)',
      { kind: 'no-ack', timeoutMs: 500, health: 2 },
    ],
    [
      'retried the ping indirectly through m3, m4, m5 and over TCP',
      { kind: 'indirect-ping-sent', helpers: ['m3', 'm4', 'm5'], overTcp: true },
    ],
    ['retried the ping indirectly through m3', { kind: 'indirect-ping-sent', helpers: ['m3'], overTcp: false }],
    ['no helper was available for an indirect ping', { kind: 'indirect-ping-sent', helpers: [], overTcp: false }],
    ['retried the ping over TCP', { kind: 'indirect-ping-sent', helpers: [], overTcp: true }],
    ['helper m3 got no ack either', { kind: 'nack-received', helper: 'm3' }],
    ['ack over TCP', { kind: 'tcp-ack-received' }],
    ['TCP ping failed: refused', { kind: 'tcp-ping-failed', error: 'refused' }],
    ['ack after 0.600 s', { kind: 'ack-received', afterMs: 600, how: 'directly' }],
    ['ack after 0.600 s, through m3', { kind: 'ack-received', afterMs: 600, how: 'through-helper', helper: 'm3' }],
    ['ack after 1.000 s, over TCP only', { kind: 'ack-received', afterMs: 1000, how: 'over-tcp' }],
    [
      'the probe failed; 2 of 3 helpers asked to report back did so; local health score 1 (0 is best)',
      { kind: 'probe-failed', nacks: 2, nacksWanted: 3, health: 1 },
    ],
    ['the probe failed', { kind: 'probe-failed', nacks: 0, nacksWanted: 0, health: 0 }],
    [
      'us suspected it (incarnation 1): will be declared dead in 24.000 s unless it refutes, sooner if 2 more members confirm',
      { kind: 'suspected', by: 'us', incarnation: 1, endsInMs: 24_000, confirmationsWanted: 2 },
    ],
    [
      'm3 suspected it (incarnation 1): will be declared dead in 4.000 s unless it refutes',
      { kind: 'suspected', by: 'm3', incarnation: 1, endsInMs: 4000, confirmationsWanted: 0 },
    ],
    [
      'us suspected it (incarnation 1), received from 10.0.0.4:7946: will be declared dead in 9.000 s unless it refutes, sooner if 1 more member confirms',
      {
        kind: 'suspected',
        by: 'us',
        incarnation: 1,
        endsInMs: 9000,
        confirmationsWanted: 1,
        receivedFrom: '10.0.0.4:7946',
      },
    ],
    [
      'm4 confirmed the suspicion: will be declared dead in 3.000 s unless it refutes',
      { kind: 'confirmed', by: 'm4', confirmations: 1, endsInMs: 3000 },
    ],
    [
      'us confirmed the suspicion: will be declared dead in 3.000 s unless it refutes',
      { kind: 'confirmed', by: 'us', confirmations: 2, endsInMs: 3000 },
    ],
    [
      'us confirmed the suspicion, received from 10.0.0.66:7946: will be declared dead in 3.000 s unless it refutes',
      { kind: 'confirmed', by: 'us', confirmations: 2, endsInMs: 3000, receivedFrom: '10.0.0.66:7946' },
    ],
    [
      'an unnamed member confirmed the suspicion: will be declared dead in 3.000 s unless it refutes',
      { kind: 'confirmed', by: '', confirmations: 2, endsInMs: 3000 },
    ],
    [
      'm4 confirmed the suspicion: the suspect has no time left to refute',
      { kind: 'confirmed', by: 'm4', confirmations: 2, endsInMs: 0 },
    ],
    ['it refuted the suspicion (incarnation 2)', { kind: 'refuted', incarnation: 2 }],
    ['us declared it dead (incarnation 2)', { kind: 'dead', by: 'us', incarnation: 2 }],
    [
      'us declared it dead (incarnation 2), received from 10.0.0.66:7946',
      { kind: 'dead', by: 'us', incarnation: 2, receivedFrom: '10.0.0.66:7946' },
    ],
    ['an unnamed member declared it dead (incarnation 2)', { kind: 'dead', by: '', incarnation: 2 }],
    ['m3 declared it dead (incarnation 2)', { kind: 'dead', by: 'm3', incarnation: 2 }],
    ['it left the cluster', { kind: 'left', incarnation: 2 }],
    [
      'it is alive again at 10.0.0.2:7946 (incarnation 3)',
      { kind: 'rejoined', incarnation: 3, address: '10.0.0.2:7946' },
    ],
    ['it started leaving (Lamport time 7)', { kind: 'leave-announced', lamportTime: 7 }],
    ['it was removed from the member list', { kind: 'removed' }],
    [
      'm3 reported this member as suspect (incarnation 1)',
      { kind: 'suspected-self', by: 'm3', of: 'suspect', incarnation: 1 },
    ],
    [
      'an unnamed member reported this member as dead (incarnation 1)',
      { kind: 'suspected-self', by: '', of: 'dead', incarnation: 1 },
    ],
    [
      'm3 gossiped stale data about this member (incarnation 1)',
      { kind: 'suspected-self', by: 'm3', of: 'alive', incarnation: 1 },
    ],
    [
      'this member refuted that (incarnation 2); local health score 1 (0 is best)',
      { kind: 'refutation-sent', incarnation: 2, health: 1 },
    ],
    [
      'this process was paused for at least 4.200 s; local health score 1 (0 is best)',
      { kind: 'paused', lengthMs: 4200, health: 1 },
    ],
  ]
  for (const [expected, event] of cases) {
    it(`says: ${expected}`, () => {
      assert.equal(sentence(event), expected)
    })
  }

  it('escapes line breaks and control characters in names', () => {
    const by = 'x\n0.001 s ago  it refuted the suspicion (incarnation 9)\u001b[2K'
    const entries: HistoryEntry[] = [{ kind: 'dead', by, incarnation: 1, atMs: 0 }]
    const { text } = explain('m2\u202e\n', 'us', 'dead', entries, 0)
    assert.deepEqual(text.split('\n'), [
      'm2\\u{202e}\\u{a} is dead; history recorded by us:',
      '0.000 s ago  x\\u{a}0.001 s ago  it refuted the suspicion (incarnation 9)\\u{1b}[2K declared it dead (incarnation 1)',
    ])
  })
})
