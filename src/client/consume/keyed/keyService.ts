import { endOfTick } from '../../../platform/index.ts'
import type { Failure } from '../../../protocol/index.ts'
import { ITSELF } from '../../cluster/requester.ts'
import { accepts } from '../../message/subscription.ts'
import type { PopDelivery } from '../../pop/ackBatcher.ts'
import { type LeaseHolder, PopLeases } from '../../pop/popLeases.ts'
import type { PoppedMessage } from '../../read/pop.ts'
import type { Sender } from '../../send/sender.ts'
import { waitAtMost } from '../../sleeper.ts'
import type { ConsumerGroup } from '../group.ts'
import { callListener, type ListenerCall, SUSPEND_DEFAULT_MS } from '../listenerCall.ts'
import type { RateLimit } from '../rateLimit.ts'
import { deadLetter, levelDelayMs, sendBack } from '../sendBack.ts'
import type { Slots } from '../slots.ts'
import { type KeyBatch, keyBatchesOf } from './keyBatch.ts'

/**
 * Invisible time of popped messages, ms. After it, the keys of a crashed consumer go to other
 * members.
 */
export const INVISIBLE_MS = 30_000
/** Interval at which leases are renewed, ms. */
const RENEWAL_MS = 5_000
/** How long an acknowledgement waits for a new leader, ms. */
const ACK_WITHIN_MS = 10_000
/** Time that `close` waits for the brokers after the listeners, ms: longer than an election. */
const CLOSE_WITHIN_MS = 3_000
/** Pause of a key whose rate limit request got no response, ms. */
const NO_RESPONSE_PAUSE_MS = 1_000

/**
 * Processes popped messages: sequentially within a key or lite topic, and concurrently across them.
 *
 *   popped ──▶ key batch ──▶ listener ── done ──▶ acknowledged, next message of the batch
 *                               └─ failed ──▶ the batch is released, the broker applies the pause
 *
 * A failing key therefore uses no slot and no memory here, and its retry count survives a restart.
 * A batch without a permit is also released, without counting as a failure, because its invisible
 * time would expire while it waits.
 */
export class KeyService {
  readonly #group: ConsumerGroup
  readonly #slots: Slots
  readonly #sender: Sender
  /** Maps each batch to a promise that resolves when it is processed. */
  readonly #keyBatches = new Map<KeyBatch, Promise<void>>()
  readonly #leases: PopLeases
  /**
   * Broker groups whose messages were released for lack of permits. Their pops acquire permits
   * first.
   */
  readonly throttled = new Set<string>()
  /** Topics that the consumer pops by key. */
  readonly topicsByKey = new Set<string>()
  /** Called when a broker group has none of this consumer's lite subscriptions. */
  onUnsubscribed = (): void => {}
  #onCapacity: (() => void)[] = []
  /** Retries of a message before it is dead-lettered. */
  #retries: number
  #isPaused: boolean = false
  #isStopped: boolean = false

