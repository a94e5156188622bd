// Renders the cluster from cluster.js. The page's buttons call `press`.
import {
  busy,
  canLink,
  currentSecond,
  cutOff,
  events,
  fastForward,
  isLinkDamaged,
  link,
  NAMES,
  owners,
  press,
  replayStatus,
  runs,
  sentences,
  sim,
  splitAt,
  start,
} from './cluster.js'

/** Each instance's position, as a percentage of the width and height. */
const PLACES = { 'web-1': [27, 13], 'web-2': [73, 13], 'web-3': [83, 52], 'web-4': [50, 87], 'web-5': [17, 52] }
/** For each value of `splitAt`, the line between the two sides. */
const CUTS = ['', 'M0 33H50V0', 'M0 33H100', 'M0 33H50V70H100', 'M0 33H50V70H0']
const SHOWN_SECONDS = 20
const SHOWN_EVENTS = 40
/** The log counts as scrolled to its end within this distance, because browsers round the position. */
const LOG_END_PX = 2
/** How long a packet's animation lasts. On the simulated network it takes under a millisecond. */
const PACKET_MS = 600
/** The time between simulation steps. Shorter steps would use more CPU. */
const STEP_MS = 50
/** Caps each step, so the cluster doesn't catch up on the time the tab was hidden. */
const MAX_STEP_MS = 100
/** A second press of a button within this time is part of a double tap, and would undo the first. */
const DOUBLE_TAP_MS = 500

await start()

const find = (selector) => document.querySelector(selector)
const reducedMotion = matchMedia('(prefers-reduced-motion: reduce)')
const packets = []
let shownSecond = 0

find('#damaged-link').hidden = !isLinkDamaged()

const cards = NAMES.map((name) => {
  const [left, top] = PLACES[name]
  const content = `<b>${name}</b><span></span><button value="kill ${name}"></button>
    <button value="busy ${name}" aria-label="Busy: ${name}">Busy</button>`
  find('#network').insertAdjacentHTML('beforeend', `<div style="left: ${left}%; top: ${top}%">${content}</div>`)
  const card = find('#network').lastElementChild
  const [, state, killButton, busyButton] = card.children
  return { name, card, state, killButton, busyButton }
})

// Each half of a line shows how the instance at that end sees the other one.
const pairs = NAMES.flatMap((from) => NAMES.filter((to) => to !== from).map((to) => ({ from, to })))
const halves = pairs.map(({ from, to }) => {
  const [x1, y1] = PLACES[from]
  const [x2, y2] = PLACES[to]
  return `<line x1="${x1}" y1="${y1}" x2="${(x1 + x2) / 2}" y2="${(y1 + y2) / 2}" />`
})
find('svg').innerHTML = `${halves.join('')}<path />`
const lines = [...find('svg').children]

find('#runs').innerHTML = NAMES.map((name) => `<span>${name}</span>${'<i></i>'.repeat(SHOWN_SECONDS)}`).join('')
const cells = [...document.querySelectorAll('#runs i')]

function draw() {
  const second = currentSecond()
  for (const { name, card, state, killButton, busyButton } of cards) {
    const isRunning = sim.names.includes(name)
    const { style, text } = cardStatus(name)
    set(card, 'className', `instance ${style}`)
    set(state, 'textContent', text)
    set(killButton, 'textContent', isRunning ? 'Kill' : 'Restart')
    set(killButton, 'ariaLabel', `${killButton.textContent} ${name}`)
    set(busyButton, 'disabled', !isRunning)
    set(busyButton, 'ariaPressed', String(busy.has(name)))
    if (owners.has(name) && second !== shownSecond) animate(card, { scale: [1.06, 1] }, 400)
  }
  for (const [index, { from, to }] of pairs.entries()) {
    const seen = sim.names.includes(from) ? sim.member(from).member(to) : undefined
    set(lines[index].className, 'baseVal', seen?.state ?? 'dead')
  }
  for (const [index, cell] of cells.entries()) {
    const ran = runs[second - SHOWN_SECONDS + 1 + (index % SHOWN_SECONDS)] ?? []
    set(cell, 'className', ran.includes(NAMES[Math.floor(index / SHOWN_SECONDS)]) ? 'ran' : '')
  }
  const [event, owner] = sentences()
  set(find('#event'), 'textContent', event)
  set(find('#owner'), 'textContent', owner)
  set(find('#replay'), 'textContent', replayStatus())
  find('path').setAttribute('d', CUTS[splitAt])
  set(find('#split'), 'textContent', splitAt > 0 ? 'Connect the network' : 'Split the network')
  if (events.length > 0) drawEvents(events.splice(0))
  for (const { from, to } of packets.splice(0)) drawPacket(from, to)
  for (const packet of document.querySelectorAll('.packet')) {
    if (!sim.names.includes(packet.dataset.to)) packet.remove()
  }
  shownSecond = second
}

