import {
  anyAddress,
  averageAllocation,
  compareQueues,
  type MessageQueue,
  subscribeQueues,
  type TopicRoute
} from '../../client/index.ts'
import {
  isGroupTopic,
  type QueueTable,
  ResponseCode,
  type TopicOffset
} from '../../protocol/index.ts'
import { command } from '../cli/command.ts'
import { CommandError, nullOn, UsageError } from '../cli/errors.ts'
import { flag, nameList, ROUTE, required } from '../cli/options.ts'
import { fromEach, unlessSilent, type WithAdmin } from '../cli/reach.ts'
import { table, timeOr, timeWithMillis } from '../text/format.ts'
import { javaQueueOrder } from '../text/javaOrder.ts'
import { type RouteValue, routeText, routeValue } from '../text/routeText.ts'
import { timeOrNull } from '../text/values.ts'
import { logicalStats } from './logicalRows.ts'
import { STORAGE, storageRows, storageText } from './retentionCommands.ts'
import { configsOf } from './staticTopicCommands.ts'

const TOPIC = { topic: required('t', 'topic name') }

const ROUTES = table(
  '%-45s %-32s %-50s %-10s %-11s %-5s%n',
  '#ClusterName|#BrokerName|#BrokerAddrs|#ReadQueue|#WriteQueue|#Perm'
)
const OFFSETS = table(
  '%-32<32s  %-4s  %-20s  %-20s    %s%n',
  '#Broker Name|#QID|#Min Offset|#Max Offset|#Last Updated'
)
const TOPICS = table(
  '%-20s  %-48s  %-48s%n',
  '#Cluster Name|#Topic|#Consumer Group',
  '%-20<20s  %-64<48s  %-64<48s%n'
)

export const topicRoute = command({
  name: 'topicRoute',
  description: 'Show the route of a topic',
  example: '-t Orders',
  options: { ...TOPIC, list: flag('l', 'Use list format to print data') },
  async *run({ admin }, { topic }) {
    yield routeValue(await admin.nameServers.route(topic))
  },
  text: (route, { list }) => (list ? routeListText(route) : `${routeText(route)}\n`)
})

function routeListText({ brokerDatas, queueDatas }: RouteValue): string {
  const rows = ROUTES.of(queueDatas, ({ brokerName, readQueueNums, writeQueueNums, perm }) => {
    const { cluster = '', brokerAddrs = [] } =
      brokerDatas.find(each => each.brokerName === brokerName) ?? {}
    const addresses = [...brokerAddrs].map(([id, address]) => `${id}=${address}`)
    return [cluster, brokerName, `{${addresses.join(', ')}}`, readQueueNums, writeQueueNums, perm]
  })
  const read = queueDatas.reduce((total, data) => total + data.readQueueNums, 0)
  const write = queueDatas.reduce((total, data) => total + data.writeQueueNums, 0)
  return `${rows}${'-'.repeat(158)}\n${ROUTES.row('Total:', queueDatas.length, '', read, write, '')}`
}

export const topicStatus = command({
  name: 'topicStatus',
  description: "Show the offsets of a topic's queues",
  example: '-t Orders',
  options: { ...TOPIC, ...ROUTE },
  routedBy: ({ topic, cluster }) => cluster ?? topic,
  async *run(context, { topic, cluster }) {
    const rows: QueueTable<TopicOffset> = []
    await fromEach(context, await context.admin.topicBrokers(cluster ?? topic), async address =>
      rows.push(...(await context.admin.topics.stats(address, topic)).offsetTable)
    )
    if (rows.length === 0) throw new CommandError(`no broker has offsets of the topic ${topic}`)
    if ((await routeOrNull(context, topic))?.logical)
      rows.push(...logicalStats(topic, await configsOf(context, topic), rows))
    for (const [{ brokerName, queueId }, offset] of rows.sort(([a], [b]) => compareQueues(a, b))) {
      const lastUpdated = timeOrNull(offset.lastUpdateTimestamp)
      const { minOffset, maxOffset } = offset
      yield { brokerName, queueId, minOffset, maxOffset, lastUpdated }
    }
  },
  head: OFFSETS.head,
  text: ({ brokerName, queueId, minOffset, maxOffset, lastUpdated }) =>
    OFFSETS.row(brokerName, queueId, minOffset, maxOffset, timeOr(lastUpdated, '', timeWithMillis))
})

