/**
 * Reads a RocketMQ broker without pulls. Those need its read permission, with which running
 * consumers would find its queues in the routes, and get each returned message a second time.
 */
import {
  decodeStoredMessage,
  QueryConsumeQueueResponseBody,
  RequestCode,
  type StoredMessage
} from '../../protocol/index.ts'
import type { QueueRef } from '../../store/index.ts'
import type { RemoteBroker } from '../live/remoteBroker.ts'
import type { QueueRange } from '../queueRanges.ts'

/** Limits of the messages of one queue that are requested at once. */
const WINDOW_MESSAGES = 64
const WINDOW_BYTES = 1024 * 1024

/** Returns the message at a log position. */
export async function viewMessage(
  master: RemoteBroker,
  topic: string,
  offset: number
): Promise<StoredMessage> {
  const body = await master.request(RequestCode.VIEW_MESSAGE_BY_ID, { topic, offset })
  return decodeStoredMessage(body ?? Buffer.alloc(0))
}

/** Rejects if the broker does not report the queue. */
export async function rangeOf(master: RemoteBroker, queue: QueueRef): Promise<QueueRange> {
  const range = await master.range(queue.topic, queue.queueId)
  if (range === null) throw new Error(`${master.address} does not report ${queueName(queue)}`)
  return range
}

/** Returns the part of a queue from a log position on. */
export async function rangeFrom(
  master: RemoteBroker,
  queue: QueueRef,
  position: number
): Promise<QueueRange> {
  const range = await rangeOf(master, queue)
  let { first, end } = range
  // Most queues end before the position.
  for (let probe = end - 1; first < end; probe = Math.floor((first + end) / 2)) {
    const found = await master.positionAt(queue.topic, queue.queueId, probe)
    if ((found ?? 0) < position) first = probe + 1
    else end = probe
  }
  return { first, end: range.end }
}

/** Returns the messages of a range, with the offsets at which consumers find them. */
export async function* readRange(
  master: RemoteBroker,
  { topic, queueId }: QueueRef,
  { first, end }: QueueRange
): AsyncGenerator<[offset: number, message: StoredMessage]> {
  for (let index = first; index < end; ) {
    const fields = { topic, queueId, index, count: Math.min(WINDOW_MESSAGES, end - index) }
    const body = await master.request(RequestCode.QUERY_CONSUME_QUEUE, fields)
    const units = (body && QueryConsumeQueueResponseBody.decode(body).queueData) ?? []
    if (units.length === 0)
      throw new Error(`${master.address} does not list offset ${index} of ${topic}/${queueId}`)
    const views: Promise<StoredMessage>[] = []
    let bytes = 0
    for (const { physicOffset, physicSize } of units) {
      if (bytes > WINDOW_BYTES) break
      bytes += physicSize
      views.push(viewMessage(master, topic, physicOffset))
    }
    for (const message of await Promise.all(views)) yield [index++, message]
  }
}

export function queueName({ topic, queueId }: QueueRef): string {
  return `${topic}/${queueId}`
}
