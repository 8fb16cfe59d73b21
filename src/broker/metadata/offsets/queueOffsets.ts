import { LanguageCode, responseTo } from '../../../protocol/index.ts'
import type { Store } from '../../../store/index.ts'
import type { Handlers } from '../../core/handler.ts'
import type { MetadataContext } from '../context.ts'
import { hiddenGaps } from './aliases.ts'

/** How far a lost tail may reach beyond the end of a queue with dense offsets, messages. */
const LOST_TAIL_MAX = 2 ** 40

/**
 * GET_MAX_OFFSET (30): the queue's end; 0 for a queue that was never written. Uses the read index,
 * because clients choose their first offset by it. A seeking consumer gets a wider bound (R-F9).
 */
export const getMaxOffset: Handlers<MetadataContext> = {
  async GET_MAX_OFFSET(request, caller, { store, offsets }) {
    const { topic, queueId } = request.header
    await offsets.awaitEndOffsets()
    const group = offsets.seekers.groupOf(caller.connection)
    if (group === null || !isSeekable(store, topic))
      return responseTo(request, { offset: store.queues.maxOffset(topic, queueId) })
    await offsets.seekers.awaitDueFork()
    const { max } = store.queues.seekBounds(topic, queueId)
    const mayBeAhead = offsets.dense.forkAhead({ group, topic, queueId }) !== null
    return responseTo(request, { offset: mayBeAhead ? max + LOST_TAIL_MAX : max })
  }
}

/** GET_MIN_OFFSET (31): the first offset that the queue still has, or its alias. */
export const getMinOffset: Handlers<MetadataContext> = {
  async GET_MIN_OFFSET(request, caller, { store, offsets }) {
    const { topic, queueId } = request.header
    const { queues } = store
    const first = hiddenGaps(request, store, topic, queueId).aliasOf(
      queues.minOffset(topic, queueId)
    )
    if (request.language !== LanguageCode.JAVA || !isSeekable(store, topic))
      return responseTo(request, { offset: first })
    const { min, max } = queues.seekBounds(topic, queueId)
    // A seek asks for the end next, so this wait serves both bounds.
    const mayBeAhead = store.tables.epochs.due !== null || !store.tables.denseForks.isEmpty
    const isWider = min < first || max > queues.maxOffset(topic, queueId) || mayBeAhead
    const seeks = isWider && (await offsets.seekers.awaitGroupOf(caller.connection)) !== null
    return responseTo(request, { offset: seeks ? min : first })
  }
}

/** Returns false for a static topic, whose logical offsets are calculated from these bounds. */
function isSeekable({ tables }: Store, topic: string): boolean {
  return tables.topics.get(topic)?.mapping === undefined
}

/**
 * SEARCH_OFFSET_BY_TIMESTAMP (29), with the same results as RocketMQ 5.3.3. Uses the read index
 * near the end, where clients choose their first offset by it.
 */
export const searchOffset: Handlers<MetadataContext> = {
  async SEARCH_OFFSET_BY_TIMESTAMP(request, _caller, broker) {
    const { topic, queueId, timestamp } = request.header
    const upper = request.header.boundaryType?.toLowerCase() === 'upper'
    await broker.offsets.awaitEndOffsets()
    const offset = await broker.store.lookups.offsetByTime(
      topic,
      queueId,
      timestamp,
      upper ? 'upper' : 'lower'
    )
    const gaps = hiddenGaps(request, broker.store, topic, queueId)
    return responseTo(request, { offset: gaps.aliasOf(offset) })
  }
}

/** GET_EARLIEST_MSG_STORETIME (32): -1 for an empty queue. */
export const getEarliestStoreTime: Handlers<MetadataContext> = {
  async GET_EARLIEST_MSG_STORETIME(request, _caller, broker) {
    const { topic, queueId } = request.header
    const timestamp = await broker.store.lookups.earliestStoreTime(topic, queueId)
    return responseTo(request, { timestamp })
  }
}
