// A member's tasks, grouped by the tags that they ask for. The tasks of a group have the same possible owners, so while
// those stay the same, none of their keys moves. That saves a check from hashing thousands of keys whenever a peer
// publishes its load in a tag, or a member of another role joins.
import type { Member } from '../../../serf/members.ts'
import { tagEntries } from '../../values/tags.ts'
import type { KeyList } from '../key-list.ts'
import type { OwnerFilter } from '../key-owner.ts'
import type { Task } from './task.ts'

export interface FilterGroup {
  readonly filter: OwnerFilter
  readonly tasks: Set<Task>
  /** The possible owners for which the tasks were last checked. */
  possibleOwners: readonly Member[]
}

export class FilterGroups {
  /** By `Task.filterText`. A group exists for as long as it has a task. */
  readonly #groups = new Map<string, FilterGroup>()
  /** A member can have thousands of lists, so stopping one mustn't take a search through all tasks. */
  readonly #byList = new WeakMap<KeyList, Set<Task>>()

  all(): Iterable<FilterGroup> {
    return this.#groups.values()
  }

  groupOf({ filter, filterText }: Task): FilterGroup {
    return this.#groups.getOrInsertComputed(filterText, () => ({ filter, tasks: new Set(), possibleOwners: [] }))
  }

  ofList(list: KeyList): Task[] {
    return [...(this.#byList.get(list) ?? [])]
  }

  add(task: Task): void {
    this.groupOf(task).tasks.add(task)
    if (task.list !== undefined) this.#byList.getOrInsertComputed(task.list, () => new Set()).add(task)
  }

  delete(task: Task): void {
    const { tasks } = this.groupOf(task)
    tasks.delete(task)
    if (tasks.size === 0) this.#groups.delete(task.filterText)
    if (task.list !== undefined) this.#byList.get(task.list)?.delete(task)
  }
}

/** Returns the same text for all filters that ask for the same tags, in any order. */
export function textOf(filter: OwnerFilter): string {
  if (filter.tags === undefined) return ''
  return JSON.stringify(tagEntries(filter.tags).sort(([one], [other]) => (one < other ? -1 : 1)))
}
