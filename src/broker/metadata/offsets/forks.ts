/** The facts about forks for the broker's other folders, which know neither gaps nor epochs. */
import type { Epoch, QueueRef, Store } from '../../../store/index.ts'

/** Time for which a fork counts even if retention has deleted the messages after it, ms. */
const FORK_MIN_MS = 7 * 86_400_000

/** Returns whether the log has lost a tail, so that clients may know another branch. */
export function hasForked({ tables }: Store): boolean {
  return tables.epochs.current !== null
}

/** Returns a name that changes with each fork, even before its epoch has begun. */
export function epochName({ tables: { epochs } }: Store): string {
  return [epochs.current?.firstOffset, epochs.current?.timeMs, epochs.due?.timeMs].join()
}

/** Returns the offset after a queue's first `units` messages. */
export function offsetAfter(
  { tables }: Store,
  { topic, queueId }: QueueRef,
  units: number
): number {
  return tables.gaps.isEmpty ? units : tables.gaps.of(topic, queueId).offsetOf(units)
}

/** Returns the number of a light message queue's messages before an offset. */
export function unitsBefore({ tables }: Store, name: string, offset: number): number {
  return tables.gaps.isEmpty ? offset : tables.gaps.of(name, 0).unitOf(offset)
}

/**
 * Returns the offset of the queue's first message after its earliest retained fork; else null. A
 * group without an offset starts there instead of at the end: any of the forks may have lost its
 * offset (R-F3).
 */
export function retainedForkOffset(store: Store, { topic, queueId }: QueueRef): number | null {
  const { queues, tables, storeClock } = store
  const { epochs, gaps, topicEpochs } = tables
  if (epochs.current === null) return null
  const min = queues.minOffset(topic, queueId)
  const max = queues.maxOffset(topic, queueId)
  const isRetained = (epoch: Epoch | undefined): boolean =>
    epoch !== undefined &&
    (queues.isUntrimmed(topic, queueId) || storeClock.wallMs() - epoch.timeMs < FORK_MIN_MS)
  // No gap marks the epoch in which a deleted topic's successor began (R-F10). A compacted one
  // keeps 0 as its minimum.
  const oldest = Math.max(min, ...topicEpochs.firstOffsets(topic))
  if (min < max && isRetained(epochs.of(oldest))) return min
  for (const [, to] of gaps.of(topic, queueId).list)
    if (to >= min && epochs.startOf(to) > 0) return to
  const first = queues.epochStart(topic, queueId)
  const hasFork = first === epochs.current.firstOffset || isRetained(epochs.current)
  return hasFork && first < max ? first : null
}
