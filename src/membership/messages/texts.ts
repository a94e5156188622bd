// The warnings and error responses about incoming messages.
import { messageOf } from '../../base/errors.ts'
import { truncated } from '../../base/text.ts'
import type { Member } from '../../serf/members.ts'

/** A warning or an error response quotes at most this many characters of a message's name. */
const MAX_QUOTED_NAME_LENGTH = 100

/**
 * The description of a failure is cut off after this many characters. That leaves room for the tags of two members in
 * `noHandlerText`, and still fits into a warning after the sender's name.
 */
const MAX_PROBLEM_LENGTH = 1800

/**
 * Returns the error text for a message that has no handler. The text lists the tags that differ between the receiver
 * and the sender, because they often show the cause. The tags come last, because `problemText` may cut a long list.
 */
export function noHandlerText(receiver: Member, sender: Member = receiver): string {
  const names = Object.keys({ ...receiver.tags, ...sender.tags })
  const differing = names.filter((name) => receiver.tags[name] !== sender.tags[name])
  const tagsOf = ({ tags }: Member): string =>
    differing.map((name) => (tags[name] === undefined ? `no ${name}` : `${name}=${tags[name]}`)).join(', ')

  const hint = differing.length === 0 ? '' : `. The receiver has ${tagsOf(receiver)}, the sender has ${tagsOf(sender)}`
  return `no handler. Check the name for typos, and call onMessage() before join(). The receiver may also be another release, or another service with the same role${hint}`
}

/** Describes why a message failed, for both the local warning and the error response. */
export function problemText(name: string, error: unknown): string {
  return truncated(`${quotedName(name)}: ${messageOf(error)}`, MAX_PROBLEM_LENGTH)
}

export function quotedName(name: string): string {
  return JSON.stringify(truncated(name, MAX_QUOTED_NAME_LENGTH))
}
