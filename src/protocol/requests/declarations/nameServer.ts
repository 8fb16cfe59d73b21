/** Requests to name servers. Clients read routes and names before they know a broker. */
import * as bodies from '../../bodies/index.ts'
import { ConfigBody, SettingsBody } from '../../config/configText.ts'
import type { RemotingCommand } from '../../frames/command.ts'
import { define } from '../define.ts'
import { flag, int, long, optInt, optLong, optText, text } from '../fields.ts'
import {
  anyAccount,
  clusterGet,
  DELETE,
  LIST,
  operators,
  type Rule,
  servers,
  unrestricted
} from '../permission.ts'

const read = ['nameServer', 'reads'] as const
const change = ['nameServer', 'changes'] as const
const ofBrokers = [...change, 'needsFileAccount'] as const
const broker = { brokerName: text, brokerAddr: text, clusterName: text, brokerId: long }
const entry = { namespace: text, key: text }
const topics = { responseBody: bodies.TopicList, permission: unrestricted }
const allTopics = { ...topics, atProxy: { actions: LIST, all: 'Topic' } } as const
const forClients = { permission: unrestricted, atProxy: anyAccount }
const ofBroker = { fields: { brokerName: text }, permission: operators }
const orderedTopic: Rule = { actions: ['Create', 'Update', 'Delete'], topic: 'key' }
const changesEntry = {
  ...operators,
  text: 'or, in ORDER_TOPIC_CONFIG, `Create`, `Update` or `Delete` on the topic',
  forTeams: ({ extFields }: RemotingCommand) =>
    extFields?.['namespace'] === bodies.ORDER_TOPIC_CONFIG ? orderedTopic : undefined
} as const

