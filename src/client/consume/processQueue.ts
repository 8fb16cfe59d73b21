import { BoundedMap, type Link, LinkedSet, partitionPoint } from '../../platform/index.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import type { ReceivedMessage } from '../message/received.ts'

/** How long a granted lock is trusted, ms (`ProcessQueue.REBALANCE_LOCK_MAX_LIVE_TIME`). */
export const LOCK_VALIDITY_MS = 30_000

/** Maximum number of cancelled offsets that a queue remembers. */
const REVOKED_MAX = 10_000

const STATE_WAITING = 0
const STATE_RUNNING = 1
const STATE_DONE = 2

interface PendingRetry {
  readonly offset: number
  /** Ends the pause. */
  start(): void
}

interface Slot {
  message: ReceivedMessage
  state: 0 | 1 | 2
}

/**
 * Messages of one queue that were pulled and are not finished.
 *
 *   slots:   done | running | done | waiting | waiting
 *            ^ head: its offset may be committed      ^ put() appends
 *
 * A slot is removed only at the head, so the committed offset never passes an unfinished message.
 */
export class ProcessQueue {
  readonly queue: MessageQueue
  /** Running listener calls. */
  readonly calls = new LinkedSet<Link & { abort(): void }>()
  /** Next offset to pull; null if unknown. */
  nextPullOffset: number | null = null
  suggestedBrokerId = 0
  lockedAtMs = Number.NEGATIVE_INFINITY
  lastPullMs = 0
  lastConsumeMs = 0
  /** The failed message that blocks an ordered queue during its pause; otherwise null. */
  retry: PendingRetry | null = null
  /** Whether the queue was revoked. Pulls stop, and results of running listeners are ignored. */
  dropped: boolean = false
  /**
   * Whether the queue has stopped delivering messages. Results of running listeners still count.
   */
  leaving: boolean = false
  bytes = 0
  /** Offsets of cancelled messages; null until there is one. */
  #revoked: BoundedMap<number, true> | null = null
  readonly #slots: Slot[] = []
  #firstWaiting = 0
  #endOffset: number | null = null

  constructor(queue: MessageQueue) {
    this.queue = queue
  }

  drop(): void {
    this.leaving = true
    this.dropped = true
    for (const call of this.calls) call.abort()
  }

  get count(): number {
    return this.#slots.length
  }

  get hasWaiting(): boolean {
    return !this.leaving && this.#firstWaiting < this.#slots.length
  }

  /** Number of waiting messages; too high after `putBack`. */
  get waiting(): number {
    return this.leaving ? 0 : this.#slots.length - this.#firstWaiting
  }

  /** Distance between the first and the last offset held. */
  get span(): number {
    return (this.lastOffset ?? 0) - (this.firstOffset ?? 0)
  }

  get firstOffset(): number | null {
    return this.#slots[0]?.message.queueOffset ?? null
  }

  get lastOffset(): number | null {
    return this.#slots.at(-1)?.message.queueOffset ?? null
  }

  isLocked(nowMs: number): boolean {
    return nowMs - this.lockedAtMs < LOCK_VALIDITY_MS
  }

  /** Appends pulled messages, in the order of the queue. */
  put(messages: readonly ReceivedMessage[]): void {
    for (const message of messages) {
      // A pull that was retried after a lost response may return a message twice.
      if (this.#endOffset !== null && message.queueOffset < this.#endOffset) continue
      if (this.isRevoked(message)) continue
      this.#slots.push({ message, state: STATE_WAITING })
      this.bytes += message.body.length
      this.#endOffset = message.queueOffset + 1
    }
  }

  /** Takes up to `max` waiting messages, which are then running. */
  take(max: number, nowMs: number): ReceivedMessage[] {
    const taken: ReceivedMessage[] = []
    if (this.leaving) return taken
    while (taken.length < max && this.#firstWaiting < this.#slots.length) {
      const slot = this.#slots[this.#firstWaiting++]!
      if (slot.state !== STATE_WAITING) continue
      slot.state = STATE_RUNNING
      taken.push(slot.message)
    }
    while ((this.#slots[this.#firstWaiting]?.state ?? STATE_WAITING) !== STATE_WAITING)
      this.#firstWaiting++
    this.lastConsumeMs = nowMs
    return taken
  }

  /** Marks messages as finished. Returns the offset that may be committed now. */
  finish(messages: readonly ReceivedMessage[]): number | null {
    for (const message of messages) {
      const slot = this.#find(message.queueOffset)
      if (slot !== undefined) slot.state = STATE_DONE
    }
    let removed = 0
    while (this.#slots[removed]?.state === STATE_DONE) {
      this.bytes -= this.#slots[removed]!.message.body.length
      removed++
    }
    if (removed > 0) {
      this.#slots.splice(0, removed)
      this.#firstWaiting = Math.max(0, this.#firstWaiting - removed)
    }
    return this.firstOffset ?? this.#endOffset
  }

  /**
   * Requeues unconsumed messages, replacing the stored ones. They are taken again, oldest first.
   */
  putBack(messages: readonly ReceivedMessage[]): void {
    for (const message of messages) {
      const slot = this.#find(message.queueOffset)
      if (slot?.state !== STATE_RUNNING) continue
      slot.state = STATE_WAITING
      slot.message = message
    }
    const first = this.#slots.findIndex(slot => slot.state === STATE_WAITING)
    this.#firstWaiting = first === -1 ? this.#slots.length : first
  }

  /**
   * Drops a message that has not begun, even if a pull returns it later. Returns the offset that
   * may be committed now; null if it is unchanged.
   */
  revoke(offset: number): number | null {
    // The oldest is evicted: by then, the brokers filter it out themselves.
    this.#revoked ??= new BoundedMap(REVOKED_MAX)
    this.#revoked.set(offset, true)
    const slot = this.#find(offset)
    if (slot?.state !== STATE_WAITING) return null
    const committable = this.finish([slot.message])
    this.putBack([])
    return committable
  }

  /** Returns whether a message was cancelled. One that was running then must not begin again. */
  isRevoked({ queueOffset }: ReceivedMessage): boolean {
    return this.#revoked?.has(queueOffset) === true
  }

  /** Binary search, because offsets ascend. */
  #find(offset: number): Slot | undefined {
    const slots = this.#slots
    const slot = slots[partitionPoint(slots.length, i => slots[i]!.message.queueOffset < offset)]
    return slot?.message.queueOffset === offset ? slot : undefined
  }
}
