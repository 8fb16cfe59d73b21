import {
  CREATED_AT_ONCE_MAX,
  compareText,
  isForbiddenForSending,
  mappingDetailOf,
  popRetryTopics,
  RETRY_PREFIX,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  replyTopic,
  response,
  responseTo,
  retainedSpace,
  SystemTopic,
  type TopicConfig,
  type TopicConfigAndQueueMapping,
  TopicConfigSerializeWrapper,
  type TopicOffset,
  type TopicQueueMappingDetail,
  TopicStatsTable,
  topicProblemText
} from '../../../protocol/index.ts'
import {
  CLUSTER,
  isStatic,
  mandatory,
  type StaticTopic,
  type TopicSettings
} from '../../../store/index.ts'
import { type Caller, catching, type Handlers } from '../../core/handler.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { StatName } from '../../core/stats/index.ts'
import { ownerOfGroupName } from '../../features/access/accounts/retryNames.ts'
import { NamespaceGuard } from '../../features/access/namespaces/index.ts'
import { removeBans } from '../../features/cluster/clusterMetadata/forbiddenReads.ts'
import { otherPlacements } from '../../features/cluster/clusterMetadata/storedPlacements.ts'
import { removeDeliveryRecords } from '../../features/consuming/consumption/index.ts'
import { gatewayValues } from '../../features/consuming/gateways/quotas.ts'
import { Placements } from '../../features/scaling/metadataExchange/placements.ts'
import { removePreSubscriptions } from '../../metadata/groups/index.ts'
import { shownRange } from '../../metadata/offsets/index.ts'
import { isLiteParent, queueCount } from '../../metadata/topics/index.ts'
import { reserveTimeProblem } from '../conditions/index.ts'
import type { AdminContext } from '../context.ts'
import { AttributeError, withOnlyNamed } from './attributes.ts'
import {
  keptQueuesRemark,
  UNNAMED_QUEUES,
  unnamedMoveProblem,
  withReadableQueues
} from './queueChange.ts'
import {
  changeFailed,
  invalidParameter,
  success,
  systemError,
  systemTopicText,
  topicUnknown
} from './rejections.ts'
import {
  noSuchTopic,
  putTopic,
  requestedTopic,
  topicConfigOf,
  topicRejection,
  topicSettingsOf
} from './topicSettings.ts'

/** Size of the retained messages that are deleted together. */
const RETAINED_PAGE_BYTES = 1024 * 1024

/** Returns the rejection if the topic may not be deleted, or null. */
export function deletionRejection(
  request: RemotingCommand,
  topic: string,
  broker: AdminContext
): RemotingCommand | null {
  if (topic.trim() === '') return invalidParameter(request, topicProblemText('blank'))
  // The broker's own topics contain pending messages, so they are protected regardless of the
  // settings.
  const { validateSystemTopicWhenUpdateTopic: validates } = broker.config.values
  if (isForbiddenForSending(topic) || (validates && broker.topics.isSystem(topic)))
    return invalidParameter(request, systemTopicText(topic))
  return null
}

export async function removeTopic(
  term: LeaderTerm,
  topic: string,
  caller: Pick<Caller, 'address'>,
  broker: AdminContext
): Promise<void> {
  // The deletion records the groups that have offsets (R-P1), so pending commits are flushed first.
  broker.store.offsets.flush()
  const { clearRetryTopicWhenDeleteTopic: clearsRetries } = broker.config.values
  const groups = clearsRetries ? broker.store.tables.groupsOf(topic) : []
  await deleteRetryTopics(term, topic, groups, broker)
  const lost = broker.store.lossesOfTopic(topic)
  if (isLiteParent(broker.topics.find(topic))) await broker.lite.clear(term, topic)
  const { changed } = await term.executeDeletion(
    { type: 'deleteTopic', topic },
    mandatory({ ...caller, topic }),
    lost
  )
  // In-flight messages may have timed out meanwhile and recreated their retry topics.
  await deleteRetryTopics(term, topic, groups, broker)
  await deleteRetained(term, topic, broker)
  broker.resets.remove(term, { topic })
  await removeDeliveryRecords(term, broker.store, { topic })
  if (otherPlacements(broker, topic).size === 0) {
    await removeBans(broker, term, { topic })
    await term.find(NamespaceGuard)?.claims.release(term, { type: 'topic', name: topic })
  }
  await removePreSubscriptions(term, broker.store, awaited => awaited === topic)
  if (broker.config.values.autoDeleteUnusedStats) broker.stats.removeTopic(topic)
  if (changed) broker.logger.info('Topic deleted', { topic, by: caller.address })
  await term.get(Placements).record(topic, true)
}

/** Deletes the retained messages that MQTT clients published to the topic. */
async function deleteRetained(
  term: LeaderTerm,
  topic: string,
  { store }: AdminContext
): Promise<void> {
  const space = retainedSpace(topic)
  let after: string | undefined
  do {
    const page = await store.tables.diskValues.scan(space, { after, bytes: RETAINED_PAGE_BYTES })
    await Promise.all(
      page.values.map(({ key }) => term.execute(gatewayValues(space).put(key, null), CLUSTER))
    )
    after = page.last
  } while (after !== undefined)
}

