// Debug output. It is off by default, and `DEBUG=rollcall:*` turns it on. Only this file imports the package `debug`.
import createDebug from 'debug'
import { printable } from './text.ts'

type Trace = (format: string, ...values: unknown[]) => void

/**
 * Returns a function that writes lines for `rollcall:<topic>`, or does nothing if the topic is off. The format has
 * `%s`, `%d` and `%o` as in `debug`.
 */
export function tracer(topic: string): Trace {
  const name = `rollcall:${topic}`
  // If the topic is off, `createDebug` is not called, because it opens stderr. An import should not do that.
  if (!createDebug.enabled(name)) return () => {}
  const debug = createDebug(name)
  // Names come from other processes and can have control characters.
  return (format, ...values) =>
    debug(format, ...values.map((value) => (typeof value === 'string' ? printable(value) : value)))
}
