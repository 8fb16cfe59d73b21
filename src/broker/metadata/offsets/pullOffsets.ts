import { ResponseCode, TOOLS_GROUP } from '../../../protocol/index.ts'
import { type PullResult, PullStatus } from '../../../store/index.ts'
import type { MetadataContext } from '../context.ts'
import { renumbered } from './aliases.ts'
import { hasForked } from './forks.ts'
import {
  type Bounds,
  countsOffsets,
  gapEndOf,
  hideGaps,
  isToolGroup,
  messageOffsets,
  type QueuePull,
  spansGapsUntil,
  unalias,
  useAliases
} from './pullGaps.ts'

type Needs = Pick<MetadataContext, 'store' | 'offsets' | 'consumers' | 'term' | 'config'>

/** A response without messages: the client continues at `offset`. */
export type Redirect = readonly [code: number, remark: string, offset: number, minOffset?: number]

/**
 * Translates between the offsets of a pull's client and those of the store, which differ after a
 * fork (R-F7 to R-F9), and moves readers whose offset belongs to no message.
 *
 *   toStore ──▶ redirect? ──▶ the read ──▶ correct ──▶ toClient
 */
export class PullOffsets {
  readonly #broker: Needs

  constructor(broker: Needs) {
    this.#broker = broker
  }

  /**
   * Replaces the client's offsets in a pull. Returns `PullRequest.spansGapsUntil`. Call it before
   * each read: a member may apply a fork while it holds a pull from a member ahead of it.
   */
  toStore(pull: QueuePull): number | undefined {
    const { store } = this.#broker
    if (hasForked(store) && !pull.numbering.isAliased) unalias(pull, store)
    return spansGapsUntil(pull)
  }

  /** Returns null if the pull may read. */
  redirect(pull: QueuePull): Redirect | null {
    const broker = this.#broker
    return fromLostTail(pull, broker) ?? outOfGap(pull, broker)
  }

  /**
   * Returns the response code instead of `code`, and corrects `nextBeginOffset` for a reader beyond
   * the end. Returns null if it has moved the pull, which must be read again.
   */
  correct(pull: QueuePull, result: PullResult, code: number): number | null {
    if (result.status === PullStatus.OFFSET_TOO_SMALL && this.#skipDeletedTopic(pull)) return null
    const { store, consumers, term, config } = this.#broker
    const { topic, queueId, offset } = pull
    if (offset <= result.maxOffset || pull.part !== null) return code
    if (!term.isActive && !config.values.offsetCheckInSlave) return code
    if (code === ResponseCode.PULL_OFFSET_MOVED)
      result.nextBeginOffset =
        store.queues.restartOffset(topic, queueId, offset) ?? this.#moveBack(pull, result)
    // The reader is in the lost tail of a queue without new messages. Spark fails on "not found".
    else if (
      code === ResponseCode.PULL_NOT_FOUND &&
      term.isActive &&
      offset !== store.tables.epochs.epochBaseOffset(topic, queueId) &&
      countsOffsets(pull, consumers)
    ) {
      result.nextBeginOffset = result.maxOffset
      return ResponseCode.PULL_OFFSET_MOVED
    }
    return code
  }

  /**
   * Rewrites the head of a response after a fork. Returns a copy of the messages with the client's
   * offsets; null if they are those of the store. `result` is null for a redirect.
   */
  toClient(pull: QueuePull, head: Bounds, result: PullResult | null): Buffer | null {
    const { store } = this.#broker
    hideGaps(head, pull, store)
    if (result === null || result.bytes === 0) return null
    const shown = messageOffsets(pull, store)
    return shown && renumbered(result.chunks, shown)
  }

  /**
   * Returns where a reader continues whose offset is beyond the end for no known reason: at its
   * group's offset. RocketMQ moves it to the end, past the backlog.
   */
  #moveBack(pull: QueuePull, { minOffset, nextBeginOffset: end }: PullResult): number {
    const { offsets, consumers } = this.#broker
    const { group, topic, queueId } = pull
    if (isToolGroup(group)) return end
    const stored = offsets.known(group, topic, queueId)
    const model = consumers.find(group)?.messageModel
    // A consumer without a usable offset may have missed any message. Other readers only probe.
    const unknown = stored > end || model === 'BROADCASTING' ? minOffset : end
    const isUsable = stored >= 0 && stored <= end && model !== 'BROADCASTING'
    const to = isUsable ? Math.max(stored, minOffset) : unknown
    offsets.moved.beyondEnd(pull, pull.connection.remoteAddress, to)
    return to
  }

  /**
   * Moves a pull with an offset of a deleted topic to the start of its successor. After
   * PULL_OFFSET_MOVED, Java clients would pause for half a minute.
   */
  #skipDeletedTopic(pull: QueuePull): boolean {
    const { store, offsets, consumers } = this.#broker
    const { group, topic, queueId, offset } = pull
    const first = store.queues.firstOffset(topic, queueId)
    if (offset < 0 || offset >= first) return false
    if (offset > 0 && group !== TOOLS_GROUP)
      offsets.moved.record(pull, pull.connection.remoteAddress, first, 'topicDeleted')
    if (countsOffsets(pull, consumers)) return false
    pull.offset = first
    return true
  }
}

/** Reports an offset that this log never assigned, and moves its reader back (R-F3). */
function fromLostTail(pull: QueuePull, broker: Needs): Redirect | null {
  const { offsets, store, consumers, term } = broker
  const epoch = store.tables.epochs.current?.firstOffset ?? 0
  if (pull.numbering.checkedEpoch === epoch || pull.group === TOOLS_GROUP) return null
  // A follower cannot recognize every branch, and may become leader while it holds the pull.
  if (term.isActive) pull.numbering.checkedEpoch = epoch
  const stored = offsets.fallback(pull)
  if (stored === null) {
    offsets.moved.check(pull, pull.connection.remoteAddress)
    return null
  }
  offsets.moved.record(pull, pull.connection.remoteAddress, stored, 'fork')
  // A reader that counts only moves forward, and the aliases are ahead of it.
  if (countsOffsets(pull, consumers)) useAliases(pull, store)
  return [ResponseCode.PULL_OFFSET_MOVED, 'OTHER_BRANCH', stored]
}

/** Moves a counting reader (R-F8) to the end of its gap. */
function outOfGap(pull: QueuePull, { store, consumers }: Needs): Redirect | null {
  if (!hasForked(store) || !countsOffsets(pull, consumers)) return null
  const next = gapEndOf(pull, store)
  if (!(next > pull.offset)) return null
  // Spark continues at the lowest offset of the response.
  const first = Math.max(next, store.queues.minOffset(pull.topic, pull.queueId))
  return [ResponseCode.PULL_OFFSET_MOVED, PullStatus.OFFSET_TOO_SMALL, first, first]
}
