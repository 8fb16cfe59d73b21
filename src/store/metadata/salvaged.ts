/**
 * The moved segments whose files a write-off has replaced with their readable messages (R-S7). Only
 * there may a queue lack messages between two that it has.
 */

import { jsonValues, type PutValue, ValueMap } from '../values/valueMap.ts'
import { type KeptMessages, rangeAt, type SegmentRange } from './moved.ts'

/** In log order. */
const VALUES = new ValueMap('salvaged', jsonValues<readonly SegmentRange[]>())
const KEY = 'all'
type Values = Parameters<typeof VALUES.get>[0]

/** Returns the command that adds a segment, and removes those that are no longer listed. */
export function putSalvaged(
  tables: Values & { readonly kept: KeptMessages },
  { first, end }: SegmentRange
): PutValue {
  const others = (VALUES.get(tables, KEY) ?? []).filter(
    other => other.first !== first && rangeAt(tables.kept.segments, other.first) !== undefined
  )
  return VALUES.put(
    KEY,
    [...others, { first, end }].sort((a, b) => a.first - b.first)
  )
}

/**
 * Returns the position for the unit of a lost message that followed the one at `after`; -1 if no
 * later segment was salvaged. No message begins there, so readers skip the unit.
 */
export function salvagedAfter(tables: Values, after: number): number {
  const segment = VALUES.get(tables, KEY)?.find(({ end }) => end > after + 1)
  return segment === undefined ? -1 : Math.max(after + 1, segment.first)
}
