/** Gathers the facts for decision.ts: the parts of each queue, and their sizes. */
import { endOfTick, getOrInsert, groupBy } from '../../platform/index.ts'
import { HOLDING_TOPICS, isSystemTopic, liteTopicOf, resolverOf } from '../../protocol/index.ts'
import { ALL_QUEUES, BARE_MARKERS, isTopic, LIGHT_QUEUES, rangeAt } from '../metadata/moved.ts'
import type { QueueSizes } from '../queues/queueSizes.ts'
import type { ReadableQueue } from '../read/readableQueues.ts'
import { MARKERS_TOPIC } from '../storedMessageView.ts'
import { type Debt, inFlightDebts, readersDebts } from './debts.ts'
import { marksOf, type QueueMarks, type TopicBytes } from './decision.ts'
import type { PolicySettings } from './diskPolicy.ts'
import { firstPinned } from './logPins.ts'
import type { MovedUsage } from './mover.ts'
import type { SharedSize, SharedSizes } from './sharedSizes.ts'
import { type CountingHost, QUEUES_PER_TICK } from './unconsumed.ts'

const NONE = Number.POSITIVE_INFINITY

export interface SurveyHost extends CountingHost {
  readonly sizes: QueueSizes
  readonly moved: MovedUsage
}

export interface SurveyQuery {
  /** The broker's retention, ms, and the log position before which it has passed. */
  readonly reservedMs: number
  readonly expiredEnd: number
  /** Log time, ms. */
  readonly nowMs: number
  /** See `Activity.isActive`. */
  readonly byWallClock: boolean
  /** Whether messages can be moved. Otherwise everything after a debt stays too. */
  readonly canMove: boolean
  /** null while the disks have so much space that such an estimate is not worth its reads. */
  readonly sharedSizes: SharedSizes | null
}

export interface QueueFacts extends QueueMarks {
  readonly topic: string
  /** Its key in `KeptStarts`. */
  readonly key: string
  /** By unit numbers. null for `MARKERS_TOPIC` and `LIGHT_QUEUES`, which are in no such queue. */
  readonly queue: ReadableQueue | null
}

export interface TopicFacts extends TopicBytes {
  readonly queues: readonly QueueFacts[]
  readonly debts: readonly Debt[]
}

export class Survey {
  readonly topics: TopicFacts[] = []
  /** The debts of all kinds, in no order. */
  debts: Debt[] = []
  readonly #host: SurveyHost
  readonly #settings: PolicySettings
  readonly #query: SurveyQuery
  /** The results of searches: by queue, the first unit at or after each position. */
  readonly #units = new Map<ReadableQueue, Map<number, number>>()
  readonly #shared = new Map<string, SharedSize>()

  /** Visits all queues. Rejects if the units of one cannot be read. */
  static async take(
    host: SurveyHost,
    settings: PolicySettings,
    query: SurveyQuery
  ): Promise<Survey> {
    const survey = new Survey(host, settings, query)
    await survey.#gather()
    return survey
  }

  private constructor(host: SurveyHost, settings: PolicySettings, query: SurveyQuery) {
    this.#host = host
    this.#settings = settings
    this.#query = query
  }

