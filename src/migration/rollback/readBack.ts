/**
 * Reads a RocketMQ broker without pulls. Those need its read permission, with which running
 * consumers would find its queues in the routes, and get each returned message a second time.
 */
import {
  decodeStoredMessage,
  isHoldingTopic,
  QueryConsumeQueueResponseBody,
  RequestCode,
  type StoredMessage
} from '../../protocol/index.ts'
import type { QueueRef } from '../../store/index.ts'
import { BrokerRejection, type RemoteBroker } from '../live/remoteBroker.ts'
import type { QueueRange } from '../queueRanges.ts'

/** Limits of the messages of one queue that are requested at once. */
const WINDOW_MESSAGES = 64
const WINDOW_BYTES = 1024 * 1024
const OTHER_TOPIC = 'The topic does not match the message'

/** Returns the message at a log position. */
export async function viewMessage(
  master: RemoteBroker,
  topic: string,
  offset: number
): Promise<StoredMessage> {
  const body = await master.request(RequestCode.VIEW_MESSAGE_BY_ID, { topic, offset })
  return decodeStoredMessage(body ?? Buffer.alloc(0))
}

/**
 * Returns the message at a log position; null if it is of none of these topics. RocketMQ 5.5.1
 * wants the topic for which a pending message waits, which its queue does not tell. Moves the topic
 * that matches to the front.
 */
export async function viewAmong(
  master: RemoteBroker,
  topics: string[],
  offset: number
): Promise<StoredMessage | null> {
  for (const topic of [...topics])
    try {
      const message = await viewMessage(master, topic, offset)
      topics.unshift(...topics.splice(topics.indexOf(topic), 1))
      return message
    } catch (error) {
      if (!(error instanceof BrokerRejection && error.message.includes(OTHER_TOPIC))) throw error
    }
  return null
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

/**
 * Returns the messages of a range, with the offsets at which consumers find them. It may omit the
 * pending messages of deleted topics.
 */
export async function* readRange(
  master: RemoteBroker,
  { topic, queueId }: QueueRef,
  { first, end }: QueueRange
): AsyncGenerator<[offset: number, message: StoredMessage]> {
  const topics = [topic]
  if (first < end && isHoldingTopic(topic)) topics.push(...(await master.shared()).topics.keys())
  for (let index = first; index < end; ) {
    const fields = { topic, queueId, index, count: Math.min(WINDOW_MESSAGES, end - index) }
    const body = await master.request(RequestCode.QUERY_CONSUME_QUEUE, fields)
    const units = (body && QueryConsumeQueueResponseBody.decode(body).queueData) ?? []
    if (units.length === 0)
      throw new Error(`${master.address} does not list offset ${index} of ${topic}/${queueId}`)
    const views: Promise<StoredMessage | null>[] = []
    let bytes = 0
    for (const { physicOffset, physicSize } of units) {
      if (bytes > WINDOW_BYTES) break
      bytes += physicSize
      views.push(viewAmong(master, topics, physicOffset))
      // The first message finds the topic that most of the others have too.
      if (index === first && topics.length > 1) break
    }
    for (const message of await Promise.all(views)) {
      if (message !== null) yield [index, message]
      index += 1
    }
  }
}

export function queueName({ topic, queueId }: QueueRef): string {
  return `${topic}/${queueId}`
}
