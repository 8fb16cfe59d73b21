/** Measures each topic's storage on demand, for the overview and the metrics. */
import { PeriodicTask, withUptimeTimeout } from '../../../platform/index.ts'
import {
  DLQ_PREFIX,
  isSystemTopic,
  type TopicOverview,
  timeToLiveMs
} from '../../../protocol/index.ts'
import type { MetricFamilies, Values } from '../../core/families.ts'
import { Yielder } from '../../core/largeResponses.ts'
import type { MetadataContext } from '../../metadata/context.ts'

type Needs = Pick<MetadataContext, 'config' | 'platform' | 'store' | 'term' | 'topics'>

const HOUR_MS = 3_600_000
/** Time after which a caller continues with the previous figures, ms. */
export const WAIT_MS = 200
/** A measurement visits all queues, so it is followed by a pause this many times as long. */
const PAUSE_FACTOR = 50
const PAUSE_MS_MIN = 1_000
/** Time after the pause for which its figures still stand in for the next ones, ms. */
const STALE_MS = 120_000
/** Memory of an entry of `#measured`, without its key. */
const ENTRY_BYTES = 200

type StorageFigures = Omit<TopicOverview, 'putTps'>

interface Measured {
  readonly owedBytes: number | undefined
  /** Store time of the oldest message, ms; infinite if there is none, or if it cannot be read. */
  readonly oldestMs: number
  /** Changes whenever the oldest message may have, which is then read again. */
  readonly starts: string
}

export class TopicStorage {
  readonly #broker: Needs
  readonly #task: PeriodicTask
  #measured = new Map<string, Measured>()
  #memoryBytes = 0
  readonly #bytes = (): number => this.#memoryBytes
  /** Monotonic time from which the figures are measured again, ms. */
  #dueMs = 0
  #isStopped: boolean = false

