/**
 * A group's lag is the number of messages that it has not finished: those that wait, are in flight
 * or await a retry. Every tool receives it from here.
 *
 * A delivery mode counts offsets. This file removes the ones that are no work for the group, and
 * adds the retries that wait outside the queues. What it has not inspected yet counts as waiting.
 */

import { Mutex } from '../../../platform/index.ts'
import { dlqTopic, isGroupTopic, RETRY_PREFIX, retryTopic } from '../../../protocol/index.ts'
import {
  oldestOpenOffset,
  openRanges,
  returnedOffsets
} from '../../features/consuming/consumption/index.ts'
import type { DeliveryContext } from '../../features/consuming/delivery/context.ts'
import {
  addAges,
  type Lag,
  type LagTimes,
  noLag,
  type OffsetLag,
  type QueueLag
} from '../../features/consuming/delivery/index.ts'
import { CancelledIndex } from '../tracking/cancelledIndex.ts'
import { PendingIndex } from '../tracking/pendingIndex.ts'
import { ExclusionIndex, type Inspection } from './exclusionIndex.ts'
import { byFilters, byOrigin, type Exclusion, presentFilters } from './exclusions.ts'

/** A count that finds more retries is reused for `REUSE_MS`. */
const CHEAP_PENDING_MAX = 1_000
const REUSE_MS = 2_000
/** Maximum number of a compacted queue's last values that are counted one by one. */
const LAST_VALUES_MAX = 10_000

export interface LagContext extends DeliveryContext {
  readonly lags: LagMeter
}

export interface Share {
  messages: number
  inFlight: number
}

export interface MeasuredLag extends Lag {
  /** By queue id, the parts whose queue is known. That of open keys and lite topics is not. */
  readonly shares: Map<number, Share>
  /** Messages that are counted although they have not been inspected. */
  unread: number
}

/** By group and original topic, the numbers of retries that wait in timers and delay levels. */
export type TimedRetries = ReadonlyMap<string, ReadonlyMap<string, number>>

interface Counted extends Share {
  readonly unread: number
  /** Offsets of the first message that is left, and of the first undelivered one. */
  readonly oldest: number
  readonly delivered: number
}

export class LagMeter {
  readonly pending: PendingIndex = new PendingIndex()
  readonly #broker: DeliveryContext
  readonly #cancelled = new CancelledIndex()
  readonly #excluded: ExclusionIndex
  readonly #scans = new Mutex()
  #lastScan: { readonly retries: TimedRetries; readonly untilMs: number } | null = null

  constructor(broker: DeliveryContext) {
    this.#broker = broker
    this.#excluded = new ExclusionIndex(broker)
  }

  /**
   * Measures the lag in one topic's queues. In the group's retry topic, `origin` limits it to the
   * retries of that topic.
   */
  async measure(
    topic: string,
    group: string,
    inspection: Inspection,
    { times = 'none', origin }: { times?: LagTimes; origin?: string } = {}
  ): Promise<MeasuredLag> {
    const broker = this.#broker
    const mode = broker.modes.forGroup(topic, group)
    const offsets: OffsetLag = await mode.lag(topic, group, inspection.yielder, times)
    const { queues = [], ...counted } = offsets
    const lag: MeasuredLag = { ...counted, shares: new Map(), unread: 0 }
    if (lag.messages === 0 || mode.subQueues !== undefined) return lag
    const exclusion = this.#exclusionOf(topic, group, origin)
    const cancelled = await this.#hiddenIn(topic, group)
    lag.unread = cancelled.unread
    const left = new Map<QueueLag, Counted>()
    let keysOpen = lag.messages
    let cancelledOfKeys = cancelled.count
    for (const queue of queues) {
      const { queueId, from, delivered, end, popped } = queue
      const ahead = (cancelled.offsets.get(queueId) ?? []).filter(offset => offset >= from)
      const own = await this.#count({ topic, group }, queue, exclusion, ahead, inspection)
      const all = broker.store.queues.count(topic, queueId, from, end) + popped
      keysOpen -= all
      cancelledOfKeys -= ahead.length
      lag.messages -= all - own.messages
      lag.inFlight -= broker.store.queues.count(topic, queueId, from, delivered) + popped
      lag.inFlight += own.inFlight
      lag.unread += own.unread
      lag.shares.set(queueId, { messages: own.messages, inFlight: own.inFlight })
      left.set(queue, own)
    }
    // A key may have passed a cancelled message already, which must not hide one that is stuck.
    lag.messages -= Math.max(0, Math.min(cancelledOfKeys, keysOpen - 1))
    if (times === 'none' || lag.messages === counted.messages || keysOpen > 0) return lag
    return { ...lag, ...(await this.#agesOf(topic, group, left, times)) }
  }

  /** Counts a group's unresolved dead letters that were sent to `origin`. */
  async deadLetters(
    origin: string,
    group: string,
    inspection: Inspection
  ): Promise<{ count: number; unread: number }> {
    const { queues } = this.#broker.store
    const topic = dlqTopic(group)
    const exclusion = isGroupTopic(origin) ? null : byOrigin(origin)
    const discarded = await this.#hiddenIn(topic, group)
    const found = { count: 0, unread: discarded.unread }
    for (const queueId of queues.queueIds(topic)) {
      const end = queues.maxOffset(topic, queueId)
      const from = Math.min(end, queues.nextOffset({ group, topic, queueId }))
      const queue = { queueId, from, delivered: from, end, popped: 0 }
      const offsets = discarded.offsets.get(queueId) ?? []
      const own = await this.#count({ topic, group }, queue, exclusion, offsets, inspection)
      found.count += own.messages
      found.unread += own.unread
    }
    return found
  }

  /** Counts the retries that wait outside the queues. */
  timedRetries(): Promise<TimedRetries> {
    const { clock } = this.#broker.platform
    return this.#scans.run(async () => {
      const last = this.#lastScan
      if (last !== null && clock.monotonicMs() < last.untilMs) return last.retries
      const retries = await this.pending.countRetries(this.#broker)
      const counts = [...retries.values()].flatMap(byTopic => [...byTopic.values()])
      const isCheap = counts.reduce((sum, count) => sum + count, 0) <= CHEAP_PENDING_MAX
      this.#lastScan = isCheap ? null : { retries, untilMs: clock.monotonicMs() + REUSE_MS }
      return retries
    })
  }

  #exclusionOf(topic: string, group: string, origin = topic): Exclusion | null {
    // A retry has passed the filters already.
    if (!topic.startsWith(RETRY_PREFIX))
      return byFilters(presentFilters(topic, group, this.#broker))
    return topic === retryTopic(group) && origin !== topic ? byOrigin(origin) : null
  }

  #hiddenIn(topic: string, group: string): ReturnType<CancelledIndex['locate']> {
    const { queues } = this.#broker.store
    return this.#cancelled.locate(this.#broker, topic, queueId =>
      queues.nextOffset({ group, topic, queueId })
    )
  }

