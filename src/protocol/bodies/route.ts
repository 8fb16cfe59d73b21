import { bean } from '../json/bean.ts'
import {
  boolean,
  integer,
  integerMapOf,
  list,
  mapOf,
  type Of,
  optional,
  text
} from '../json/schema.ts'
import { TopicQueueMappingInfo } from './topics.ts'

/** Queues of a topic on one broker group. */
export const QueueData = bean('QueueData', {
  brokerName: text(),
  perm: integer(),
  readQueueNums: integer(),
  topicSysFlag: integer(),
  writeQueueNums: integer()
})
export type QueueData = Of<typeof QueueData>

/**
 * An attribute in registrations only: the queues of an ordered topic at the other broker groups,
 * which stay in its route while those are down.
 */
export const OTHER_QUEUES = 'ledgermq.otherQueues'

/**
 * An attribute in registrations only: `count`, or `count brokerName`. The group has taken over the
 * keys of drained groups, and routes list its write queues `count` times, so that all keys keep
 * their positions. The named group has no write queues in them.
 */
export const ROUTE_REPEATS = 'ledgermq.repeats'
/** `ROUTE_REPEATS` of a group that has handed its keys over. */
export const NO_REPEATS = '0'

/** Parses the value of `ROUTE_REPEATS`. An invalid one counts as absent. */
export function parseRepeats(text = ''): { count: number; replaces: string | undefined } {
  const [, count = 1, replaces] = /^(\d{1,3})(?: (.+))?$/.exec(text) ?? []
  return { count: Number(count), replaces }
}

type RepeatedQueues = QueueData & { readonly repeats?: string | undefined }

/** Returns the value of `OTHER_QUEUES`. */
export function otherQueuesText(all: readonly Omit<RepeatedQueues, 'topicSysFlag'>[]): string {
  return all
    .map(
      q =>
        `${q.brokerName}:${q.readQueueNums}:${q.writeQueueNums}:${q.perm}${q.repeats ? `*${q.repeats}` : ''}`
    )
    .join(';')
}

/** Far more broker groups than a cluster has. */
const OTHER_GROUPS_MAX = 4_096

/** Parses the value of `OTHER_QUEUES`, and skips its invalid parts. */
export function parseOtherQueues(text: string): RepeatedQueues[] {
  return text.split(';', OTHER_GROUPS_MAX).flatMap(part => {
    const [, brokerName, read, write, perm, repeats] =
      /^(.{1,255}):(\d{1,5}):(\d{1,5}):(\d)(?:\*(.+))?$/.exec(part) ?? []
    if (brokerName === undefined) return []
    const counts = { readQueueNums: Number(read), writeQueueNums: Number(write) }
    return [{ brokerName, ...counts, perm: Number(perm), topicSysFlag: 0, repeats }]
  })
}

/** Addresses of one broker group by broker id; id 0 accepts writes. */
export const BrokerData = bean('BrokerData', {
  brokerAddrs: integerMapOf(text(), 'quoted'),
  brokerName: text(),
  cluster: text(),
  enableActingMaster: boolean(),
  zoneName: optional(text())
})
export type BrokerData = Of<typeof BrokerData>

/** Response to GET_ROUTEINFO_BY_TOPIC (105). Broker ids are quoted, which all clients read. */
export const TopicRouteData = bean('TopicRouteData', {
  brokerDatas: list(BrokerData),
  filterServerTable: mapOf(list(text())),
  orderTopicConf: optional(text()),
  queueDatas: list(QueueData),
  topicQueueMappingByBroker: optional(mapOf(TopicQueueMappingInfo))
})
export type TopicRouteData = Of<typeof TopicRouteData>

export const ClusterInfo = bean('ClusterInfo', {
  brokerAddrTable: mapOf(BrokerData),
  clusterAddrTable: mapOf(list(text())),
  /** An extension: the cluster of each group for which a restarted name server still waits. */
  awaitedGroups: optional(mapOf(text()))
})
export type ClusterInfo = Of<typeof ClusterInfo>

export const BrokerMemberGroup = bean('BrokerMemberGroup', {
  brokerAddrs: integerMapOf(text(), 'bare'),
  brokerName: text(),
  cluster: text()
})
export const GetBrokerMemberGroupResponseBody = bean('GetBrokerMemberGroupResponseBody', {
  brokerMemberGroup: BrokerMemberGroup
})