export const nameServerRequests = {
  /**
   * `leadersOnly` is an extension: id 0 is never another address than the leader's. While a group
   * stays in the route without one, `orderTopicConf` lists the queues instead. So is `canRepeat`,
   * which a name server that supports `ROUTE_REPEATS` returns. With it, `queueDatas` has every
   * write queue, also those of an ordered topic's missing groups.
   * `hasStaleReports` is set while some `OTHER_QUEUES` may be outdated. `internalAddrs` has
   * `advertised internal;…` for our own programs.
   */
  GET_ROUTEINFO_BY_TOPIC: define(105, [...read, 'routes'], {
    fields: { topic: text, acceptStandardJsonOnly: flag, leadersOnly: flag, canRepeat: flag },
    response: { canRepeat: flag, hasStaleReports: flag, internalAddrs: optText },
    responseBody: bodies.TopicRouteData,
    permission: unrestricted,
    atProxy: { actions: ['Pub', 'Sub', 'Get'], topic: 'topic' }
  }),
  GET_BROKER_CLUSTER_INFO: define(106, [...read, 'routes'], {
    ...forClients,
    response: { internalAddrs: optText },
    responseBody: bodies.ClusterInfo
  }),
  GET_BROKER_MEMBER_GROUP: define(901, read, {
    fields: { brokerName: text, clusterName: text },
    responseBody: bodies.GetBrokerMemberGroupResponseBody,
    permission: unrestricted
  }),
  GET_ALL_TOPIC_LIST_FROM_NAMESERVER: define(206, read, allTopics),
  GET_TOPICS_BY_CLUSTER: define(224, read, { ...allTopics, fields: { cluster: text } }),
  GET_SYSTEM_TOPIC_LIST_FROM_NS: define(304, read, topics),
  GET_UNIT_TOPIC_LIST: define(311, read, topics),
  GET_HAS_UNIT_SUB_TOPIC_LIST: define(312, read, topics),
  GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST: define(313, read, topics),
  GET_KV_CONFIG: define(101, read, { ...forClients, fields: entry, response: { value: optText } }),
  GET_KVLIST_BY_NAMESPACE: define(219, read, {
    ...forClients,
    fields: { namespace: text },
    responseBody: bodies.KVTable
  }),
  /** The keys of the response are the namespaces. A leader copies them to a new name server. */
  LIST_KV_NAMESPACES: define(710_085, [...read, 'needsFileAccount'], {
    responseBody: bodies.KVTable,
    permission: servers
  }),
  /**
   * `ifAbsent` is an extension: an existing entry stays. A name server sends it without fields to
   * leaders when a group changes, comes or goes.
   */
  PUT_KV_CONFIG: define(100, change, {
    fields: { namespace: optText, key: optText, value: text, ifAbsent: flag },
    permission: changesEntry
  }),
  DELETE_KV_CONFIG: define(102, change, { fields: entry, permission: changesEntry }),
  /**
   * The fields from `logId` on are extensions, as are the response's fields from
   * `otherLog` on. A name server sends it without fields to make a broker register again.
   * `relayed`: a follower sends it for its leader. `topicChanges`: the version of the leader's
   * topics; -1 in a response if the leader's registration is overdue. `leaderless`: the follower
   * has no leader, and withdraws the one that it registered. `slave`: no election follows the loss
   * of its master. `peers`: the groups that a restarted name server should wait for, joined by `;`.
   * `tableId` names a table that the name server has cached, and replaces the same body next time.
   * `quorum`: the number of members that an election needs.
   */
  REGISTER_BROKER: define(103, ofBrokers, {
    fields: {
      ...{
        ...broker,
        haServerAddr: optText,
        internalAddr: optText,
        compressed: flag,
        bodyCrc32: optInt
      },
      ...{ heartbeatTimeoutMillis: optLong, enableActingMaster: flag, __ZONE_NAME: optText },
      ...{ logId: optText, empty: optText, leaderAddress: optText },
      ...{ relayed: flag, leaderless: flag, topicChanges: optLong, uptimeMs: optLong },
      ...{ slave: flag, peers: optText, tableId: optText, quorum: optInt }
    },
    response: {
      ...{ haServerAddr: optText, masterAddr: optText, tableId: optText },
      ...{ otherLog: optText, nameHeldBy: optText, nameTakenFrom: optText, topicChanges: optLong }
    },
    permission: { ...operators, audit: 'once' }
  }),
  UNREGISTER_BROKER: define(104, ofBrokers, { fields: broker, permission: operators }),
  BROKER_HEARTBEAT: define(904, ofBrokers, { fields: broker, permission: servers }),
  QUERY_DATA_VERSION: define(322, ofBrokers, {
    fields: broker,
    body: bodies.DataVersion,
    response: { changed: flag },
    responseBody: bodies.DataVersion,
    permission: servers
  }),
  WIPE_WRITE_PERM_OF_BROKER: define(205, change, {
    ...ofBroker,
    response: { wipeTopicCount: int }
  }),
  ADD_WRITE_PERM_OF_BROKER: define(327, change, { ...ofBroker, response: { addTopicCount: int } }),
  /** `brokerName` is an extension: only the queues of that group are deleted. */
  DELETE_TOPIC_IN_NAMESRV: define(216, change, {
    fields: { topic: text, clusterName: optText, brokerName: optText },
    permission: {
      ...operators,
      text: 'or `Delete` on the topic',
      forTeams: () => ({ actions: DELETE, topic: 'topic' })
    }
  }),
  REGISTER_TOPIC_IN_NAMESRV: define(217, ofBrokers, {
    fields: { topic: text, topicChanges: optLong, otherQueues: optText, repeats: optText },
    body: bodies.TopicRouteData,
    permission: operators
  }),
  UPDATE_NAMESRV_CONFIG: define(318, [...change, 'auditsBody'], {
    body: SettingsBody,
    permission: operators
  }),
  /** Returns digests of the passwords that are valid for an account, separated by commas. */
  GET_PASSWORD_DIGESTS: define(710_084, [...read, 'needsFileAccount'], {
    fields: { username: text },
    response: { digests: optText },
    permission: servers
  }),
  GET_NAMESRV_CONFIG: define(319, read, { responseBody: ConfigBody, permission: clusterGet })
}
