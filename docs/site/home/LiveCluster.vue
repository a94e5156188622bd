<!-- Draws the cluster that runs in cluster-worker.js, as web-1 sees it. -->
<script setup>
// biome-ignore-all lint/correctness/noUnusedVariables: Biome doesn't see the template
import { withBase } from 'vitepress'
import { computed, onMounted, onUnmounted, reactive, ref } from 'vue'

/** Each member's position, as a percentage of the width and height. */
const PLACES = { 'web-1': [50, 12], 'web-2': [80, 44], 'web-3': [73, 84], 'web-4': [27, 84], 'web-5': [20, 44] }
const NAMES = Object.keys(PLACES)
const LINKS = NAMES.flatMap((one, at) => NAMES.slice(at + 1).map((other) => [one, other]))
/** The button for each kind of `crash`. */
const FAULTS = { killed: 'Kill', unplugged: 'Unplug' }
/** A second click on a member within this time is part of a double click, and would undo the first. */
const DOUBLE_CLICK_MS = 500

const states = ref({})
const events = ref([])
const packets = ref([])
const isBrowserTooOld = ref(false)
/** How each member that isn't running has crashed. */
const faults = reactive({})
/** With no peer left to respond, and some that are silent, detection can take far longer than the page's figure. */
const isCutOff = computed(() => {
  const peerFaults = NAMES.slice(1).map((name) => faults[name])
  return peerFaults.every(Boolean) && peerFaults.includes('unplugged')
})
let worker
let lastId = 0
let lastClick = { name: '', at: 0 }

onMounted(() => {
  isBrowserTooOld.value = !Map.prototype.getOrInsert
  const numbered = (items) => items.map((item) => ({ ...item, id: ++lastId }))
  worker = new Worker(withBase('/cluster-worker.js'), { type: 'module' })
  worker.onmessage = ({ data }) => {
    states.value = data.states
    events.value = [...events.value, ...numbered(data.events)].slice(-5)
    packets.value = [...packets.value, ...numbered(data.packets)].slice(-40)
  }
})
onUnmounted(() => worker.terminate())

function onClick({ detail, timeStamp }, name, how) {
  const isFromKeyboard = detail === 0
  const isDoubleClick = name === lastClick.name && timeStamp - lastClick.at < DOUBLE_CLICK_MS
  if (isDoubleClick && !isFromKeyboard) return

  lastClick = { name, at: timeStamp }
  toggle(name, how)
}

/** A held Enter key would click the focused button over and over. */
function ignoreRepeat(event) {
  if (event.repeat) event.preventDefault()
}

function toggle(name, how) {
  faults[name] = faults[name] ? undefined : how
  worker.postMessage({ name, how: faults[name] })
}

const place = (name) => ({ left: `${PLACES[name][0]}%`, top: `${PLACES[name][1]}%` })
const flight = ({ from, to }) => ({ ...place(to), '--left': place(from).left, '--top': place(from).top })
</script>

<template>
  <section class="live" aria-label="Live cluster">
    <p v-if="isBrowserTooOld">This browser is too old to run rollcall. Try its latest version.</p>
    <p v-else><b>Try it:</b> kill a process, or unplug its machine.</p>
    <div class="network">
      <svg aria-hidden="true" viewBox="0 0 100 100" preserveAspectRatio="none">
        <polyline
          v-for="link in LINKS"
          :key="link.join()"
          :points="link.map((name) => PLACES[name]).join(' ')"
          :class="link.map((name) => states[name])"
        />
      </svg>
      <i v-for="packet in packets" :key="packet.id" :style="flight(packet)" />
      <div v-for="(name, at) in NAMES" :key="name" :class="['member', { down: faults[name] }]" :style="place(name)">
        <b>{{ name }}</b>
        <span :class="states[name]">{{ states[name] }}</span>
        <small v-if="at === 0">your process</small>
        <template v-for="(label, how) in FAULTS" v-else :key="how">
          <button
            v-if="(faults[name] ?? how) === how"
            type="button"
            :aria-label="`${faults[name] ? 'Restart' : label} ${name}`"
            :disabled="!states[name]"
            @click="onClick($event, name, how)"
            @keydown.enter="ignoreRepeat"
          >
            {{ faults[name] ? 'Restart' : label }}
          </button>
        </template>
      </div>
      <div class="hint" role="status">
        <p v-if="isCutOff">If all peers go silent at once, web-1 suspects its own network and waits longer.</p>
      </div>
    </div>
    <div class="events">
      <small>Events on web-1</small>
      <div role="log" aria-label="Events on web-1">
        <div v-for="{ id, type, name, afterMs } in events" :key="id">
          <b :class="type">{{ type }}</b> {{ name }}
          <small v-if="afterMs !== undefined">after {{ (afterMs / 1000).toFixed(2) }} s</small>
        </div>
      </div>
    </div>
    <p><small>Real rollcall members, on a simulated network.</small></p>
  </section>
