// The option `spreadBy` of `owners`: places the copies of a key in different zones, racks or machines.
import type { Member } from '../../serf/members.ts'

/**
 * Reorders members so that each value of the tag gets a turn before any gets a second. Within a round of turns, they
 * keep their order, so the first member stays first. The members without the tag count as one value.
 */
export function spreadOver(tag: string, members: readonly Member[]): Member[] {
  const turnsByValue = new Map<string | undefined, number>()
  const rounds: Member[][] = []

  for (const member of members) {
    const value = member.tags[tag]
    const turn = turnsByValue.get(value) ?? 0
    turnsByValue.set(value, turn + 1)

    rounds[turn] ??= []
    rounds[turn].push(member)
  }
  return rounds.flat()
}

/** Returns a warning if there are members to choose from, but none of them has a value for the tag. */
export function spreadProblem(tag: string, members: readonly Member[]): string | undefined {
  if (members.length < 2 || members.some(({ tags }) => tags[tag])) return undefined

  const cause = `none of the ${members.length} possible owners has the tag ${JSON.stringify(tag)}`
  return `spreadBy has no effect, because ${cause}. Check its name, and set it on each member`
}
