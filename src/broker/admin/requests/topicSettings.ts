import { isDeepStrictEqual } from 'node:util'
import {
  CLEANUP_POLICY,
  compareText,
  isCompacted,
  isLightQueue,
  isOrderedByKey,
  KEYLESS_ORDER,
  ORDER_BY,
  type QueueMapping,
  queuesUsed,
  type RemotingCommand,
  type RequestOf,
  ResponseCode,
  response,
  TOPIC_TYPES,
  type TopicAttribute,
  TopicConfig,
  TopicPerm,
  TYPE_ATTRIBUTE,
  topicProblem,
  topicProblemText
} from '../../../protocol/index.ts'
import { type ConsumerOffset, isStatic, type TopicSettings } from '../../../store/index.ts'
import { ownRecord } from '../../cluster/registration/storedGroups.ts'
import type { Caller } from '../../core/handler.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { recordRedelivery } from '../../features/consuming/consumption/index.ts'
import type { DeliveryContext } from '../../features/consuming/delivery/context.ts'
import { Placements } from '../../features/scaling/metadataExchange/placements.ts'
import { LimitReachedError, queueCount, TOPIC_QUEUES_MAX } from '../../metadata/topics/index.ts'
import {
  AttributeError,
  type AttributeRules,
  alterAttributes,
  oneOf,
  parseAttributeChanges,
  wholeNumber
} from './attributes.ts'
import { kindProblem } from './kindChange.ts'
import { invalidParameter, type Ranges, rangeProblem, systemTopicText } from './rejections.ts'

const RANGES: Ranges<TopicConfig> = [
  ['perm', 0, 7, 'the sum of 4 (read), 2 (write) and 1 (inherited by new topics)'],
  ['topicSysFlag', 0, 3, 'the sum of 1 (unit) and 2 (unit subscription)']
]
const OFFSETS_PER_COMMAND = 1_000

/** Attributes of topics (RocketMQ `TopicAttributes`). */
const attributeRules: AttributeRules<TopicAttribute> = {
  // BatchCQ selects a layout of RocketMQ's queue files. Its clients receive the same messages at
  // the same offsets from ours.
  'queue.type': oneOf(['BatchCQ', 'SimpleCQ'], false),
  [CLEANUP_POLICY]: oneOf(['DELETE', 'COMPACTION'], false),
  [TYPE_ATTRIBUTE]: oneOf(TOPIC_TYPES, true),
  [ORDER_BY]: oneOf(['QUEUE', 'KEY'], true),
  [KEYLESS_ORDER]: oneOf(['QUEUE', 'NONE'], true),
  'reserve.time': wholeNumber(-1, Number.MAX_SAFE_INTEGER),
  'lite.topic.expiration': wholeNumber(-1, 43_200)
}

/** Reads the header of a request that creates or changes a topic. Throws AttributeError. */
export function requestedTopic(
  header: RequestOf<'UPDATE_AND_CREATE_TOPIC' | 'UPDATE_AND_CREATE_STATIC_TOPIC'>['header']
): TopicConfig {
  return {
    topicName: header.topic,
    readQueueNums: header.readQueueNums,
    writeQueueNums: header.writeQueueNums,
    perm: header.perm,
    topicFilterType: header.topicFilterType === 'MULTI_TAG' ? 'MULTI_TAG' : 'SINGLE_TAG',
    topicSysFlag: header.topicSysFlag ?? 0,
    order: header.order ?? false,
    attributes: parseAttributeChanges(header.attributes ?? '')
  }
}

/**
 * Returns the rejection if the topic cannot be created or changed as requested, or null. `mapping`
 * contains the logical queues of a static topic.
 */
