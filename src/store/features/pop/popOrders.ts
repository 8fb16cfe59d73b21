/**
 * Ordered pops: the current batch of each group and queue. The group's offset stays at the batch's
 * first unacknowledged message. The next batch can be popped when every message is acknowledged or
 * its invisible time has expired. Only commands change a batch. Expiry is not stored: the leader
 * checks it on each pop.
 */

import { isLightQueue, lightQueueOf } from '../../../protocol/index.ts'
import { jsonRecords, RecordMap } from '../../state/recordMap.ts'
import type { PopQueueRef } from './popTypes.ts'
import { popQueueName } from './queueName.ts'

/** Record in the state database: key `topic@group@queueId`, value JSON. */
export const POP_ORDER_RECORD = 'S'

/** Messages of an ordered pop. They replace the previous batch. */
export interface OrderedPopBatch extends PopQueueRef {
  /** Wall-clock time, ms. */
  readonly popTime: number
  /** As in `PoppedBatch`. */
  readonly invisibleMs: number
  /**
   * The group's offset as the leader knew it, -1 if it had none. The offset becomes `startOffset`
   * only if it still has this value.
   */
  readonly expectedOffset: number
  readonly startOffset: number
  /** Ascending. If empty, only the offset moves. */
  readonly offsets: readonly number[]
  /** The client's id for the attempt. The same id retries a pop whose response was lost. */
  readonly attemptId: string | null
}

/** Acknowledges messages of the batch popped at `popTime`. */
export interface PopOrderAck extends PopQueueRef {
  readonly popTime: number
  readonly offsets: readonly number[]
}

/** The `OrderedPopBatch` of each light message queue of one pop. */
export interface LightPopBatches
  extends Pick<OrderedPopBatch, 'group' | 'popTime' | 'invisibleMs' | 'attemptId'> {
  /** Each has `count` consecutive messages. */
  readonly queues: (readonly [
    topic: string,
    expectedOffset: number,
    startOffset: number,
    count: number
  ])[]
}

/** The `PopOrderAck` of several light message queues. */
export interface LightAcks {
  readonly group: string
  readonly queues: (readonly [topic: string, popTime: number, offsets: readonly number[]])[]
}

/** Changes the invisible time of a message of the batch popped at `popTime`. */
export interface PopOrderChange extends PopQueueRef {
  readonly popTime: number
  readonly offset: number
  /** Log time, ms. */
  readonly visibleMs: number
  /** Suspends all messages of the batch, and does not count as a delivery (lite topics). */
  readonly suspends?: boolean
  /** With `suspends`: no handler saw the messages, so even a first delivery does not count. */
  readonly isUntried?: boolean
  /** Why the message has failed; its consumer has released the batch (lite topics). */
  readonly failure?: string
}

export interface PopOrder {
  readonly popTime: number
  readonly invisibleMs: number
  readonly attemptId: string | null
  readonly messages: readonly PopOrderMessage[]
}

export interface PopOrderMessage {
  readonly offset: number
  /** Earlier deliveries of the message. */
  readonly consumed: number
  readonly acknowledged: boolean
  /** Log time, ms; null for the batch's pop time + `invisibleMs`. */
  readonly visibleMs: number | null
  /** Whether its next delivery keeps the same delivery count. */
  readonly isUntried?: true
  /** As in `PopOrderChange`. */
  readonly failure?: string
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] }
type State = Omit<PopOrder, 'messages'> & { readonly messages: Mutable<PopOrderMessage>[] }

/** Returns the first open message of a batch if it has failed, and the batch was released. */
export function failedMessageOf(order: PopOrder | undefined): PopOrderMessage | undefined {
  const first = order?.messages.find(message => !message.acknowledged)
  return first?.failure === undefined ? undefined : first
}

/** Returns the log time at which the queue can be popped again; 0 if nothing blocks it. */
export function orderUnblockAtMs(order: PopOrder | undefined): number {
  const failed = failedMessageOf(order)
  if (failed !== undefined) return failed.visibleMs!
  let unblockAtMs = 0
  for (const message of order?.messages ?? []) {
    if (message.acknowledged) continue
    unblockAtMs = Math.max(unblockAtMs, message.visibleMs ?? order!.popTime + order!.invisibleMs)
  }
  return unblockAtMs
}

