// Debug output. It's off by default, and `DEBUG=rollcall:*` turns it on. Only this file imports the package `debug`.
import createDebug from 'debug'
import { printable } from './text.ts'

type Trace = (format: string, ...values: unknown[]) => void

/**
 * Returns a function that writes debug lines for `rollcall:<topic>`. If the topic is off, that function does nothing.
 * Its format string takes `%s`, `%d` and `%o`, as in the package `debug`.
 */
export function tracer(topic: string): Trace {
  const name = `rollcall:${topic}`

  // `createDebug` opens stderr, and merely importing rollcall shouldn't do that. So we only call `createDebug` if the
  // topic is on.
  if (!createDebug.enabled(name)) return () => {}

  const debug = createDebug(name)
  // Escape the strings, because a name that comes from another process can contain control characters.
  return (format, ...values) =>
    debug(format, ...values.map((value) => (typeof value === 'string' ? printable(value) : value)))
}
