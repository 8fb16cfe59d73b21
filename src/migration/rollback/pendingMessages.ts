import { recallHandle } from '../../broker/index.ts'
import type { Clock } from '../../platform/index.ts'
import {
  COPYING_GROUP,
  decodeStoredMessage,
  MessageProperty,
  RequestCode,
  ResponseCode,
  type StoredMessage,
  SystemTopic
} from '../../protocol/index.ts'
import { isCancelled, type Store, type TimerRef } from '../../store/index.ts'
import { SCHEDULE_TOPIC, TIMER_TOPIC } from '../../store/parts.ts'
import { pendingTimers } from '../live/copiedTimers.ts'
import type { RemoteBroker } from '../live/remoteBroker.ts'
import type { Snapshot } from '../verify/side.ts'
import { forEachConcurrently } from '../workers.ts'
import { storedMessages } from './queueReturn.ts'
import type { Resender } from './resend.ts'

/**
 * The delayed, timer and half messages that a group has not delivered yet. RocketMQ still has its
 * own copies of the delayed ones from before the cutover, so only later ones are sent.
 */
export class PendingMessages {
  readonly #store: Store
  /** End of the group's log at the cutover. */
  readonly #cutoverPosition: number
  /** Timers since the cutover. */
  readonly #timers: TimerRef[] = []
  /** Topic and UNIQ_KEY of the pending messages from before the cutover. */
  readonly #earlier = new Set<string>()
  /** The same of all timer messages that the group would deliver. */
  readonly #waiting = new Set<string>()
  #halves: number[] = []
  #snapshot: Snapshot | null = null

  constructor(store: Store, cutoverPosition: number) {
    this.#store = store
    this.#cutoverPosition = cutoverPosition
  }

  get timerCount(): number {
    return this.#timers.length
  }

  /**
   * Finds them, and resolves to the snapshot of the queues. The group goes on delivering, so the
   * timers are listed first: one that fires in between is sent twice, but never lost.
   */
  async find(takeSnapshot: () => Snapshot): Promise<Snapshot> {
    for await (const [timer, bytes] of pendingTimers(this.#store, Number.MAX_SAFE_INTEGER)) {
      const message = decodeStoredMessage(bytes)
      if (this.#isDeliverable(message)) this.#waiting.add(nameOf(message))
      if (timer.position >= this.#cutoverPosition) this.#timers.push(timer)
      else this.#earlier.add(nameOf(message))
    }
    const snapshot = takeSnapshot()
    this.#snapshot = snapshot
    this.#halves = [...this.#store.tables.transactions.keys()]
    for await (const message of this.#delayed())
      if (message.physicalOffset < this.#cutoverPosition) this.#earlier.add(nameOf(message))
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
      if (message.physicalOffset < this.#cutoverPosition || !this.#isDeliverable(message)) continue
      // A level cannot be entered midway. The shortest one that is not early will do.
      const leftMs = message.storeTimestamp + levelsMs[message.queueId]! - resender.clock.wallMs()
      const shortest = levelsMs.findIndex(ms => ms >= leftMs)
      const level = (shortest < 0 ? message.queueId : shortest) + 1
      await resender.sendPending(message, { [MessageProperty.DELAY]: String(level) })
      count += 1
    }
    await forEachConcurrently(this.#timers, async ({ position, dueMs }) => {
      const message = await this.#messageAt(position)
      if (!this.#isDeliverable(message)) return
      await resender.sendPending(message, { [MessageProperty.TIMER_DELIVER_MS]: String(dueMs) })
      count += 1
    })
    return count
  }

  /**
   * Recalls RocketMQ's copies of the timer messages that were recalled or cancelled in the group,
   * unless they are due already. Resolves to the UNIQ_KEYs of those that RocketMQ keeps.
   */
  async recallTimers(master: RemoteBroker, brokerName: string, clock: Clock): Promise<string[]> {
    const { queues, lookups } = this.#store
    const queue = { topic: TIMER_TOPIC, queueId: 0 }
    const end = await lookups.offsetByPosition(TIMER_TOPIC, 0, this.#cutoverPosition)
    const kept: string[] = []
    for await (const timer of storedMessages(
      this.#store,
      queue,
      queues.minOffset(TIMER_TOPIC, 0),
      end
    )) {
      const { properties } = timer
      // A recall must name the slot of RocketMQ's timer wheel.
      const dueMs = Number(properties.get(MessageProperty.TIMER_OUT_MS) ?? 0) + 1
      if (dueMs <= clock.wallMs() || this.#waiting.has(nameOf(timer))) continue
      const topic = properties.get(MessageProperty.REAL_TOPIC) ?? ''
      const uniqueKey = properties.get(MessageProperty.UNIQ_KEY) ?? ''
      const { code } = await master.call(RequestCode.RECALL_MESSAGE, {
        topic,
        recallHandle: recallHandle({ topic, brokerName, dueMs, uniqueKey })
      })
      const isGone = code === ResponseCode.SUCCESS || code === ResponseCode.TOPIC_NOT_EXIST
      if (!isGone) kept.push(uniqueKey)
    }
    return kept
  }

  /** Replaces RocketMQ's open transactions with the group's. Resolves to their number. */
  async sendHalves(resender: Resender, master: RemoteBroker): Promise<number> {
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

  async *#delayed(): AsyncGenerator<StoredMessage> {
    const { delays } = this.#snapshot!
    for (const [queueId, { first, end }] of this.#snapshot!.ranges.get(SCHEDULE_TOPIC) ?? []) {
      const from = Math.max(first, delays.get(queueId + 1) ?? 0)
      yield* storedMessages(this.#store, { topic: SCHEDULE_TOPIC, queueId }, from, end)
    }
  }

  #isDeliverable({ properties, physicalOffset }: StoredMessage): boolean {
    const { tables } = this.#store
    const topic = properties.get(MessageProperty.REAL_TOPIC) ?? ''
    return (
      !tables.topicEpochs.isDeleted(topic, physicalOffset) &&
      !isCancelled(tables, topic, physicalOffset)
    )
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
