import { pause } from '../../../../platform/index.ts'
import {
  isCompacted,
  isOrderedByKey,
  MessageProperty,
  ReadOffsets,
  RequestCode,
  ResponseCode,
  requestOf,
  response,
  responseTo,
  SystemTopic
} from '../../../../protocol/index.ts'
import {
  CANCELLED,
  cancelledOf,
  hiddenReason,
  type Store,
  subjectOf
} from '../../../../store/index.ts'
import type { Handlers } from '../../../core/handler.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import type { FairLimit } from '../../../core/limits/index.ts'
import { queryOtherMembers } from '../../../metadata/clients/consumerIds.ts'
import { markerName, markerRecord, wasCancelled } from '../../sending/deduplication/markers.ts'
import { type Mark, storeOnce } from '../../sending/due/index.ts'
import { hasForeignPullers, mayHaveRun } from '../consumption/index.ts'
import type { DeliveryContext } from '../delivery/context.ts'
import { type Copy, groupsOf } from './copies.ts'

/** Quota for cancellation marks, in characters. One takes about 12. */
const MARKS_LENGTH_MAX = 6_000_000
/**
 * A topic that uses fewer characters than this may exceed the quota by half, because twenty topics
 * could exhaust it.
 */
const SMALL_USAGE_LENGTH = 1_200
const SMALL_USAGE_FACTOR = 1.5
/**
 * Maximum number of marks removed at once, and the pause after all removable ones are removed, in
 * ms.
 */
const SWEEP_MAX = 2_000
const SWEEP_PAUSE_MS = 60_000
/** How many times a member polls whether it has applied a mark, and the interval in ms. */
const POLLS_MAX = 80
const POLL_INTERVAL_MS = 5

export type Outcome = 'cancelled' | 'uncertain' | 'tooLate'

/** The quota for marks is exhausted. The message is for the client. */
export class TooManyMarksError extends Error {
  override readonly name = 'TooManyMarksError'
}

/**
 * Marks messages as cancelled in queues and delay levels, from which they cannot be removed.
 *
 * No member delivers a message once it has applied its mark. A cancellation is certain if the log
 * shows after the mark that no group has begun the message, as it does for leases and keys. It does
 * not for consumers that pull: they prefetch, also from followers, and commit later. For those,
 * each member tracks in memory how far it has delivered each queue: a cancellation is also certain
 * if all have tracked since the message was stored and have not reached it.
 */
export class CancelMarks {
  readonly #broker: DeliveryContext
  readonly #limit: FairLimit
  /** End of the log when this node last began to lead. */
  #termStartPosition = 0
  /** Log time of the next sweep, ms. */
  #sweepMs = 0

