import { pushTo } from '../../platform/index.ts'
import { RETRY_PREFIX, WORKER_BATCH_MAX } from '../../protocol/index.ts'
import type { ReceivedMessage } from '../message/received.ts'
import type { Sender } from '../send/sender.ts'
import { callListener } from './callListener.ts'
import type { ConsumerGroup, ConsumeService } from './group.ts'
import type { ListenerCall } from './listenerCall.ts'
import type { ProcessQueue } from './processQueue.ts'
import type { RateLimit } from './rateLimit.ts'
import { deferMessage, sendBack } from './sendBack.ts'
import type { Slots } from './slots.ts'

/** Pause before a message that could not be sent back is consumed here again, ms. */
const LOCAL_RETRY_MS = 5_000

/** Runs up to `concurrency` listener calls at a time, serving queues round robin. */
export class ConcurrentService implements ConsumeService {
  readonly #group: ConsumerGroup
  readonly #sender: Sender
  readonly #slots: Slots
  /** Queues with pending messages, each listed once, in round-robin order. */
  readonly #ready: ProcessQueue[] = []
  readonly #isReady = new Set<ProcessQueue>()
  readonly #working = new Map<ProcessQueue, number>()
  readonly #idleWaiters = new Map<ProcessQueue, (() => void)[]>()
  #running = 0
  /** Number of messages of rate-limited keys that are being sent back to the broker. */
  #deferring = 0
  #isAdmitting: boolean = false
  #paused: boolean = false
  #stopped: boolean = false

  constructor(group: ConsumerGroup, sender: Sender, slots: Slots) {
    this.#slots = slots
    this.#group = group
    this.#sender = sender
  }

