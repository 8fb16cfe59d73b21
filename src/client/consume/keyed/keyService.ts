import {
  boundedFailure,
  type Failure,
  isOutOfRetries,
  LEASE_LOST,
  UNSELECTED
} from '../../../protocol/index.ts'
import { ITSELF } from '../../cluster/requester.ts'
import { accepts, type Subscription } from '../../message/subscription.ts'
import type { PopDelivery } from '../../pop/ackBatcher.ts'
import type { LeaseHolder } from '../../pop/popLeases.ts'
import type { PoppedMessage } from '../../read/pop.ts'
import { callListener } from '../callListener.ts'
import type { ConsumerGroup } from '../group.ts'
import { type ListenerCall, SUSPEND_DEFAULT_MS } from '../listenerCall.ts'
import type { RateLimit } from '../rateLimit.ts'
import { deadLetter, levelDelayMs } from '../sendBack.ts'
import type { Slots } from '../slots.ts'
import { ACK_WITHIN_MS, HeldMessages, INVISIBLE_MS, renewalMs } from './heldMessages.ts'
import { type KeyBatch, keyBatchesOf } from './keyBatch.ts'

/** Pause of a key whose rate limit request or dead letter has failed, ms. */
const NO_RESPONSE_PAUSE_MS = 1_000

/**
 * Processes messages that were popped in order: sequentially within a key or lite topic, and
 * concurrently across them.
 *
 *   popped ──▶ key batch ──▶ listener ── done ──▶ acknowledged, next message of the batch
 *                               └─ failed ──▶ the batch is released, the broker applies the pause
 *
 * A failing key therefore uses no slot and no memory here, and its retry count survives a restart.
 * A batch without a permit is also released, without counting as a failure, because its invisible
 * time would expire while it waits.
 */
export class KeyService extends HeldMessages<KeyBatch> {
  readonly #slots: Slots
  /**
   * Broker groups whose messages were released for lack of permits. Their pops acquire permits
   * first.
   */
  readonly throttled = new Set<string>()
  /** Called when a broker group has none of this consumer's lite subscriptions. */
  onUnsubscribed = (): void => {}
  /** Retries of a message before it is dead-lettered. */
  #retries: number

  constructor(group: ConsumerGroup, slots: Slots) {
    super(group, false)
    this.#slots = slots
    this.#retries = group.options.keyRetries
  }

