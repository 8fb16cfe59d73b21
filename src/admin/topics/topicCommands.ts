import {
  groupsIn,
  isMissing,
  isRejection,
  leaderAddress,
  orderedGroups
} from '../../client/index.ts'
import { RequestCode, ResponseCode, TopicConfig, TopicSysFlag } from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError, nullOn, UsageError } from '../cli/errors.ts'
import {
  booleanOr,
  integer,
  integerOr,
  required,
  TARGET,
  type Target,
  value
} from '../cli/options.ts'
import { atEach, fromEach } from '../cli/reach.ts'
import { deleteEntry } from '../cluster/kvEntries.ts'
import { permText } from '../text/format.ts'

/** Name server namespace with the table of ordered topics. */
export const ORDER_NAMESPACE = 'ORDER_TOPIC_CONFIG'

const TOPIC = { topic: required('t', 'name of the topic') }

/** Formats a topic's settings as RocketMQ 4.9 does, and its attributes, if any, as 5.x does. */
export function topicConfigText(config: TopicConfig): string {
  const pairs = Array.from(config.attributes, ([name, setting]) => `${name}=${setting}`)
  const attributes = pairs.length === 0 ? '' : `, attributes={${pairs.join(', ')}}`
  return (
    `TopicConfig [topicName=${config.topicName}, readQueueNums=${config.readQueueNums}, ` +
    `writeQueueNums=${config.writeQueueNums}, perm=${permText(config.perm)}, topicFilterType=${config.topicFilterType}, ` +
    `topicSysFlag=${config.topicSysFlag}, order=${config.order}${attributes}]`
  )
}

export const updateTopic = command({
  name: 'updateTopic',
  description: 'Create a topic or change it; omitted options return to their defaults',
  example: '-c RaftCluster -t Orders -r 8 -w 8',
  options: {
    ...TARGET,
    ...TOPIC,
    readQueueNums: integerOr('r', 'number of queues to read', 8),
    writeQueueNums: integerOr('w', 'number of queues to write', 8),
    perm: integerOr('p', 'permission: 2 write, 4 read, 6 both', 6),
    order: booleanOr('o', 'ordered topic, true or false', false),
    unit: booleanOr('u', 'unit topic, true or false', false),
    hasUnitSub: booleanOr('s', 'has unit subscriptions, true or false', false),
    attributes: value('a', 'attributes, e.g. +key=value,+key2=value2,-key3')
  },
  async *run(context, options) {
    const { topic: topicName, readQueueNums, writeQueueNums, perm, order } = options
    const config = TopicConfig.of({
      ...{ topicName, readQueueNums, writeQueueNums, perm, order },
      topicSysFlag:
        (options.unit ? TopicSysFlag.unit : 0) | (options.hasUnitSub ? TopicSysFlag.unitSub : 0),
      attributes: parseAttributes(options.attributes)
    })
    const skipped: string[] = []
    yield* atEach(context, context.targets(options), async function* (brokerAddr) {
      try {
        const { remark } = await context.admin.topics.put(brokerAddr, config)
        if (remark) context.warn(`${brokerAddr}: ${remark}`)
        yield { type: 'topic' as const, brokerAddr, ...config }
      } catch (error) {
        // The fixed list of `-o` would name the skipped group.
        const maySkip = options.brokerAddr === null && !order
        if (!maySkip || !isRejection(error, ResponseCode.TOPIC_NOT_EXIST)) throw error
        skipped.push(brokerAddr)
      }
    })
    for (const brokerAddr of skipped) yield { type: 'skipped' as const, brokerAddr }
    if (order)
      yield {
        type: 'orderConf' as const,
        orderConf: await storeOrderConf(context, options, config)
      }
  },
  text(result, { brokerAddr }) {
    if (result.type === 'topic') return `create topic to ${result.brokerAddr} success.\n`
    if (result.type === 'skipped')
      return `topic is not created at ${result.brokerAddr}: more queues would break its order.\n`
    return `set ${brokerAddr === null ? 'cluster' : 'broker'} orderConf. isOrder=true, orderConf=[${result.orderConf}]`
  },
  foot: (_, first) => (first?.type === 'topic' ? topicConfigText(first) : '')
})

/** Parses attributes like RocketMQ's `AttributeParser`: names keep their sign. */
export function parseAttributes(text: string | null): Map<string, string> {
  const attributes = new Map<string, string>()
  for (const part of (text ?? '').split(',').filter(each => each.trim() !== '')) {
    const [name = '', setting = ''] = part.trim().split('=', 2)
    if (!/^[+-]./.test(name) || name.startsWith('-') !== (setting === '')) {
      throw new CommandError(`the attribute "${part}" is neither +name=value nor -name`)
    }
    attributes.set(name, setting)
  }
  return attributes
}

/**
 * Also stores an ordered topic's queues on the name servers, so that they stay the same when
 * brokers go offline.
 */
async function storeOrderConf(
  { admin }: CommandContext,
  { brokerAddr: broker, clusterName }: Target,
  config: TopicConfig
): Promise<string> {
  // The list includes missing groups, or the keys of all groups would move.
  const membership = await admin.nameServers.membership()
  const { brokers } = membership
  const names =
    broker === null
      ? groupsIn(membership, clusterName).map(data => data.brokerName)
      : [...brokers.values()]
          .filter(data => [...data.addresses.values()].includes(broker))
          .map(data => data.brokerName)

  const before =
    broker === null ? null : await admin.nameServers.kv(ORDER_NAMESPACE, config.topicName)
  // After a drain, a group may be listed more than once.
  const listed = orderedGroups(before ?? '')
  for (const brokerName of names)
    if (listed.every(each => each.brokerName !== brokerName)) listed.push({ brokerName, count: 0 })
  const conf = listed
    .map(
      ({ brokerName: name, count }) =>
        `${name}:${names.includes(name) ? config.writeQueueNums : count}`
    )
    .join(';')
  await admin.nameServers.putKv(ORDER_NAMESPACE, config.topicName, conf)
  return conf
}