  /** Counts the messages of a queue that are neither excluded, cancelled nor replaced. */
  async #count(
    { topic, group }: Record<'topic' | 'group', string>,
    { queueId, from, delivered, end, popped }: QueueLag,
    exclusion: Exclusion | null,
    cancelled: readonly number[],
    inspection: Inspection
  ): Promise<Counted> {
    const { tables } = this.#broker.store
    const queue = { topic, queueId }
    const leftIn = async (from: number, end: number) => {
      const left = await this.#leftIn({ ...queue, from, end }, exclusion, inspection)
      for (const offset of cancelled)
        if (offset >= from && offset < end)
          if (exclusion === null || !this.#excluded.has(queue, offset, exclusion)) left.count -= 1
      return left
    }
    const [fetched, waiting] = [await leftIn(from, delivered), await leftIn(delivered, end)]
    let open = fetched.count + popped
    let returned = popped > 0 ? returnedOffsets(tables, { ...queue, group }) : []
    // A filter has selected what is in flight, but a retry may be of another topic.
    if (exclusion !== null && topic === retryTopic(group)) {
      for (const [from, end] of openRanges(tables, { ...queue, group }))
        open -= (await this.#excluded.count({ ...queue, from, end }, exclusion, inspection)).count
      returned = returned.filter(offset => !this.#excluded.has(queue, offset, exclusion))
    }
    return {
      messages: Math.max(0, open) + Math.max(0, waiting.count),
      inFlight: Math.max(0, open - returned.length),
      unread: fetched.unread + waiting.unread,
      oldest: fetched.count > 0 ? fetched.first : waiting.first,
      delivered: waiting.count > 0 ? waiting.first : end
    }
  }

  /** Counts the messages of a span that exist and are not excluded, and finds the first one. */
  async #leftIn(
    span: { topic: string; queueId: number; from: number; end: number },
    exclusion: Exclusion | null,
    inspection: Inspection
  ): Promise<{ count: number; unread: number; first: number }> {
    const { queues, tables, lookups } = this.#broker.store
    const { topic, queueId, end } = span
    const left = { count: 0, unread: 0, first: span.from }
    const from = Math.min(end, Math.max(span.from, queues.compactedEnd(topic, queueId)))
    if (span.from < from) {
      const max = Math.max(1, Math.min(LAST_VALUES_MAX, inspection.units))
      const values = await lookups.lastMessages.relocated(span, span.from, from, max)
      inspection.units -= values.length
      left.count = values.filter(({ tags }) => exclusion?.byTag(tags) !== true).length
      if (values.length === max) {
        const offsets = queues.count(topic, queueId, values.at(-1)!.offset + 1, from)
        left.unread = Math.max(0, Math.min(offsets, tables.compacted.keysOf(topic) - max))
        left.count += left.unread
      }
    }
    if (from >= end) return left
    const excluded =
      exclusion && (await this.#excluded.count({ ...span, from }, exclusion, inspection))
    if (left.count === 0) left.first = excluded?.firstKept ?? from
    left.count += queues.count(topic, queueId, from, end) - (excluded?.count ?? 0)
    left.unread += excluded?.unread ?? 0
    return left
  }

  /** Measures the ages again, because the oldest messages may be among the removed ones. */
  async #agesOf(
    topic: string,
    group: string,
    left: ReadonlyMap<QueueLag, Counted>,
    times: Exclude<LagTimes, 'none'>
  ): Promise<Pick<Lag, 'sinceMs' | 'unreadSinceMs'>> {
    const { store } = this.#broker
    const ages = noLag()
    for (const [{ queueId, end }, { messages, delivered, oldest: unpassed }] of left) {
      if (messages === 0) continue
      const queue = { group, topic, queueId }
      const first = store.queues.minOffset(topic, queueId)
      const oldest = Math.min(unpassed, Math.max(first, oldestOpenOffset(store.tables, queue)))
      await addAges(ages, store, queue, { oldest, delivered, end }, times)
    }
    return { sinceMs: ages.sinceMs, unreadSinceMs: ages.unreadSinceMs }
  }
}
