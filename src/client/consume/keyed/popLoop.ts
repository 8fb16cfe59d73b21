import { BULK_POP_MESSAGES_MAX, retryTopic } from '../../../protocol/index.ts'
import { subscribeQueues } from '../../cluster/route.ts'
import { ClientError } from '../../errors.ts'
import { commitOffset, queryProgress } from '../../read/offsets.ts'
import {
  type PoppedMessage,
  type PopTarget,
  pop,
  popLite,
  popNotification
} from '../../read/pop.ts'
import { startOffset } from '../../read/startOffset.ts'
import { Sleeper } from '../../sleeper.ts'
import type { ConsumerGroup } from '../group.ts'
import { INVISIBLE_MS, type KeyService } from './keyService.ts'

/** Maximum number of messages in a pop that is not a bulk pop. */
const MESSAGES_MAX = 32
/** Average number of messages for each key that an ordered pop has space for. */
const MESSAGES_PER_KEY = 4
/**
 * Long polling timeout, ms. `close` waits for the response, because keys delivered to a closed
 * connection would stall for HOLD_MS.
 */
const WAIT_MS = 1_000
/** Backoff after a transient failure, and after any other failure, ms. */
const PAUSE_MS = 200
const REJECTED_PAUSE_MS = 3_000

/** Pops messages from one broker group, for as many keys as the consumer has capacity for. */
export class PopLoop {
  /** Resolves when the broker has fixed the group's start position, or the loop has ended. */
  readonly positioned: Promise<void>
  readonly #group: ConsumerGroup
  readonly #service: KeyService
  readonly #target: PopTarget
  readonly #sleeper: Sleeper
  readonly #ended: Promise<void>
  #isPositioned: boolean = false
  #isEnded: boolean = false

  constructor(group: ConsumerGroup, service: KeyService, target: PopTarget) {
    this.#group = group
    this.#service = service
    this.#target = target
    this.#sleeper = new Sleeper(group.instance.platform.clock)
    let positioned = (): void => {}
    this.positioned = new Promise(resolve => {
      positioned = resolve
    })
    this.#ended = this.#run(positioned).finally(positioned)
  }

  /** Stops popping. Resolves when the service has received the last response. */
  end(): Promise<void> {
    this.#isEnded = true
    this.#sleeper.stop()
    return this.#ended
  }

