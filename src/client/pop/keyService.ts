import type { Timer } from '../../platform/index.ts'
import { type Failure, ResponseCode } from '../../protocol/index.ts'
import { patiently } from '../cluster/patiently.ts'
import type { ConsumerGroup } from '../consume/group.ts'
import { callListener, type ListenerCall, SUSPEND_DEFAULT_MS } from '../consume/listenerCall.ts'
import type { RateLimit } from '../consume/rateLimit.ts'
import { bury, levelDelayMs, sendBack } from '../consume/sendBack.ts'
import type { Slots } from '../consume/slots.ts'
import { asError, ClientError } from '../errors.ts'
import { acknowledge, changeInvisibleTime, type PoppedMessage } from '../read/pop.ts'
import { accepts } from '../read/subscription.ts'
import type { Sender } from '../send/sender.ts'
import { atMost } from '../sleeper.ts'
import { type Lane, lanesOf } from './lane.ts'

/** Time after which the keys of a consumer that died go to others, ms. */
export const HOLD_MS = 30_000
/** Interval at which holds are extended, ms. */
const RENEWAL_MS = 5_000
/** Time for which an acknowledgement waits for a new leader, ms. */
const SETTLE_WITHIN_MS = 10_000
/** Time that `close` waits for the brokers after the listeners, ms: longer than an election. */
const CLOSE_WITHIN_MS = 3_000
/** Pause of a key for whose rate limit no broker answered, ms. */
const UNANSWERED_PAUSE_MS = 1_000

/**
 * Handles popped messages: those of one key or lite topic in turn, different ones side by side.
 *
 *   popped ──▶ lane ──▶ listener ── done ──▶ acknowledged, next message of the lane
 *                          └─ failed ──▶ the whole lane goes back, and the broker keeps the pause
 *
 * A failing key thus takes no slot and no memory here, and its count survives a restart. A lane
 * without a permit goes back too, uncounted: its invisible time would run out while it waits.
 */
export class KeyService {
  readonly #group: ConsumerGroup
  readonly #slots: Slots
  readonly #sender: Sender
  /** Each with the end of its work. */
  readonly #lanes = new Map<Lane, Promise<void>>()
  /** Requests about finished messages that have no answer yet. */
  readonly #settling = new Set<Promise<void>>()
  /** Broker groups whose messages went back for lack of permits. Their pops get permits first. */
  readonly throttled = new Set<string>()
  #onRoom: (() => void)[] = []
  #renewal: Timer | null = null
  #isPaused: boolean = false
  #isStopped: boolean = false

  constructor(group: ConsumerGroup, slots: Slots, sender: Sender) {
    this.#sender = sender
    this.#group = group
    this.#slots = slots
  }

