// The home page's cluster: real members on a simulated network. It runs in a Web Worker, so its `setImmediate` shim
// stays out of the site, and terminating the worker stops it.
import '../../../examples/playground/set-immediate.js'
import { Cluster } from 'rollcall/sim'

const NAMES = ['web-1', 'web-2', 'web-3', 'web-4', 'web-5']
/** The page shows this member's view. */
const [LOCAL] = NAMES
const EVENTS = ['member-join', 'member-suspect', 'member-recover', 'member-dead']
const STEP_MS = 50

/** The virtual time of the last button press for each member. */
const pressedAt = {}
const events = []
const packets = []

const sim = new Cluster({
  seed: Math.ceil(Math.random() * 1e6),
  transcript: 'off',
  keepsEvents: false,
  service({ name, membership }) {
    if (name !== LOCAL) return
    for (const type of EVENTS) {
      membership.on(type, ({ member }) => {
        const afterMs = member.name in pressedAt ? sim.now - pressedAt[member.name] : undefined
        if (member.name !== LOCAL) events.push({ type, name: member.name, afterMs })
      })
    }
  },
})

/** Crashes a member in the way that `how` says, or restarts it if there's no `how`. */
self.onmessage = ({ data: { name, how } }) =>
  sim.at(sim.now + 1, () => {
    pressedAt[name] = sim.now
    if (how) sim.crash(name, { how })
    else sim.restart(name).catch(() => {}) // the visitor can kill it again before it has joined
  })

async function run() {
  await sim.start(NAMES)
  await sim.run(4_000)
  sim.simulation.network.links.addRule(({ from, to }) => {
    packets.push({ from, to })
    return 'pass'
  })
  // A hidden tab gets no animation frames, which pauses the cluster.
  for (let before = 0; ;) {
    const now = await new Promise(requestAnimationFrame)
    if (now - before < STEP_MS) continue
    await sim.run(Math.min(now - before, 4 * STEP_MS))
    const states = Object.fromEntries(NAMES.map((name) => [name, sim.member(LOCAL).member(name)?.state]))
    postMessage({ states, events: events.splice(0), packets: packets.splice(0) })
    before = now
  }
}

run()