  async #run(positioned: () => void): Promise<void> {
    const { random } = this.#group.instance.platform
    const { rateLimit, options } = this.#group
    const { throttled } = this.#service
    const { brokerName } = this.#target
    const hasRate = (options.ratePerSecond ?? options.globalConcurrency) !== null
    let attemptId: string | null = null
    let size = 0
    let isBusy = false
    for (;;) {
      const capacity = await this.#service.capacity()
      if (this.#isEnded || capacity === 0) return
      const desired = Math.min(capacity, rateLimit === null ? BULK_POP_MESSAGES_MAX : MESSAGES_MAX)
      const isThrottled = throttled.has(brokerName)
      const needsPermits = isThrottled || (hasRate && isBusy)
      const isOrdered = this.#service.isOrdered(this.#target.topic)
      const needsPermitsFirst = hasRate && !isOrdered && this.#isPositioned && attemptId === null
      let permits = 0
      if (needsPermitsFirst) permits = await this.#permitsForWaiting(desired, isBusy)
      else if (needsPermits) permits = await rateLimit!.permits(desired, isThrottled)
      if ((isThrottled || needsPermitsFirst) && permits === 0) continue
      // An idle member would waste permits. It polls for a single message instead, which it may
      // have to release.
      const max = hasRate ? Math.max(1, permits) : desired
      // For the same attempt id, the broker resends a lost response, up to the requested size.
      size = attemptId === null ? max : Math.max(size, max)
      attemptId ??= random.bytes(12).toString('hex')
      try {
        if (!this.#isPositioned) await this.#positionByTime()
        const messages = await this.#pop(size, attemptId, permits === 0, isOrdered)
        isBusy = messages.length > 0
        if (isThrottled && !isBusy) throttled.delete(brokerName)
        rateLimit?.returnUnused(permits)
        attemptId = null
        this.#group.instance.outages.ended(this)
        this.#isPositioned = true
        positioned()
        if (messages.length > 0) this.#service.add(messages, isOrdered)
      } catch (error) {
        rateLimit?.returnUnused(permits)
        if (!this.#isEnded) await this.#failed(error)
      }
    }
  }

  /**
   * Resolves to permits once a message is available, or to 0. A message that was popped by priority
   * without a permit would be released, and then overtake more urgent ones as a retry.
   */
  async #permitsForWaiting(desired: number, isBusy: boolean): Promise<number> {
    const { instance, options, rateLimit } = this.#group
    const permits = isBusy ? await rateLimit!.permits(desired, false) : 0
    if (permits > 0) return permits
    try {
      const group = { group: options.group, orderly: false }
      const hasMessage = await popNotification(instance, group, this.#target, WAIT_MS)
      instance.outages.ended(this)
      return hasMessage && !this.#isEnded ? await rateLimit!.permits(desired, true) : 0
    } catch (error) {
      if (!this.#isEnded) await this.#failed(error)
      return 0
    }
  }

  /** `size` counts keys if there is an order and no rate limit, otherwise messages. */
  async #pop(
    size: number,
    attemptId: string,
    waits: boolean,
    orderly: boolean
  ): Promise<PoppedMessage[]> {
    const { instance, options, subscriptions, rateLimit } = this.#group
    const { group, consumeFrom, liteTopics } = options
    const { clientId } = instance
    const waitMs = this.#isPositioned && waits ? WAIT_MS : 0
    const isByKeys = orderly && rateLimit === null
    const call = {
      maxMessages: Math.min(size, MESSAGES_MAX),
      bulkMessages: isByKeys ? Math.min(size * MESSAGES_PER_KEY, BULK_POP_MESSAGES_MAX) : size,
      maxKeys: size,
      invisibleMs: INVISIBLE_MS,
      waitMs,
      attemptId
    }
    if (liteTopics !== null)
      return popLite(instance, { group, clientId }, this.#target, {
        ...call,
        retriesAlone: true,
        onUnsubscribed: this.#service.onUnsubscribed
      })
    const subscription = subscriptions.get(this.#target.topic)!
    const popFrom = consumeFrom === 'first' ? 'first' : 'last'
    return pop(instance, { group, popFrom, orderly }, this.#target, {
      ...call,
      retriesFirst: !orderly,
      pullsRetries: subscriptions.has(retryTopic(group)),
      fromNext: !orderly,
      prefersFirst: options.prefersFirst,
      subscription,
      clientId
    })
  }

  /**
   * Commits the start position of a new group that starts at a timestamp, which a pop request
   * cannot express.
   */
  async #positionByTime(): Promise<void> {
    const { instance, options } = this.#group
    if (typeof options.consumeFrom === 'string' || options.liteTopics !== null) return
    const route = await instance.routes.get(this.#target.topic)
    for (const queue of route === null ? [] : subscribeQueues(route)) {
      if (queue.brokerName !== this.#target.brokerName) continue
      if ((await queryProgress(instance, options.group, queue)) !== null) continue
      const offset = await startOffset(instance, queue, options.consumeFrom)
      await commitOffset(instance, options.group, queue, offset)
    }
  }

  async #failed(error: unknown): Promise<void> {
    const { instance, options } = this.#group
    const isTransient = error instanceof ClientError && error.retryable
    const fields = { group: options.group, ...this.#target }
    instance.outages.failed(this, 'LMQ5024: Messages cannot be received, retrying', error, fields)
    await this.#sleeper.sleep(isTransient ? PAUSE_MS : REJECTED_PAUSE_MS)
    if (!this.#isEnded) await instance.routes.refresh(this.#target.topic).catch(() => null)
  }
}