export function topicRejection(
  request: RemotingCommand,
  requested: TopicConfig,
  broker: DeliveryContext,
  mapping: QueueMapping | undefined = broker.topics.find(requested.topicName)?.mapping
): RemotingCommand | null {
  const name = requested.topicName
  const problem = topicProblem(name)
  if (problem !== null) return invalidParameter(request, topicProblemText(problem))
  if (isLightQueue(name))
    return invalidParameter(
      request,
      `${name} is a light message queue (LMQ), which need not be created`
    )
  if (broker.config.values.validateSystemTopicWhenUpdateTopic && broker.topics.isSystem(name))
    return invalidParameter(request, systemTopicText(name))
  const present = broker.topics.find(name)
  // A topic that already has more queues, for example from a RocketMQ store, can still be changed.
  const queuesMax = Math.max(TOPIC_QUEUES_MAX, present === undefined ? 0 : queueCount(present))
  const mismatch = rangeProblem(requested, [
    ['readQueueNums', 0, queuesMax],
    ['writeQueueNums', 0, queuesMax],
    ...RANGES
  ])
  if (mismatch !== null) return invalidParameter(request, `topic[${name}] ${mismatch}`)
  const used = mapping === undefined ? 0 : queuesUsed(mapping, broker.config.settings.brokerName)
  if (Math.min(requested.readQueueNums, requested.writeQueueNums) < used)
    return invalidParameter(
      request,
      `topic[${name}] is static and needs at least ${used} queues here to read and to write`
    )
  if (
    requested.attributes.get(`+${TYPE_ATTRIBUTE}`) === 'MIXED' &&
    !broker.config.values.enableMixedMessageType
  )
    return invalidParameter(request, 'MIXED message type is not supported.')
  return null
}

/**
 * Returns the topic's new settings. `requested` contains attribute changes, such as
 * `+message.type`. `mapping` is as for `topicRejection`. Throws AttributeError, also for settings
 * that the topic's kind forbids.
 */
export function topicSettingsOf(
  requested: TopicConfig,
  broker: DeliveryContext,
  mapping: QueueMapping | undefined = broker.topics.find(requested.topicName)?.mapping
): TopicSettings {
  const { attributes: changes, ...others } = requested
  const present = broker.topics.find(requested.topicName)
  const before = present === undefined ? undefined : (present.attributes ?? {})
  const attributes = alterAttributes(before, changes, attributeRules)
  const settings = {
    ...others,
    ...(Object.keys(attributes).length === 0 ? {} : { attributes }),
    ...(mapping === undefined ? {} : { mapping }),
    ...(present === undefined ? {} : drainMarksOf(present, requested, broker))
  }
  const problem = kindProblem(settings, present, broker)
  if (problem !== null) throw new AttributeError(problem)
  return settings
}

/** Returns the results of drains that a change keeps. A moved topic can be made writable again. */
function drainMarksOf(
  { repeats, keepsTombstones, successor, perm, attributes }: TopicSettings,
  requested: TopicConfig,
  broker: DeliveryContext
): Partial<TopicSettings> {
  const kept = {
    ...(repeats === undefined ? {} : { repeats }),
    ...(keepsTombstones && { keepsTombstones })
  }
  if (successor === undefined) return kept
  // The values of a compacted topic are outdated here.
  const reopens =
    successor.isFinished && !isCompacted(attributes) && (requested.perm & TopicPerm.write) !== 0
  // `updateTopic -c` also reaches a draining group, which has to go on forwarding.
  return reopens && ownRecord(broker).state === 'active' ? {} : { ...kept, successor, perm }
}

/**
 * Writes the topic to the log unless nothing changes (as 5.3), or it exists and `ifAbsent` is set.
 * Rejects with LimitReachedError, PlacementError, NotLeaderError, StoreError.
 */
