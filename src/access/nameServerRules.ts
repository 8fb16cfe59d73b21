import { RequestCode } from '../protocol/index.ts'
import {
  anyAccount,
  clusterGet,
  LIST,
  operators,
  type Rule,
  type Rules,
  servers,
  unrestricted
} from './rules.ts'

/** Codes that only read routes and names, which clients request before they know a broker. */
const ROUTE_CODES: readonly number[] = [
  RequestCode.GET_ROUTEINFO_BY_TOPIC,
  RequestCode.GET_BROKER_CLUSTER_INFO,
  RequestCode.GET_BROKER_MEMBER_GROUP,
  RequestCode.GET_KV_CONFIG,
  RequestCode.GET_KVLIST_BY_NAMESPACE,
  RequestCode.GET_ALL_TOPIC_LIST_FROM_NAMESERVER,
  RequestCode.GET_TOPICS_BY_CLUSTER,
  RequestCode.GET_SYSTEM_TOPIC_LIST_FROM_NS,
  RequestCode.GET_UNIT_TOPIC_LIST,
  RequestCode.GET_HAS_UNIT_SUB_TOPIC_LIST,
  RequestCode.GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST
]

/** Permissions required for name server requests. Without accounts none are checked. */
export const nameServerRules: Rules = new Map<number, Rule>([
  ...ROUTE_CODES.map((code): [number, Rule] => [code, unrestricted]),
  [RequestCode.REGISTER_BROKER, { ...operators, audit: 'once' }],
  [RequestCode.UNREGISTER_BROKER, operators],
  [RequestCode.BROKER_HEARTBEAT, servers],
  [RequestCode.QUERY_DATA_VERSION, servers],
  [RequestCode.WIPE_WRITE_PERM_OF_BROKER, operators],
  [RequestCode.ADD_WRITE_PERM_OF_BROKER, operators],
  [RequestCode.DELETE_TOPIC_IN_NAMESRV, operators],
  [RequestCode.REGISTER_TOPIC_IN_NAMESRV, operators],
  [RequestCode.PUT_KV_CONFIG, operators],
  [RequestCode.DELETE_KV_CONFIG, operators],
  [RequestCode.UPDATE_NAMESRV_CONFIG, operators],
  [RequestCode.GET_NAMESRV_CONFIG, clusterGet]
])

/**
 * Permissions that a proxy's remoting port checks before it passes a request on to a name server.
 * All other requests go to brokers, which check them.
 */
export const proxyRules: Rules = new Map<number, Rule>([
  [RequestCode.GET_ROUTEINFO_BY_TOPIC, { actions: ['Pub', 'Sub', 'Get'], topic: 'topic' }],
  [RequestCode.GET_BROKER_CLUSTER_INFO, anyAccount],
  [RequestCode.GET_KV_CONFIG, anyAccount],
  [RequestCode.GET_KVLIST_BY_NAMESPACE, anyAccount],
  [RequestCode.GET_ALL_TOPIC_LIST_FROM_NAMESERVER, { actions: LIST, all: 'Topic' }],
  [RequestCode.GET_TOPICS_BY_CLUSTER, { actions: LIST, all: 'Topic' }]
])
