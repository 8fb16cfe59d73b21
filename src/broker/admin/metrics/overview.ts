import { getOrInsert, PeriodicTask, withUptimeTimeout } from '../../../platform/index.ts'
import { type Backlog, Overview, popRetryTopics, responseTo } from '../../../protocol/index.ts'
import type { MetricFamilies } from '../../core/families.ts'
import type { Feature } from '../../core/feature.ts'
import type { Handlers } from '../../core/handler.ts'
import { Yielder } from '../../core/largeResponses.ts'
import { StatName } from '../../core/stats/index.ts'
import type { AdminContext } from '../context.ts'
import { Inspection, topicsWithLag } from '../lag/index.ts'
import { TopicStorage, WAIT_MS } from './topicStorage.ts'

/** Time for which an age stands in for that of a group which has moved since, ms. */
const AGE_VALID_MS = 30_000
/** Memory of an entry of `#lagging`. */
const LAGGING_BYTES = 400

/** A group's lag in a topic. */
interface Lagging {
  readonly topic: string
  readonly group: string
  lag: number
  /** The topic's messages that are not in the lag. The oldest one changes only with this number. */
  passed: number
  oldest?: { readonly passed: number; readonly sinceMs: number; readonly measuredMs: number }
}

/** GET_OVERVIEW. Counts come from memory; sizes and ages from the indexes, in the background. */
export class OverviewService implements Feature<AdminContext> {
  readonly #broker: AdminContext
  readonly #ages: PeriodicTask
  readonly #storage: TopicStorage
  /** By `topic@group`, as of the last request. */
  #lagging = new Map<string, Lagging>()
  readonly #bytes = (): number => this.#lagging.size * LAGGING_BYTES
  #isStopped: boolean = false

  constructor(broker: AdminContext) {
    this.#broker = broker
    this.#storage = new TopicStorage(broker)
    this.#ages = new PeriodicTask(broker.platform.clock, () => this.#measureAges())
  }

  stop(): void {
    this.#isStopped = true
    this.#storage.stop()
  }

  metrics(families: MetricFamilies): Promise<void> {
    return this.#storage.addMetrics(families)
  }

  handlers(): Handlers<AdminContext> {
    return {
      GET_OVERVIEW: async (request, caller, { store, term, largeResponses }) => {
        if (term.isActive) await store.offsets.awaitApplied()
        // An entry is half as long as that of a queue.
        const entries = (store.tables.topics.size + store.tables.offsets.size) / 2
        return await largeResponses.run(Math.ceil(entries), caller, async yielder =>
          responseTo(request, {}, Overview.encode(await this.#overview(yielder)))
        )
      }
    }
  }

  async #overview(yielder: Yielder): Promise<Overview> {
    const { store, consumers, platform } = this.#broker
    const { clock, memory } = platform
    const overview = Overview.of()
    memory.shares.caches.track(this.#bytes)
    const lagging = await this.#addBacklogs(overview, yielder)
    await withUptimeTimeout(
      clock,
      WAIT_MS,
      Promise.all([this.#storage.measure(), this.#ages.run()])
    )
    const [wallMs, nowMs] = [store.storeClock.wallMs(), clock.monotonicMs()]
    for (const [backlog, { passed, oldest }] of lagging)
      if (oldest && (oldest.passed === passed || nowMs - oldest.measuredMs < AGE_VALID_MS))
        backlog.ageMs = Math.max(0, Math.round(wallMs - oldest.sinceMs))
    for (const topic of new Set([...store.tables.topics.keys(), ...store.queues.topics()])) {
      const putTps = this.#rate(StatName.TOPIC_PUT_NUMS, topic)
      overview.topics.set(topic, { ...this.#storage.of(topic), putTps })
      await yielder.step(1 + store.queues.queueIds(topic).length)
    }
    for (const { name, members } of consumers.groups()) overview.members.set(name, members.size)
    overview.logBytes =
      store.lookups.endPosition - store.raft.log.startPosition + store.moved.fileBytes
    return overview
  }

  /** Resolves to the backlogs that need an age. */
  async #addBacklogs({ backlogs }: Overview, yielder: Yielder): Promise<[Backlog, Lagging][]> {
    const { store, lags, topics } = this.#broker
    const inspection = new Inspection(this.#broker, yielder)
    const timedRetries = await lags.timedRetries()
    const all = new Map<string, Lagging>()
    const found: [Backlog, Lagging][] = []
    for (const [group, origins] of topicsWithLag(this.#broker, timedRetries))
      for (const topic of [...origins].flatMap(each => [each, ...popRetryTopics(each, group)])) {
        if (topics.find(topic) === undefined) continue
        await yielder.step()
        const key = `${topic}@${group}`
        const backlog: Backlog = { lag: 0, getTps: this.#rate(StatName.GROUP_GET_NUMS, key) }
        getOrInsert(backlogs, group, () => new Map()).set(topic, backlog)
        const lag = (await lags.measure(topic, group, inspection)).messages
        backlog.lag = lag + (timedRetries.get(group)?.get(topic) ?? 0)
        // A retry has no age until it is due.
        if (lag === 0 && backlog.lag > 0) backlog.ageMs = 0
        if (lag === 0) continue
        const passed = store.queues.countInTopic(topic, () => 0) - lag
        const lagging = Object.assign(this.#lagging.get(key) ?? { topic, group }, { lag, passed })
        all.set(key, lagging)
        found.push([backlog, lagging])
      }
    this.#lagging = all
    return found
  }

  /** Looks up the oldest message of the groups that have moved, the largest lag first. */
  async #measureAges(): Promise<undefined> {
    const { lags, store, platform } = this.#broker
    const inspection = new Inspection(this.#broker, new Yielder(platform.clock))
    const moved = [...this.#lagging.values()].filter(each => each.oldest?.passed !== each.passed)
    for (const lagging of moved.sort((a, b) => b.lag - a.lag)) {
      if (this.#isStopped) return
      const { topic, group, passed } = lagging
      // A damaged queue leaves only its own age unknown.
      const lag = await lags
        .measure(topic, group, inspection, { times: 'indexed' })
        .catch(() => null)
      if (lag === null) continue
      const sinceMs = lag.messages === 0 ? store.storeClock.wallMs() : lag.sinceMs
      if (Number.isFinite(sinceMs))
        lagging.oldest = { passed, sinceMs, measuredMs: platform.clock.monotonicMs() }
    }
  }

  #rate(name: StatName, key: string): number {
    return this.#broker.stats.find(name, key)?.spans().minute.tps ?? 0
  }
}