  constructor(broker: Needs) {
    this.#broker = broker
    this.#task = new PeriodicTask(broker.platform.clock, () => this.#measureAll())
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Brings the figures up to date, or joins the measurement in progress. Never rejects. */
  async measure(): Promise<void> {
    const { store, platform } = this.#broker
    platform.memory.shares.caches.track(this.#bytes)
    await store.sizes.measure()
    if (platform.clock.monotonicMs() >= this.#dueMs) await this.#task.run()
  }

  of(topic: string): StorageFigures {
    const { store, platform, term } = this.#broker
    const { queues, sizes, tables } = store
    const { compacted } = tables
    const size = sizes.of(topic)
    const isStale = platform.clock.monotonicMs() > this.#dueMs + STALE_MS
    const { owedBytes, oldestMs } = (!isStale && this.#measured.get(topic)) || {}
    const row: StorageFigures = {
      bytes: size?.bytes,
      isEstimate: size?.isEstimate === true,
      messages: queues.countInTopic(topic),
      retentionMs: this.#retentionMs(topic)
    }
    // It is extrapolated from mean sizes, and may be older than the size.
    if (term.isActive && owedBytes !== undefined)
      row.owedBytes = tables.tiered.isOn ? owedBytes : Math.min(owedBytes, row.bytes ?? owedBytes)
    if (Number.isFinite(oldestMs)) row.oldestMs = oldestMs
    if (!compacted.has(topic) || size === null || size.messages === row.messages) return row
    // Relocated values are in no queue, and only the sum of all last values is known.
    row.bytes = Math.max(size.bytes, compacted.usage.of(topic))
    row.messages = Math.max(size.messages, compacted.keysOf(topic))
    row.isEstimate = true
    return row
  }

  /** Adds the topics that have messages, on the leader. The limit on series omits the smallest. */
  async addMetrics(families: MetricFamilies): Promise<void> {
    const { store, platform, term } = this.#broker
    if (!term.isActive) return
    await withUptimeTimeout(platform.clock, WAIT_MS, this.measure())
    const rows = Array.from(store.queues.topics(), topic => ({ topic, ...this.of(topic) }))
      .filter(({ messages }) => messages > 0)
      .sort((a, b) => (b.bytes ?? 0) - (a.bytes ?? 0))
    const values = (of: (row: StorageFigures) => number | undefined): Values =>
      rows.flatMap(({ topic, ...row }) => {
        const value = of(row)
        const labels = { topic, is_system: String(isSystemTopic(topic)) }
        return value === undefined ? [] : [[labels, value] as const]
      })
    const nowMs = store.storeClock.wallMs()
    families.gauge(
      'ledgermq_topic_bytes',
      "Size of a topic's messages on the disk",
      values(({ bytes }) => bytes)
    )
    families.gauge(
      'ledgermq_topic_owed_bytes',
      'Size of the messages that a reader has not finished, or that a setting keeps',
      values(({ owedBytes }) => owedBytes)
    )
    families.gauge(
      'ledgermq_topic_oldest_message_age_seconds',
      "Age of a topic's oldest stored message",
      values(({ oldestMs }) => oldestMs && Math.max(0, nowMs - oldestMs) / 1_000)
    )
    families.gauge(
      'ledgermq_topic_retention_seconds',
      "A topic's retention; 0 if it has no limit",
      values(({ retentionMs }) => retentionMs / 1_000)
    )
  }

  async #measureAll(): Promise<undefined> {
    const { store, platform, term } = this.#broker
    const { clock } = platform
    const beganMs = clock.monotonicMs()
    // Only the leader knows all readers. A damaged queue leaves the debts unknown.
    const facts = term.isActive ? await store.retention.topics().catch(() => null) : null
    const owed = new Map(facts?.map(each => [each.topic, Math.round(each.owed + each.departed)]))
    const yielder = new Yielder(clock)
    const measured = new Map<string, Measured>()
    let memoryBytes = 0
    for (const topic of new Set([...store.tables.topics.keys(), ...store.queues.topics()])) {
      if (this.#isStopped) return
      const oldest = await this.#oldest(topic)
      measured.set(topic, { ...oldest, owedBytes: facts ? (owed.get(topic) ?? 0) : undefined })
      memoryBytes += ENTRY_BYTES + oldest.starts.length
      await yielder.step(1 + store.queues.queueIds(topic).length)
    }
    this.#measured = measured
    this.#memoryBytes = memoryBytes
    const nowMs = clock.monotonicMs()
    this.#dueMs =
      nowMs + Math.max(PAUSE_MS_MIN, Math.min(STALE_MS, PAUSE_FACTOR * (nowMs - beganMs)))
  }

  async #oldest(topic: string): Promise<Omit<Measured, 'owedBytes'>> {
    const { queues, lookups, tables } = this.#broker.store
    const firsts = Array.from(
      queues.queueIds(topic),
      id => [id, queues.minOffset(topic, id)] as const
    ).filter(([id, offset]) => offset < queues.maxOffset(topic, id))
    const starts = [tables.topicEpochs.startOf(topic), ...firsts].join()
    const known = this.#measured.get(topic)
    if (known?.starts === starts && Number.isFinite(known.oldestMs)) return known
    let oldestMs = Number.POSITIVE_INFINITY
    for (const [queueId, offset] of firsts) {
      const timeMs = await lookups.storeTimeAt(topic, queueId, offset, 'indexed').catch(() => -1)
      if (timeMs > 0) oldestMs = Math.min(oldestMs, Math.round(timeMs))
    }
    return { oldestMs, starts }
  }

  /** Returns the age at which the topic's messages are deleted or expire; 0 if they never do. */
  #retentionMs(topic: string): number {
    const { config, store, topics } = this.#broker
    const { fileReservedTime, tieredStoreFileReservedTime, deadLetterReservedTime } = config.values
    if (store.tables.compacted.has(topic)) return 0
    const isDeadLetters = topic.startsWith(DLQ_PREFIX)
    const ownMs =
      timeToLiveMs(topics.find(topic)) || (isDeadLetters ? deadLetterReservedTime * HOUR_MS : 0)
    const logMs =
      HOUR_MS * (store.tables.tiered.isOn ? tieredStoreFileReservedTime : fileReservedTime)
    if (logMs === 0) return ownMs
    if (config.settings.cleanFileForcibly === true) return Math.min(ownMs || logMs, logMs)
    return isDeadLetters ? ownMs : ownMs || logMs
  }
}