</template>

<style scoped>
.live {
  display: flex;
  flex-direction: column;
  border: 1px solid var(--vp-c-divider);
  border-radius: 16px;
  background: radial-gradient(circle at 50% 36%, var(--vp-c-brand-soft), transparent 60%) var(--vp-c-bg-alt);
  box-shadow: 0 24px 64px -32px rgb(18 160 107 / 0.45);
}
.live > p { margin: 0; padding: 10px 16px; font-size: 15px; line-height: 1.4; text-align: center; }
.live > p:first-child { padding-top: 16px; }
small { color: var(--vp-c-text-2); font-size: 12px; }

.alive, .member-join, .member-recover { color: var(--vp-c-brand-1); }
.suspect, .member-suspect { color: var(--vp-c-yellow-1); }
.dead, .member-dead { color: var(--vp-c-red-1); }

.network { position: relative; flex: 1; min-height: 340px; margin-bottom: 8px; }
svg { position: absolute; width: 100%; height: 100%; }
polyline { stroke: currentcolor; opacity: 0.35; vector-effect: non-scaling-stroke; }
polyline.suspect { stroke-dasharray: 4 4; opacity: 0.9; }
polyline.dead { opacity: 0; }

/* A packet, slowed down. It's only visible during its animation. */
i { position: absolute; margin: -3px; padding: 3px; border-radius: 50%; background: var(--vp-c-brand-1); opacity: 0; }
@media (prefers-reduced-motion: no-preference) {
  i { animation: flight 0.7s linear; }
}
@keyframes flight {
  from { left: var(--left); top: var(--top); opacity: 1; }
  to { opacity: 1; }
}

.member {
  position: absolute;
  display: flex;
  flex-wrap: wrap;
  gap: 6px 4px;
  width: clamp(112px, 36%, 136px);
  padding: 8px;
  border: 1px solid var(--vp-c-border);
  border-radius: 10px;
  background: var(--vp-c-bg);
  font-size: 13px;
  line-height: 18px;
  translate: -50% -50%;
}
.member.down { border-style: dashed; background: var(--vp-c-bg-alt); }
.member.down b { text-decoration: line-through; }
.member:has(.suspect) { border-color: var(--vp-c-yellow-1); }
.member:has(.dead) { border-color: var(--vp-c-red-1); }
.member b, .member span { width: calc(50% - 2px); white-space: nowrap; }
.member span { font-size: 12px; font-weight: 600; text-align: right; }
button { flex: auto; min-width: 44px; height: 44px; touch-action: manipulation; }
button { border-radius: 6px; background: var(--vp-c-default-soft); font-weight: 500; }
button:hover { background: var(--vp-c-red-soft); color: var(--vp-c-red-1); }
.down button { background: var(--vp-c-brand-soft); color: var(--vp-c-brand-1); }
button:focus-visible { outline: 2px solid var(--vp-c-brand-1); outline-offset: 1px; }

/* Floats between two rows of members, so that no button moves when it appears. */
.hint { position: absolute; top: 64%; inset-inline: 4px; translate: 0 -50%; }
.hint p { max-width: 300px; margin: auto; padding: 3px 6px; border-radius: 6px; background: var(--vp-c-bg); }
.hint p { font-size: 12px; font-weight: 500; line-height: 16px; text-align: center; }

.events { padding: 6px 16px 10px; border-block: 1px solid var(--vp-c-divider); background: var(--vp-c-bg); }
[role="log"] { height: 110px; font: 13px / 22px var(--vp-font-family-mono); }
[role="log"] b { display: inline-block; width: 15ch; font-weight: 600; }
[role="log"] small { float: right; }
</style>
