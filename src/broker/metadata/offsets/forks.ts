/** The facts about forks for the broker's other folders, which know neither gaps nor epochs. */
import type { QueueRef, Store } from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'

/** Minimum time after a fork in which readers that the log does not know are checked, ms. */
export const UNKNOWN_READERS_MS = 7 * 86_400_000

type Needs = Pick<CoreContext, 'store' | 'config'>

/**
 * Returns whether a reader that the log does not know may still return from the tail that was lost
 * at `timeMs`. It may be away for as long as messages are retained.
 */
export function isRecentFork({ store, config }: Needs, { timeMs }: { timeMs: number }): boolean {
  const awayMs = Math.max(UNKNOWN_READERS_MS, config.settings.fileReservedMs)
  return store.storeClock.wallMs() - timeMs < awayMs
}

/** Returns whether the log has lost a tail, so that clients may know another branch. */
export function hasForked({ tables }: Store): boolean {
  return tables.epochs.current !== null
}

/** Returns whether the queue has reused offsets of a lost tail (R-F10). */
export function hasDenseFork({ tables }: Store, { topic, queueId }: QueueRef): boolean {
  return tables.denseForks.of(topic, queueId).length > 0
}

/** Returns the offset after a queue's first `units` messages. */
export function offsetAfter(
  { tables }: Store,
  { topic, queueId }: QueueRef,
  units: number
): number {
  return tables.gaps.of(topic, queueId).offsetOf(units)
}

/** Returns the number of a light message queue's messages before an offset. */
export function unitsBefore({ tables }: Store, name: string, offset: number): number {
  return tables.gaps.isEmpty ? offset : tables.gaps.of(name, 0).unitOf(offset)
}

/**
 * Returns the offset of the queue's first message after the last fork, if the fork or that message
 * is recent; else null. A group without an offset starts there instead of at the end: its offset
 * may have been lost with the fork (R-F3).
 */
export async function recentForkOffset(
  broker: Needs,
  { topic, queueId }: QueueRef
): Promise<number | null> {
  const { queues, lookups, tables } = broker.store
  if (tables.epochs.current === null) return null
  const dense = tables.denseForks.of(topic, queueId).at(-1)
  const isDense = dense?.epoch === tables.epochs.current.firstOffset
  const baseOffset = isDense ? dense.end : tables.epochs.epochBaseOffset(topic, queueId)
  const first = Math.max(baseOffset, queues.minOffset(topic, queueId))
  if (first >= queues.maxOffset(topic, queueId)) return null
  if (isRecentFork(broker, tables.epochs.current) && (isDense || baseOffset > 0)) return first
  if (baseOffset === 0) return null
  if (first > baseOffset && !queues.isUntrimmed(topic, queueId)) return null
  return (await lookups.isInDisk(topic, queueId, first)) ? null : first
}
