import {
  abilitiesOf,
  type BrokerData,
  type ClientVersion,
  isOwnClient,
  isReadOnly,
  ORDER_TOPIC_CONFIG,
  type RemotingCommand,
  RequestCode,
  type RequestOf,
  ResponseCode,
  response,
  responseTo,
  type TopicList,
  TopicPerm,
  TopicSysFlag
} from '../protocol/index.ts'
import type { NameServerContext, NameServerHandlers } from './context.ts'
import { groupRecord, setGroupState } from './groupRecords.ts'
import {
  clusterInfo,
  flaggedTopics,
  hasStaleReports,
  internalAddrsOf,
  routeOf,
  systemTopics,
  topicsOfCluster
} from './routeResponses.ts'

/** Clients and tools match on this text. */
const NO_ROUTE = 'No topic route info in name server for the topic: '
const NO_ROUTE_HINT = '\nSee http://rocketmq.apache.org/docs/faq/ for further details.'
const NOT_READY = 'name server not ready'

/** Longest topic name; a broker's limit is half of it. */
const TOPIC_CHARACTERS_MAX = 255
const ALL_PERMISSIONS = TopicPerm.read | TopicPerm.write

/** Handles requests for routes and topics, and changes by tools. */
export function routeHandlers(context: NameServerContext): NameServerHandlers {
  const { table, config, log, warmUp } = context

  const changePermissions = (
    brokerName: string,
    request: string,
    change: (perm: number) => number
  ): number => {
    const topics = table.changePermissions(brokerName, change)
    log.info('Write permission changed', { brokerName, request, topics })
    return topics
  }

  const list = (isEnabled: boolean, topics: () => TopicList): RemotingCommand =>
    isEnabled
      ? responseTo(RequestCode.GET_TOPICS_BY_CLUSTER, {}, topics())
      : response(ResponseCode.SYSTEM_ERROR, 'disable')

  const listsEnabled = (): boolean => config.values.enableTopicList

  /** RocketMQ's clients get RocketMQ's fields only. */
  const internal = (client: ClientVersion, listed: Iterable<BrokerData>) => ({
    internalAddrs: isOwnClient(client) ? internalAddrsOf(table, listed) : undefined
  })

  const route = (request: RequestOf<'GET_ROUTEINFO_BY_TOPIC'>): RemotingCommand => {
    const { topic, leadersOnly = false, canRepeat = false } = request.header
    // Clients keep their last route after this error.
    if (!warmUp.isReadyFor(topic)) {
      const awaited = [...warmUp.awaitedGroups().keys()].join(', ') || 'the brokers'
      const remark = `${NOT_READY}: it has just started, and waits for ${awaited} to register, for ${config.values.waitSecondsForService} s at most`
      return response(ResponseCode.SYSTEM_ERROR, remark)
    }
    const body = routeOf(context, topic, {
      leadersOnly,
      needsAddresses: canRepeat || abilitiesOf(request).ignoresOrderConf,
      orderTopicConf: config.values.orderMessageEnable
        ? context.kv.get(ORDER_TOPIC_CONFIG, topic)
        : null,
      isReadOnly: brokerName => isReadOnly(groupRecord(context, brokerName)?.state),
      supportActingMaster: config.values.supportActingMaster
    })
    const fields = canRepeat ? { canRepeat, hasStaleReports: hasStaleReports(context, topic) } : {}
    if (body !== null)
      return responseTo(
        RequestCode.GET_ROUTEINFO_BY_TOPIC,
        { ...fields, ...internal(request, body.brokerDatas) },
        body
      )
    return response(ResponseCode.TOPIC_NOT_EXIST, `${NO_ROUTE}${topic}${NO_ROUTE_HINT}`)
  }

  return {
    GET_ROUTEINFO_BY_TOPIC(request) {
      const { topic } = request.header
      if (!context.ready()) return response(ResponseCode.SYSTEM_ERROR, NOT_READY)
      if (warmUp.isReadyFor(topic)) return route(request)
      return warmUp.hold(topic).then(() => route(request))
    },

    GET_BROKER_MEMBER_GROUP(request) {
      const { brokerName, clusterName: cluster } = request.header
      const members = [...(table.groups.get(brokerName)?.members.values() ?? [])]
      const brokerAddrs = new Map(members.map(({ brokerId, brokerAddr }) => [brokerId, brokerAddr]))
      const brokerMemberGroup = { cluster, brokerName, brokerAddrs }
      return responseTo(request, {}, { brokerMemberGroup })
    },

    DELETE_TOPIC_IN_NAMESRV(request) {
      const { topic, clusterName = null, brokerName } = request.header
      if (brokerName !== undefined) table.deleteQueues(topic, brokerName)
      else table.deleteTopic(topic, clusterName === '' ? null : clusterName)
      log.info('Topic deleted', { topic, clusterName })
      return response(ResponseCode.SUCCESS)
    },

    REGISTER_TOPIC_IN_NAMESRV(request) {
      const { topic } = request.header
      if (request.body === null) return response(ResponseCode.SUCCESS)
      if (topic.length > TOPIC_CHARACTERS_MAX) {
        const remark = `the topic's name has ${topic.length} characters, limit ${TOPIC_CHARACTERS_MAX}`
        return response(ResponseCode.SYSTEM_ERROR, remark)
      }
      const { queueDatas } = request.decodeBody()
      if (queueDatas.length === 0) return response(ResponseCode.SUCCESS)
      const { otherQueues: others, repeats } = request.header
      const offers = queueDatas.map(queues => ({ ...queues, others, repeats }))
      const added = table.addTopic(topic, offers, request.header.topicChanges)
      log.info(added ? 'topic registered' : 'topic rejected: unknown broker, or too many topics', {
        topic
      })
      return response(ResponseCode.SUCCESS)
    },

    async WIPE_WRITE_PERM_OF_BROKER({ code, header }) {
      const count = changePermissions(
        header.brokerName,
        'wipeTopicCount',
        perm => perm & ~TopicPerm.write
      )
      await setGroupState(context, header.brokerName, 'read-only')
      return responseTo(code, { wipeTopicCount: count })
    },

    async ADD_WRITE_PERM_OF_BROKER({ code, header }) {
      const count = changePermissions(header.brokerName, 'addTopicCount', () => ALL_PERMISSIONS)
      await setGroupState(context, header.brokerName, 'active')
      return responseTo(code, { addTopicCount: count })
    },

    GET_BROKER_CLUSTER_INFO: request => {
      const awaitedGroups = warmUp.awaitedGroups()
      const extension = awaitedGroups.size > 0 && { awaitedGroups }
      const info = clusterInfo(table)
      const fields = internal(request, info.brokerAddrTable.values())
      return responseTo(request, fields, { ...info, ...extension })
    },
    GET_ALL_TOPIC_LIST_FROM_NAMESERVER: () =>
      list(config.values.enableAllTopicList, () => ({ topicList: [...table.topics.keys()] })),
    GET_TOPICS_BY_CLUSTER: ({ header }) =>
      list(listsEnabled(), () => topicsOfCluster(table, header.cluster)),
    GET_SYSTEM_TOPIC_LIST_FROM_NS: () => list(true, () => systemTopics(table)),
    GET_UNIT_TOPIC_LIST: () => list(listsEnabled(), () => flaggedTopics(table, TopicSysFlag.unit)),
    GET_HAS_UNIT_SUB_TOPIC_LIST: () =>
      list(listsEnabled(), () => flaggedTopics(table, TopicSysFlag.unitSub)),
    GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST: () =>
      list(listsEnabled(), () => flaggedTopics(table, TopicSysFlag.unitSub, TopicSysFlag.unit))
  }
}
