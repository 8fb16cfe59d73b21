import {
  anyAddress,
  averageAllocation,
  compareQueues,
  isRejection,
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
import {
  type Command,
  type CommandContext,
  CommandError,
  flag,
  ROUTE,
  required,
  type WithAdmin
} from '../cli/command.ts'
import { timeWithMillis } from '../text/format.ts'
import { javaQueueOrder } from '../text/javaOrder.ts'
import { routeText } from '../text/routeText.ts'
import { logicalStats } from './logicalRows.ts'
import { configsOf } from './staticTopicCommands.ts'

const topic = required('t', 'topic', 'topic name')

const ROUTE_LINE = '%-45s %-32s %-50s %-10s %-11s %-5s%n'

export const topicRoute: Command = {
  name: 'topicRoute',
  description: 'Show the route of a topic',
  options: [topic, flag('l', 'list', 'Use list format to print data')],
  async run(context) {
    const route = await context.admin.nameServers.route(context.args.required('t'))
    if (!context.args.has('l')) {
      context.write(`${routeText(route)}\n`)
      return
    }
    printRouteList(context, route)
  }
}

function printRouteList(context: CommandContext, route: TopicRoute): void {
  const line = (...cells: (string | number)[]): void => context.print(ROUTE_LINE, ...cells)
  line('#ClusterName', '#BrokerName', '#BrokerAddrs', '#ReadQueue', '#WriteQueue', '#Perm')
  for (const data of route.queues) {
    const broker = route.brokers.find(each => each.brokerName === data.brokerName)
    const addresses = [...(broker?.addresses ?? [])].map(([id, address]) => `${id}=${address}`)
    line(
      broker?.cluster ?? '',
      data.brokerName,
      `{${addresses.join(', ')}}`,
      data.readQueueNums,
      data.writeQueueNums,
      data.perm
    )
  }
  context.write(`${'-'.repeat(158)}\n`)
  const sum = (of: (data: TopicRoute['queues'][number]) => number): number =>
    route.queues.reduce((total, data) => total + of(data), 0)
  const read = sum(data => data.readQueueNums)
  const write = sum(data => data.writeQueueNums)
  line('Total:', route.queues.length, '', read, write, '')
}

export const topicStatus: Command = {
  name: 'topicStatus',
  description: "Show the offsets of a topic's queues",
  options: [topic, ROUTE],
  async run(context) {
    const { admin, args } = context
    const name = args.required('t')
    const table: QueueTable<TopicOffset> = []
    for (const address of await admin.topicBrokers(args.get('c') ?? name)) {
      table.push(...(await admin.topics.stats(address, name)).offsetTable)
    }
    if (table.length === 0) throw new CommandError(`no broker has offsets of the topic ${name}`)
    if ((await routeOrNull(context, name))?.logical)
      table.push(...logicalStats(name, await configsOf(context, name), table))
    const line = '%-32<32s  %-4s  %-20s  %-20s    %s%n'
    context.print(line, '#Broker Name', '#QID', '#Min Offset', '#Max Offset', '#Last Updated')
    for (const [queue, offset] of table.sort(([a], [b]) => compareQueues(a, b))) {
      const updated = offset.lastUpdateTimestamp
      context.print(
        line,
        queue.brokerName,
        queue.queueId,
        offset.minOffset,
        offset.maxOffset,
        updated > 0 ? timeWithMillis(updated) : ''
      )
    }
  }
}

export const topicClusterList: Command = {
  name: 'topicClusterList',
  description: 'Show the clusters that hold a topic',
  options: [topic],
  async run(context) {
    for (const cluster of clustersOf(await context.admin.route(context.args.required('t')))) {
      context.print('%s%n', cluster)
    }
  }
}

export const topicList: Command = {
  name: 'topicList',
  description: 'Show all topics',
  options: [flag('c', 'clusterModel', 'with the cluster and the consumer groups of each topic')],
  async run(context) {
    const topics = await context.admin.nameServers.topics()
    if (!context.args.has('c')) {
      for (const name of topics) context.print('%s%n', name)
      return
    }
    context.head('%-20s  %-48s  %-48s%n', '#Cluster Name', '#Topic', '#Consumer Group')
    for (const name of topics) {
      if (isGroupTopic(name)) continue
      await printTopicOfClusters(context, name)
    }
  }
}

async function printTopicOfClusters(context: CommandContext, name: string): Promise<void> {
  const route = await routeOrNull(context, name)
  // The topic was deleted after the list was fetched.
  if (route === null) return
  const groups = await consumerGroupsOf(context, route)
  for (const cluster of clustersOf(route)) {
    for (const group of groups.length === 0 ? [''] : groups) {
      context.print('%-20<20s  %-64<48s  %-64<48s%n', cluster, name, group)
    }
  }
}

/** Returns the groups that any broker of the topic knows, each once. */
export async function consumerGroupsOf(
  context: WithAdmin,
  route: TopicRoute
): Promise<readonly string[]> {
  const groups = new Set<string>()
  for (const broker of route.brokers) {
    const address = anyAddress(broker)
    if (address === null) continue
    for (const group of await context.admin.topics.consumerGroups(address, route.topic)) {
      groups.add(group)
    }
  }
  return [...groups]
}

export async function routeOrNull(context: WithAdmin, name: string): Promise<TopicRoute | null> {
  try {
    return await context.admin.route(name)
  } catch (error) {
    if (isRejection(error, ResponseCode.TOPIC_NOT_EXIST)) return null
    throw error
  }
}

export const allocateMQ: Command = {
  name: 'allocateMQ',
  description: 'Compute how consumers would share a topic',
  options: [topic, required('i', 'ipList', 'the consumers, separated by commas')],
  async run(context) {
    const route = await context.admin.route(context.args.required('t'))
    const clients = context.args
      .required('i')
      .split(',')
      .map(ip => ip.trim())
      .filter(ip => ip !== '')
    const queues = javaQueueOrder(subscribeQueues(route), queue => queue)
    const result: Record<string, readonly MessageQueue[]> = {}
    for (const client of clients) result[client] = assignedQueues(queues, clients, client)
    context.print('%s%n', JSON.stringify({ result }))
  }
}

/**
 * Assigns queues as consumers do, in the iteration order of RocketMQ's set, which this command
 * prints.
 */
function assignedQueues(
  queues: readonly MessageQueue[],
  clients: readonly string[],
  client: string
): readonly MessageQueue[] {
  return averageAllocation.allocate(client, queues, clients).map(queue => ({
    brokerName: queue.brokerName,
    queueId: queue.queueId,
    topic: queue.topic
  }))
}

function clustersOf(route: TopicRoute): readonly string[] {
  return [...new Set(route.brokers.map(broker => broker.cluster))]
}
