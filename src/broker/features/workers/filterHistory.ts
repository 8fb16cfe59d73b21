/** The filters with which a group has popped, so that no skipped message counts as completed. */

import {
  type ConsumerOffset,
  jsonValues,
  type StoreTables,
  ValueMap
} from '../../../store/index.ts'
import type { LeaseFilter } from './leasedGroups.ts'

/** The members' filters, and by queue id the offsets from which they applied. */
type Period = readonly [filters: readonly LeaseFilter[], from: readonly number[]]

/** By `topic@group`, oldest first. A group that has always read everything has none. */
export const FILTER_HISTORY = new ValueMap('filterHistory', jsonValues<readonly Period[]>())
/** Maximum length of a history's JSON. Beyond it, the oldest periods are removed. */
const CHARACTERS_MAX = 8_192

/** Returns the filters that applied, or will apply, at an offset; undefined if they are unknown. */
export function filtersAt(
  tables: StoreTables,
  { topic, group, queueId, offset }: ConsumerOffset
): readonly LeaseFilter[] | undefined {
  const history = FILTER_HISTORY.get(tables, `${topic}@${group}`)
  return history?.findLast(([, from]) => (from[queueId] ?? 0) <= offset)?.[0]
}

/** Returns a history with a new period; null if its filters are those of the last one. */
export function withPeriod(history: readonly Period[], period: Period): Period[] | null {
  if (String(period[0]) === String(history.at(-1)?.[0] ?? ['TAG', '*'])) return null
  const periods = [...history, period]
  while (JSON.stringify(periods).length > CHARACTERS_MAX) periods.shift()
  return periods.length + history.length > 0 ? periods : null
}