export async function putTopic(
  term: LeaderTerm,
  requested: TopicSettings,
  caller: Caller,
  broker: DeliveryContext,
  ifAbsent = false
): Promise<void> {
  const placements = term.get(Placements)
  const isNew = broker.topics.find(requested.topicName) === undefined
  const settings = isNew ? await placements.admit(requested, false) : requested
  const present = broker.topics.find(settings.topicName)
  if (present === undefined) {
    if (broker.topics.isFull)
      throw new LimitReachedError(
        `topic[${settings.topicName}] was not created: maxTopics is ${broker.config.values.maxTopics}`
      )
  } else if (ifAbsent || sameTopic(present, settings))
    return await placements.record(settings.topicName, true)
  await broker.topics.withMemory(settings, async () => {
    // A new queue of a static topic continues a logical queue: it keeps the offsets of the previous
    // segment.
    if (present !== undefined && !isStatic(settings))
      await initNewQueueOffsets(term, present, settings, broker)
    // Its groups continue at their offsets, which lag the keys that have advanced.
    if (isOrderedByKey(present?.attributes) && !isOrderedByKey(settings.attributes))
      for (const group of broker.store.tables.groupsOf(settings.topicName))
        await recordRedelivery(term, broker.store, group)
    await term.execute({ type: 'putTopic', topic: settings, ...(ifAbsent && { ifAbsent }) }, caller)
  })
  broker.logger.info(present === undefined ? 'Topic created' : 'Topic changed', {
    topic: settings.topicName,
    readQueues: settings.readQueueNums,
    writeQueues: settings.writeQueueNums,
    perm: settings.perm,
    by: caller.address
  })
  await placements.record(settings.topicName, true)
}

/**
 * Commits an offset for the topic's groups at the start of each queue that is added or becomes
 * readable; the queue may contain messages from before it was removed. A disconnected group then
 * finds them later. In RocketMQ the group has no offset and starts at the end, unless the queue is
 * new.
 */
async function initNewQueueOffsets(
  term: LeaderTerm,
  present: TopicSettings,
  settings: TopicSettings,
  { store }: DeliveryContext
): Promise<void> {
  const topic = settings.topicName
  const queues = queueCount(settings)
  if (queues <= queueCount(present) && settings.readQueueNums <= present.readQueueNums) return
  // A group whose first commit is still pending is one of the topic's groups too.
  await store.offsets.awaitApplied()
  const groups = store.tables.groupsOf(topic)
  await startAtFirstOffsets(term, store, settings, groups, present.readQueueNums)
}

/** Commits the first offset wherever a group has none. Rejects like `LeaderTerm.execute`. */
export async function startAtFirstOffsets(
  term: LeaderTerm,
  store: DeliveryContext['store'],
  settings: TopicSettings,
  groups: readonly string[],
  firstQueueId = 0
): Promise<void> {
  const topic = settings.topicName
  const offsets: ConsumerOffset[] = []
  for (const group of groups)
    for (let queueId = firstQueueId; queueId < queueCount(settings); queueId++)
      // A queue that was removed and added again keeps its offsets.
      if (store.tables.consumerOffset(group, topic, queueId) < 0)
        offsets.push({ group, topic, queueId, offset: store.queues.minOffset(topic, queueId) })
  while (offsets.length > 0) {
    const some = offsets.splice(0, OFFSETS_PER_COMMAND)
    await term.execute({ type: 'commitOffsets', offsets: some }, { topic })
  }
}

function sameTopic(a: TopicSettings, b: TopicSettings): boolean {
  return (
    topicBody(a).equals(topicBody(b)) &&
    isDeepStrictEqual([a.mapping, a.repeats, a.successor], [b.mapping, b.repeats, b.successor])
  )
}

function topicBody(settings: TopicSettings): Buffer {
  return TopicConfig.encode(topicConfigOf(settings))
}

export function topicConfigOf(settings: TopicSettings): TopicConfig {
  const attributes = Object.entries(settings.attributes ?? {}).sort(([a], [b]) => compareText(a, b))
  return { ...settings, attributes: new Map(attributes) }
}

export function noSuchTopic(topic: string): RemotingCommand {
  return response(ResponseCode.TOPIC_NOT_EXIST, `No topic in this broker. topic: ${topic}`)
}
