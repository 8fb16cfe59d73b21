import { recallHandle } from '../../broker/index.ts'
import { type Clock, forEachConcurrently, pause } from '../../platform/index.ts'
import {
  COPYING_GROUP,
  decodeStoredMessage,
  decodeStoredMessages,
  MessageProperty,
  RequestCode,
  ResponseCode,
  type StoredMessage,
  SystemTopic
} from '../../protocol/index.ts'
import { hiddenReason, type Store, subjectOf, type TimerRef } from '../../store/index.ts'
import { SCHEDULE_TOPIC, TIMER_TOPIC } from '../../store/parts.ts'
import { pendingTimers } from '../live/copiedTimers.ts'
import { BrokerRejection, type RemoteBroker } from '../live/remoteBroker.ts'
import type { CutoverRecord } from '../live/state.ts'
import type { Snapshot } from '../verify/side.ts'
import { storedMessages } from './queueReturn.ts'
import { ORIGIN, type Resender } from './resend.ts'

/** How long RocketMQ's timer wheel may stand still before the rollback goes on without it, ms. */
const WHEEL_STALL_MS = 30_000
const WHEEL_POLL_MS = 100

/**
 * The delayed, timer and half messages that a group has not delivered yet. RocketMQ still has its
 * own copies of the delayed ones from before the cutover, and of those that a failed rollback has
 * sent. Only the others are sent.
 */
export class PendingMessages {
  readonly #store: Store
  readonly #master: RemoteBroker
  readonly #clock: Clock
  readonly #cutover: CutoverRecord
  /** Precedes the log position in the ORIGIN of a message that is sent. */
  readonly #prefix: string
  /** Log positions of the messages that a failed rollback has sent. */
  readonly #returned = new Set<number>()
  /** Timers that RocketMQ lacks. */
  readonly #timers: TimerRef[] = []
  /** Topic and UNIQ_KEY of the pending messages that RocketMQ has too. */
  readonly #earlier = new Set<string>()
  /** The same of all timer messages that the group would deliver. */
  readonly #waiting = new Set<string>()
  #halves: number[] = []
  #snapshot: Snapshot | null = null

  constructor(store: Store, master: RemoteBroker, clock: Clock, cutover: CutoverRecord) {
    this.#store = store
    this.#master = master
    this.#clock = clock
    this.#cutover = cutover
    this.#prefix = `${cutover.verification.timeMs}@`
  }

  get timerCount(): number {
    return this.#timers.length
  }