export const deleteTopic = command({
  name: 'deleteTopic',
  description: 'Delete a topic from the brokers of a cluster and from the name servers',
  example: '-c RaftCluster -t TopicTest',
  options: { ...TOPIC, clusterName: required('c', 'name of the cluster') },
  async *run(context, { topic, clusterName }) {
    const groups = groupsIn(await context.admin.nameServers.membership(), clusterName)
    if (!groups.some(isMissing) && !(await hasTopic(context, clusterName, topic)))
      throw new CommandError(`the cluster ${clusterName} has no topic ${topic}`)
    const pending = await context.admin.deleteTopic(clusterName, topic)
    // The deletion covers the groups that the query has missed.
    context.omissions.take()
    if (pending.length > 0)
      context.warn(
        `The broker groups that were not reached (${pending.join(', ')}) delete ${topic} and its messages when they are back. To keep those, create the topic again before then`
      )
    yield { topic, clusterName }
  },
  text: ({ topic, clusterName }) => deletedTopicText(topic, clusterName)
})

/** Whether a leader of the cluster has the topic, or a name server still routes it there. */
export async function hasTopic(
  context: CommandContext,
  cluster: string,
  name: string
): Promise<boolean> {
  const { admin } = context
  const leaders = (await context.groups(cluster)).flatMap(group => leaderAddress(group) ?? [])
  const found = await fromEach(context, leaders, address =>
    admin.topics.stats(address, name).catch(nullOn(ResponseCode.TOPIC_NOT_EXIST))
  )
  if (found.some(stats => stats !== null)) return true
  // An earlier deletion may have missed a name server.
  const routed = await fromEach(context, admin.nameServers.addresses, async address => {
    const route = await admin.caller.call(address, RequestCode.GET_ROUTEINFO_BY_TOPIC, {
      topic: name
    })
    const groups = route.code === ResponseCode.SUCCESS ? route.decodeBody().brokerDatas : []
    return groups.some(group => group.cluster === cluster)
  })
  return routed.includes(true)
}

export function deletedTopicText(topic: string, cluster: string): string {
  return `delete topic [${topic}] from cluster [${cluster}] success.\ndelete topic [${topic}] from NameServer success.\n`
}

export const updateTopicPerm = command({
  name: 'updateTopicPerm',
  description: "Change a topic's permission",
  example: '-c RaftCluster -t TopicTest -p 4',
  options: {
    ...TARGET,
    ...TOPIC,
    perm: required('p', 'new permission: 2 write, 4 read, 6 both', integer)
  },
  async *run(context, options) {
    const { topic: topicName, perm, brokerAddr: only } = options
    let isFound = false
    yield* atEach(context, context.targets(options), async function* (brokerAddr) {
      const route = await context.admin.route(topicName)
      const group = route.brokers.find(data => leaderAddress(data) === brokerAddr)
      const before = route.queues.find(data => data.brokerName === group?.brokerName)
      if (before === undefined) return
      isFound = true
      const { readQueueNums, writeQueueNums, topicSysFlag, perm: oldPerm } = before
      const settings = { topicName, readQueueNums, writeQueueNums, topicSysFlag, perm }
      const isSkipped = only !== null && oldPerm === perm
      const config = isSkipped ? null : TopicConfig.of(settings)
      if (config !== null) await context.admin.topics.put(brokerAddr, config)
      yield { brokerAddr, oldPerm, perm, config }
    })
    if (isFound) return
    throw new CommandError(
      only === null
        ? `the cluster ${options.clusterName} has no topic ${topicName}`
        : `${only} leads no broker group of the topic ${topicName}`
    )
  },
  text: ({ brokerAddr, oldPerm, perm, config }) =>
    config === null
      ? 'new perm equals to the old one!\n'
      : `update topic perm from ${oldPerm} to ${perm} in ${brokerAddr} success.\n`,
  foot: ({ brokerAddr }, first) =>
    brokerAddr !== null && first?.config ? `${topicConfigText(first.config)}.\n` : ''
})

export const updateOrderConf = command({
  name: 'updateOrderConf',
  description: "Read or change the name servers' entry of an ordered topic",
  example: '-t Orders -m get',
  options: {
    ...TOPIC,
    method: required('m', 'put, get or delete'),
    orderConf: value('v', 'for put: brokerName1:queues;brokerName2:queues')
  },
  async *run(context, { topic, method, orderConf }) {
    const { nameServers } = context.admin
    if (method === 'put') {
      if (orderConf === null) throw new UsageError('the option -v is missing')
      await nameServers.putKv(ORDER_NAMESPACE, topic, orderConf)
      return yield { topic, orderConf }
    }
    if (method !== 'get' && method !== 'delete')
      throw new CommandError(`-m needs put, get or delete, not "${method}"`)
    const stored = await (method === 'get'
      ? nameServers.kv(ORDER_NAMESPACE, topic)
      : deleteEntry(context, ORDER_NAMESPACE, topic))
    if (stored === null) throw new CommandError(`the topic ${topic} has no order configuration`)
    yield { topic, orderConf: method === 'get' ? stored : null }
  },
  text({ topic, orderConf }, { method }) {
    if (orderConf === null) return `delete orderConf success. topic=[${topic}]`
    const text = `orderConf success. topic=[${topic}], orderConf=[${orderConf}]`
    return method === 'get' ? `get ${text} ` : `update ${text}`
  }
})
