import { LogOnce } from '../../platform/index.ts'
import { boundedFailure, retryTopic } from '../../protocol/index.ts'
import type { ReceivedMessage } from '../message/received.ts'
import type { Sender } from '../send/sender.ts'
import { Sleeper } from '../sleeper.ts'
import { callListener } from './callListener.ts'
import type { ConsumerGroup, ConsumeService } from './group.ts'
import type { ListenerCall } from './listenerCall.ts'
import type { ProcessQueue } from './processQueue.ts'
import type { RateLimit } from './rateLimit.ts'
import { sendBack } from './sendBack.ts'
import type { Slots } from './slots.ts'

const SUSPEND_MIN_MS = 10
const SUSPEND_MAX_MS = 30_000
/** Delay before a queue with an uncertain lock is checked again, ms. */
const LOCK_RECHECK_MS = 100
/**
 * Longest pause of a queue whose next key is rate-limited, ms. The broker's clock is authoritative.
 */
const KEY_RECHECK_MS = 200

/**
 * Runs one listener call at a time for each queue, in its order. A failed message blocks its queue
 * until it succeeds.
 */
export class OrderlyService implements ConsumeService {
  readonly #group: ConsumerGroup
  readonly #sender: Sender
  readonly #working = new Map<ProcessQueue, { done: Promise<void>; sleeper: Sleeper }>()
  /** Consumed messages that are not to be committed yet, by queue. */
  readonly #held = new WeakMap<ProcessQueue, ReceivedMessage[]>()
  readonly #slots: Slots
  #paused: boolean = false
  #stopped: boolean = false
  readonly #rateByKeyWarning = new LogOnce()

  constructor(group: ConsumerGroup, sender: Sender, slots: Slots) {
    this.#slots = slots
    this.#group = group
    this.#sender = sender
  }

  arrived(queue: ProcessQueue): void {
    if (this.#stopped || this.#paused || queue.dropped || this.#working.has(queue)) return
    const sleeper = new Sleeper(this.#group.instance.platform.clock)
    const done = this.#work(queue, sleeper).finally(() => {
      this.#working.delete(queue)
      // More messages may have arrived after the last check.
      if (queue.hasWaiting && !queue.dropped) this.arrived(queue)
    })
    this.#working.set(queue, { done, sleeper })
  }

  idle(queue: ProcessQueue): Promise<void> {
    const working = this.#working.get(queue)
    working?.sleeper.stop()
    return working?.done ?? Promise.resolve()
  }

  pause(): void {
    this.#paused = true
  }

  resume(): void {
    this.#paused = false
    for (const queue of this.#group.queues.values()) if (queue.hasWaiting) this.arrived(queue)
  }

  stop(): void {
    this.#stopped = true
    for (const { sleeper } of this.#working.values()) sleeper.stop()
  }

  async #work(queue: ProcessQueue, sleeper: Sleeper): Promise<void> {
    const { clock } = this.#group.instance.platform
    while (!this.#stopped && !this.#paused && !queue.dropped && queue.hasWaiting) {
      if (this.#group.options.clustering && !queue.isLocked(clock.monotonicMs())) {
        await sleeper.sleep(LOCK_RECHECK_MS)
        continue
      }
      const suspendMs = await this.#slots.run(async () =>
        this.#stopped || this.#paused || queue.leaving ? 0 : await this.#consume(queue, sleeper)
      )
      if (suspendMs > 0) await sleeper.sleep(suspendMs)
      queue.retry = null
    }
  }

