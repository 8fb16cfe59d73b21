/**
 * Keeps a change of a topic's queue counts from hiding messages or moving keys by accident.
 * RocketMQ's tools send all counts with every change, and use defaults for those that were omitted.
 */
import { keepsOrder, topicKindOf } from '../../../protocol/index.ts'
import { isStatic, type Store, type TopicSettings } from '../../../store/index.ts'
import { openCount } from '../../features/consuming/consumption/index.ts'
import { queueCount } from '../../metadata/topics/index.ts'

/** The write queues that RocketMQ sends if the user names none, by the kind of request. */
export const UNNAMED_QUEUES = { single: 8, list: 16 } as const

/**
 * Returns why a request that does not list its named settings may not change the write queues, or
 * null. `unnamed` is the count that such a request has by default.
 */
export function unnamedMoveProblem(
  settings: TopicSettings,
  present: TopicSettings,
  unnamed: number,
  { queues }: Store
): string | null {
  const { topicName, readQueueNums, writeQueueNums } = present
  if (settings.writeQueueNums !== unnamed || writeQueueNums === unnamed) return null
  if (!keepsOrder(present) && !keepsOrder(settings)) return null
  if (queues.queueIds(topicName).every(id => queues.maxOffset(topicName, id) === 0)) return null
  return (
    `${topicName} is ordered, and its keys would move from ${writeQueueNums} queues to ${unnamed}, ` +
    `which is also the tool's default. To keep them, pass -r ${readQueueNums} -w ${writeQueueNums}. ` +
    `To move them, use updateTopic -w ${unnamed} of LedgerMQ's mqadmin`
  )
}

/**
 * Returns the settings with enough read queues for all queues that are writable, and for those of
 * `present` that have unconsumed messages.
 */
export function withReadableQueues(
  settings: TopicSettings,
  present: TopicSettings | undefined,
  store: Store
): TopicSettings {
  // The counts of a static topic are physical queues, which its mapping selects.
  if (isStatic(settings)) return settings
  const { topicName } = settings
  let readQueueNums = queueCount(settings)
  // Subscribers of a lite parent read its lite topics instead of its queues.
  const before = present === undefined || topicKindOf(settings) === 'lite' ? 0 : queueCount(present)
  const groups = before > readQueueNums ? store.tables.groupsOf(topicName) : []
  for (let queueId = before - 1; queueId >= readQueueNums; queueId--)
    if (hasUnconsumed(store, topicName, queueId, groups)) readQueueNums = queueId + 1
  return { ...settings, readQueueNums }
}

function hasUnconsumed(
  { queues, tables }: Store,
  topic: string,
  queueId: number,
  groups: readonly string[]
): boolean {
  const end = queues.maxOffset(topic, queueId)
  if (Math.max(0, queues.minOffset(topic, queueId)) >= end) return false
  // The first group may not have started yet, and broadcasting ones commit no offsets.
  if (groups.length === 0) return true
  // A pop moves the offset before its messages are acknowledged.
  return groups.some(
    group =>
      tables.consumerOffset(group, topic, queueId) < end ||
      openCount(tables, { group, topic, queueId }) > 0
  )
}

/** Returns the note for a topic that has more read queues than were `requested`, or null. */
export function keptQueuesRemark(topic: TopicSettings, requested: number): string | null {
  const { topicName, readQueueNums, writeQueueNums } = topic
  if (readQueueNums <= requested) return null
  const kept = `${topicName} has ${readQueueNums} read queues instead of ${requested}`
  return readQueueNums === writeQueueNums
    ? `${kept}, because producers write to all of them`
    : `${kept}, because the others have unconsumed messages. Repeat the change once they are consumed`
}
