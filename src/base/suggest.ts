// The error for an unknown name of an option or event, with the name that was probably meant.
import { OptionsError } from './errors.ts'

/** If no known name is similar, the error lists all known names, but only if there are at most this many. */
const MAX_NAMES_LISTED = 16

/** Maximum number of different letters in two similar names. */
const MAX_DISTANCE = 2

/**
 * Returns the error for a name that does not exist. The error does not contain the value, because the value of a
 * misspelt option can be an encryption key.
 * @param kind what the name is, such as `option`
 */
export function unknownName(kind: string, name: string, known: Iterable<string>): OptionsError {
  const names = [...known]
  const similar = similarName(name, names)
  let hint = ''
  if (similar !== undefined) hint = `: did you mean "${similar}"?`
  else if (names.length <= MAX_NAMES_LISTED) hint = ` (known: ${names.join(', ')})`
  const message = `unknown ${kind} "${name}"${hint}`
  return new OptionsError(name, undefined, message, message)
}

/**
 * Returns the most similar known name. If no known name is similar, but exactly one contains `name`, returns that
 * one.
 */
function similarName(name: string, known: readonly string[]): string | undefined {
  const wanted = name.toLowerCase()
  let best: string | undefined
  let bestDistance = Math.min(MAX_DISTANCE, Math.floor(name.length / 3)) + 1
  for (const candidate of known) {
    const distance = editDistance(wanted, candidate.toLowerCase())
    if (distance < bestDistance) {
      best = candidate
      bestDistance = distance
    }
  }

  if (best !== undefined) return best
  const longer = known.filter((candidate) => candidate.toLowerCase().includes(wanted))
  return longer.length === 1 ? longer[0] : undefined
}

/** Returns how many letters must be inserted, removed or replaced to turn one text into the other (Levenshtein). */
function editDistance(left: string, right: string): number {
  let row = Array.from({ length: right.length + 1 }, (_, at) => at)
  for (const [at, letter] of [...left].entries()) {
    const next = [at + 1]
    for (const [column, other] of [...right].entries()) {
      const replaced = (row[column] as number) + (letter === other ? 0 : 1)
      next.push(Math.min(replaced, (row[column + 1] as number) + 1, (next[column] as number) + 1))
    }
    row = next
  }
  return row[right.length] as number
}
