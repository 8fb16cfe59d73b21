/**
 * A hold retains the log from a position on until a time, regardless of `fileReservedTime` and
 * `tieredStoreFileReservedTime`. Holds give records that live in the log, such as deduplication
 * keys, their own retention. A full disk overrides them.
 */

import type { Command } from '../tables/commands.ts'
import type { StoreTables } from '../tables/tables.ts'
import { TEXT_VALUES, ValueMap } from '../values/valueMap.ts'

/** Keys are `untilMs position`; values are empty for deduplication keys, as all of 0.4.0. */
const HOLDS = new ValueMap('logHolds', TEXT_VALUES)

/** Keeps the log from `position` on. */
export interface LogHold {
  /** Log time, ms. */
  readonly untilMs: number
  readonly position: number
  /** Whether it may cover a deduplication window, for which a drain waits. */
  readonly isForKeys?: boolean
}

/** Returns all holds, including expired ones. */
export function holdsOf(tables: StoreTables): LogHold[] {
  return Array.from(HOLDS.entries(tables), ([key, value]) => {
    const [untilMs, position] = key.split(' ').map(Number)
    return { untilMs: untilMs!, position: position!, isForKeys: value === '' }
  })
}

/** Returns the command that adds or removes a hold. */
export function holdCommand(hold: LogHold, change: 'add' | 'remove'): Command {
  const value = hold.isForKeys ? '' : 'other'
  return HOLDS.put(`${hold.untilMs} ${hold.position}`, change === 'add' ? value : null)
}

/** Returns the first position that must not expire at this log time; infinite if there is none. */
export function firstHeld(tables: StoreTables, nowMs: number): number {
  return holdsOf(tables).reduce(
    (first, { untilMs, position }) => (untilMs > nowMs ? Math.min(first, position) : first),
    Number.POSITIVE_INFINITY
  )
}
