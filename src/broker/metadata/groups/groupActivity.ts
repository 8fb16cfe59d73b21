import { getOrInsert } from '../../../platform/index.ts'
import { isLightQueue, poppedTopicOf, retryTopic } from '../../../protocol/index.ts'
import { CLUSTER, isApplied, liteParentOf, NUMBER_VALUES, ValueMap } from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import { Yielder } from '../../core/largeResponses.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { ConsumerTable } from '../clients/consumers.ts'
import { isPreSubscribed, preSubscriptions } from './awaitedTopics.ts'

type Needs = Pick<CoreContext, 'store' | 'platform'> & { readonly consumers: ConsumerTable }

/** Stands for all light message queues, since there may be millions. */
const LIGHT_QUEUES = '%LMQ%'
/** Log time of the last use, by `topic@group`. An active group has no record to write. */
const LAST_USES = new ValueMap('idleReaders', NUMBER_VALUES)
const REVIEW_MS = 60_000
/** Time without a use after which that is recorded, ms. */
const IDLE_MS = 600_000

interface LastUse {
  logMs: number
  /** Never before this term, because no consumer is to blame for the time without a leader. */
  wallMs: number
  /** Whether the log says that it is idle. */
  isRecorded: boolean
}

/**
 * Tracks when each group has last used each topic, so that retention keeps the backlogs of active
 * groups only. Log time pauses while the cluster is off. One instance per leader term.
 */
export class GroupActivity {
  readonly #broker: Needs
  readonly #term: LeaderTerm
  /** By group, then by topic. */
  readonly #uses = new Map<string, Map<string, LastUse>>()
  /** The last review, from which a newly found group counts. */
  #reviewed: Pick<LastUse, 'logMs' | 'wallMs'>

  constructor(broker: Needs, term: LeaderTerm) {
    this.#broker = broker
    this.#term = term
    this.#reviewed = this.#now()
    // The next review repeats what a busy log has prevented.
    term.periodic(REVIEW_MS, () => this.review().catch(() => {}))
  }

  /** Records that a group subscribes to a topic, reads it, or commits an offset in it. */
  record(topic: string, group: string): void {
    const { raft, storeClock } = this.#broker.store
    const known = this.#uses.get(group)?.get(topic)
    const use = known ?? this.#useOf(trackedTopic(topic, group), group)
    if (use === undefined) {
      // The group's first offset may follow. Until then, its retry topic has the time.
      if (topic !== retryTopic(group)) this.record(retryTopic(group), group)
      return
    }
    use.logMs = raft.timeMs()
    use.wallMs = storeClock.wallMs()
    // The next leader must not delete the backlog of a group that has just returned.
    if (use.isRecorded) this.#save(trackedTopic(topic, group), group, use).catch(() => {})
  }

  /** Returns whether retention has to keep the group's backlog in a topic. */
  isActive(topic: string, group: string, byWallClock: boolean): boolean {
    const { store } = this.#broker
    const name = trackedTopic(topic, group)
    if (this.#isConnected(name, group)) return true
    const now = this.#now()
    const isRecent = (use: LastUse | undefined): boolean =>
      use !== undefined &&
      Math.max(now.logMs - use.logMs, byWallClock ? now.wallMs - use.wallMs : 0) <
        store.retention.absenceMs
    if (isRecent(this.#useOf(name, group))) return true
    // This topic has the retries of all the group's topics.
    return (
      name === retryTopic(group) &&
      store.tables
        .topicsOf(group)
        .some(each => isRecent(this.#useOf(trackedTopic(each, group), group)))
    )
  }

  /** Records the groups that have become idle, and drops obsolete ones. Rejects like `execute`. */
  async review(): Promise<void> {
    const { store, platform } = this.#broker
    const { tables } = store
    const began = this.#now()
    const yielder = new Yielder(platform.clock)
    const keys = [...tables.offsets.keys(), ...preSubscriptions(store), ...LAST_USES.keys(tables)]
    for (const key of keys) {
      await yielder.step(1)
      const [topic, group] = key.split('@') as [string, string]
      // A stuck consumer neither reads nor commits.
      if (this.#isConnected(topic, group)) this.record(topic, group)
      if (this.#useOf(trackedTopic(topic, group), group) === undefined)
        await this.#save(topic, group, null)
    }
    this.#reviewed = began
    for (const [group, uses] of this.#uses) {
      for (const [topic, use] of uses) {
        await yielder.step(1)
        const isObsolete = !this.#isTracked(topic, group)
        if (isObsolete) uses.delete(topic)
        await this.#save(topic, group, isObsolete ? null : use)
      }
      if (uses.size === 0) this.#uses.delete(group)
    }
  }

  #isConnected(topic: string, group: string): boolean {
    const found = this.#broker.consumers.find(group)
    if (found?.messageModel !== 'CLUSTERING') return false
    // A pull consumer that assigns its own queues names no topics.
    const assigns = found.consumeType === 'CONSUME_ACTIVELY' && found.subscriptions.size === 0
    return assigns || found.subscriptions.has(topic)
  }

  async #save(topic: string, group: string, use: LastUse | null): Promise<void> {
    const { raft, tables } = this.#broker.store
    let value: number | null = null
    if (use !== null) {
      use.isRecorded = raft.timeMs() - use.logMs >= IDLE_MS
      if (use.isRecorded) value = use.logMs
    }
    const command = LAST_USES.put(`${topic}@${group}`, value)
    // No client can repeat this within IDLE_MS.
    if (!isApplied(tables, command)) await this.#term.execute(command, CLUSTER)
  }

  /** Bounds the entries by the tables of offsets, groups and topics, which have their limits. */
  #isTracked(topic: string, group: string): boolean {
    const { offsets, groups, topics } = this.#broker.store.tables
    if (offsets.has(`${topic}@${group}`)) return true
    if (topics.has(topic) && isPreSubscribed(this.#broker.store, group, topic)) return true
    const settings = groups.get(group)
    if (settings === undefined) return false
    return [LIGHT_QUEUES, retryTopic(group), liteParentOf(settings)].includes(topic)
  }

  #useOf(topic: string, group: string): LastUse | undefined {
    if (!this.#isTracked(topic, group)) return undefined
    const uses = getOrInsert(this.#uses, group, () => new Map<string, LastUse>())
    return getOrInsert(uses, topic, () => {
      const ofGroup = uses.get(retryTopic(group))
      const { logMs, wallMs } =
        ofGroup && ofGroup.logMs > this.#reviewed.logMs ? ofGroup : this.#reviewed
      const stored = LAST_USES.get(this.#broker.store.tables, `${topic}@${group}`) ?? Infinity
      return { logMs: Math.min(stored, logMs), wallMs, isRecorded: Number.isFinite(stored) }
    })
  }

  #now(): Pick<LastUse, 'logMs' | 'wallMs'> {
    const { raft, storeClock } = this.#broker.store
    return { logMs: raft.timeMs(), wallMs: storeClock.wallMs() }
  }
}

function trackedTopic(topic: string, group: string): string {
  return isLightQueue(topic) ? LIGHT_QUEUES : poppedTopicOf(topic, group)
}
