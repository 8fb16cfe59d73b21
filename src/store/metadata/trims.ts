/** The start of the log, as decided by the group. */

import { command, type Dispatcher, type Table } from '../state/table.ts'
import type { TieredRanges } from './optional.ts'

/** Index and position of the log's first entry. */
export interface LogStart {
  readonly index: number
  readonly position: number
}

export interface TrimView {
  /** Start of the log as decided by the group. */
  readonly trim: LogStart
  /** Returns the first position from this one on that the group has not decided to delete. */
  keptFrom(position: number): number
}

export interface Needs extends Dispatcher {
  trim: LogStart
  readonly tiered: TieredRanges
}

/** `makesGap` allows trimming beyond what is uploaded to tiered storage. */
type Trim = LogStart & { makesGap?: true }

/**
 * Returns a lower bound of the positions that tables need to read, possibly from tiered storage.
 */
export function oldestReadable(tables: Dispatcher): number {
  return Math.min(...tables.collect('oldestReadable'))
}

function trimPrefix(tables: Needs, { index, position, makesGap }: Trim): boolean {
  const { tiered } = tables
  if (position <= tables.trim.position) return false
  const isStored = position <= tiered.storedUntil
  // R-H2: the leader may have decided before tiered storage was started.
  if (tiered.isOn && !isStored && makesGap !== true) return false
  // Check again here: a message may have been pinned after the leader decided on the trim.
  if (position > Math.min(...tables.collect('oldestOnDisk'))) return false
  if (!isStored && position > oldestReadable(tables)) return false
  tables.trim = { index, position }
  tiered.skipTo(position)
  tables.notify('trimmed')
  return true
}

export const trimTable = {
  create: (): { trim: LogStart } => ({ trim: { index: 0, position: 0 } }),
  view: (tables): TrimView => ({
    trim: tables.trim,
    keptFrom: position =>
      Math.min(tables.tiered.storedFrom(position), Math.max(position, tables.trim.position))
  }),
  commands: {
    /** Moves the log's start to entry `index` at byte `position`. Proposed by the store itself. */
    trimPrefix: command({ number: 13, apply: trimPrefix, sets: 'logStart' })
  },
  invariants: {
    'uploads continue within the log': ({ tiered, trim }) =>
      tiered.head === null || tiered.head.stored >= trim.position
  }
} satisfies Table<Needs>
