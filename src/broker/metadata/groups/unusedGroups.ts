import { isSystemGroup, retryTopic } from '../../../protocol/index.ts'
import type { GroupSettings, Store } from '../../../store/index.ts'
import type { ConsumeHooks } from '../../core/consumeHooks.ts'
import type { Yielder } from '../../core/largeResponses.ts'
import { preSubscriptions } from './awaitedTopics.ts'
import { hasBacklog } from './groupActivity.ts'

/** Maximum number of groups removed at a time. */
const CANDIDATES_MAX = 32
/** Removing a retry topic scans all offsets. This limits the sum for one entry, to about 50 ms. */
const SCANNED_OFFSETS_MAX = 1_000_000
/** The same limit if their offsets are removed too, which is slower. */
const CANDIDATES_WITH_OFFSETS_MAX = 4
/**
 * Maximum number of topic and group pairs with offsets, per group of `maxGroups`. Above it, offsets
 * of removed groups are no longer kept.
 */
const OFFSETS_PER_GROUP = 10

/** Returns a group with RocketMQ's defaults. */
export function newGroup(groupName: string): GroupSettings {
  return {
    groupName,
    consumeEnable: true,
    consumeFromMinEnable: true,
    consumeBroadcastEnable: true,
    retryQueueNums: 1,
    retryMaxTimes: 16,
    brokerId: 0,
    whichBrokerWhenConsumeSlowly: 1,
    notifyConsumerIdsChangedEnable: true
  }
}

/** Returns whether these are the settings of a new group. */
export function isDefault(group: string, settings: GroupSettings | undefined): boolean {
  return JSON.stringify(settings) === JSON.stringify(newGroup(group))
}

/**
 * Finds groups whose settings can be removed without loss: created automatically, never changed,
 * without members and messages in flight. They are created again when needed, and continue at their
 * offsets, which are kept.
 */
export class UnusedGroups {
  readonly #store: Store
  readonly #hooks: ConsumeHooks
  readonly #isNeeded: (group: string) => boolean
  readonly #isActive: (topic: string, group: string) => boolean

  /**
   * `isNeeded` returns whether the group has a member or a request, or would not be created again.
   * For `isActive`, see `Activity`.
   */
  constructor(
    store: Store,
    hooks: ConsumeHooks,
    isNeeded: (group: string) => boolean,
    isActive: (topic: string, group: string) => boolean
  ) {
    this.#isActive = isActive
    this.#store = store
    this.#hooks = hooks
    this.#isNeeded = isNeeded
  }

  /**
   * Returns up to 32 groups to remove: those without offsets, or otherwise some with offsets. The
   * offsets remain unless `cleanOffsets` is true, which means that their messages were deleted from
   * the log.
   */
  async find(
    groupsMax: number,
    yielder: Yielder
  ): Promise<{ groups: readonly string[]; cleanOffsets: boolean }> {
    const { groups, offsets, offsetBytes } = this.#store.tables
    const withoutOffsets: string[] = []
    const withOffsets: string[] = []
    const awaiting = await this.#awaiting(yielder)
    for (const name of groups.keys()) {
      const pause = yielder.step()
      if (pause !== null) await pause
      const found = offsetBytes.of(name) > 0 ? withOffsets : withoutOffsets
      if (found.length >= CANDIDATES_MAX || awaiting.has(name) || !this.isUnused(name)) continue
      found.push(name)
      if (withoutOffsets.length >= CANDIDATES_MAX) break
    }
    if (withoutOffsets.length > 0)
      return { groups: this.#batchOf(withoutOffsets), cleanOffsets: false }
    if (offsets.size >= OFFSETS_PER_GROUP * groupsMax)
      return { groups: await this.#outdated(awaiting, yielder), cleanOffsets: true }
    const ordering = this.#hooks.inFlightMessages?.orderedGroups()
    return {
      groups: this.#batchOf(withOffsets.filter(name => !ordering?.has(name))),
      cleanOffsets: false
    }
  }

  /** Returns the groups whose debt rests on a pre-subscription, which their removal would end. */
  async #awaiting(yielder: Yielder): Promise<Set<string>> {
    const groups = new Set<string>()
    for (const key of [...preSubscriptions(this.#store)]) {
      await yielder.step()
      const [topic, group] = key.split('@') as [string, string]
      if (!this.#store.tables.offsets.has(key) && this.#isOwed(topic, group)) groups.add(group)
    }
    return groups
  }

  /**
   * A full table takes the debts of groups that have left, as a full disk does. Otherwise groups
   * with random names would fill it for good, and no new one could start.
   */
  #isOwed(topic: string, group: string): boolean {
    return hasBacklog(this.#store, topic, group) && this.#isActive(topic, group)
  }

  #batchOf(groups: readonly string[]): string[] {
    const { topics, offsets } = this.#store.tables
    let scans = Math.ceil(SCANNED_OFFSETS_MAX / offsets.size)
    return groups.filter(group => !topics.has(retryTopic(group)) || scans-- > 0)
  }

  /**
   * Returns unused groups whose offsets are all at or before the first message that is left, as
   * after the retention time (`ConsumerOffsetManager.scanUnsubscribedTopic`).
   */
  async #outdated(awaiting: ReadonlySet<string>, yielder: Yielder): Promise<readonly string[]> {
    const { queues, tables } = this.#store
    const current = new Set(awaiting)
    for (const [key, offsets] of tables.offsets) {
      await yielder.step()
      const at = key.indexOf('@')
      const group = key.slice(at + 1)
      if (current.has(group)) continue
      const topic = key.slice(0, at)
      if (this.#store.retention.isProtected(topic, group) || this.#isOwed(topic, group))
        current.add(group)
      for (const [queueId, offset] of offsets)
        if (offset > queues.minOffset(topic, queueId)) current.add(group)
    }
    const found: string[] = []
    for (const name of tables.groups.keys()) {
      if (found.length >= CANDIDATES_WITH_OFFSETS_MAX) break
      await yielder.step()
      if (!current.has(name) && this.isUnused(name)) found.push(name)
    }
    return found
  }

  isUnused(group: string): boolean {
    const { tables } = this.#store
    const settings = tables.groups.get(group)
    return (
      settings !== undefined &&
      !isSystemGroup(group) &&
      !this.#isNeeded(group) &&
      !this.#hooks.inFlightMessages?.has(group) &&
      !tables.hasLocks(group, this.#store.raft.timeMs()) &&
      isDefault(group, settings)
    )
  }
}
