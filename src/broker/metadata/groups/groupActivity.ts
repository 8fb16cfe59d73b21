import { getOrInsert } from '../../../platform/index.ts'
import {
  isLightQueue,
  poppedTopicOf,
  RETRY_PREFIX,
  retryTopic,
  timeToLiveMs
} from '../../../protocol/index.ts'
import {
  CLUSTER,
  isApplied,
  liteParentOf,
  NUMBER_VALUES,
  type Store,
  ValueMap
} from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import { Yielder } from '../../core/largeResponses.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { ConsumerGroup, ConsumerTable } from '../clients/consumers.ts'
import { isPreSubscribed, preSubscriptions } from './awaitedTopics.ts'

type Needs = Pick<CoreContext, 'store' | 'platform'> & { readonly consumers: ConsumerTable }

/** Stands for all light message queues, since there may be millions. */
const LIGHT_QUEUES = '%LMQ%'
/** Log time of the last use, by `topic@group`. An active group has no record to write. */
const LAST_USES = new ValueMap('idleReaders', NUMBER_VALUES)
const REVIEW_MS = 60_000
/** Time without a use after which that is recorded, ms. */
const IDLE_MS = 600_000
/**
 * Time within which every live consumer shows itself to the leader, ms. RocketMQ's clients send a
 * heartbeat every 30 s, and that is also the longest poll.
 */
export const HEARTBEATS_WITHIN_MS = 40_000

/** Returns the time for which a topic's reader may be away before it counts as having left, ms. */
export function retentionMsOf({ tables, retention }: Store, topic: string): number {
  return timeToLiveMs(tables.topics.get(topic)) || retention.absenceMs
}

/** Returns whether a topic has messages from the group's offsets on. */
export function hasBacklog({ queues }: Store, topic: string, group: string): boolean {
  return [...queues.queueIds(topic)].some(
    queueId => queues.nextOffset({ group, topic, queueId }) < queues.maxOffset(topic, queueId)
  )
}

interface LastUse {
  logMs: number
  /** Never before this term, because no consumer is to blame for the time without a leader. */
  wallMs: number
  /** Whether the log says that it is idle. */
  isRecorded: boolean
}

/**
 * Tracks when each group has last used each topic, so that retention knows which groups have left.
 * Log time pauses while the cluster is off. One instance per leader term.
 */
export class GroupActivity {
  /** Whether an operator has deleted a group. A higher layer sets it, which has that record. */
  isDeleted = (_group: string): boolean => false
  readonly #broker: Needs
  readonly #term: LeaderTerm
  /** By group, then by topic. */
  readonly #uses = new Map<string, Map<string, LastUse>>()
  /** Log time at which this term began. */
  readonly #beganMs: number
  /** The last review, from which a newly found group counts. */
  #reviewed: Pick<LastUse, 'logMs' | 'wallMs'>

  constructor(broker: Needs, term: LeaderTerm) {
    this.#broker = broker
    this.#term = term
    this.#reviewed = this.#now()
    this.#beganMs = this.#reviewed.logMs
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

  /** See `Activity.isActive`. */
  isActive(topic: string, group: string, byWallClock: boolean): boolean {
    const name = trackedTopic(topic, group)
    if (this.#isInUse(name, group, byWallClock)) return true
    // This topic has the retries of all the group's topics.
    return (
      name === retryTopic(group) &&
      this.#broker.store.tables
        .topicsOf(group)
        .some(each => this.#isInUse(trackedTopic(each, group), group, byWallClock))
    )
  }

  /** Returns whether the removal of a group's offsets in a topic could end a debt. */
  needsOffsets(topic: string, group: string): boolean {
    if (this.isDeleted(group)) return false
    return this.isActive(topic, group, false) || hasBacklog(this.#broker.store, topic, group)
  }

  #isInUse(topic: string, group: string, byWallClock: boolean): boolean {
    if (this.#isConnected(topic, group)) return true
    // Until a group has an offset in a topic, its retry topic has the time.
    const use = this.#useOf(topic, group) ?? this.#useOf(retryTopic(group), group)
    if (use === undefined) return false
    const now = this.#now()
    // A member that has not reached this leader yet, or is connected only to a follower or a proxy,
    // may subscribe to the topic. It would have committed or polled within this time.
    const isSilent = now.logMs - Math.max(use.logMs, this.#beganMs) >= HEARTBEATS_WITHIN_MS
    if (isSilent && this.#isOmitted(topic, group)) return false
    const awayMs = Math.max(now.logMs - use.logMs, byWallClock ? now.wallMs - use.wallMs : 0)
    const retentionMs = retentionMsOf(this.#broker.store, topic)
    // The recorded time is old if the group has returned while no leader could record that.
    const isTermNew = now.logMs - this.#beganMs < Math.min(retentionMs, HEARTBEATS_WITHIN_MS)
    return awayMs < retentionMs || isTermNew
  }

  /** Returns whether the group has members, all of which name their topics, but not this one. */
  #isOmitted(topic: string, group: string): boolean {
    const { consumers, store } = this.#broker
    const found = consumers.find(group)
    if (found?.messageModel !== 'CLUSTERING') return false
    // Heartbeats need not name these.
    const unnamed = [LIGHT_QUEUES, retryTopic(group), liteParentOf(store.tables.groups.get(group))]
    return !unnamed.includes(topic) && !hasUnnamedTopics(found)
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
    const assigns = found.consumeType === 'CONSUME_ACTIVELY' && hasUnnamedTopics(found)
    // During a rolling release, only some members may subscribe to it.
    return assigns || found.subscribers.has(topic)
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

/** Returns whether a member names no topic, so that it may read any. */
function hasUnnamedTopics({ members, subscribers }: ConsumerGroup): boolean {
  const naming = new Set<number>()
  for (const [topic, all] of subscribers) {
    if (topic.startsWith(RETRY_PREFIX)) continue
    for (const { versions } of all) for (const id of versions.keys()) naming.add(id)
    if (naming.size === members.size) return false
  }
  return true
}
