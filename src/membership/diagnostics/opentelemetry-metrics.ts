// Reports the metrics of metrics.ts to OpenTelemetry.
//
// Each member has its own series of the gauges. But the counters are sums over all members that the process has had. So
// a member's last counts are still exported after it has closed, and the number of series, which the SDK limits, doesn't
// grow by dozens with each new member.
import type { Context } from '../context.ts'
import { METRICS, type Metric, type Sample, samplesOf } from './metrics.ts'
import type { OpenTelemetry } from './opentelemetry.ts'
import type { MembershipStats } from './stats.ts'

type Meter = ReturnType<OpenTelemetry['metrics']['getMeter']>
type ReadStats = () => MembershipStats

/** What the SDK passes to our callbacks in each collection. */
interface Observer {
  observe(instrument: unknown, value: number, attributes: object): void
}

/** The sums of the counters, by a text that identifies the series. */
type Sums = Map<string, Sample & { readonly metric: Metric }>

const GAUGES = METRICS.filter(({ type }) => type === 'gauge')
const COUNTERS = METRICS.filter(({ type }) => type === 'counter')

/** A meter provider returns the same meter to all members of a process. */
const countersByMeter = new WeakMap<object, ProcessCounters>()

/** Starts to report a member's metrics. Returns a function to call after the member's last event. */
export function observeMetrics(api: OpenTelemetry, context: Context, readStats: ReadStats): () => void {
  const meter = api.metrics.getMeter('rollcall')
  observeGauges(meter, context, readStats)

  const counters = countersByMeter.get(meter) ?? new ProcessCounters(meter)
  countersByMeter.set(meter, counters)
  counters.memberStarted(readStats)
  return () => counters.memberClosed(readStats)
}

/** Reports a member's gauges, until the first collection after the member has closed. */
function observeGauges(meter: Meter, context: Context, readStats: ReadStats): void {
  const gauges = createInstruments(meter, GAUGES)

  // The members of a process share the instruments, so their series need attributes that tell them apart.
  const { local } = context.started()
  const attributes = { 'rollcall.member': local.name, 'rollcall.address': local.address }

  function collect(observer: Observer): void {
    const stats = readStats()
    const isClosed = context.status === 'closed'

    // The SDK repeats the last values of a callback that has been removed. So a closed member first sets them to 0.
    for (const [metric, gauge] of gauges) {
      for (const { value, labels } of samplesOf(metric, stats)) {
        observer.observe(gauge, isClosed ? 0 : value, { ...attributes, ...labels })
      }
    }

    // The SDK is iterating over its callbacks, and would skip the next one if we removed ours now.
    if (isClosed) void Promise.resolve().then(() => meter.removeBatchObservableCallback(collect, [...gauges.values()]))
  }

  meter.addBatchObservableCallback(collect, [...gauges.values()])
}

/** Reports the counters of all members that use one meter. */
class ProcessCounters {
  readonly #running = new Set<ReadStats>()
  /** We keep only the last counts of closed members, so that the members themselves can be garbage collected. */
  readonly #closedSums: Sums = new Map()

  constructor(meter: Meter) {
    const counters = createInstruments(meter, COUNTERS)
    const collect = (observer: Observer): void => {
      for (const { metric, value, labels } of this.#sums().values())
        observer.observe(counters.get(metric), value, labels)
    }
    meter.addBatchObservableCallback(collect, [...counters.values()])
  }

  memberStarted(readStats: ReadStats): void {
    this.#running.add(readStats)
  }

  memberClosed(readStats: ReadStats): void {
    this.#running.delete(readStats)
    addCounts(this.#closedSums, readStats())
  }

  #sums(): Sums {
    const sums = new Map(this.#closedSums)
    for (const readStats of this.#running) addCounts(sums, readStats())
    return sums
  }
}

function createInstruments(meter: Meter, metrics: readonly Metric[]): Map<Metric, unknown> {
  const instruments = new Map<Metric, unknown>()
  for (const metric of metrics) {
    const name = `rollcall.${metric.name}`
    const options = { description: metric.help, unit: metric.unit ?? '' }
    if (metric.type === 'gauge') instruments.set(metric, meter.createObservableGauge(name, options))
    else instruments.set(metric, meter.createObservableCounter(name, options))
  }
  return instruments
}

function addCounts(sums: Sums, stats: MembershipStats): void {
  for (const metric of COUNTERS) {
    for (const { value, labels } of samplesOf(metric, stats)) {
      const series = `${metric.name} ${JSON.stringify(labels)}`
      const earlier = sums.get(series)?.value ?? 0
      sums.set(series, { metric, labels, value: earlier + value })
    }
  }
}