  /** Resolves to the estimated bytes of a queue's messages in the positions [from, to). */
  async bytesIn({ topic, key, queue }: QueueFacts, from: number, to: number): Promise<number> {
    if (key === ALL_QUEUES) return this.#shared.get(topic)?.bytesIn(from, to) ?? 0
    if (queue === null || from >= to) return 0
    const [first, end] = [await this.#unitAt(queue, from), await this.#unitAt(queue, to)]
    if (first >= end) return 0
    const measured = this.#host.sizes.between(queue, first, end)
    return measured ?? (end - first) * ((await this.#host.lookups.unitOf(queue, first))?.size ?? 0)
  }

  /** Returns an upper bound of the moved bytes before a cut that are owed outside their queues. */
  sharedMovedBytes(cut: number): number {
    let bytes = 0
    for (const { topic, queues } of this.topics)
      if (!isTopic(topic) && queues[0]!.owedFrom < cut) bytes += this.#host.moved.sharedBytes(topic)
    return bytes
  }

  /** Resolves to a lower bound of a queue's first message from a position on; infinite if none. */
  async firstFrom({ queue }: QueueFacts, position: number): Promise<number> {
    if (queue === null || isUnbuilt(queue)) return position
    const unit = await this.#unitAt(queue, position)
    if (unit >= queue.maxOffset) return NONE
    return Math.max(position, (await this.#host.lookups.unitOf(queue, unit))?.physicalOffset ?? 0)
  }

  async #unitAt(queue: ReadableQueue, position: number): Promise<number> {
    if (position === NONE) return queue.maxOffset
    const known = getOrInsert(this.#units, queue, () => new Map<number, number>())
    if (!known.has(position))
      known.set(position, await this.#host.lookups.offsetAt(queue, position))
    return known.get(position)!
  }

  async #gather(): Promise<void> {
    const host = this.#host
    const { byWallClock, reservedMs } = this.#query
    // A pop may move its group's offset forwards during the search, and a change of mode back.
    const popped = inFlightDebts(host)
    const { all, read } = await readersDebts(host, this.#settings, {
      reservedMs,
      from: 0,
      before: NONE,
      byWallClock
    })
    const byTopic = groupBy([...all, ...popped, ...inFlightDebts(host)], ({ topic }) => topic)
    let checked = 0
    for (const topic of this.#keptTopics()) {
      const debts = [...(byTopic.get(topic) ?? []), ...this.#debtsBySettings(topic)]
      // Popped messages that cannot be moved are relocated, so the trim must be planned past them.
      const isHeld = (debt: Debt): boolean =>
        debt.kind !== 'inFlight' || this.#query.canMove || debt.position < host.tables.trim.position
      const queues: QueueFacts[] = []
      for (const facts of this.#queuesOf(topic, debts.filter(isHeld)))
        queues.push(await this.#pastExpiredFile(facts))
      const hasReader = read.has(topic) || isSystemTopic(topic) || !isTopic(topic)
      this.topics.push({ topic, hasReader, queues, debts, ...(await this.#measure(queues)) })
      checked += queues.length
      if (checked < QUEUES_PER_TICK) continue
      checked = 0
      await endOfTick(host.clock)
    }
    // Last values are never moved, so a popped one must be relocated.
    const ofLastValues = [...byTopic].filter(([topic]) => host.tables.compacted.has(topic))
    this.debts = [...this.topics.flatMap(t => t.debts), ...ofLastValues.flatMap(([, d]) => d)]
  }

  /** What is still needed of the other topics is relocated through the log. */
  #keptTopics(): string[] {
    const { readable, tables } = this.#host
    const isRelocated = (topic: string): boolean =>
      tables.compacted.has(topic) || (HOLDING_TOPICS.includes(topic) && resolverOf(topic) === null)
    const topics = [...readable.topics().filter(topic => !isRelocated(topic)), MARKERS_TOPIC]
    for (const { name } of tables.light.all())
      if (liteTopicOf(name) === null) return [...topics, LIGHT_QUEUES]
    return topics
  }

  #debtsBySettings(topic: string): Debt[] {
    const { tables } = this.#host
    const { expiredEnd, nowMs, canMove } = this.#query
    const debt = { topic, queueId: null, group: '', hasLeft: false }
    if (topic === MARKERS_TOPIC) {
      // Without its marker a duplicate is stored, which is better than rejecting all sends.
      const position = firstPinned(tables, nowMs)
      return position === NONE ? [] : [{ ...debt, kind: 'window', position, hasLeft: !canMove }]
    }
    if (this.#settings.cleanFileForcibly !== false) return []
    const { start } = tables.visibility(topic)
    const position = Math.max(start, expiredEnd, tables.firstKept(topic))
    return [{ ...debt, kind: 'policy', position }]
  }

  #queuesOf(topic: string, debts: readonly Debt[]): QueueFacts[] {
    const { readable, tables } = this.#host
    const unexpired = Math.max(this.#query.expiredEnd, tables.visibility(topic).start)
    const byQueue = groupBy(debts, ({ queueId }) => queueId)
    const factsOf = (queueId: number, queue: ReadableQueue | null): QueueFacts => {
      const own = [...(byQueue.get(queueId) ?? []), ...(byQueue.get(null) ?? [])]
      const oldest = (hasLeft: boolean): number =>
        own.reduce((min, d) => (d.hasLeft === hasLeft ? Math.min(min, d.position) : min), NONE)
      const start = tables.firstKept(topic, queueId)
      // Until the units before the log are built, the loss of a departed reader cannot be counted,
      // so its messages stay. Consumed ones must still go: a new member that leads would otherwise
      // move the whole log, and reject sends for a backlog that does not exist.
      const keepsDeparted = queue !== null && isUnbuilt(queue)
      const owed = keepsDeparted ? Math.min(oldest(false), oldest(true)) : oldest(false)
      const key = queue === null ? ALL_QUEUES : String(queueId)
      return { topic, key, queue, ...marksOf(start, unexpired, oldest(true), owed) }
    }
    if (topic === LIGHT_QUEUES) return [factsOf(0, null)]
    if (topic === MARKERS_TOPIC) {
      // The messages after the markers may have expired long before the broker's retention.
      const windows = factsOf(0, null)
      const bare = marksOf(tables.firstKept(topic, BARE_MARKERS), unexpired, NONE, NONE)
      return [
        { ...windows, expiredEnd: windows.idleEnd },
        { ...windows, ...bare, key: String(BARE_MARKERS) }
      ]
    }
    return readable.queueIds(topic).flatMap(queueId => {
      const queue = readable.findUnits(topic, queueId)
      return queue === undefined ? [] : factsOf(queueId, queue)
    })
  }

  /**
   * Moves the marks to the end of a file in which all messages of the queue have expired. A topic's
   * `reserve.time` ends at its last expired message, and only whole files are deleted. The last
   * file of a topic that gets no more messages would otherwise stay.
   */
  async #pastExpiredFile(facts: QueueFacts): Promise<QueueFacts> {
    const { start, expiredEnd, idleEnd, owedFrom } = facts
    const file =
      expiredEnd > start ? rangeAt(this.#host.tables.kept.segments, expiredEnd) : undefined
    if (file === undefined || (await this.firstFrom(facts, expiredEnd)) < file.end) return facts
    const { end } = file
    return { ...facts, ...marksOf(start, end, Math.max(end, idleEnd), Math.max(end, owedFrom)) }
  }

  /** Measures `MARKERS_TOPIC` or `LIGHT_QUEUES`. Call it after all topics. */
  async #measureShared({ topic, owedFrom }: QueueFacts): Promise<{ owed: number; idle: number }> {
    const { moved, tables } = this.#host
    const { sharedSizes } = this.#query
    const kept = moved.sharedBytes(topic)
    const movedBytes = owedFrom < tables.trim.position ? kept : 0
    const idle = kept - movedBytes
    if (sharedSizes === null || owedFrom === NONE) return { owed: movedBytes, idle }
    const size = await sharedSizes.of(topic, { position: owedFrom, movedBytes }, this.topics)
    this.#shared.set(topic, size)
    const logStart = Math.max(owedFrom, tables.trim.position)
    return { owed: size.ownFraction * movedBytes + size.bytesIn(logStart, NONE), idle }
  }

  async #measure(queues: readonly QueueFacts[]) {
    const bytes = { expired: 0, idle: 0, departed: 0, owed: 0 }
    for (const facts of queues) {
      const { start, expiredEnd, idleEnd, owedFrom, key } = facts
      if (key === ALL_QUEUES) {
        const { owed, idle } = await this.#measureShared(facts)
        return { ...bytes, owed, idle }
      }
      bytes.expired += await this.bytesIn(facts, start, expiredEnd)
      bytes.idle += await this.bytesIn(facts, expiredEnd, idleEnd)
      bytes.departed += await this.bytesIn(facts, idleEnd, owedFrom)
      bytes.owed += await this.bytesIn(facts, owedFrom, NONE)
    }
    return bytes
  }
}

function isUnbuilt({ minOffset, builtOffset = minOffset }: ReadableQueue): boolean {
  return builtOffset > minOffset
}
