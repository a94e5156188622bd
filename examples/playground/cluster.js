// The playground's cluster: five real members on a simulated network, and a job that runs every second.
import './set-immediate.js'
import { Cluster } from 'rollcall/sim'
import { formatLink, parseLink } from './link.js'

/** Clockwise on the page. */
export const NAMES = ['web-1', 'web-2', 'web-3', 'web-4', 'web-5']
/** A busy instance repeatedly blocks its event loop for this long. */
const BUSY_MS = 500
/** By this time, the cluster has formed. */
const READY_MS = 4_000
/** A replay starts this long before the first button press. */
const LEAD_MS = 2_500
/** A link can't hold presses after this time, because a replay has to fast-forward to the first one. */
const LONGEST_REPLAY_MS = 3_600_000
/** How far a fast-forward goes before the page is drawn again. */
const FAST_FORWARD_MS = 5_000
const MEMBER_EVENTS = ['join', 'suspect', 'recover', 'dead', 'leaving', 'left', 'update', 'reap']

/** The member events that the page hasn't shown yet. */
export const events = []
/** The instances that ran the job when it was last due. */
export const owners = new Set()
/**
 * The instances that had joined, but couldn't name an owner when the job was last due. An instance that stops hearing
 * from its peers assumes that it's cut off, and waits until it hears from one again or has at most one left.
 */
export const cutOff = new Set()
/** For each second, the instances that ran the job. */
export const runs = []
export const busy = new Set()
/** How many instances are on the first side of the partition, or 0 if there's none. */
export let splitAt = 0
/** The last button press, and the owners before it. */
let last = { sentence: '', owners: '' }
/** The button presses of this run, including those that a replay has yet to play. */
let presses = []

/** `location.hash` can't tell us this, because it's empty for a link that was cut off right after its `#`. */
const wasOpenedWithLink = location.href.includes('#')
const recorded = parseLink(location.hash)

export const sim = new Cluster({
  seed: recorded.seed || Math.ceil(Math.random() * 1e6),
  transcript: 'off',
  keepsEvents: false,
  service: startInstance,
})

const program = document.querySelector('#program').textContent
/** Runs the program shown on the page. */
const runProgram = new Function(
  'Membership',
  'process',
  'addresses',
  'setInterval',
  'runJob',
  `(async () => {${program}})()`,
)

function startInstance({ name, membership, clock }) {
  for (const suffix of MEMBER_EVENTS) {
    membership.on(`member-${suffix}`, ({ type, member }) => events.push({ at: sim.now, name, type, peer: member.name }))
  }
  function Membership() {
    return membership
  }
  // Calls `task` on every whole second, so the job is due at the same time on all instances.
  const setInterval = (task) =>
    clock.after((currentSecond() + 1) * 1000 - sim.now, () => {
      owners.delete(name)
      cutOff.delete(name)
      task()
      // `owners` can start timers, so if the page asked while it draws, a run would depend on the frame rate.
      if (membership.isReady && membership.owners('report').length === 0) cutOff.add(name)
      setInterval(task)
    })
  const runJob = () => {
    owners.add(name)
    runs[currentSecond()] = [...(runs[currentSecond()] ?? []), name]
  }
  runProgram(Membership, { env: {} }, NAMES, setInterval, runJob)
}

export function currentSecond() {
  return Math.floor(sim.now / 1000 + 1e-9) // allows for floating-point error
}

/** The button handlers. Each returns a status sentence, and a second press undoes the first. */
const ACTIONS = {
  kill(name) {
    busy.delete(name)
    if (!sim.names.includes(name)) {
      sim.restart(name, { joins: false }) // the program calls `join` itself
      return `${name} was restarted.`
    }
    sim.crash(name)
    owners.delete(name)
    cutOff.delete(name)
    return `${name} was killed.`
  },
  busy(name) {
    if (!sim.names.includes(name)) return last.sentence // killed a moment ago
    if (!busy.delete(name)) busy.add(name)
    sim.busy(name, busy.has(name) ? BUSY_MS : 0)
    return busy.has(name) ? `${name} is busy and answers late.` : `${name} is not busy any more.`
  },
  split() {
    if (splitAt > 0) {
      splitAt = 0
      sim.heal()
      return 'The network is connected again.'
    }
    const running = NAMES.filter((name) => sim.names.includes(name))
    splitAt = Math.max(1, NAMES.indexOf(running[running.length >> 1])) // half of the running instances on each side
    sim.partition([NAMES.slice(0, splitAt), NAMES.slice(splitAt)])
    return 'The network is split.'
  },
}

const BUTTONS = ['split', ...NAMES.flatMap((name) => [`kill ${name}`, `busy ${name}`])]
const replaySteps = recorded.presses.filter(canReplay)

