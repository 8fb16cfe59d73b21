/** The changes made by committed entries, as reported to the broker after each apply. */

import type { LightArrival } from './light/lightChanges.ts'
import type { Arrival } from './queues/arrival.ts'
import { CHANGE_LISTS, type TableChanges, type Tables } from './tables/tables.ts'

/**
 * A message with a UNIQ_KEY that an earlier leader appended and may not have acknowledged. Valid
 * during the call only.
 */
export interface InheritedMessage {
  readonly bytes: Uint8Array
  /** Start of the stored message in `bytes`. */
  readonly at: number
  /** Log time of its entry, ms. */
  readonly timeMs: number
}

export interface TablesChange {
  topics: boolean
  /** Names of deleted topics. Some may have been recreated since. */
  deletedTopics: string[]
  /** Names of changed topics that are static. */
  staticTopics: string[]
  groups: boolean
  brokerConfig: boolean
  /** Values of `putValue`. */
  values: boolean
}

/** One value for each apply that changed any of it; valid during the call only. */
export interface Applied extends TableChanges {
  /** Queues that received messages. */
  readonly arrivals: readonly Arrival[]
  /** Light message queues that received messages, one item per message. */
  readonly lightArrivals: readonly LightArrival[]
  readonly tables: Readonly<TablesChange>
  /** Earliest due time of the new timer messages; infinite if there are none. */
  readonly earliestTimerMs: number
  /**
   * While this node becomes the leader: messages that its predecessor may not have acknowledged.
   */
  readonly inherited: readonly InheritedMessage[]
}

/** Collects the changes during an apply. */
export class CollectedChanges implements Omit<Applied, keyof TableChanges> {
  arrivals: readonly Arrival[] = []
  readonly lightArrivals: LightArrival[] = []
  readonly tables: TablesChange = {
    topics: false,
    deletedTopics: [],
    staticTopics: [],
    groups: false,
    brokerConfig: false,
    values: false
  }
  earliestTimerMs: number = Number.POSITIVE_INFINITY
  readonly inherited: InheritedMessage[] = []

  /** Adds what the tables have collected. Returns null if nothing changed at all. */
  complete(tables: Tables): Applied | null {
    this.earliestTimerMs = tables.timers.takeEarliestMs()
    const lists = this as Record<string, unknown>
    let isEmpty = this.#isEmpty
    for (const { name, take } of CHANGE_LISTS) {
      const list = take(tables)
      lists[name] = list
      isEmpty &&= list.length === 0
    }
    return isEmpty ? null : (this as this & TableChanges)
  }

  get #isEmpty(): boolean {
    const { topics, groups, brokerConfig, values } = this.tables
    return (
      this.arrivals.length === 0 &&
      this.lightArrivals.length === 0 &&
      this.inherited.length === 0 &&
      this.earliestTimerMs === Number.POSITIVE_INFINITY &&
      !(topics || groups || brokerConfig || values)
    )
  }
}
