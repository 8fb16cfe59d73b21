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

/** Collects the changes during an apply. */
export class CollectedChanges implements Omit<Applied, keyof TableChanges> {
  arrivals: readonly Arrival[] = []
  readonly tables: TablesChange = {
    topics: false,
    deletedTopics: [],
    staticTopics: [],
    groups: false,
    deletedGroups: [],
    brokerConfig: false,
    values: false,
    logStart: false
  }
  hasFlags = false

  /** Adds what the tables have collected. Returns null if nothing changed at all. */
  complete(tables: Tables): Applied | null {
    const lists = this as Record<string, unknown>
    let isEmpty = !this.hasFlags && this.arrivals.length === 0
    for (const { name, take } of CHANGE_LISTS) {
      const list = take(tables)
      lists[name] = list
      isEmpty &&= list.length === 0
    }
    return isEmpty ? null : (this as this & TableChanges)
  }
}
