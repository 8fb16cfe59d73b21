import { BoundedMap, LogOnce, reasonOf } from '../../../platform/index.ts'
import {
  BUILT_IN_GROUPS,
  groupProblem,
  retryTopic,
  SYSTEM_GROUP_PREFIX
} from '../../../protocol/index.ts'
import { NotLeaderError } from '../../../raft/index.ts'
import {
  bytesOfGroup,
  CLUSTER,
  type GroupSettings,
  offsetsKey,
  type Store
} from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import { Yielder } from '../../core/largeResponses.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { type FairLimit, STATE_FULL } from '../../core/limits/index.ts'
import { LimitReachedError } from '../topics/index.ts'
import { PreSubscriber, removePreSubscriptions } from './awaitedTopics.ts'
import { GroupActivity } from './groupActivity.ts'
import { GroupMemory } from './groupMemory.ts'
import { isDefault, newGroup, UnusedGroups } from './unusedGroups.ts'

type Needs = Pick<
  CoreContext,
  'platform' | 'store' | 'term' | 'config' | 'logger' | 'limits' | 'consumeHooks' | 'audit'
>

/** Pause after a search that found no unused group, ms. */
const RESCAN_MS = 5_000
/** With access control, eviction begins at this fraction of `maxGroups`: an account has half. */
const ACCOUNT_FRACTION = 0.45
/** Maximum number of groups that are created concurrently. */
const CREATING_MAX = 10_000

/** The consumer groups of this broker: read from the replicated table, created through the log. */
export class GroupService {
  readonly preSubscriber: PreSubscriber
  readonly memory: GroupMemory
  readonly #limit: FairLimit
  readonly #broker: Needs
  readonly #store: Store
  readonly #unused: UnusedGroups
  /** Removal of unused groups in progress. */
  #clearing: Promise<void> | null = null
  /** Monotonic time of the next search for unused groups, ms. */
  #nextCleanupMs = 0
  readonly #creating = new Map<string, Promise<GroupSettings>>()
  /** Number of groups that are being added to the table. */
  #reserved = 0
  /** Memory that the last eviction has freed, less that of the groups that replaced them. */
  #evictedBytes = 0
  /** Defaults of groups that are not in the log yet, so that pulls do not wait for it. */
  readonly #defaults = new BoundedMap<string, GroupSettings>(1)
  /** Reset when a group can be created again. */
  readonly #limitReached = new LogOnce()

