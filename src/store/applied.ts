/** The changes made by committed entries, as reported to the broker after each apply. */

import type { Arrival } from './queues/arrival.ts'
import type { TablesChange } from './state/table.ts'
import { CHANGE_LISTS, type TableChanges, type Tables } from './tables/tables.ts'

/** One value for each apply that changed any of it; valid during the call only. */
export interface Applied extends TableChanges {
  /** Queues that received messages. */
  readonly arrivals: readonly Arrival[]
  readonly tables: Readonly<TablesChange>
}

const FLAGS = ['topics', 'groups', 'values', 'logStart'] as const

/** A list of `Applied` that is not empty, or a flag of its `tables` that is set. */
export type ChangeKind = Exclude<keyof Applied, 'tables'> | (typeof FLAGS)[number]

/** The applies for which a listener is called: those that meet all of the given conditions. */
export type Interest =
  | ChangeKind
  | {
      /** One of these has changed. */
      readonly kinds?: readonly ChangeKind[]
      /** A queue of this topic has received messages. */
      readonly topic?: string
      /** One of these collections, such as the requests that wait, is not empty. */
      readonly needs?: readonly { readonly size: number }[]
    }

/** The bit of each kind. */
export const KIND_BITS = Object.fromEntries(
  ['arrivals', ...FLAGS, ...CHANGE_LISTS.map(({ name }) => name)].map((kind, i) => [kind, 1 << i])
) as Readonly<Record<ChangeKind, number>>

/** Collects the changes during an apply. */
export class CollectedChanges implements Omit<Applied, keyof TableChanges> {
  arrivals: readonly Arrival[] = []
  readonly tables: TablesChange = {
    topics: false,
    deletedTopics: [],
    staticTopics: [],
    groups: false,
    deletedGroups: [],
    values: false,
    logStart: false
  }
  /** The `KIND_BITS` of the tables' changes. */
  kinds = 0

  /** Adds what the tables have collected. */
  takeLists(tables: Tables): void {
    for (const { name, take } of tables.changeLists) {
      const list = take(tables)
      if (list.length === 0) continue
      ;(this as Record<string, unknown>)[name] = list
      this.kinds |= KIND_BITS[name as ChangeKind]
    }
  }
}

// A list that no table has filled is empty.
for (const { name } of CHANGE_LISTS) Object.assign(CollectedChanges.prototype, { [name]: [] })
