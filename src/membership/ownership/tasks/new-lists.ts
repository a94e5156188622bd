// Gives the `balance` list of a `whileOwner` call to the earlier tasks of that list's keys.
//
// When a list grows, a service adds tasks only for the new keys. If its older tasks kept the old list, they'd disagree
// for good with those of a peer that starts later. But a task with other `tags` keeps its list, because it's shared with
// members that may never make this call. And a task without a list gets none.
//
// A service passes a list once for each of its keys, and can pass several lists in turns. Going through the keys in
// each call would take quadratic time. So we only note the list, and go through its keys once, in the next check.
import type { KeyList } from '../key-lists.ts'
import type { Task } from './task.ts'

export class NewLists {
  /** The lists that were passed since the last check, by `filterText`. Each set is in the order of the latest calls. */
  readonly #lists = new Map<string, Set<KeyList>>()

  add(list: KeyList, filterText: string): void {
    const lists = this.#lists.getOrInsertComputed(filterText, () => new Set())
    lists.delete(list)
    lists.add(list)
  }

  /** Gives each task the latest list that has its key, and returns the tasks that got another list. */
  giveTo(tasks: ReadonlyMap<string, Task>): Set<Task> {
    const changed = new Set<Task>()
    for (const [filterText, lists] of this.#lists) {
      for (const list of lists) {
        for (const key of list.keys) {
          const task = tasks.get(key)
          if (task?.list === undefined || task.list === list || task.filterText !== filterText) continue

          task.useList(list)
          changed.add(task)
        }
      }
    }

    this.#lists.clear()
    return changed
  }
}