  /**
   * `hasClients` returns whether a member is connected, or a request of the group is being handled.
   */
  constructor(broker: Needs, hasClients: (group: string) => boolean) {
    this.preSubscriber = new PreSubscriber(broker.store, broker.limits)
    this.memory = new GroupMemory(broker)
    this.#limit = broker.limits.add({
      name: 'memory of groups',
      ownedBy: 'group',
      usage: () => broker.store.tables.groupBytes,
      memory: { unitBytes: 1 }
    })
    this.#broker = broker
    this.#store = broker.store
    const isNeeded = (group: string): boolean => hasClients(group) || !this.mayBeCreated(group)
    const isActive = (topic: string, group: string): boolean =>
      broker.term.find(GroupActivity)?.isActive(topic, group, false) ?? true
    this.#unused = new UnusedGroups(broker.store, broker.consumeHooks, isNeeded, isActive)
  }

  /** See `GroupActivity.record`. Does nothing on a follower. */
  recordUse(topic: string, group: string): void {
    this.#broker.term.find(GroupActivity)?.record(topic, group)
  }

  /** Returns a group's settings; undefined if it is unknown. */
  find(group: string): GroupSettings | undefined {
    return this.#store.tables.groups.get(group)
  }

  /**
   * Like `find`, but returns defaults for an unknown group that may be created, and has the leader
   * create it in the background. undefined means SUBSCRIPTION_GROUP_NOT_EXIST (26).
   */
  findOrDefault(group: string): GroupSettings | undefined {
    const present = this.find(group)
    if (present !== undefined) return present
    if (!this.mayBeCreated(group)) return undefined
    let settings = this.#defaults.get(group)
    if (settings === undefined) {
      settings = newGroup(group)
      this.#defaults.capacity = Math.min(CREATING_MAX, this.#broker.config.values.maxGroups)
      this.#defaults.set(group, settings)
    }
    if (this.#broker.term.isActive && !this.#creating.has(group))
      this.ensure(group).catch(error => this.#failed(group, error))
    return settings
  }

  /** Returns the same as `findOrDefault`, without creating the group. */
  peek(group: string): GroupSettings | undefined {
    return this.find(group) ?? (this.mayBeCreated(group) ? newGroup(group) : undefined)
  }

  /** Returns whether the group has the settings that a client's request would have given it. */
  isAutoCreated(group: string): boolean {
    return this.mayBeCreated(group) && isDefault(group, this.find(group))
  }

  mayBeCreated(group: string): boolean {
    const { autoCreateSubscriptionGroup, enableCreateSysGroup } = this.#broker.config.values
    return (
      groupProblem(group) === null &&
      (autoCreateSubscriptionGroup ||
        (enableCreateSysGroup && group.startsWith(SYSTEM_GROUP_PREFIX)) ||
        BUILT_IN_GROUPS.includes(group))
    )
  }

  /**
   * Resolves to the group, created with defaults if it is missing. If the table is full, unused
   * groups are removed. Leader only: rejects as `TopicService.ensure`.
   */
  ensure(group: string): Promise<GroupSettings> {
    const present = this.find(group)
    if (present !== undefined) return Promise.resolve(present)
    const creating = this.#creating.get(group)
    if (creating !== undefined) return creating
    if (this.#creating.size >= CREATING_MAX)
      return Promise.reject(
        new LimitReachedError(
          `subscription group [${group}] was not created: ${CREATING_MAX} are being created`
        )
      )
    const created = this.#create(group)
    this.#creating.set(group, created)
    return created
  }

  /** Like `ensure`, for a consumer that waits for it, and must skip no message meanwhile. */
  ensureReader(group: string, reads: readonly { topic: string }[]): Promise<GroupSettings> {
    const ensured = this.ensure(group)
    if (this.find(group) === undefined)
      ensured.catch((error: unknown) => this.memory.recordRejection(error, group, reads))
    return ensured
  }

  /**
   * Runs `put`, which adds a group to the table, once there is capacity; evicts unused groups first
   * if necessary. Rejects with LimitReachedError if all are in use, otherwise like `put`.
   */
  async withCapacity<T>(group: string, put: () => Promise<T>): Promise<T> {
    const { maxGroups } = this.#broker.config.values
    const bytes = bytesOfGroup(newGroup(group))
    const isAtMax = (): boolean => this.#store.tables.groups.size + this.#reserved >= maxGroups
    while (this.#evictedBytes <= 0 && this.#isEvictionDue) await this.#evict()
    while (isAtMax() || !this.#hasMemory(group, bytes)) {
      // The few built-in groups are exempt from the limit.
      if (BUILT_IN_GROUPS.includes(group)) break
      if (
        this.#clearing === null &&
        this.#broker.platform.clock.monotonicMs() < this.#nextCleanupMs
      )
        throw new LimitReachedError(
          isAtMax()
            ? `subscription group [${group}] was not created: maxGroups is ${maxGroups}, and all groups are in use or have offsets that may be needed: raise it`
            : `subscription group [${group}] was not created: ${STATE_FULL}`
        )
      await this.#evict()
    }
    this.#reserved += 1
    if (this.#evictedBytes > 0) this.#evictedBytes -= bytes
    try {
      return await this.#limit.reserving(bytes, put)
    } finally {
      this.#reserved -= 1
    }
  }

  /**
   * Lets a group replace an evicted one even if other tables overfill the share. Otherwise one new
   * group would evict all idle ones, and those could not return.
   */
  #hasMemory(group: string, bytes: number): boolean {
    const limit = this.#limit
    const replaces = this.#evictedBytes > 0 && limit.usage.total + bytes > limit.max
    return replaces || limit.admits(group, bytes)
  }

  /** Removes unused groups before they are in anyone's way. Leader only: rejects like a write. */
  async evictWhileCrowded(): Promise<void> {
    while (this.#isEvictionDue) await this.#evict()
  }

  get #isEvictionDue(): boolean {
    const { platform, config } = this.#broker
    if (platform.clock.monotonicMs() < this.#nextCleanupMs) return false
    const isNearShare = this.#store.tables.groups.size > config.values.maxGroups * ACCOUNT_FRACTION
    return this.#limit.isCrowded || (isNearShare && this.#limit.hasAccounts)
  }

  #evict(): Promise<void> {
    this.#clearing ??= this.#clear()
    return this.#clearing
  }

  /** Starts to remove unused groups, unless a search has just found none. */
  evictUnused(): void {
    // The next group that does not fit starts it again.
    if (this.#broker.platform.clock.monotonicMs() >= this.#nextCleanupMs)
      this.#evict().catch(() => {})
  }

  async #clear(): Promise<void> {
    const { term } = this.#broker
    try {
      const { groups: found, cleanOffsets } = await this.#unused.find(
        this.#broker.config.values.maxGroups,
        new Yielder(this.#broker.platform.clock)
      )
      const { marks } = this.memory
      for (const group of cleanOffsets ? found : [])
        for (const topic of this.#store.tables.topicsOf(group)) marks.add(offsetsKey(topic, group))
      if (cleanOffsets) await marks.flush(term)
      // Pending pops and offsets count as use.
      if (found.length > 0) await term.barrier(CLUSTER)
      // Checked again and proposed in the same event loop tick, so that no other entry can
      // intervene.
      const unused = found.filter(group => this.#unused.isUnused(group))
      await Promise.all(unused.map(group => this.#remove(term, group, cleanOffsets)))
      await removePreSubscriptions(term, this.#store, (_, group) => this.find(group) === undefined)
      this.#evictedBytes = Math.min(0, this.#evictedBytes)
      for (const group of unused) this.#evictedBytes += bytesOfGroup(newGroup(group))
      if (unused.length > 0)
        this.#broker.logger.info('Evicted unused groups to free capacity', {
          groups: unused.length
        })
      else this.#nextCleanupMs = this.#broker.platform.clock.monotonicMs() + RESCAN_MS
    } finally {
      this.#clearing = null
    }
  }

  async #remove(term: LeaderTerm, group: string, cleanOffsets: boolean): Promise<void> {
    const topic = retryTopic(group)
    const { topics } = this.#store.tables
    const isLeftOver = topics.has(topic) && this.#store.isUntouched(topic)
    await Promise.all([
      term.execute({ type: 'deleteGroup', group, cleanOffsets }, { group }),
      // No new epoch: pending retries are kept in case the group returns.
      isLeftOver ? term.execute({ type: 'deleteTopic', topic, endOffset: null }, { group }) : null
    ])
  }

  async #create(name: string): Promise<GroupSettings> {
    const { term } = this.#broker
    try {
      const group = newGroup(name)
      const put = () => term.execute({ type: 'putGroup', group, ifAbsent: true }, { group: name })
      await this.withCapacity(name, () => this.#broker.audit.autoCreate('groups', name, put))
      this.#limitReached.reset()
      this.#broker.logger.info('Subscription group created', { group: name })
      return this.find(name) ?? newGroup(name)
    } finally {
      this.#creating.delete(name)
      this.#defaults.delete(name)
    }
  }

  #failed(group: string, error: unknown): void {
    if (error instanceof NotLeaderError) return
    if (error instanceof LimitReachedError && !this.#limitReached.isFirst()) return
    this.#broker.logger.warn('LMQ3055: Failed to create a subscription group', {
      group,
      reason: reasonOf(error)
    })
  }

  async ensureBuiltIn(): Promise<void> {
    await Promise.all(BUILT_IN_GROUPS.map(group => this.ensure(group)))
  }
}
