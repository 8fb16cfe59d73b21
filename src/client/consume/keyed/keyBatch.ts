import { type Link, LinkedSet } from '../../../platform/index.ts'
import { MessageProperty, orderKeyOf } from '../../../protocol/index.ts'
import type { MessageQueue } from '../../cluster/queue.ts'
import type { Lease } from '../../pop/popLeases.ts'
import type { PoppedMessage } from '../../read/pop.ts'

/** The messages of one key or lite topic that a single pop returned, in order. */
export class KeyBatch {
  readonly queue: MessageQueue
  /** null for a key. */
  readonly liteTopic: string | null
  /** Messages that are not yet acknowledged or released. The first ones may be in the listener. */
  readonly messages: PoppedMessage[] = []
  /** The running listener call. */
  readonly calls = new LinkedSet<Link & { abort(): void }>()
  /** The lease of each message in `messages`. */
  readonly leases = new Map<PoppedMessage, Lease>()
  /** Messages that were cancelled before they began; null if there are none. */
  revoked: Set<PoppedMessage> | null = null
  /** If set, no further listener call starts and the remaining messages are released. */
  isLeaving: boolean = false
  /** Another member may have the messages: results do not count. */
  isLost: boolean = false

  constructor(queue: MessageQueue, liteTopic: string | null) {
    this.queue = queue
    this.liteTopic = liteTopic
  }

  /** Returns whether the messages are still invisible to other consumers. */
  isHeld(nowMs: number): boolean {
    for (const { untilMs } of this.leases.values()) if (untilMs <= nowMs) return false
    return !this.isLost
  }

  markLost(): void {
    this.isLost = true
    for (const call of this.calls) call.abort()
  }
}

/** Groups a pop response by key. A message without a key forms its own batch. */
export function keyBatchesOf(
  messages: readonly PoppedMessage[],
  isLite: boolean
): Iterable<KeyBatch> {
  const keyBatches = new Map<string | PoppedMessage, KeyBatch>()
  for (const message of messages) {
    const property = (name: string) => message.properties.get(name)
    const key = isLite ? property(MessageProperty.LITE_TOPIC) : orderKeyOf(property)
    const keyBatch =
      keyBatches.get(key ?? message) ?? new KeyBatch(message.queue, isLite ? (key ?? null) : null)
    keyBatches.set(key ?? message, keyBatch)
    ;(message as { reconsumeTimes: number }).reconsumeTimes = message.deliveryAttempt - 1
    keyBatch.messages.push(message)
  }
  return keyBatches.values()
}