const ORDER_BYTES = 400
const MESSAGE_BYTES = 70

function bytesOf({ attemptId, messages }: State, name: string): number {
  let bytes = ORDER_BYTES + name.length + (attemptId?.length ?? 0)
  for (const { failure } of messages) bytes += MESSAGE_BYTES + 2 * (failure?.length ?? 0)
  return bytes
}

export class PopOrderTable {
  readonly records = new RecordMap(POP_ORDER_RECORD, jsonRecords<State>(), {
    bytesOf,
    ownerOf: name => name.split('@')[1]!
  })
  readonly #orders = this.records.entries

  find(queue: PopQueueRef): PopOrder | undefined {
    return this.#orders.get(popQueueName(queue))
  }

  groups(): Set<string> {
    return new Set(Array.from(this.#orders.keys(), name => name.split('@')[1]!))
  }

  take(take: OrderedPopBatch): void {
    if (take.offsets.length === 0) return
    const name = popQueueName(take)
    const before = this.#orders.get(name)
    const isRepeated =
      before !== undefined && before.attemptId !== null && before.attemptId === take.attemptId
    const messages = take.offsets.map(offset => {
      const last = before?.messages.find(message => message.offset === offset)
      const next = last === undefined ? 0 : last.consumed + (isRepeated || last.isUntried ? 0 : 1)
      return { offset, consumed: next, acknowledged: false, visibleMs: null }
    })
    const { popTime, invisibleMs, attemptId } = take
    this.records.set(name, { popTime, invisibleMs, attemptId, messages })
  }

  /** Returns the group's new offset, or -1 if the batch is unknown. */
  acknowledge(ack: PopOrderAck): number {
    const name = popQueueName(ack)
    const order = this.#orders.get(name)
    // The offset was set meanwhile. An acknowledgement from before must not move it.
    if (order === undefined || order.popTime !== ack.popTime) return -1
    for (const message of order.messages)
      if (ack.offsets.includes(message.offset)) message.acknowledged = true
    this.records.touch(name)
    const first = order.messages.find(message => !message.acknowledged)
    // Remove finished batches of light message queues, because a broker may have a million of
    // those.
    if (first === undefined && isLightQueue(ack.topic)) this.records.delete(name)
    return first === undefined ? order.messages.at(-1)!.offset + 1 : first.offset
  }

  /** Returns false if the message is not in the current batch. */
  change(change: PopOrderChange): boolean {
    const name = popQueueName(change)
    const order = this.#orders.get(name)
    const message = order?.messages.find(({ offset }) => offset === change.offset)
    if (order === undefined || message === undefined || order.popTime !== change.popTime)
      return false
    message.visibleMs = change.visibleMs
    if (change.failure !== undefined) message.failure = change.failure
    if (change.suspends === true)
      for (const each of order.messages) {
        each.visibleMs = change.visibleMs
        if (change.isUntried === true) each.isUntried = true
        else each.consumed = Math.max(0, each.consumed - 1)
      }
    this.records.touch(name)
    return true
  }

  /** Removes the batch, because the group's offset was set. Returns false if there was none. */
  clear(queue: PopQueueRef): boolean {
    return this.records.delete(popQueueName(queue))
  }

  /**
   * Without `topic`, removes all batches of the group. Without `group`, those of all groups for the
   * topic.
   */
  remove(group: string | undefined, topic: string | undefined): void {
    for (const name of this.#orders.keys()) {
      const [ofTopic, ofGroup] = name.split('@')
      if (topic !== undefined && ofTopic !== topic) continue
      if (group !== undefined && ofGroup !== group) continue
      this.records.delete(name)
    }
  }

  /** Removes the batches of all lite topics of a parent. */
  removeLite(parent: string): void {
    const prefix = lightQueueOf(parent, '')
    for (const name of this.#orders.keys()) {
      if (!name.startsWith(prefix)) continue
      this.records.delete(name)
    }
  }
}
