// Reports the metrics of metrics.ts to OpenTelemetry.
//
// Each member has its own series of the gauges. But all members of a process add to the same series of the counters. So
// a member's last counts are still exported after it has closed, and the number of series, which the SDK limits,
// doesn't grow by dozens with each new member.
import type { Context } from '../context.ts'
import { METRICS, type Metric, samplesOf } from './metrics.ts'
import type { OpenTelemetry } from './opentelemetry.ts'
import type { MembershipStats } from './stats.ts'

type Meter = ReturnType<OpenTelemetry['metrics']['getMeter']>

/** What the SDK passes to our callback in each collection. */
interface Observer {
  observe(instrument: unknown, value: number, attributes: object): void
}

const GAUGES = METRICS.filter(({ type }) => type === 'gauge')
const COUNTERS = METRICS.filter(({ type }) => type === 'counter')

/** Reports a member's metrics, until the first collection after the member has closed. */
export function observeMetrics(api: OpenTelemetry, context: Context, readStats: () => MembershipStats): void {
  const meter = api.metrics.getMeter('rollcall')
  const gauges = new Map(GAUGES.map((metric) => [metric, meter.createObservableGauge(...describe(metric))]))
  const updateCounters = counterUpdater(meter)

  // The members of a process share the instruments, so their gauges need attributes that tell them apart.
  const { local } = context.started()
  const attributes = { 'rollcall.member': local.name, 'rollcall.address': local.address }

  function collect(observer: Observer): void {
    const stats = readStats()
    const isClosed = context.status === 'closed'

    // The SDK runs its callbacks before it reads the counters, so this very collection gets the new counts.
    updateCounters(stats)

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

/** Returns a function that adds to the counters whatever a member has counted since the previous call. */
function counterUpdater(meter: Meter): (stats: MembershipStats) => void {
  const counters = new Map(COUNTERS.map((metric) => [metric, meter.createCounter(...describe(metric))]))
  const addedBySeries = new Map<string, number>()

  return (stats) => {
    for (const [metric, counter] of counters) {
      for (const { value, labels } of samplesOf(metric, stats)) {
        const series = `${metric.name} ${JSON.stringify(labels)}`
        counter.add(value - (addedBySeries.get(series) ?? 0), labels)
        addedBySeries.set(series, value)
      }
    }
  }
}

/** Returns the arguments with which a meter creates the instrument for a metric. */
function describe({ name, help, unit = '' }: Metric): [name: string, options: object] {
  return [`rollcall.${name}`, { description: help, unit }]
}
