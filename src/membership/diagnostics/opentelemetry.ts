// The type of the `opentelemetry` option. opentelemetry-metrics.ts and ../messages/tracing.ts use that module.
// biome-ignore-all lint/suspicious/noExplicitAny: the exact types are in a package that need not be installed

/** The parts of `@opentelemetry/api` that rollcall uses. You pass the module in, so it isn't a dependency. */
export interface OpenTelemetry {
  /** The empty context. */
  readonly ROOT_CONTEXT: unknown
  /** The span kinds for sending and handling a message. */
  readonly SpanKind: { readonly CLIENT: number; readonly SERVER: number }
  /** The status of a failed span. */
  readonly SpanStatusCode: { readonly ERROR: number }
  /** The context API. */
  readonly context: { active(): unknown }
  /** The propagation API, which carries a trace from one member to another. */
  readonly propagation: { inject(context: any, headers: object): void; extract(context: any, headers: object): unknown }
  /** The tracing API. */
  readonly trace: { getTracer(name: string): any }
  /** The metrics API. */
  readonly metrics: { getMeter(name: string): any }
}
