// Builds the error for an unknown name, such as a misspelled option or event, with a "did you mean" hint.
import { OptionsError } from './errors.ts'

/** The most known names that an error lists when it has no suggestion. If there are more, it lists none. */
const MAX_NAMES_LISTED = 16

/** A known name counts as similar to a misspelled one if they differ by at most this many letters. */
const MAX_DISTANCE = 2

/**
 * Returns the error for a name that doesn't exist. The error leaves out the option's value, because the value of a
 * misspelled option could be a secret key.
 * @param kind what the name is, such as `option`
 */
export function unknownName(kind: string, name: string, known: Iterable<string>): OptionsError {
  const message = `unknown ${kind} "${name}"${hintFor(name, [...known])}`
  return new OptionsError(name, undefined, message, message)
}

function hintFor(name: string, known: readonly string[]): string {
  const similar = similarName(name, known)
  if (similar !== undefined) return `: did you mean "${similar}"?`
  if (known.length <= MAX_NAMES_LISTED) return ` (known: ${known.join(', ')})`
  return ''
}

/**
 * Returns the known name that's most similar to `name`, ignoring case. If no name is similar, falls back to a known
 * name that contains `name`, provided there's exactly one.
 */
function similarName(name: string, known: readonly string[]): string | undefined {
  const wanted = name.toLowerCase()
  // A short name must match more closely: at most one letter in three may differ.
  const allowedDistance = Math.min(MAX_DISTANCE, Math.floor(name.length / 3))

  let best: string | undefined
  let bestDistance = allowedDistance + 1
  for (const candidate of known) {
    const distance = editDistance(wanted, candidate.toLowerCase())
    if (distance < bestDistance) {
      best = candidate
      bestDistance = distance
    }
  }
  if (best !== undefined) return best

  const containing = known.filter((candidate) => candidate.toLowerCase().includes(wanted))
  return containing.length === 1 ? containing[0] : undefined
}

/** Returns how many letters must be inserted, removed or replaced to turn one string into the other (Levenshtein). */
function editDistance(left: string, right: string): number {
  // `row[n]` is the distance between the letters of `left` that we've read so far and the first n letters of `right`.
  let row = Array.from({ length: right.length + 1 }, (_, column) => column)

  for (const [at, leftLetter] of [...left].entries()) {
    const nextRow = [at + 1]
    for (const [column, rightLetter] of [...right].entries()) {
      const byReplacing = (row[column] as number) + (leftLetter === rightLetter ? 0 : 1)
      const byRemoving = (row[column + 1] as number) + 1
      const byInserting = (nextRow[column] as number) + 1
      nextRow.push(Math.min(byReplacing, byRemoving, byInserting))
    }
    row = nextRow
  }

  return row[right.length] as number
}
