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