/** Deletes the topics with unacknowledged messages of POP groups (5.3). */
async function deleteRetryTopics(
  term: LeaderTerm,
  topic: string,
  groups: readonly string[],
  broker: AdminContext
): Promise<void> {
  const isOwn = (name: string, group: string): boolean =>
    !broker.gate.isOn ||
    name.includes('+') ||
    ownerOfGroupName(name.slice(RETRY_PREFIX.length), broker.store) === group
  for (const group of groups)
    for (const name of popRetryTopics(topic, group))
      if (broker.topics.find(name) !== undefined && isOwn(name, group))
        await term.executeDeletion(
          { type: 'deleteTopic', topic: name },
          { topic },
          broker.store.lossesOfTopic(name)
        )
}

function detailOf(
  { topicName, mapping }: StaticTopic,
  broker: AdminContext
): TopicQueueMappingDetail {
  return mappingDetailOf(topicName, broker.config.settings.brokerName, mapping)
}

async function queueRange(
  topic: string,
  queueId: number,
  request: RemotingCommand,
  broker: AdminContext
): Promise<TopicOffset> {
  const { store } = broker
  const maxOffset = store.queues.maxOffset(topic, queueId)
  const range = shownRange(request, store, { topic, queueId })
  const lastUpdateTimestamp =
    maxOffset > 0 ? await store.lookups.storeTimeAt(topic, queueId, maxOffset - 1) : 0
  return { lastUpdateTimestamp, ...range }
}

/**
 * Returns the topic's new settings. `unnamed` is the default number of queues of a tool that does
 * not say which settings its user has named, or null. Throws AttributeError.
 */
function checkedSettings(
  requested: TopicConfig,
  unnamed: number | null,
  broker: AdminContext
): TopicSettings {
  const present = broker.topics.find(requested.topicName)
  if (present === undefined || unnamed === null) return topicSettingsOf(requested, broker)
  // RocketMQ's brokers also keep the flag, which they take from the name servers' list of queues.
  const settings = topicSettingsOf(
    { ...requested, order: requested.order || present.order },
    broker
  )
  const problem = unnamedMoveProblem(settings, present, unnamed, broker.store)
  if (problem !== null) throw new AttributeError(problem)
  return settings
}

/** Stores the settings, with the read queues that consumers need. Rejects like `putTopic`. */
async function changeTopic(
  requested: TopicSettings,
  caller: Caller,
  broker: AdminContext,
  ifAbsent = false
): Promise<void> {
  const { term, store, topics } = broker
  const topic = requested.topicName
  const present = topics.find(topic)
  const mayRemove =
    !ifAbsent && present !== undefined && queueCount(requested) < queueCount(present)
  if (mayRemove) await store.offsets.awaitApplied()
  await putTopic(term, withReadableQueues(requested, present, store), caller, broker, ifAbsent)
  if (!mayRemove) return
  // Sends may have reached the removed queues while the change was being committed.
  await term.barrier({ topic })
  const stored = topics.find(topic)
  const needed = stored && withReadableQueues(stored, present, store)
  if (needed && needed.readQueueNums > stored.readQueueNums)
    await putTopic(term, needed, caller, broker)
}

const topicUpdates = catching<AdminContext>(changeFailed, {
  /** Name servers are notified before the response is sent. */
  async UPDATE_AND_CREATE_TOPIC(request, caller, broker) {
    const present = broker.topics.find(request.header.topic)
    const requested = withOnlyNamed(
      requestedTopic(request.header),
      present && topicConfigOf(present),
      request.header.only
    )
    const rejection = topicRejection(request, requested, broker)
    if (rejection !== null) return rejection
    const { ifAbsent = false, only = null } = request.header
    const unnamed = only === null && !ifAbsent ? UNNAMED_QUEUES.single : null
    await changeTopic(checkedSettings(requested, unnamed, broker), caller, broker, ifAbsent)
    await broker.registration.topicsChanged([requested.topicName])
    const topic = broker.topics.find(requested.topicName)
    if (topic === undefined) return success()
    // Our mqadmin shows the remark, RocketMQ's does not.
    const remarks = [
      ifAbsent ? null : keptQueuesRemark(topic, requested.readQueueNums),
      reserveTimeProblem(topic, broker.config)
    ]
    return response(ResponseCode.SUCCESS, remarks.filter(each => each !== null).join('. ') || null)
  },

  /**
   * Since 5.3. Like 17 for each topic. If one is invalid, none is
   * changed.
   */
  async UPDATE_AND_CREATE_TOPIC_LIST(request, caller, broker) {
    const list = request.decodeBody().topicConfigList
    if (list.length > CREATED_AT_ONCE_MAX)
      return invalidParameter(
        request,
        `${list.length} topics in one request, at most ${CREATED_AT_ONCE_MAX}`
      )
    const topics = []
    for (const requested of list) {
      const rejection = topicRejection(request, requested, broker)
      if (rejection !== null) return rejection
      topics.push(checkedSettings(requested, UNNAMED_QUEUES.list, broker))
    }
    await Promise.all(topics.map(topic => changeTopic(topic, caller, broker)))
    await broker.registration.topicsChanged(topics.map(topic => topic.topicName))
    return success()
  }
})