export const topicClusterList = command({
  name: 'topicClusterList',
  description: 'Show the clusters that hold a topic',
  example: '-t Orders',
  options: TOPIC,
  async *run({ admin }, { topic }) {
    yield* clustersOf(await admin.route(topic))
  },
  text: cluster => `${cluster}\n`
})

export const topicList = command({
  name: 'topicList',
  description: 'Show all topics',
  example: '-n 127.0.0.1:9876',
  options: {
    clusterModel: flag('c', 'with the cluster and the consumer groups of each topic'),
    storage: flag('s', 'with the size, owed bytes, oldest message and retention of each topic')
  },
  routedBy: () => null,
  async *run(context, { clusterModel, storage }) {
    if (storage && clusterModel) throw new UsageError('use either -c or -s')
    if (storage) return yield* storageRows(context)
    const topics = await context.admin.nameServers.topics()
    if (!clusterModel) return yield* topics
    for (const topic of topics) {
      const route = isGroupTopic(topic) ? null : await routeOrNull(context, topic)
      // The topic may have been deleted after the list was fetched.
      if (route === null) continue
      yield* unlessSilent(context, topic, async function* () {
        const groups = await consumerGroupsOf(context, route)
        for (const clusterName of clustersOf(route))
          for (const consumerGroup of groups.length === 0 ? [null] : groups)
            yield { clusterName, topic, consumerGroup }
      })
    }
  },
  head({ clusterModel, storage }) {
    if (storage) return STORAGE.head()
    return clusterModel ? TOPICS.head() : ''
  },
  text(row) {
    if (typeof row === 'string') return `${row}\n`
    return 'bytes' in row
      ? storageText(row)
      : TOPICS.row(row.clusterName, row.topic, row.consumerGroup)
  }
})

/** Returns the groups that any broker of the topic knows, each once. */
export async function consumerGroupsOf(
  context: WithAdmin,
  route: TopicRoute
): Promise<readonly string[]> {
  const addresses = route.brokers.flatMap(broker => anyAddress(broker) ?? [])
  const groups = await fromEach(context, addresses, address =>
    context.admin.topics.consumerGroups(address, route.topic)
  )
  return [...new Set(groups.flat())]
}

export function routeOrNull({ admin }: WithAdmin, name: string): Promise<TopicRoute | null> {
  return admin.route(name).catch(nullOn(ResponseCode.TOPIC_NOT_EXIST))
}

export const allocateMQ = command({
  name: 'allocateMQ',
  description: 'Compute how consumers would share a topic',
  example: '-t Orders -i 10.0.0.21,10.0.0.22',
  options: { ...TOPIC, ipList: required('i', 'the consumers, separated by commas', nameList) },
  async *run({ admin }, { topic, ipList }) {
    const queues = javaQueueOrder(subscribeQueues(await admin.route(topic)), queue => queue)
    const result: Record<string, readonly MessageQueue[]> = {}
    // Assigns queues as consumers do, in the iteration order of RocketMQ's set, which this command
    // prints.
    for (const client of ipList)
      result[client] = averageAllocation
        .allocate(client, queues, ipList)
        .map(({ brokerName, queueId, topic }) => ({ brokerName, queueId, topic }))
    yield { result }
  },
  isTextCode: true,
  text: result => `${JSON.stringify(result)}\n`
})

function clustersOf(route: TopicRoute): readonly string[] {
  return [...new Set(route.brokers.map(broker => broker.cluster))]
}