  /**
   * Applies the group's retry limit. Beyond it the broker would dead-letter a message itself, and
   * the application would not be notified.
   */
  limitRetries(groupRetries: number): void {
    const { instance, options } = this.group
    const retries = Math.min(options.keyRetries, groupRetries)
    if (retries !== this.#retries && retries < options.keyRetries && options.byKey)
      instance.logger.warn(
        "LMQ5041: The group's retryMaxTimes is lower than this consumer's retries, and applies instead",
        { group: options.group, retries: options.keyRetries, retryMaxTimes: groupRetries }
      )
    this.#retries = retries
  }

  get keyBatches(): Iterable<KeyBatch> {
    return this.items
  }

  /** Takes ownership of the messages in a pop response. */
  add(messages: readonly PoppedMessage[], poppedWith: Subscription | undefined): void {
    for (const keyBatch of keyBatchesOf(messages, this.group.options.liteTopics !== null)) {
      this.#acquireLeases(keyBatch)
      if (this.isStopped) {
        this.#release(keyBatch, 0)
        continue
      }
      this.items.add(keyBatch)
      void this.#slots
        .run(() => this.#work(keyBatch, poppedWith))
        .finally(() => {
          this.#endLeases(keyBatch)
          this.remove(keyBatch)
        })
    }
  }

  /** Starts no further listener call for a lite topic whose subscription has ended. */
  leave(liteTopic: string): void {
    for (const keyBatch of this.items)
      if (keyBatch.liteTopic === liteTopic) keyBatch.isLeaving = true
  }

  protected abandon(keyBatch: KeyBatch): void {
    // Only its count tells the next subscriber of a lite topic that a message has begun.
    const hasBegun = keyBatch.liteTopic !== null && keyBatch.calls.size > 0
    if (!keyBatch.isLost)
      this.#release(keyBatch, 0, hasBegun ? this.group.options.messagesPerCall : 0)
    keyBatch.markLost()
  }

  async #work(keyBatch: KeyBatch, poppedWith: Subscription | undefined): Promise<void> {
    const { options, subscriptions, instance, rateLimit, reporter } = this.group
    const { messages } = keyBatch
    while (messages.length > 0 && keyBatch.isHeld(instance.platform.clock.monotonicMs())) {
      const subscription = subscriptions.get(keyBatch.queue.topic)
      if (this.#isHalted(keyBatch) || subscription === undefined) return this.#release(keyBatch, 0)
      const batch = messages.slice(0, options.messagesPerCall)
      // Brokers compare only the hashes of tags, and none for lite topics.
      const matching = batch.filter(
        each => accepts(subscription, each.tag) && keyBatch.revoked?.has(each) !== true
      )
      // The filter has changed, and another member may select the others.
      if (subscription !== poppedWith && !batch.every(({ tag }) => accepts(subscription, tag)))
        return this.#release(keyBatch, 0)
      const begun = batch.filter(
        each => each.reconsumeTimes > 0 && !accepts(subscription, each.tag)
      )
      if (begun.length > 0 && !(await this.#deadLetter(begun, boundedFailure(UNSELECTED))))
        return this.#release(keyBatch, NO_RESPONSE_PAUSE_MS)
      if (
        this.#hasLostWorkers(matching) &&
        (await this.#deadLetter(matching, boundedFailure(LEASE_LOST)))
      )
        matching.length = 0
      if (rateLimit !== null && matching.length > 0) {
        const waitMs = await this.#throttleDelayMs(rateLimit, keyBatch, matching)
        const isOver = keyBatch.isLost || this.#isHalted(keyBatch)
        if (isOver && waitMs === null) rateLimit.returnUnused(1)
        if (keyBatch.isLost) return
        if (waitMs !== null || isOver) return this.#release(keyBatch, waitMs ?? 0)
      }
      const call =
        matching.length === 0 ? null : await callListener(this.group, keyBatch, matching, true)
      if (call !== null) rateLimit?.ended()
      if (keyBatch.isLost) return
      const isOver =
        call === null || call.verdict === 'done' || (await this.#sendBack(matching, call))
      if (keyBatch.isLost) return
      if (!isOver) {
        const pauseMs = pauseOf(call, batch[0]!)
        reporter.paused(call, pauseMs)
        return this.#release(keyBatch, pauseMs, batch.length, call.failure)
      }
      for (const done of this.#endLeases(keyBatch, batch.length)) this.leases.acknowledge(done)
    }
  }

  #isHalted(keyBatch: KeyBatch): boolean {
    return keyBatch.isLeaving || this.isPaused || this.isStopped
  }

  /**
   * Resolves to the pause of a batch whose next message gets no permit, ms, or null if it has one.
   */
  async #throttleDelayMs(
    limit: RateLimit,
    keyBatch: KeyBatch,
    next: PoppedMessage[]
  ): Promise<number | null> {
    if ((await limit.permits(1, false)) === 0) {
      this.throttled.add(keyBatch.queue.brokerName)
      return 0
    }
    const [waitMs] = (await limit.keyDelaysMs(next, false)) ?? [NO_RESPONSE_PAUSE_MS]
    if (waitMs === 0) return null
    limit.returnUnused(1)
    return waitMs!
  }

  /**
   * Returns whether deliveries that never ended have used up a worker's retries. The first of them
   * does not count: the message may only have waited in its batch.
   */
  #hasLostWorkers([first]: readonly PoppedMessage[]): boolean {
    if (!this.group.options.isWorker || first === undefined) return false
    return isOutOfRetries(first.reconsumeTimes, Math.max(1, this.#retries))
  }

  /** Resolves to whether the failed messages were dead-lettered. */
  async #sendBack(messages: readonly PoppedMessage[], call: ListenerCall): Promise<boolean> {
    if (!call.isDead && !isOutOfRetries(messages[0]!.reconsumeTimes + 1, this.#retries))
      return false
    return await this.#deadLetter(messages, call.failure)
  }

  async #deadLetter(messages: readonly PoppedMessage[], failure: Failure | null): Promise<boolean> {
    for (const message of messages)
      if (!(await deadLetter(this.group, message, failure))) return false
    return true
  }

  /**
   * Releases the batch's messages for redelivery after `pauseMs`. The first `failed` of them count
   * as failed deliveries.
   */
  #release(keyBatch: KeyBatch, pauseMs: number, failed = 0, failure: Failure | null = null): void {
    const deliveries = this.#endLeases(keyBatch)
    // One request suspends a whole lite topic.
    const suspends = keyBatch.liteTopic !== null && failed === 0
    for (const [at, delivery] of (suspends ? deliveries.slice(0, 1) : deliveries).entries())
      this.leases.release(delivery, {
        delayMs: pauseMs,
        suspends,
        failures: at < failed ? 1 : 0,
        failure: at === 0 ? failure : null,
        retryMs: ACK_WITHIN_MS
      })
  }

  #acquireLeases(keyBatch: KeyBatch): void {
    const { group } = this.group.options
    const { queue, liteTopic } = keyBatch
    const { topic, brokerName } = queue
    const holder: LeaseHolder = { renewalMs, lost: () => this.#markLost(keyBatch) }
    for (const message of keyBatch.messages) {
      const delivery = { user: ITSELF, group, topic, brokerName, liteTopic, handle: message.handle }
      keyBatch.leases.set(message, this.leases.hold(delivery, INVISIBLE_MS, holder))
    }
  }

  #markLost(keyBatch: KeyBatch): void {
    this.#endLeases(keyBatch)
    keyBatch.markLost()
  }

  /** Removes the first `count` messages from the batch, and stops renewing them. */
  #endLeases(keyBatch: KeyBatch, count = keyBatch.messages.length): PopDelivery[] {
    return keyBatch.messages.splice(0, count).map(message => {
      const lease = keyBatch.leases.get(message)!
      keyBatch.leases.delete(message)
      this.leases.end(lease)
      return lease.delivery
    })
  }
}

/** Returns the pause before the next delivery, ms. It grows unless the listener chose one. */
function pauseOf({ retryAfterMs, suspendMs }: ListenerCall, failed: PoppedMessage): number {
  const chosenMs = retryAfterMs ?? (suspendMs === SUSPEND_DEFAULT_MS ? null : suspendMs)
  return chosenMs === null
    ? levelDelayMs(failed.deliveryAttempt)
    : Math.max(0, Math.round(chosenMs))
}