  arrived(queue: ProcessQueue): void {
    if (!queue.hasWaiting || this.#isReady.has(queue)) return
    this.#isReady.add(queue)
    this.#ready.push(queue)
    this.#pump()
  }

  idle(queue: ProcessQueue): Promise<void> {
    if (!this.#working.has(queue)) return Promise.resolve()
    return new Promise(resolve => {
      pushTo(this.#idleWaiters, queue, resolve)
    })
  }

  pause(): void {
    this.#paused = true
  }

  resume(): void {
    this.#paused = false
    this.#pump()
  }

  stop(): void {
    this.#stopped = true
  }

  #pump(): void {
    const { rateLimit } = this.#group
    if (rateLimit !== null) {
      if (!this.#isAdmitting) void this.#admit(rateLimit)
      return
    }
    while (this.#freeSlots > 0) {
      const queue = this.#ready.shift()
      if (queue === undefined) return
      const batch = this.#takeBatch(queue)
      if (batch.length > 0) this.#begin(queue, batch)
    }
  }

  /** Number of additional calls that may start. */
  get #freeSlots(): number {
    return this.#stopped || this.#paused ? 0 : this.#group.options.concurrency - this.#running
  }

  /** Takes the next messages of a queue that has just left `#ready`. */
  #takeBatch(queue: ProcessQueue): ReceivedMessage[] {
    const { instance, options } = this.#group
    const batch = queue.take(options.messagesPerCall, instance.platform.clock.monotonicMs())
    if (queue.hasWaiting) this.#ready.push(queue)
    else this.#isReady.delete(queue)
    return batch
  }

  /** Begins calls as the limits allow. A message stays in its queue until it has a permit. */
  async #admit(limit: RateLimit): Promise<void> {
    this.#isAdmitting = true
    while (this.#freeSlots > 0 && this.#deferring < WORKER_BATCH_MAX) {
      const waiting = this.#ready.reduce((sum, queue) => sum + queue.waiting, 0)
      if (waiting === 0) break
      let permits = await limit.permits(Math.min(this.#freeSlots, waiting), true)
      const taken: { queue: ProcessQueue; message: ReceivedMessage }[] = []
      while (taken.length < Math.min(permits, this.#freeSlots) && this.#ready.length > 0) {
        const queue = this.#ready.shift()!
        for (const message of this.#takeBatch(queue)) taken.push({ queue, message })
      }
      const messages = taken.map(({ message }) => message)
      const waits = await limit.keyDelaysMs(messages, true)
      for (const [i, { queue, message }] of taken.entries()) {
        if (waits === null || queue.leaving || this.#freeSlots === 0)
          this.#putBack(queue, [message])
        else if (waits[i]! > 0) this.#postpone(queue, message, waits[i]!)
        else {
          permits--
          this.#begin(queue, [message])
        }
      }
      limit.returnUnused(permits)
    }
    this.#isAdmitting = false
  }

  /**
   * Defers a message of a rate-limited key to the broker. Kept in memory, it would block its
   * queue's offset, so later messages would be redelivered after a rebalance, and all keys would
   * stall once the buffer is full.
   */
  #postpone(queue: ProcessQueue, message: ReceivedMessage, waitMs: number): void {
    this.#deferring++
    this.#enter(queue)
    void deferMessage(this.#group, this.#sender, message, waitMs).then(outcome => {
      if (outcome !== null) this.#finish(queue, [message])
      else this.#consumeLater(queue, [message])
      this.#deferring--
      this.#leave(queue)
    })
  }

  #begin(queue: ProcessQueue, batch: readonly ReceivedMessage[]): void {
    this.#running++
    this.#enter(queue)
    void this.#consume(queue, batch)
  }

  #enter(queue: ProcessQueue): void {
    this.#working.set(queue, (this.#working.get(queue) ?? 0) + 1)
  }

  #leave(queue: ProcessQueue): void {
    const left = this.#working.get(queue)! - 1
    if (left > 0) this.#working.set(queue, left)
    else {
      this.#working.delete(queue)
      for (const wake of this.#idleWaiters.get(queue) ?? []) wake()
      this.#idleWaiters.delete(queue)
    }
    this.#pump()
  }

  async #consume(queue: ProcessQueue, batch: readonly ReceivedMessage[]): Promise<void> {
    try {
      // Retries share the concurrency with messages that are popped by priority.
      const call = await (queue.queue.topic.startsWith(RETRY_PREFIX)
        ? this.#slots.run(async () =>
            queue.dropped ? null : await callListener(this.#group, queue, batch, false)
          )
        : callListener(this.#group, queue, batch, false))
      if (call === null || queue.dropped) return
      if (call.verdict === 'done' && call.consumedCount >= batch.length) this.#finish(queue, batch)
      else await this.#finishFailed(queue, batch, call)
    } finally {
      this.#running--
      this.#group.rateLimit?.ended()
      this.#leave(queue)
    }
  }

  async #finishFailed(
    queue: ProcessQueue,
    batch: readonly ReceivedMessage[],
    call: ListenerCall
  ): Promise<void> {
    const consumed = call.verdict === 'done' ? Math.max(0, call.consumedCount) : 0
    const finished = batch.slice(0, consumed)
    const failed = batch.slice(consumed)
    // Broadcasting has no retry topic, so failed messages are finished.
    if (!this.#group.options.clustering) finished.push(...failed)
    else {
      const kept: ReceivedMessage[] = []
      for (const message of failed) {
        const outcome = await sendBack(this.#group, this.#sender, message, call)
        if (outcome !== null) finished.push(message)
        else kept.push({ ...message, reconsumeTimes: message.reconsumeTimes + 1 })
      }
      if (kept.length > 0) this.#consumeLater(queue, kept)
    }
    this.#finish(queue, finished)
  }

  #consumeLater(queue: ProcessQueue, messages: readonly ReceivedMessage[]): void {
    this.#group.instance.platform.clock.after(LOCAL_RETRY_MS, () => this.#putBack(queue, messages))
  }

  #putBack(queue: ProcessQueue, messages: readonly ReceivedMessage[]): void {
    if (this.#stopped || queue.dropped) return
    queue.putBack(messages)
    this.arrived(queue)
  }

  #finish(queue: ProcessQueue, messages: readonly ReceivedMessage[]): void {
    if (queue.dropped) return
    const offset = queue.finish(messages)
    if (offset !== null) this.#group.offsets.update(queue.queue, offset)
  }
}
