// Tests of the differences from Serf. Each starts a cluster of a real agent, `go`, and a rollcall member, `node`. A
// test peer sends both the same messages, and the test compares how they react. `ghost` is a member that exists only in
// the messages of the test peer.
import { NO_BYTES } from '../../../src/base/bytes.ts'
import { type Cluster, interopTest } from './cluster.ts'
import type { DrivenMember, Listed, MemberOptions, SerfAgent } from './members.ts'
import { TestPeer } from './test-peer.ts'

/** Much longer than any of the conditions takes. */
const TIMEOUT_MS = 20_000

type State = Listed['state']

export interface Scenario {
  readonly cluster: Cluster
  readonly agent: SerfAgent
  readonly node: DrivenMember
  readonly testPeer: TestPeer
  /** Waits for a condition. `what` describes it in the error message. */
  waitFor(what: string, condition: () => Promise<boolean> | boolean): Promise<void>
  /** Returns how `agent` and `node` list a member. */
  listed(name: string): Promise<{ readonly agent: Listed | undefined; readonly node: Listed | undefined }>
  /** Waits until `agent` and `node` list a member in these states. */
  untilListed(name: string, inAgent: State, inNode?: State): Promise<void>
  /** Makes the test peer a member that acks pings and does nothing else, and waits until both list it. */
  addGhost(name?: string, incarnation?: number): Promise<void>
  /** Waits until `node` has emitted a warning with this code. */
  untilWarned(code: string): Promise<void>
}

export interface DifferenceOptions extends Pick<MemberOptions, 'membershipOptions' | 'secretKey'> {
  readonly agentOptions?: Pick<MemberOptions, 'flags' | 'secretKey'>
}

export function differenceTest(
  title: string,
  { agentOptions, membershipOptions, ...options }: DifferenceOptions,
  run: (scenario: Scenario) => Promise<void>,
): void {
  interopTest(title, async (cluster) => {
    const agent = await cluster.start('agent', { ...agentOptions, name: 'go' })
    const node = await cluster.start('node', {
      ...options,
      name: 'node',
      join: [agent.address],
      // Without periodic push/pulls, the agent receives only what gossip or the test brings.
      membershipOptions: {
        ...membershipOptions,
        internal: { pushPullIntervalMs: 3_600_000, ...membershipOptions?.internal },
      },
    })
    const testPeer = await TestPeer.open()
    const waitFor: Scenario['waitFor'] = (what, condition) =>
      cluster.until(what, async () => ((await condition()) ? undefined : 'the condition is false'), TIMEOUT_MS)
    const listed: Scenario['listed'] = async (name) => ({
      agent: agent.isRunning ? (await agent.view()).get(name) : undefined,
      node: (await node.view()).get(name),
    })
    const untilListed: Scenario['untilListed'] = (name, inAgent, inNode = inAgent) =>
      waitFor(`${name} is ${inAgent} for the agent and ${inNode} for rollcall`, async () => {
        const member = await listed(name)
        return member.agent?.state === inAgent && member.node?.state === inNode
      })
    const addGhost: Scenario['addGhost'] = async (name = 'ghost', incarnation = 1) => {
      testPeer.ackPayload = NO_BYTES
      for (const peer of [agent, node]) await testPeer.send(peer, testPeer.aliveMessage(name, incarnation))
      await untilListed(name, 'alive')
    }
    const untilWarned: Scenario['untilWarned'] = (code) =>
      waitFor(`rollcall warns: ${code}`, () => node.warnings.some((text) => text.includes(`"code":"${code}"`)))
    const listEachOther = async (): Promise<boolean> =>
      (await listed('node')).agent?.state === 'alive' && (await listed('go')).node?.state === 'alive'
    try {
      await waitFor('agent and rollcall list each other', listEachOther)
      await run({ cluster, agent, node, testPeer, waitFor, listed, untilListed, addGhost, untilWarned })
      if (node.isRunning && agent.isRunning) await waitFor('agent and rollcall still list each other', listEachOther)
    } finally {
      testPeer.close()
    }
  })
}