export const topicAdminHandlers: Handlers<AdminContext> = {
  ...topicUpdates,
  /**
   * Deletes settings, queues and all groups' offsets (5.3; 4.9 leaves
   * the offsets). A recreated topic inherits none of them (R-P3). An unknown topic is not an error.
   */
  async DELETE_TOPIC_IN_BROKER(request, caller, broker) {
    const { topic } = request.header
    const rejection = deletionRejection(request, topic, broker)
    if (rejection !== null) return rejection
    const { term } = broker
    await removeTopic(term, topic, caller, broker)
    if (request.header.forCluster !== true) return success()
    const pending = await term.get(Placements).deleteElsewhere(topic)
    return responseTo(request, { pendingGroups: pending.join(';') })
  },

  /** The replicated table. Any member can respond. */
  GET_ALL_TOPIC_CONFIG(_request, _caller, broker) {
    const { topics, topicsVersion } = broker.store.tables
    if (topics.size === 0) return systemError('No topic in this broker')
    const encode = (): Buffer => {
      const topicConfigTable = new Map<string, TopicConfig>()
      const topicQueueMappingDetailMap = new Map<string, TopicQueueMappingDetail>()
      for (const [name, settings] of topics) {
        topicConfigTable.set(name, topicConfigOf(settings))
        if (isStatic(settings)) topicQueueMappingDetailMap.set(name, detailOf(settings, broker))
      }
      return TopicConfigSerializeWrapper.encode({
        dataVersion: { ...topicsVersion, stateVersion: 0 },
        mappingDataVersion: { counter: 0, stateVersion: 0, timestamp: broker.startedMs },
        topicConfigTable,
        ...(topicQueueMappingDetailMap.size === 0 ? {} : { topicQueueMappingDetailMap })
      })
    }
    const code = RequestCode.GET_ALL_TOPIC_CONFIG
    return success(broker.largeResponses.ofTable(code, topicsVersion, encode))
  },

  /**
   * Since 5.x. One topic, with `lo` its logical queues too. Tools of 5.x accept
   * only code 17 for an unknown one.
   */
  GET_TOPIC_CONFIG(request, _caller, broker) {
    const { topic } = request.header
    const settings = broker.topics.find(topic)
    if (settings === undefined) return noSuchTopic(topic)
    const config: TopicConfigAndQueueMapping = topicConfigOf(settings)
    if (isStatic(settings) && request.header.lo === true)
      config.mappingDetail = detailOf(settings, broker)
    return responseTo(request, {}, config)
  },

  /** Tools hide these topics from users. */
  GET_SYSTEM_TOPIC_LIST_FROM_BROKER(request, _caller, broker) {
    const { clusterName, brokerName } = broker.config.settings
    const names = new Set<string>([
      ...Object.values(SystemTopic),
      clusterName,
      brokerName,
      replyTopic(clusterName)
    ])
    for (const name of broker.store.tables.topics.keys())
      if (broker.topics.isSystem(name)) names.add(name)
    return responseTo(request, {}, { topicList: [...names].sort(compareText) })
  },

  /**
   * Every queue, also empty ones, since tools wait for them after they
   * created a topic.
   */
  async GET_TOPIC_STATS_INFO(request, caller, broker) {
    const { topic } = request.header
    const settings = broker.topics.find(topic)
    if (settings === undefined) return topicUnknown(topic)
    const { brokerName } = broker.config.settings
    const queues = queueCount(settings)
    return await broker.largeResponses.run(queues, caller, async yielder => {
      const stats = TopicStatsTable.of({
        topicPutTps: broker.stats.find(StatName.TOPIC_PUT_NUMS, topic)?.spans().minute.tps ?? 0
      })
      for (let queueId = 0; queueId < queues; queueId++) {
        await yielder.step()
        stats.offsetTable.push([
          { brokerName, queueId, topic },
          await queueRange(topic, queueId, request, broker)
        ])
      }
      return responseTo(request, {}, stats)
    })
  },

  /**
   * Groups that subscribe to the topic now, and those with an
   * offset for it.
   */
  QUERY_TOPIC_CONSUME_BY_WHO(request, _caller, broker) {
    const { topic } = request.header
    const groups = new Set([
      ...broker.consumers.groupsOfTopic(topic),
      ...broker.store.tables.groupsOf(topic)
    ])
    return responseTo(request, {}, { groupList: [...groups] })
  }
}
