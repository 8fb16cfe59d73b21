/**
 * A broker that was a slave or follower when a topic was deleted has kept its queues. They show
 * which messages of the log it serves, and at which offsets (see live/staleQueues.ts).
 */
import { type Disk, forEachConcurrently } from '../../platform/index.ts'
import { isSystemTopic } from '../../protocol/index.ts'
import { QueueFiles, type QueueStart } from './queueFiles.ts'
import type { SourceLog } from './sourceLog.ts'
import type { SourceSettings } from './sourceSettings.ts'

/** By topic and queue id. */
export type QueueStarts = ReadonlyMap<string, ReadonlyMap<number, QueueStart>>

/** Returns where each queue begins. */
export async function readQueueStarts(
  disk: Disk,
  root: string,
  log: SourceLog,
  { queueEnds, queuedTo, wasAborted }: SourceSettings
): Promise<QueueStarts> {
  const starts = new Map<string, Map<number, QueueStart>>()
  const files = new QueueFiles(disk, root, log)
  await forEachConcurrently(queueEnds, async ([topic, ends]) => {
    if (isSystemTopic(topic)) return
    starts.set(topic, new Map())
    for (const [queueId, end] of ends) {
      const start = await files.start(topic, queueId, end)
      if (start !== null) starts.get(topic)!.set(queueId, start)
      // All its messages have expired. After a crash, the queue may just be behind the log.
      else if (end > 0 && !wasAborted)
        starts.get(topic)!.set(queueId, { offset: end, position: queuedTo })
    }
  })
  return starts
}

/** Assigns offsets to the messages of one pass over the log, as RocketMQ has done. */
export class ServedQueues {
  readonly #starts: QueueStarts
  readonly #ends = new Map<QueueStart, number>()

  constructor(starts: QueueStarts) {
    this.#starts = starts
  }

  /** Returns the offset at which the next message is served; null if it is not. */
  place(
    topic: string,
    message: { queueId: number; queueOffset: number; physicalOffset: number }
  ): number | null {
    const { queueId, queueOffset, physicalOffset } = message
    const start = this.#starts.get(topic)?.get(queueId)
    if (start === undefined) return queueOffset
    if (physicalOffset < start.position) return null
    const end = this.#ends.get(start)
    if (end !== undefined && queueOffset > 0 && queueOffset < end) return null
    const offset = end ?? start.offset
    this.#ends.set(start, offset + 1)
    return offset
  }
}
