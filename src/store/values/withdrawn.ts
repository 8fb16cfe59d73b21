/**
 * Marks of messages that stay in their queues and must not be delivered from there. They are values
 * in a room for each topic, by log position. A message in a delay level counts to the topic that it
 * waits for.
 */
import type { StoreTables } from '../state/tables.ts'

/** Start of the names of these rooms. */
export const WITHDRAWN = 'withdrawn:'

/** Returns the marks of a topic, by position. */
export function withdrawnOf(
  tables: Pick<StoreTables, 'values'>,
  topic: string
): ReadonlyMap<string, string> {
  return tables.values(WITHDRAWN + topic)
}

/** `position` is that of the message in the log. */
export function isWithdrawn(
  tables: Pick<StoreTables, 'values'>,
  topic: string,
  position: number
): boolean {
  const marks = withdrawnOf(tables, topic)
  return marks.size > 0 && marks.has(String(position))
}