  /** Consumes the next messages. Returns the pause before the queue continues, 0 for none. */
  async #consume(queue: ProcessQueue, sleeper: Sleeper): Promise<number> {
    const { clock } = this.#group.instance.platform
    const { rateLimit, reporter } = this.#group
    if (rateLimit !== null && (await rateLimit.permits(1, true)) === 0) return 0
    const batch = queue.take(this.#group.options.messagesPerCall, clock.monotonicMs())
    if (batch.length === 0) {
      rateLimit?.returnUnused(1)
      return 0
    }
    const waitMs = rateLimit === null ? null : await this.#throttleDelayMs(rateLimit, queue, batch)
    if (waitMs !== null) {
      this.#putBack(queue, batch)
      rateLimit!.returnUnused(1)
      return Math.min(waitMs, KEY_RECHECK_MS)
    }
    const call = await callListener(this.#group, queue, batch, true)
    rateLimit?.ended()
    const { verdict } = call
    if (queue.dropped) return 0
    if (verdict === 'done') {
      this.#finish(queue, [...this.#takeHeld(queue), ...batch])
      return 0
    }
    if (verdict === 'hold') {
      const held = this.#held.get(queue)
      if (held === undefined) this.#held.set(queue, batch)
      else held.push(...batch)
      return 0
    }
    const pauseMs = Math.min(Math.max(call.suspendMs, SUSPEND_MIN_MS), SUSPEND_MAX_MS)
    if (verdict === 'rollback') {
      this.#putBack(queue, [...this.#takeHeld(queue), ...batch])
      return pauseMs
    }
    if (!this.#group.options.clustering) {
      this.#finish(queue, batch)
      return 0
    }
    const { deadLettered, left } = await this.#countFailure(batch, call)
    if (deadLettered.length > 0) this.#finish(queue, deadLettered)
    const [first] = this.#putBack(queue, left)
    if (first === undefined) return 0
    reporter.paused(call, pauseMs, true)
    queue.retry = { offset: first.queueOffset, start: () => sleeper.wake() }
    // The broker counts the messages before this one as waiting until they are committed.
    void this.#group.offsets.persist()
    return pauseMs
  }

  /**
   * Resolves to the pause before a message that has a permit may be retried, or null if it can run
   * now.
   */
  async #throttleDelayMs(
    limit: RateLimit,
    queue: ProcessQueue,
    batch: readonly ReceivedMessage[]
  ): Promise<number | null> {
    const { instance, options } = this.#group
    const [waitMs] = (await limit.keyDelaysMs(batch, false)) ?? [KEY_RECHECK_MS]
    if (options.rateByKey !== null && this.#rateByKeyWarning.isFirst()) {
      instance.logger.warn(
        'LMQ5010: With rateByKey, a busy key blocks its whole queue; set the topic attribute +order.by=KEY',
        { group: options.group, topic: queue.queue.topic }
      )
    }
    if (waitMs! > 0) return waitMs!
    const isLocked = !options.clustering || queue.isLocked(instance.platform.clock.monotonicMs())
    return this.#stopped || this.#paused || queue.leaving || !isLocked ? 0 : null
  }

  /** Requeues the messages, except those that were cancelled meanwhile. Returns the requeued. */
  #putBack(queue: ProcessQueue, messages: readonly ReceivedMessage[]): ReceivedMessage[] {
    const revoked = messages.filter(message => queue.isRevoked(message))
    if (revoked.length > 0) this.#finish(queue, revoked)
    const kept = messages.filter(message => !queue.isRevoked(message))
    queue.putBack(kept)
    return kept
  }

  #takeHeld(queue: ProcessQueue): readonly ReceivedMessage[] {
    const held = this.#held.get(queue) ?? []
    this.#held.delete(queue)
    return held
  }

  /**
   * Counts the failed delivery, because the broker cannot while the messages are retried locally.
   * `deadLettered` contains those that failed permanently or exhausted their retries. They were
   * sent to the retry topic, which dead-letters them.
   */
  async #countFailure(
    batch: readonly ReceivedMessage[],
    { isDead, failure }: ListenerCall
  ): Promise<{ deadLettered: ReceivedMessage[]; left: ReceivedMessage[] }> {
    const { options } = this.#group
    // Resent dead letters of all keys share the retry queue, so none may block it forever.
    const isResent = batch[0]!.queue.topic === retryTopic(options.group)
    const maxReconsumeTimes = isResent ? options.keyRetries : options.maxReconsumeTimes
    const deadLettered: ReceivedMessage[] = []
    const left: ReceivedMessage[] = []
    for (const delivered of batch) {
      const message = { ...delivered, reconsumeTimes: delivered.reconsumeTimes + 1 }
      const isDeadLettered =
        (isDead || message.reconsumeTimes > maxReconsumeTimes) &&
        (await sendBack(this.#group, this.#sender, delivered, {
          delayLevel: -1,
          retryAfterMs: null,
          failure: failure ?? boundedFailure('it failed too often')
        })) !== null
      if (isDeadLettered) deadLettered.push(message)
      else left.push(message)
    }
    return { deadLettered, left }
  }

  #finish(queue: ProcessQueue, messages: readonly ReceivedMessage[]): void {
    const offset = queue.finish(messages)
    if (offset !== null) this.#group.offsets.update(queue.queue, offset)
  }
}