/** Whether the page was opened with a link that it can't replay in full. */
export function isLinkDamaged() {
  if (!wasOpenedWithLink) return false
  return recorded.isCutOff || recorded.seed === 0 || replaySteps.length < recorded.presses.length
}

/** Presses one of `BUTTONS`, canceling any replay. */
export function press(button) {
  for (const { isReplay, cancel } of presses) if (isReplay) cancel()
  presses = presses.filter(({ isReplay, hasPlayed }) => hasPlayed || !isReplay)
  // The job runs on whole milliseconds, so press between them to keep the order the same in a replay.
  pressAt(Math.floor(sim.now) + 1.5, button, { isReplay: false })
}

function pressAt(at, button, { isReplay }) {
  const step = { at, button, isReplay, hasPlayed: false }
  presses.push(step)
  step.cancel = sim.at(at, () => {
    const [action, name] = button.split(' ')
    const before = [...owners].join()
    last = { sentence: ACTIONS[action](name), second: currentSecond(), name, owners: before }
    step.hasPlayed = true
  })
}

/** The URL fragment that replays this run. */
export function link() {
  return formatLink({ seed: sim.seed, presses })
}

/** Whether the link would replay all of this run's presses. */
export function canLink() {
  return presses.every(canReplay)
}

/** Starts the instances and schedules any button presses in the URL. */
export async function start() {
  await sim.start(NAMES)
  // The simulator has just joined each instance through web-1, which replaced the seeds that the program passed.
  // Without those, a split would be slow to heal once web-1 is killed.
  for (const name of NAMES) sim.member(name).join(NAMES)

  for (const { at, button } of replaySteps) pressAt(at, button, { isReplay: true })
  if (replaySteps.length > 0) last.sentence = 'This is a replay.'
  await sim.run(READY_MS - sim.now)
}

function canReplay({ at, button }) {
  return at > READY_MS && at < LONGEST_REPLAY_MS && BUTTONS.includes(button)
}

/** Skips to just before a replay's first press, calling `onProgress` on the way. A new press ends it early. */
export async function fastForward(onProgress) {
  while (msUntilReplay() > 0) {
    onProgress()
    await sim.run(Math.min(msUntilReplay(), FAST_FORWARD_MS))
  }
}

/** In whole milliseconds, so that a floating-point error can't leave a remainder to skip. */
function msUntilReplay() {
  const [first] = presses
  return first === undefined ? 0 : Math.floor(first.at - LEAD_MS - sim.now)
}

/** Says when a replay's next step comes, or that none will. Returns '' if the page wasn't opened with a replay. */
export function replayStatus() {
  if (replaySteps.length === 0) return ''

  const coming = presses.filter(({ isReplay, hasPlayed }) => isReplay && !hasPlayed)
  if (coming.length === 0) return 'The replay has ended.'

  const step = replaySteps.length - coming.length + 1
  const nextAt = coming.reduce((earliest, { at }) => Math.min(earliest, at), Infinity)
  return `Replay: step ${step} of ${replaySteps.length} in ${Math.ceil((nextAt - sim.now) / 1000)} s`
}

/**
 * Returns two sentences: what happened, and who runs the job. After a button press, the second is empty until the job
 * is next due.
 */
export function sentences() {
  if (msUntilReplay() > 0) return ['Fast-forwarding to the replay…', '']

  // Non-breaking hyphens keep each name on one line.
  return [last.sentence, ownerSentence()].map((sentence) => sentence.replaceAll('-', '\u2011'))
}

function ownerSentence() {
  const [owner, ...others] = NAMES.filter((name) => owners.has(name))
  if (sim.names.length > 0 && currentSecond() === last.second) return ''
  if (owner === undefined) return noOwnerSentence()
  if (others.length > 0) return `${[owner, ...others].join(' and ')} each run the job.`
  if (last.sentence === '') return `${owner} runs the job. Kill it.`
  const subject = subjectFor(owner)
  if (last.owners === owner) return `${subject} still runs the job.`
  return last.owners === last.name ? `${subject} runs its job.` : `${subject} runs the job now.`
}

/** If an instance is waiting before it runs the job, says what for. */
function noOwnerSentence() {
  const running = NAMES.filter((name) => sim.names.includes(name))

  const joining = running.find((name) => !sim.member(name).isReady)
  if (joining !== undefined) return `${subjectFor(joining)} waits about 15 s for its peers.`

  const isolated = running.find((name) => cutOff.has(name))
  if (isolated !== undefined) return `${subjectFor(isolated)} waits for peers to time out.`

  return 'No instance runs the job.'
}

/** Returns "It" if the sentence about the last press has just named this instance. */
function subjectFor(name) {
  return name === last.name ? 'It' : name
}
