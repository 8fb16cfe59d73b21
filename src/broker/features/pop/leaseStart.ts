import { BoundedMap, KeyedMutex } from '../../../platform/index.ts'
import type { TopicSettings } from '../../../store/index.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { DeliveryContext } from '../delivery/context.ts'
import type { PopRequest } from '../delivery/popRequest.ts'
import { leasedGroups, recordRedelivery } from '../workers/leasedGroups.ts'
import { hasForeignPullers, isPulled } from '../workers/pullers.ts'
import { recordSkips } from '../workers/skippedOffsets.ts'
import type { PopReader } from './popReader.ts'

/** Time after a pop without leases for which its group is assumed to have such a member, ms. */
const SHARED_MS = 60_000
const SHARED_GROUPS_MAX = 10_000

/** Maintains `leasedGroups` as pops arrive, during one leader term. */
export class LeaseStart {
  readonly #broker: DeliveryContext
  readonly #term: LeaderTerm
  readonly #reader: PopReader
  readonly #mutex = new KeyedMutex()
  /** Monotonic time of the last pop without leases, by `topic@group`, ms. */
  readonly #sharedMs = new BoundedMap<string, number>(SHARED_GROUPS_MAX)

  constructor(broker: DeliveryContext, term: LeaderTerm, reader: PopReader) {
    this.#broker = broker
    this.#term = term
    this.#reader = reader
  }

  /** Prepares an unordered pop. Returns null if there is nothing to write, as usual. */
  prepare(pop: PopRequest, topic: TopicSettings): Promise<void> | null {
    const { store, platform } = this.#broker
    const isRecorded = leasedGroups.has(store.tables, pop.topic, pop.group)
    if (pop.leases && isRecorded && !pop.joins) return null
    const key = `${pop.topic}@${pop.group}`
    if (!pop.leases) {
      if (isRecorded || this.#sharedMs.has(key))
        this.#sharedMs.set(key, platform.clock.monotonicMs())
      return isRecorded ? leasedGroups.end(this.#term, store.tables, pop.topic, pop.group) : null
    }
    if (!pop.joins && this.#isShared(key, pop, topic)) return null
    return this.#mutex.run(key, () => this.#begin(key, pop, topic))
  }

  async #begin(key: string, pop: PopRequest, settings: TopicSettings): Promise<void> {
    const { store } = this.#broker
    const { tables } = store
    const { topic, group } = pop
    const term = this.#term
    const hasConsumed = tables.offsets.has(key)
    const starts = await this.#reader.start(pop, settings)
    if (starts.length > 0) await recordSkips(term, store, topic, group, starts)
    if (this.#isShared(key, pop, settings)) return
    const filter = [pop.expressionType ?? 'TAG', pop.subscription ?? '*'] as const
    const before = leasedGroups.filterOf(tables, topic, group)
    if (before === undefined && hasConsumed) await recordRedelivery(term, store, group)
    if (before?.join() !== filter.join()) await leasedGroups.put(term, pop, filter)
  }

  /** Returns whether consumers without leases read the topic in this group. */
  #isShared(key: string, { topic, group }: PopRequest, settings: TopicSettings): boolean {
    const broker = this.#broker
    const sinceMs = broker.platform.clock.monotonicMs() - SHARED_MS
    if ((this.#sharedMs.get(key) ?? sinceMs) > sinceMs) return true
    for (let queueId = 0; queueId < settings.readQueueNums; queueId++)
      if (isPulled(broker, { group, topic, queueId })) return true
    return hasForeignPullers(broker, group)
  }
}