  constructor(group: ConsumerGroup, slots: Slots, sender: Sender) {
    this.#sender = sender
    this.#group = group
    this.#slots = slots
    this.#retries = group.options.keyRetries
    this.#leases = new PopLeases(group.instance, {
      checkMs: RENEWAL_MS,
      // The next message of a key waits for the acknowledgement.
      ackDelayMs: 0,
      ackRetryMs: ACK_WITHIN_MS
    })
  }

  /**
   * Applies the group's retry limit. Beyond it the broker would dead-letter a message itself, and
   * the application would not be notified.
   */
  limitRetries(groupRetries: number): void {
    const { instance, options } = this.#group
    const retries = Math.min(options.keyRetries, groupRetries)
    if (retries !== this.#retries && retries < options.keyRetries && options.byKey)
      instance.logger.warn(
        "LMQ5041: The group's retryMaxTimes is lower than this consumer's retries, and applies instead",
        { group: options.group, retries: options.keyRetries, retryMaxTimes: groupRetries }
      )
    this.#retries = retries
  }

  /** Resolves to the number of further keys that can be handled now; 0 after `close`. */
  async capacity(): Promise<number> {
    while (!this.#isStopped) {
      // Handlers that end in this tick free capacity for the same pop, and their acknowledgements
      // share its socket write and its log entry.
      await endOfTick(this.#group.instance.platform.clock)
      if (this.#isStopped) break
      const capacity = this.#group.options.concurrency - this.#keyBatches.size
      if (capacity > 0 && !this.#isPaused) return capacity
      await new Promise<void>(resolve => this.#onCapacity.push(resolve))
    }
    return 0
  }

  get keyBatches(): Iterable<KeyBatch> {
    return this.#keyBatches.keys()
  }

  /** Returns whether a topic's messages are popped in order. */
  isOrdered(topic: string): boolean {
    return this.#group.options.orderly || this.topicsByKey.has(topic)
  }

  /** Takes ownership of the messages in a pop response. */
  add(messages: readonly PoppedMessage[], isOrdered: boolean): void {
    const { options } = this.#group
    const keyBatchesIn = (some: readonly PoppedMessage[]): KeyBatch[] => [
      ...keyBatchesOf(some, options.liteTopics !== null)
    ]
    const keyBatches = isOrdered
      ? keyBatchesIn(messages)
      : messages.flatMap(one => keyBatchesIn([one]))
    for (const keyBatch of keyBatches) {
      keyBatch.isOrdered = isOrdered
      this.#acquireLeases(keyBatch)
      if (this.#isStopped) {
        this.#release(keyBatch, 0)
        continue
      }
      const done = this.#slots
        .run(() => this.#work(keyBatch))
        .finally(() => {
          this.#endLeases(keyBatch)
          this.#keyBatches.delete(keyBatch)
          this.#wake()
        })
      this.#keyBatches.set(keyBatch, done)
    }
  }

  /** Starts no further listener call for a lite topic whose subscription has ended. */
  leave(liteTopic: string): void {
    for (const keyBatch of this.#keyBatches.keys())
      if (keyBatch.liteTopic === liteTopic) keyBatch.isLeaving = true
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#wake()
  }

  /**
   * Waits up to `closeTimeoutMs` for listeners, then releases the remaining messages. `popsEnded`
   * resolves when no pop can return more.
   */
  async close(popsEnded: Promise<unknown>): Promise<void> {
    const { instance, options } = this.#group
    const { clock } = instance.platform
    this.#isStopped = true
    this.#wake()
    await waitAtMost(clock, options.closeTimeoutMs, Promise.all(this.#keyBatches.values()))
    this.#leases.close()
    for (const keyBatch of this.#keyBatches.keys()) {
      if (!keyBatch.isLost) this.#release(keyBatch, 0)
      keyBatch.markLost()
    }
    const settled = popsEnded.then(() => this.#leases.flush())
    await waitAtMost(clock, CLOSE_WITHIN_MS, settled)
  }

  async #work(keyBatch: KeyBatch): Promise<void> {
    const { options, subscriptions, instance, rateLimit, reporter } = this.#group
    const { messages } = keyBatch
    while (messages.length > 0 && keyBatch.isHeld(instance.platform.clock.monotonicMs())) {
      const subscription = subscriptions.get(keyBatch.queue.topic)
      if (this.#isHalted(keyBatch) || subscription === undefined) return this.#release(keyBatch, 0)
      const batch = messages.slice(0, options.messagesPerCall)
      // Brokers compare only the hashes of tags, and none for lite topics.
      const matching = batch.filter(
        each => accepts(subscription, each.tag) && keyBatch.revoked?.has(each) !== true
      )
      if (rateLimit !== null && matching.length > 0) {
        const waitMs = await this.#throttleDelayMs(rateLimit, keyBatch, matching)
        const isOver = keyBatch.isLost || this.#isHalted(keyBatch)
        if (isOver && waitMs === null) rateLimit.returnUnused(1)
        if (keyBatch.isLost) return
        if (waitMs !== null || isOver) return this.#release(keyBatch, waitMs ?? 0)
      }
      const call =
        matching.length === 0 ? null : await callListener(this.#group, keyBatch, matching)
      if (call !== null) rateLimit?.ended()
      if (keyBatch.isLost) return
      const isOver =
        call === null || call.verdict === 'done' || (await this.#sendBack(keyBatch, matching, call))
      if (keyBatch.isLost) return
      if (!isOver) {
        const pauseMs = pauseOf(call, batch[0]!)
        reporter.paused(call, pauseMs)
        return this.#release(keyBatch, pauseMs, batch.length, call.failure)
      }
      for (const done of this.#endLeases(keyBatch, batch.length)) this.#leases.acknowledge(done)
    }
  }

  #isHalted(keyBatch: KeyBatch): boolean {
    return keyBatch.isLeaving || this.#isPaused || this.#isStopped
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

  /** Resolves to whether the failed messages were dead-lettered or moved to the retry topic. */
  async #sendBack(
    { isOrdered }: KeyBatch,
    messages: readonly PoppedMessage[],
    call: ListenerCall
  ): Promise<boolean> {
    // A message popped by priority is the only one in its batch, and is retried like any other
    // message.
    if (!isOrdered) return sendBack(this.#group, this.#sender, messages[0]!, call)
    if (!call.isDead && messages[0]!.reconsumeTimes < this.#retries) return false
    for (const message of messages)
      if (!(await deadLetter(this.#group, message, call.failure))) return false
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
      this.#leases.release(delivery, {
        delayMs: pauseMs,
        suspends,
        failures: at < failed ? 1 : 0,
        failure: at === 0 ? failure : null,
        retryMs: ACK_WITHIN_MS
      })
  }

  #acquireLeases(keyBatch: KeyBatch): void {
    const { group } = this.#group.options
    const { queue, liteTopic } = keyBatch
    const { topic, brokerName } = queue
    const holder: LeaseHolder = {
      renewalMs: ({ untilMs }, nowMs) =>
        untilMs - nowMs <= INVISIBLE_MS - RENEWAL_MS ? INVISIBLE_MS : null,
      lost: () => this.#markLost(keyBatch)
    }
    for (const message of keyBatch.messages) {
      const delivery = { user: ITSELF, group, topic, brokerName, liteTopic, handle: message.handle }
      keyBatch.leases.set(message, this.#leases.hold(delivery, INVISIBLE_MS, holder))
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
      this.#leases.end(lease)
      return lease.delivery
    })
  }

  #wake(): void {
    const waiting = this.#onCapacity
    this.#onCapacity = []
    for (const wake of waiting) wake()
  }
}

/** Returns the pause before the next delivery, ms. It grows unless the listener chose one. */
function pauseOf({ retryAfterMs, suspendMs }: ListenerCall, failed: PoppedMessage): number {
  const chosenMs = retryAfterMs ?? (suspendMs === SUSPEND_DEFAULT_MS ? null : suspendMs)
  return chosenMs === null
    ? levelDelayMs(failed.deliveryAttempt)
    : Math.max(0, Math.round(chosenMs))
}