  constructor(broker: DeliveryContext) {
    this.#broker = broker
    this.#limit = broker.limits.add({
      name: 'withdrawnMessages',
      memory: { unitBytes: 10, isInValues: true },
      ownedBy: 'topic',
      usage: () => broker.store.tables.valueUsage(CANCELLED),
      max: () => MARKS_LENGTH_MAX
    })
  }

  /** Records the end of the log at the beginning of a term. */
  onBecameLeader(): void {
    this.#termStartPosition = this.#broker.store.lookups.endPosition
  }

  /**
   * Frees quota for the marks of these copies. Rejects with TooManyMarksError if it is exhausted.
   */
  async admit(copies: readonly Copy[]): Promise<void> {
    await this.#sweep()
    const length = copies.length * String(this.#broker.store.lookups.endPosition).length
    for (const topic of new Set(copies.map(copy => copy.topic))) {
      const isSmallUsage = this.#limit.usage.of(topic) + length <= SMALL_USAGE_LENGTH
      if (!this.#limit.admits(topic, length, isSmallUsage ? SMALL_USAGE_FACTOR : 1))
        throw new TooManyMarksError(
          this.#limit.reason(
            `too many messages of ${topic} were cancelled in their queues: wait until retention has removed some`
          )
        )
    }
  }

  markOf(copies: readonly Copy[]): Mark {
    const { store } = this.#broker
    const [first] = copies
    return {
      payer: copies.map(({ topic }) => ({ topic })),
      commands: copies.map(({ topic, physicalOffset, stored }) =>
        // The mark can be removed when its delay level has passed this offset.
        cancelledOf(topic).put(
          String(physicalOffset),
          stored.topic === SystemTopic.SCHEDULE ? [stored.queueId + 1, stored.queueOffset] : []
        )
      ),
      isSet: () => hasMark(store, first!.topic, first!.physicalOffset)
    }
  }

  /** Cancels messages of one topic in their queues. Resolves to the outcome of each. */
  async cancel(topic: string, copies: readonly Copy[]): Promise<Outcome[]> {
    const { store, term } = this.#broker
    const isMarked = (copy: Copy): boolean => hasMark(store, topic, copy.physicalOffset)
    const cancelled = new Set<Copy>()
    for (const copy of copies.filter(isMarked))
      if (await wasCancelled(store, copy)) cancelled.add(copy)
    const possible = copies.filter(copy => !isMarked(copy) && this.obstacleOf(copy) === null)
    const before = await this.#begun(topic, possible, false)
    const canRevoke = this.#canRevoke(topic)
    const asksFollowers = !canRevoke && this.#broker.config.values.slaveReadEnable
    const followers = asksFollowers ? await this.#readByOthers(topic, '') : []
    const isDelivered = (copy: Copy): boolean =>
      this.#mayBeDelivered(copy) || followers.some(offsets => isRead(copy, offsets))
    const fresh = possible.filter((copy, at) => !(before[at] ?? (!canRevoke && isDelivered(copy))))
    if (fresh.length > 0) {
      await this.admit(fresh)
      await this.#store([markerName('change', topic, '')], this.markOf(fresh), term)
      store.counters.withheld.cancelled += fresh.length
    }
    const open = copies.filter(copy => isMarked(copy) && !cancelled.has(copy))
    const after = await this.#begun(topic, open, true)
    const groups = groupsOf(this.#broker, topic)
    const hasNeverRun = ({ physicalOffset }: Copy, at: number): boolean =>
      after[at] === false && !groups.some(group => mayHaveRun(store.tables, group, physicalOffset))
    const doubtful = open.filter((copy, at) => !hasNeverRun(copy, at))
    const unread = [...open.filter(hasNeverRun), ...(await this.#unread(topic, doubtful, term))]
    if (unread.length > 0) {
      // Consumers will read past them, which advances the members' delivered offsets, so the result
      // is recorded.
      const names = unread.map(({ messageId }) => markerName('cancelled', topic, messageId))
      const isSet = () => wasCancelled(store, unread[0]!)
      await this.#store(names, { payer: { topic }, commands: [], isSet }, term)
      for (const copy of unread) cancelled.add(copy)
    }
    return copies.map(copy => {
      if (cancelled.has(copy)) return 'cancelled'
      return isMarked(copy) ? 'uncertain' : 'tooLate'
    })
  }

  /**
   * Marks copies in one topic's queues that were delivered before, so that a group whose offset is
   * still before them does not receive them again.
   */
  async hide(copies: readonly Copy[]): Promise<void> {
    const { store, term } = this.#broker
    const fresh = copies.filter(copy => !hasMark(store, copy.topic, copy.physicalOffset))
    if (fresh.length === 0) return
    await this.admit(fresh)
    await this.#store([markerName('change', fresh[0]!.topic, '')], this.markOf(fresh), term)
  }

  /** Resolves to whether it is certain that no group has begun to process a queued copy. */
  async isWaiting(copy: Copy): Promise<boolean> {
    const { store, term } = this.#broker
    const { topic } = copy
    const hidden = hiddenReason(store.tables, subjectOf(copy.stored))
    if (hidden !== null || this.obstacleOf(copy) !== null) return false
    if (groupsOf(this.#broker, topic).length === 0) return !this.#mayBeDelivered(copy)
    const [begun] = await this.#begun(topic, [copy], false)
    return !(begun ?? (await this.#unread(topic, [copy], term)).length === 0)
  }

  /** Returns whether all connected consumers drop a prefetched message when they are told to. */
  #canRevoke(topic: string): boolean {
    const broker = this.#broker
    return groupsOf(this.#broker, topic).every(
      group =>
        !hasForeignPullers(broker, group) &&
        broker.consumers.find(group)?.messageModel !== 'BROADCASTING'
    )
  }

  /**
   * Resolves to whether any group has begun each copy; null if that is unknown, or there is none.
   */
  async #begun(
    topic: string,
    copies: readonly Copy[],
    revoke: boolean
  ): Promise<(boolean | null)[]> {
    if (copies.length === 0) return []
    const messages = copies.map(({ stored }) => stored)
    const byGroup = await Promise.all(
      groupsOf(this.#broker, topic).map(group =>
        this.#broker.modes.forGroup(topic, group).hasBegun(topic, group, messages, revoke)
      )
    )
    return copies.map((_, at) => {
      const each = byGroup.map(begun => begun[at])
      if (each.includes(true)) return true
      return each.length === 0 || each.includes(null) ? null : false
    })
  }

  /** Stores marker records and a mark as one entry. */
  async #store(names: readonly string[], mark: Mark, term: LeaderTerm): Promise<void> {
    const broker = this.#broker
    const markers = names.map(name => markerRecord(name, broker.storeHost))
    const stored = storeOnce(broker, term, markers, mark, { moves: true })
    if (stored === 'notLeader') throw term.notLeader()
    if (typeof stored === 'string' || !(await stored))
      throw new Error('the log rejected the cancellation: try again')
  }

  /** Resolves to those copies that certainly no member has delivered, once it hides marked ones. */
  async #unread(topic: string, copies: readonly Copy[], term: LeaderTerm): Promise<Copy[]> {
    const { store } = this.#broker
    if (copies.length === 0 || this.#isReadByKey(topic)) return []
    const positions = copies
      .map(({ physicalOffset }) => physicalOffset)
      .filter(position => hasMark(store, topic, position))
      .join(' ')
    const own = readOffsets(store, topic)
    const others = await this.#readByOthers(topic, positions)
    const { members, selfId } = store.raft.status()
    if (!term.isActive || others.length < members.filter(({ id }) => id !== selfId).length)
      return []
    const nowMs = store.storeClock.storeMs()
    return copies.filter(copy => {
      const ageMs = nowMs - copy.storeTimestamp
      return (
        (own.countedMs > ageMs || copy.physicalOffset >= this.#termStartPosition) &&
        others.every(({ countedMs }) => countedMs > ageMs) &&
        ![own, ...others].some(offsets => isRead(copy, offsets))
      )
    })
  }

  /** Resolves to how far the other members have delivered, once they hide these positions. */
  async #readByOthers(topic: string, positions: string): Promise<ReadOffsets[]> {
    const query = requestOf(RequestCode.GET_READ_OFFSETS, { topic, positions })
    const responses = await queryOtherMembers(this.#broker, query)
    return responses.map(({ body }) => ReadOffsets.decode(body))
  }

  /**
   * Returns why a queued copy cannot be hidden, or null. Reads of compacted and light message
   * queues do not check marks.
   */
  obstacleOf({ topic, stored }: Copy): string | null {
    const { store, topics } = this.#broker
    if (store.tables.compacted.has(topic) || isCompacted(topics.find(topic)?.attributes))
      return "it has already replaced its key's value in a compacted topic: send another value"
    return stored.properties.has(MessageProperty.INNER_MULTI_QUEUE_OFFSET)
      ? 'in a lite topic or light message queue, only delayed messages can be cancelled'
      : null
  }

  #mayBeDelivered({ stored: { topic, queueId, queueOffset } }: Copy): boolean {
    const { reader } = this.#broker.store
    return this.#isReadByKey(topic) || reader.deliveredOffset(topic, queueId) > queueOffset
  }

  /** Reads by key advance the delivered offset only with their response, which may be too late. */
  #isReadByKey(topic: string): boolean {
    const { attributes } = this.#broker.topics.find(topic) ?? {}
    return isOrderedByKey(attributes) && groupsOf(this.#broker, topic).length > 0
  }

  /** Removes marks of messages that have left the log or their delay level, or lost their topic. */
  async #sweep(): Promise<void> {
    const { store, term } = this.#broker
    const { tables } = store
    const nowMs = store.raft.timeMs()
    if (nowMs < this.#sweepMs) return
    this.#sweepMs = nowMs + SWEEP_PAUSE_MS
    const removed: Promise<unknown>[] = []
    for (const topic of tables.valueUsage(CANCELLED).owners())
      for (const [key, [level, offset]] of cancelledOf(topic).entries(tables)) {
        const hasLeft = level !== undefined && tables.delayProgress(level) > offset!
        const isDeleted =
          Number(key) < Math.max(tables.firstKept(topic), tables.topicEpochs.startOf(topic))
        if (removed.length < SWEEP_MAX && (hasLeft || isDeleted))
          removed.push(term.execute(cancelledOf(topic).put(key, null), { topic }))
      }
    await Promise.all(removed)
    if (removed.length === SWEEP_MAX) this.#sweepMs = 0
  }
}

function hasMark({ tables }: Store, topic: string, position: number): boolean {
  return cancelledOf(topic).has(tables, String(position))
}

function isRead({ stored }: Copy, { queues }: ReadOffsets): boolean {
  return queues.some(
    ({ queueId, offset }) => queueId === stored.queueId && offset > stored.queueOffset
  )
}

function readOffsets({ reader, queues }: Store, topic: string): ReadOffsets {
  return {
    countedMs: Math.floor(reader.trackedMs),
    queues: queues
      .queueIds(topic)
      .map(queueId => ({ queueId, offset: reader.deliveredOffset(topic, queueId) }))
  }
}

/** GET_READ_OFFSETS, from the leader. */
export const getReadOffsets: Handlers<DeliveryContext> = {
  async GET_READ_OFFSETS({ header }, _caller, { store, platform }) {
    const { topic } = header
    const positions = header.positions?.match(/\d+/g)?.map(Number) ?? []
    for (let polls = 0; !positions.every(at => hasMark(store, topic, at)); polls++) {
      if (polls === POLLS_MAX) return response(ResponseCode.SYSTEM_BUSY, 'this member lags')
      await pause(platform.clock, POLL_INTERVAL_MS)
    }
    return responseTo(RequestCode.GET_READ_OFFSETS, {}, readOffsets(store, topic))
  }
}
