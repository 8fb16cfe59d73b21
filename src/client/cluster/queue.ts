import { compareText, javaHash, type MessageQueue } from '../../protocol/index.ts'
import { badArgument } from '../errors.ts'

export type { MessageQueue }

/**
 * Returns the queue of a sharding key, as RocketMQ's `SelectMessageQueueByHash` does. `queues` must
 * not be empty.
 */
export function queueOfKey(queues: readonly MessageQueue[], shardingKey: string): MessageQueue {
  return queues[Math.abs(javaHash(shardingKey) % queues.length)]!
}

/** Throws BAD_ARGUMENT for anything but a queue. */
export function checkQueue(queue: MessageQueue): void {
  const { topic, brokerName, queueId } = (queue ?? {}) as Partial<MessageQueue>
  if (typeof topic === 'string' && typeof brokerName === 'string' && Number.isInteger(queueId))
    return
  throw badArgument(
    'a queue is an object { topic, brokerName, queueId }, as the client returns them'
  )
}

/** Returns a key for maps; equal for equal queues. */
export function queueKey(queue: MessageQueue): string {
  return `${queue.topic}\u0000${queue.brokerName}\u0000${queue.queueId}`
}

/**
 * Compares queues by topic, broker name and queue id, the order in which all clients assign them.
 */
export function compareQueues(a: MessageQueue, b: MessageQueue): number {
  return (
    compareText(a.topic, b.topic) ||
    compareText(a.brokerName, b.brokerName) ||
    a.queueId - b.queueId
  )
}

/** Formats a queue as RocketMQ does. */
export function describeQueue(queue: MessageQueue): string {
  return `MessageQueue [topic=${queue.topic}, brokerName=${queue.brokerName}, queueId=${queue.queueId}]`
}
