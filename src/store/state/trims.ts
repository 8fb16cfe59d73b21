/** Applies the commands that move the start of the log, or of its history. */

import type { HistoryChange, HistoryTable } from '../history/history.ts'
import type { LightTable } from '../light/lightTable.ts'
import type { PopTable } from '../pop/pop.ts'
import type { TransactionTable } from '../transactions/transactions.ts'
import type { Command } from './commands.ts'

interface Trimmed {
  trim: { index: number; position: number }
  readonly history: HistoryTable
  readonly inDoubt: TransactionTable
  readonly pops: PopTable
  readonly light: LightTable
  keptFrom(position: number): number
}

/** Returns whether the start of the log moved. */
export function trimPrefix(
  tables: Trimmed,
  { index, position, makesGap }: Extract<Command, { type: 'trimPrefix' }>
): boolean {
  const { history } = tables
  if (position <= tables.trim.position) return false
  const isStored = position <= history.storedUntil
  // R-H2: the leader may have decided before the history began.
  if (history.isOn && !isStored && makesGap !== true) return false
  // Check again here: a half message may have been applied after the leader decided on the trim.
  if (position > tables.inDoubt.oldestPosition) return false
  if (!isStored && position > tables.pops.oldestPosition) return false
  tables.trim = { index, position }
  history.skipTo(position)
  tables.light.startPosition = tables.keptFrom(0)
  return true
}

/** Returns whether the change had an effect. `position`: that of its entry. */
export function changeHistory(tables: Trimmed, change: HistoryChange, position: number): boolean {
  if (change.kind === 'expire' && change.position > tables.pops.oldestPosition) return false
  if (!tables.history.apply(change, tables.trim, position)) return false
  tables.light.startPosition = tables.keptFrom(0)
  return true
}
