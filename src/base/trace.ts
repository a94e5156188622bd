// Debug output. It's off by default, and `DEBUG=rollcall:*` turns it on. Only this file imports the package `debug`.
import createDebug from 'debug'
import { printable } from './text.ts'

type Trace = (format: string, ...values: unknown[]) => void

/**
 * Returns a function that writes lines for `rollcall:<topic>`, or does nothing if the topic is off. Its format string
 * takes `%s`, `%d` and `%o`, as in the package `debug`.
 */
export function tracer(topic: string): Trace {
  const name = `rollcall:${topic}`

  // Calling `createDebug` opens stderr, which merely importing rollcall shouldn't do. So skip it if the topic is off.
  if (!createDebug.enabled(name)) return () => {}

  const debug = createDebug(name)
  // Escape the strings, because a name that comes from another process can contain control characters.
  return (format, ...values) =>
    debug(format, ...values.map((value) => (typeof value === 'string' ? printable(value) : value)))
}