  /** Resolves to the number of further keys that can be handled now; 0 after `close`. */
  async room(): Promise<number> {
    while (!this.#isStopped) {
      const room = this.#group.options.concurrency - this.#lanes.size
      if (room > 0 && !this.#isPaused) return room
      await new Promise<void>(resolve => this.#onRoom.push(resolve))
    }
    return 0
  }

  /** Takes the answer to a pop over. */
  add(messages: readonly PoppedMessage[]): void {
    const { instance, options } = this.#group
    const { clock } = instance.platform
    const heldUntilMs = clock.monotonicMs() + HOLD_MS
    const lanesIn = (some: readonly PoppedMessage[]): Lane[] => [
      ...lanesOf(some, options.liteTopics !== null, heldUntilMs)
    ]
    const lanes = options.orderly ? lanesIn(messages) : messages.flatMap(one => lanesIn([one]))
    for (const lane of lanes) {
      if (this.#isStopped) {
        this.#giveBack(lane, 0)
        continue
      }
      const done = this.#slots
        .run(() => this.#work(lane))
        .finally(() => {
          this.#lanes.delete(lane)
          this.#wake()
        })
      this.#lanes.set(lane, done)
    }
    if (!this.#isStopped) this.#renewal ??= clock.every(RENEWAL_MS, () => this.#renew())
  }

  /** Starts no further listener call for a lite topic whose subscription has ended. */
  leave(liteTopic: string): void {
    for (const lane of this.#lanes.keys()) if (lane.liteTopic === liteTopic) lane.isLeaving = true
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#wake()
  }

  /**
   * Waits up to `closeTimeoutMs` for listeners, then gives all that is left back. `popsEnded`
   * resolves when no pop can bring more.
   */
  async close(popsEnded: Promise<unknown>): Promise<void> {
    const { instance, options } = this.#group
    const { clock } = instance.platform
    this.#isStopped = true
    this.#wake()
    await atMost(clock, options.closeTimeoutMs, Promise.all(this.#lanes.values()))
    this.#renewal?.cancel()
    for (const lane of this.#lanes.keys()) {
      if (!lane.isLost) this.#giveBack(lane, 0)
      lane.lose()
    }
    const settled = popsEnded.then(() => Promise.all(this.#settling))
    await atMost(clock, CLOSE_WITHIN_MS, settled)
  }

  async #work(lane: Lane): Promise<void> {
    const { options, subscriptions, instance, rateLimit, reporter } = this.#group
    const { messages } = lane
    while (messages.length > 0 && instance.platform.clock.monotonicMs() < lane.heldUntilMs) {
      const subscription = subscriptions.get(lane.queue.topic)
      if (lane.isLost) return
      if (this.#isHalted(lane) || subscription === undefined) return this.#giveBack(lane, 0)
      const batch = messages.slice(0, options.messagesPerCall)
      // Brokers compare only the hashes of tags, and none for lite topics.
      const wanted = batch.filter(({ tag }) => accepts(subscription, tag))
      if (rateLimit !== null && wanted.length > 0) {
        const waitMs = await this.#waitOf(rateLimit, lane, wanted)
        if (lane.isLost) return
        if (waitMs !== null || this.#isHalted(lane)) return this.#giveBack(lane, waitMs ?? 0)
      }
      const call = wanted.length === 0 ? null : await callListener(this.#group, lane, wanted)
      if (lane.isLost) return
      const isOver = call === null || call.verdict === 'done' || (await this.#bury(wanted, call))
      if (lane.isLost) return
      if (!isOver) {
        const pauseMs = pauseOf(call, batch[0]!)
        reporter.paused(call, pauseMs)
        return this.#giveBack(lane, pauseMs, batch.length, call.failure)
      }
      for (const message of messages.splice(0, batch.length))
        this.#settle(lane, message, handled => acknowledge(instance, options.group, handled))
    }
  }

  #isHalted(lane: Lane): boolean {
    return lane.isLeaving || this.#isPaused || this.#isStopped
  }

  /** Resolves to the pause of a lane whose next message gets no permit, ms; null if it has one. */
  async #waitOf(limit: RateLimit, lane: Lane, next: PoppedMessage[]): Promise<number | null> {
    if ((await limit.permits(1, false)) === 0) {
      this.throttled.add(lane.queue.brokerName)
      return 0
    }
    const [waitMs] = (await limit.keyWaits(next, false)) ?? [UNANSWERED_PAUSE_MS]
    if (waitMs === 0) return null
    limit.keep(1)
    return waitMs!
  }

  /** Resolves to whether the failed messages were given up, or wait for their retry elsewhere. */
  async #bury(messages: readonly PoppedMessage[], call: ListenerCall): Promise<boolean> {
    // Popped by priority, alone in its lane: it is retried as any other message.
    if (!this.#group.options.orderly) return sendBack(this.#group, this.#sender, messages[0]!, call)
    if (!call.isDead && messages[0]!.reconsumeTimes < this.#group.options.keyRetries) return false
    for (const message of messages)
      if (!(await bury(this.#group, message, call.failure))) return false
    return true
  }

  /**
   * Lets the broker deliver the lane's messages again after `pauseMs`. The first `failed` count.
   */
  #giveBack(lane: Lane, pauseMs: number, failed = 0, failure: Failure | null = null): void {
    const { instance, options } = this.#group
    const messages = lane.messages.splice(0)
    // One request suspends a whole lite topic.
    const suspends = lane.liteTopic !== null && failed === 0
    for (const [at, message] of (suspends ? messages.slice(0, 1) : messages).entries())
      this.#settle(lane, message, handled =>
        changeInvisibleTime(instance, options.group, handled, pauseMs, {
          suspends,
          failures: at < failed ? 1 : 0,
          failure: at === 0 ? failure : null
        })
      )
  }

  #settle(
    { queue: { topic }, liteTopic }: Lane,
    { handle, messageId }: PoppedMessage,
    ask: (handled: { topic: string; handle: string; liteTopic: string | null }) => Promise<unknown>
  ): void {
    const { instance, options } = this.#group
    const asked = patiently(instance, topic, SETTLE_WITHIN_MS, async () => {
      await ask({ topic, handle, liteTopic })
    })
      .catch((error: unknown) =>
        instance.logger.warn('The result of a message was not stored: it is delivered again', {
          group: options.group,
          messageId,
          error: asError(error).message
        })
      )
      .finally(() => this.#settling.delete(asked))
    this.#settling.add(asked)
  }

  #renew(): void {
    const nowMs = this.#group.instance.platform.clock.monotonicMs()
    for (const lane of this.#lanes.keys()) {
      if (lane.heldUntilMs <= nowMs) lane.lose()
      else if (!lane.isLost && lane.heldUntilMs - nowMs <= HOLD_MS - RENEWAL_MS)
        void this.#extend(lane, nowMs)
    }
  }

  /** Is not repeated: a late renewal would replace the pause of a message that failed meanwhile. */
  async #extend(lane: Lane, nowMs: number): Promise<void> {
    const { instance, options } = this.#group
    const { queue, liteTopic, messages } = lane
    const renewed = await Promise.all(
      messages.map(async message => {
        const handled = { topic: queue.topic, handle: message.handle, liteTopic }
        try {
          await changeInvisibleTime(instance, options.group, handled, HOLD_MS, {
            keepsHandle: true
          })
          return true
        } catch (error) {
          const isGone =
            error instanceof ClientError && error.responseCode === ResponseCode.NO_MESSAGE
          if (isGone && messages.includes(message)) lane.lose()
          return isGone
        }
      })
    )
    if (!renewed.includes(false)) lane.heldUntilMs = nowMs + HOLD_MS
  }

  #wake(): void {
    const waiting = this.#onRoom
    this.#onRoom = []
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