function cardStatus(name) {
  if (owners.has(name)) return { style: 'owner', text: 'runs the job' }
  if (!sim.names.includes(name)) return { style: 'killed', text: 'killed' }

  const membership = sim.member(name)
  if (!membership.isReady) return { style: '', text: 'seeking peers' }
  if (cutOff.has(name)) return { style: '', text: 'cut off, waiting' }

  const seen = membership.members({ state: 'alive' }).length - 1
  return { style: '', text: `sees ${seen} ${seen === 1 ? 'other' : 'others'}` }
}

/** Sets a property only if it changed, because screen readers announce every update. */
function set(element, property, value) {
  if (element[property] !== value) element[property] = value
}

/**
 * The log is a reversed column, so its end is at `scrollTop` 0, and it follows new lines from there. Anywhere else, the
 * browser keeps the visible lines in place, which is right if you've scrolled up. But the wheel can also leave the log
 * a pixel past its end, so we put it back.
 */
function drawEvents(memberEvents) {
  const log = find('#log')
  const isAtEnd = log.scrollTop > -LOG_END_PX
  for (const memberEvent of memberEvents) drawEvent(memberEvent)
  if (isAtEnd) log.scrollTop = 0
}

function drawEvent({ at, name, type, peer }) {
  const list = find('#log > div')
  const time = `<span class="quiet">${(at / 1000).toFixed(2).padStart(6)} s</span>`
  const event = `<b class="${type}">${type.padEnd(14)}</b> <span class="peer">${peer}</span>`
  list.insertAdjacentHTML('beforeend', `<div>${time}  ${name} got ${event}</div>`)
  if (list.children.length > SHOWN_EVENTS) list.firstElementChild.remove()
}

function drawPacket(from, to) {
  const [x1, y1] = PLACES[from]
  const [x2, y2] = PLACES[to]
  const packet = document.createElement('i')
  const flight = animate(packet, { left: [`${x1}%`, `${x2}%`], top: [`${y1}%`, `${y2}%`] }, PACKET_MS)
  if (flight === undefined) return
  packet.className = 'packet'
  packet.dataset.to = to
  find('svg').after(packet)
  flight.onfinish = () => packet.remove()
}

function animate(element, frames, duration) {
  return reducedMotion.matches ? undefined : element.animate(frames, duration)
}

/** Copies the link. It's also put in the address bar, in case the browser blocks the clipboard. */
async function share({ target }) {
  if (!canLink()) {
    // The message suggests a reload, which would replay an earlier link if that stayed in the address bar.
    history.replaceState(null, '', location.pathname + location.search)
    find('#no-link').showPopover()
    return
  }

  history.replaceState(null, '', link())
  const copied = navigator.clipboard?.writeText(location.href) ?? Promise.reject()
  target.textContent = await copied.then(
    () => 'Link copied',
    () => 'The link is the address of this page',
  )
}

let lastPress = { button: '', at: 0 }
document.onclick = ({ target, timeStamp }) => {
  const isDoubleTap = target.value === lastPress.button && timeStamp - lastPress.at < DOUBLE_TAP_MS
  if (!target.value || isDoubleTap) return
  lastPress = { button: target.value, at: timeStamp }
  press(target.value)
  find('#share').textContent = 'Copy link' // the copied link doesn't include this press
}
// A held Enter key would click the focused button over and over.
document.onkeydown = (event) => {
  if (event.key === 'Enter' && event.repeat) event.preventDefault()
}
find('#share').onclick = share
// A reload would replay the link in the address bar.
find('#start-over').onclick = () => location.assign(location.pathname + location.search)
// Unlike `hashchange`, this also fires for a link that's the same as the page's address.
window.onpopstate = () => location.reload()

await fastForward(draw)

sim.simulation.network.links.addRule((packet) => {
  packets.push(packet)
  return 'pass'
})
draw()
for (let before = performance.now(); ;) {
  const now = await new Promise(requestAnimationFrame)
  if (now - before < STEP_MS) continue
  await sim.run(Math.min(now - before, MAX_STEP_MS))
  draw()
  before = now
}
