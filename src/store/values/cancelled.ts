/**
 * Markers of cancelled messages, which stay in their queues but must not be delivered from there.
 * Each topic has a map of them, by log position. A message in a delay level belongs to its target
 * topic.
 */
import type { ValuesView } from './table.ts'
import { numberLists, ValueMap } from './valueMap.ts'

/** Prefix of the names of these maps. */
export const CANCELLED = 'withdrawn:'

/** Empty unless the message is in a delay level. */
type Mark = readonly [level: number, offset: number] | readonly []
const codec = numberLists<Mark>()

/** Consecutive calls are mostly for one topic, and a new name must be hashed again. */
let last = { topic: '', marks: new ValueMap(CANCELLED, codec) }

export function cancelledOf(topic: string): ValueMap<Mark> {
  if (topic !== last.topic) last = { topic, marks: new ValueMap(CANCELLED + topic, codec) }
  return last.marks
}

/** `position` is that of the message in the log. */
export function isCancelled(
  tables: Pick<ValuesView, 'values'>,
  topic: string,
  position: number
): boolean {
  const marks = cancelledOf(topic).encoded(tables)
  return marks.size > 0 && marks.has(String(position))
}
