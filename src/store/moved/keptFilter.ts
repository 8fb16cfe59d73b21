/** Applies the starts of metadata/moved.ts to the messages of one segment. */
import { type KeptMessages, LIGHT_QUEUES } from '../metadata/moved.ts'
import type { ConsumeQueue } from '../queues/consumeQueue.ts'
import { QueueTable } from '../queues/queueTable.ts'
import { queueKey } from '../sorted/directory.ts'
import { belongsToQueue, MARKERS_TOPIC, type StoredMessageView } from '../storedMessageView.ts'
import type { Share } from './movedFile.ts'

/** Returns the position before which a topic's messages belong to a deleted one of its name. */
export type CreatedAt = (topic: string) => number

/** Counts the messages that one start keeps. */
class Tally {
  readonly #topic: string
  readonly #queueId: number
  readonly #start: number
  #first = -1
  #last = -1
  #bytes = 0

  constructor(topic: string, queueId: number, start: number) {
    this.#topic = topic
    this.#queueId = queueId
    this.#start = start
  }

  get shares(): Share[] {
    if (this.#bytes === 0) return []
    return [[this.#topic, this.#queueId, this.#first, this.#last, this.#bytes]]
  }

  covers({ physicalOffset }: StoredMessageView): boolean {
    return physicalOffset >= this.#start
  }

  /** Counts the message if the start covers it, and returns whether it does. */
  take(message: StoredMessageView): boolean {
    if (!this.covers(message)) return false
    if (this.#first < 0) this.#first = message.physicalOffset
    this.#last = message.physicalOffset
    this.#bytes += message.size
    return true
  }
}

export class KeptFilter {
  readonly #kept: KeptMessages
  readonly #createdAt: CreatedAt
  /** Finds names by their bytes. The store's own table may be under repair. */
  readonly #names = new QueueTable()
  readonly #queues = new Map<ConsumeQueue, Tally>()
  readonly #markers: Tally
  readonly #light: Tally
  /** End of the last marker that was kept. */
  #markerEnd = -1

  /** `kept` must not change meanwhile, or a queue would have a hole. */
  constructor(kept: KeptMessages, createdAt: CreatedAt) {
    this.#kept = kept
    this.#createdAt = createdAt
    this.#markers = new Tally(MARKERS_TOPIC, 0, kept.startOf(MARKERS_TOPIC, 0))
    this.#light = new Tally(LIGHT_QUEUES, 0, kept.startOf(LIGHT_QUEUES, 0))
  }

  /** Describes the messages that were selected so far. */
  get shares(): Share[] {
    return [...this.#queues.values(), this.#markers, this.#light].flatMap(({ shares }) => shares)
  }

  /** Returns the `queueKey` of a message that is kept, otherwise -1. Call it in log order. */
  select(message: StoredMessageView): number {
    const { bytes, topicStart, topicEnd, queueId, physicalOffset } = message
    const queue = this.#names.obtainByBytes(bytes, topicStart, topicEnd, queueId)
    const isMarker = queue.topic === MARKERS_TOPIC
    // A deduplication key leads from its marker to the next message, which a duplicate's send gets.
    let isKept = (isMarker || physicalOffset === this.#markerEnd) && this.#markers.take(message)
    if (isMarker && isKept) this.#markerEnd = physicalOffset + message.size
    if (belongsToQueue(message.sysFlag)) {
      if (this.#tallyOf(queue).take(message)) isKept = true
      if (this.#isInLightQueue(message)) isKept = this.#light.take(message)
    }
    return isKept ? queueKey(queue.keySeed, queueId) : -1
  }

  #isInLightQueue(message: StoredMessageView): boolean {
    if (!this.#light.covers(message)) return false
    message.scanProperties()
    return message.lightNamesEnd > 0
  }

  #tallyOf(queue: ConsumeQueue): Tally {
    const known = this.#queues.get(queue)
    if (known !== undefined) return known
    const { topic, queueId } = queue
    const tally = new Tally(topic, queueId, startOf(this.#kept, this.#createdAt, topic, queueId))
    this.#queues.set(queue, tally)
    return tally
  }
}

/**
 * Estimates the bytes of a file's shares that are still kept. The result is 0 only if no message
 * is, and exact unless a start lies within a share.
 */
export function keptBytesOf(
  shares: readonly Share[],
  kept: KeptMessages,
  createdAt: CreatedAt
): number {
  let sum = 0
  for (const [topic, queueId, first, last, bytes] of shares) {
    const start = Math.max(first, startOf(kept, createdAt, topic, queueId))
    if (start <= last) sum += Math.ceil(bytes * ((last + 1 - start) / (last + 1 - first)))
  }
  return sum
}

function startOf(kept: KeptMessages, createdAt: CreatedAt, topic: string, queueId: number): number {
  const isTopic = topic !== MARKERS_TOPIC && topic !== LIGHT_QUEUES
  return Math.max(kept.startOf(topic, queueId), isTopic ? createdAt(topic) : 0)
}
