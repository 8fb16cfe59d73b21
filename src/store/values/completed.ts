/**
 * Markers of messages that a group has completed but not acknowledged yet. They must not be
 * delivered to it again. Each group has a map of them, by log position.
 */
import type { ValuesView } from './table.ts'
import { jsonValues, ValueMap } from './valueMap.ts'

/** Prefix of the names of these maps. */
export const COMPLETED = 'completed:'

/** The topic whose delivery mode applies, and where the group reads it. */
type Mark = readonly [topic: string, queueTopic: string, queueId: number, offset: number]
const codec = jsonValues<Mark>()

/** Consecutive calls are mostly for one group, and a new name must be hashed again. */
let last = { group: '', marks: new ValueMap(COMPLETED, codec) }

export function completedOf(group: string): ValueMap<Mark> {
  if (group !== last.group) last = { group, marks: new ValueMap(COMPLETED + group, codec) }
  return last.marks
}

/** `position` is that of the message in the log. */
export function isCompleted(
  tables: Pick<ValuesView, 'values'>,
  group: string,
  position: number
): boolean {
  const marks = completedOf(group).encoded(tables)
  return marks.size > 0 && marks.has(String(position))
}