  /**
   * Finds them, and resolves to the snapshot of the queues. The group goes on delivering, so the
   * timers are listed first: one that fires in between is sent twice, but never lost.
   */
  async find(levelCount: number, takeSnapshot: () => Snapshot): Promise<Snapshot> {
    const nowMs = this.#clock.wallMs()
    const levels = Array.from({ length: levelCount }, (_, id) => [SCHEDULE_TOPIC, id] as const)
    await forEachConcurrently([...levels, [TIMER_TOPIC, 0] as const], async ([topic, queueId]) => {
      for await (const { properties } of this.#returnedTo(topic, queueId))
        this.#returned.add(Number(properties.get(ORIGIN)!.slice(this.#prefix.length)))
    })
    for await (const [timer, bytes] of pendingTimers(this.#store, Number.MAX_SAFE_INTEGER)) {
      const message = decodeStoredMessage(bytes)
      if (this.#isDeliverable(message)) this.#waiting.add(nameOf(message))
      // RocketMQ 5.5 discards the timer messages that fall due while it rejects writes.
      if (this.#isInRocketMq(timer.position) && timer.dueMs > nowMs)
        this.#earlier.add(nameOf(message))
      else this.#timers.push(timer)
    }
    const snapshot = takeSnapshot()
    this.#snapshot = snapshot
    this.#halves = [...this.#store.tables.transactions.keys()]
    for await (const message of this.#delayed())
      if (this.#isInRocketMq(message.physicalOffset)) this.#earlier.add(nameOf(message))
    return snapshot
  }

  /** Whether a message that RocketMQ has delivered is still pending in the group. */
  has(delivered: StoredMessage): boolean {
    return this.#earlier.has(nameOf(delivered))
  }

  /** Sends the delayed and timer messages. Resolves to their number. */
  async sendDelayed(resender: Resender, levelsMs: readonly number[]): Promise<number> {
    let count = 0
    for await (const message of this.#delayed()) {
      if (this.#isInRocketMq(message.physicalOffset) || !this.#isDeliverable(message)) continue
      // A level cannot be entered midway. The shortest one that is not early will do.
      const leftMs = message.storeTimestamp + levelsMs[message.queueId]! - this.#clock.wallMs()
      const shortest = levelsMs.findIndex(ms => ms >= leftMs)
      const level = (shortest < 0 ? message.queueId : shortest) + 1
      await resender.sendPending(message, {
        [MessageProperty.DELAY]: String(level),
        [ORIGIN]: this.#prefix + message.physicalOffset
      })
      count += 1
    }
    await forEachConcurrently(this.#timers, async ({ position, dueMs }) => {
      const message = await this.#messageAt(position)
      if (!this.#isDeliverable(message)) return
      await resender.sendPending(message, {
        [MessageProperty.TIMER_DELIVER_MS]: String(dueMs),
        [ORIGIN]: this.#prefix + position
      })
      count += 1
    })
    return count
  }

  /**
   * Recalls RocketMQ's copies of the timer messages that were recalled or cancelled in the group.
   * It refuses those that are due, so this waits until it has delivered them: they then precede the
   * returned messages, where consumers skip them. Resolves to the UNIQ_KEYs of others that it
   * keeps.
   */
  async recallTimers(brokerName: string): Promise<string[]> {
    const kept: string[] = []
    let overdueMs = 0
    for await (const timer of this.#timersInRocketMq()) {
      if (this.#waiting.has(nameOf(timer))) continue
      const { properties } = timer
      // A recall must name the slot of RocketMQ's timer wheel.
      const dueMs = Number(properties.get(MessageProperty.TIMER_OUT_MS) ?? 0) + 1
      if (dueMs <= this.#clock.wallMs()) {
        overdueMs = Math.max(overdueMs, dueMs)
        continue
      }
      const topic = properties.get(MessageProperty.REAL_TOPIC) ?? ''
      const uniqueKey = properties.get(MessageProperty.UNIQ_KEY) ?? ''
      const { code } = await this.#master.call(RequestCode.RECALL_MESSAGE, {
        topic,
        recallHandle: recallHandle({ topic, brokerName, dueMs, uniqueKey })
      })
      const isGone = code === ResponseCode.SUCCESS || code === ResponseCode.TOPIC_NOT_EXIST
      if (!isGone) kept.push(uniqueKey)
    }
    if (overdueMs > 1) await this.#awaitWheel(overdueMs)
    return kept
  }

  /** Resolves when RocketMQ's queues have its timer messages up to a time, or its wheel stalls. */
  async #awaitWheel(untilMs: number): Promise<void> {
    const clock = this.#clock
    let [readMs, movedMs] = [0, clock.monotonicMs()]
    while (clock.monotonicMs() - movedMs < WHEEL_STALL_MS) {
      const before = readMs
      readMs = await this.#master.timersReadMs()
      if (readMs >= untilMs) break
      if (readMs > before) movedMs = clock.monotonicMs()
      await pause(clock, WHEEL_POLL_MS)
    }
    await this.#master.awaitDispatched(null, clock)
  }

  /** Replaces RocketMQ's open transactions with the group's. Resolves to their number. */
  async sendHalves(resender: Resender): Promise<number> {
    const master = this.#master
    // The group has taken over the earlier ones, and has resolved most of them.
    const topic = SystemTopic.TRANS_HALF
    const { end: commitOffset = 0 } = (await master.range(topic, 0)) ?? {}
    const fields = { consumerGroup: COPYING_GROUP, topic, queueId: 0, commitOffset }
    if (commitOffset > 0) await master.request(RequestCode.UPDATE_CONSUMER_OFFSET, fields)
    let count = 0
    await forEachConcurrently(this.#halves, async position => {
      const message = await this.#messageAt(position)
      if (!this.#isDeliverable(message)) return
      await resender.sendPending(message, { [MessageProperty.TRAN_MSG]: 'true' })
      count += 1
    })
    return count
  }

  #isInRocketMq(position: number): boolean {
    return position < this.#cutover.position || this.#returned.has(position)
  }

  /** Returns the messages that failed rollbacks have sent to a system queue of RocketMQ. */
  async *#returnedTo(topic: string, queueId: number): AsyncGenerator<StoredMessage> {
    const { masterPosition } = this.#cutover
    try {
      for await (const bytes of this.#master.messagesFrom(topic, queueId, masterPosition))
        for (const message of decodeStoredMessages(bytes))
          if (message.properties.get(ORIGIN)?.startsWith(this.#prefix)) yield message
    } catch (error) {
      // Delay levels beyond the 18th cannot be pulled. Their messages are sent again.
      if (!(error instanceof BrokerRejection)) throw error
    }
  }

  async *#timersInRocketMq(): AsyncGenerator<StoredMessage> {
    const { queues, lookups } = this.#store
    const first = queues.minOffset(TIMER_TOPIC, 0)
    const end = await lookups.offsetByPosition(TIMER_TOPIC, 0, this.#cutover.position)
    yield* storedMessages(this.#store, { topic: TIMER_TOPIC, queueId: 0 }, first, end)
    yield* this.#returnedTo(TIMER_TOPIC, 0)
  }

  async *#delayed(): AsyncGenerator<StoredMessage> {
    const { delays } = this.#snapshot!
    for (const [queueId, { first, end }] of this.#snapshot!.ranges.get(SCHEDULE_TOPIC) ?? []) {
      const from = Math.max(first, delays.get(queueId + 1) ?? 0)
      yield* storedMessages(this.#store, { topic: SCHEDULE_TOPIC, queueId }, from, end)
    }
  }

  #isDeliverable(message: StoredMessage): boolean {
    return hiddenReason(this.#store.tables, subjectOf(message)) === null
  }

  async #messageAt(position: number): Promise<StoredMessage> {
    const bytes = await this.#store.lookups.messageAt(position)
    if (bytes === null) throw new Error(`the pending message at ${position} cannot be read now`)
    return decodeStoredMessage(bytes)
  }
}

function nameOf({ properties }: StoredMessage): string {
  const topic = properties.get(MessageProperty.REAL_TOPIC)
  return `${topic}\0${properties.get(MessageProperty.UNIQ_KEY)}`
}
