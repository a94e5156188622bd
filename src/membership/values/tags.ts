// Reads the tags that a user sets, or asks for in a filter. Both go through the same rule, so that an object of tags
// always matches the member that was given that object.
import { isPlainObject } from '../../base/check.ts'
import { OptionsError } from '../../base/errors.ts'
import type { Tags } from '../../serf/members.ts'
import { checkNotInQuotes, trimmed } from './settings.ts'

/**
 * Tags as you pass them. A number becomes its text, and `undefined` means that the tag isn't set. Whitespace around
 * `role` is dropped, and a blank `role` isn't set.
 * @inline
 */
export type GivenTags = Readonly<Record<string, string | number | undefined>>

/**
 * Returns the tags that are set, frozen, for this member to announce. We refuse a `role` in quotes only here, and not
 * in a filter, because a Serf agent or an older member can have one.
 */
export function readTags(tags: unknown): Tags {
  const entries = tagEntries(tags).filter((entry): entry is [string, string] => entry[1] !== undefined)
  const ownTags = Object.fromEntries(entries)
  checkNotInQuotes(ownTags.role, 'tags.role')
  return Object.freeze(ownTags)
}

/** Returns the name and the text of each tag in `tags`. The text of an unset tag is `undefined`. */
export function tagEntries(tags: unknown): [string, string | undefined][] {
  if (!isPlainObject(tags)) throw new OptionsError('tags', tags, 'must be an object of strings')

  return Object.entries(tags).map(([name, given]) => {
    const value = name === 'role' ? trimmed(given) : given
    if (value === undefined || typeof value === 'string') return [name, value]
    if (Number.isFinite(value)) return [name, String(value)]
    throw new OptionsError(`tags.${name}`, value, 'must be a string or a finite number')
  })
}
