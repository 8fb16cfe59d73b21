/** Applies the starts of metadata/moved.ts to the messages of one segment. */
import { BARE_MARKERS, isTopic, type KeptMessages, LIGHT_QUEUES } from '../metadata/moved.ts'
import type { ConsumeQueue } from '../queues/consumeQueue.ts'
import { QueueTable } from '../queues/queueTable.ts'
import { queueKey } from '../sorted/directory.ts'
import { belongsToQueue, MARKERS_TOPIC, StoredMessageView } from '../storedMessageView.ts'
import type { Share } from './movedFile.ts'

/** Returns the position before which a topic's messages belong to a deleted one of its name. */
export type CreatedAt = (topic: string) => number

export interface MessageSink {
  add(message: StoredMessageView, key: number): void
}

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

  addBytes(bytes: number): void {
    this.#bytes += bytes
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
  readonly #windows: Tally
  readonly #markers: Tally
  readonly #light: Tally
  /** End of the last marker that lies within a deduplication window. */
  #windowEnd = -1
  /** A copy of the last marker that no start keeps, and its `queueKey`. */
  #spare: { readonly marker: StoredMessageView; readonly key: number } | null = null

  /** `kept` must not change meanwhile, or a queue would have a hole. */
  constructor(kept: KeptMessages, createdAt: CreatedAt) {
    this.#kept = kept
    this.#createdAt = createdAt
    const tallyOf = (name: string, id: number): Tally => new Tally(name, id, kept.startOf(name, id))
    this.#windows = tallyOf(MARKERS_TOPIC, 0)
    this.#markers = tallyOf(MARKERS_TOPIC, BARE_MARKERS)
    this.#light = tallyOf(LIGHT_QUEUES, 0)
  }

  /** Describes the messages that were selected so far. */
  get shares(): Share[] {
    const tallies = [...this.#queues.values(), this.#windows, this.#markers, this.#light]
    return tallies.flatMap(({ shares }) => shares)
  }

  /** Passes a message to the sink if it is kept, with its `queueKey`. Call it in log order. */
  select(message: StoredMessageView, sink: MessageSink): void {
    const { bytes, topicStart, topicEnd, queueId } = message
    const queue = this.#names.obtainByBytes(bytes, topicStart, topicEnd, queueId)
    const key = queueKey(queue.keySeed, queueId)
    if (queue.topic === MARKERS_TOPIC) this.#selectMarker(message, key, sink)
    else if (this.#isKept(message, queue, sink)) sink.add(message, key)
  }

  /** Also passes the preceding marker to the sink, if the message keeps it. */
  #isKept(message: StoredMessageView, queue: ConsumeQueue, sink: MessageSink): boolean {
    const { physicalOffset } = message
    // A deduplication key leads from its marker to the next message, which a duplicate's send gets.
    let isKept = physicalOffset === this.#windowEnd && this.#windows.take(message)
    if (!belongsToQueue(message.sysFlag)) return isKept
    if (this.#isInLightQueue(message)) isKept = this.#light.take(message)
    const tally = this.#tallyOf(queue)
    if (!tally.take(message)) return isKept
    const spare = this.#spare
    // A unique key must find its job for as long as that waits.
    if (spare !== null && spare.marker.physicalOffset + spare.marker.size === physicalOffset) {
      tally.addBytes(spare.marker.size)
      sink.add(spare.marker, spare.key)
    }
    return true
  }

  #selectMarker(marker: StoredMessageView, key: number, sink: MessageSink): void {
    const isInWindow = this.#windows.take(marker)
    if (isInWindow) this.#windowEnd = marker.physicalOffset + marker.size
    if (this.#markers.take(marker) || isInWindow) sink.add(marker, key)
    else this.#spare = { marker: copyOf(marker), key }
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
  return Math.max(kept.startOf(topic, queueId), isTopic(topic) ? createdAt(topic) : 0)
}

function copyOf({ bytes, at, size }: StoredMessageView): StoredMessageView {
  const copy = new StoredMessageView()
  copy.read(Buffer.from(bytes.subarray(at, at + size)), 0, size)
  return copy
}
