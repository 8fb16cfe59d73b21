import { isRejection, leaderAddress } from '../../client/index.ts'
import { ResponseCode, TopicConfig, TopicSysFlag } from '../../protocol/index.ts'
import {
  BROKER_OR_CLUSTER,
  type Command,
  type CommandContext,
  CommandError,
  required,
  value
} from '../cli/command.ts'
import { permText } from '../text/format.ts'
import { routeOrNull } from './topicQueries.ts'

/** Name server namespace with the table of ordered topics. */
const ORDER_NAMESPACE = 'ORDER_TOPIC_CONFIG'

const topic = required('t', 'topic', 'name of the topic')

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

export const updateTopic: Command = {
  name: 'updateTopic',
  description: 'Create a topic or change it',
  oneOf: ['b', 'c'],
  options: [
    ...BROKER_OR_CLUSTER,
    topic,
    value('r', 'readQueueNums', 'number of queues to read (default 8)'),
    value('w', 'writeQueueNums', 'number of queues to write (default 8)'),
    value('p', 'perm', 'permission: 2 write, 4 read, 6 both (default 6)'),
    value('o', 'order', 'ordered topic, true or false (default false)'),
    value('u', 'unit', 'unit topic, true or false (default false)'),
    value('s', 'hasUnitSub', 'has unit subscriptions, true or false (default false)'),
    value('a', 'attributes', 'attributes, e.g. +key=value,+key2=value2,-key3')
  ],
  async run(context) {
    const { args } = context
    const config = TopicConfig.of({
      topicName: args.required('t'),
      readQueueNums: args.integer('r', 8),
      writeQueueNums: args.integer('w', 8),
      perm: args.integer('p', 6),
      order: args.boolean('o', false),
      topicSysFlag:
        (args.boolean('u', false) ? TopicSysFlag.unit : 0) |
        (args.boolean('s', false) ? TopicSysFlag.unitSub : 0),
      attributes: parseAttributes(args.get('a'))
    })
    for await (const address of context.targets()) {
      await context.admin.topics.put(address, config)
      context.print('create topic to %s success.%n', address)
    }
    if (config.order) await storeOrderConf(context, config)
    context.write(topicConfigText(config))
  }
}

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
async function storeOrderConf(context: CommandContext, config: TopicConfig): Promise<void> {
  const { args, admin } = context
  const { brokers } = await admin.nameServers.clusters()
  const broker = args.get('b')
  const names =
    broker === null
      ? (await admin.nameServers.clusterBrokers(args.required('c'))).map(data => data.brokerName)
      : [...brokers.values()]
          .filter(data => [...data.addresses.values()].includes(broker))
          .map(data => data.brokerName)
  const queues = new Map<string, string>()
  const before =
    broker === null ? null : await admin.nameServers.kv(ORDER_NAMESPACE, config.topicName)
  for (const part of (before ?? '').split(';').filter(each => each !== '')) {
    queues.set(part.slice(0, part.lastIndexOf(':')), part.slice(part.lastIndexOf(':') + 1))
  }
  for (const name of names) queues.set(name, String(config.writeQueueNums))
  const conf = [...queues].map(([name, count]) => `${name}:${count}`).join(';')
  await admin.nameServers.putKv(ORDER_NAMESPACE, config.topicName, conf)
  const where = broker === null ? 'cluster' : 'broker'
  context.print('set %s orderConf. isOrder=%s, orderConf=[%s]', where, config.order, conf)
}

export const deleteTopic: Command = {
  name: 'deleteTopic',
  description: 'Delete a topic from the brokers of a cluster and from the name servers',
  options: [topic, required('c', 'clusterName', 'name of the cluster')],
  async run(context) {
    const cluster = context.args.required('c')
    const name = context.args.required('t')
    if (!(await hasTopic(context, cluster, name)))
      throw new CommandError(`the cluster ${cluster} has no topic ${name}`)
    await deleteTopicEverywhere(context, cluster, name)
  }
}

/** Whether a leader of the cluster has the topic, or a name server still routes it there. */
export async function hasTopic(
  context: CommandContext,
  cluster: string,
  name: string
): Promise<boolean> {
  const { admin } = context
  for (const address of await admin.leaders(cluster)) {
    try {
      await admin.topics.stats(address, name)
      return true
    } catch (error) {
      if (!isRejection(error, ResponseCode.TOPIC_NOT_EXIST)) throw error
    }
  }
  const route = await routeOrNull(context, name)
  return route?.brokers.some(broker => broker.cluster === cluster) ?? false
}

export async function deleteTopicEverywhere(
  context: CommandContext,
  cluster: string,
  name: string
): Promise<void> {
  await context.admin.deleteTopic(cluster, name)
  context.print('delete topic [%s] from cluster [%s] success.%n', name, cluster)
  context.print('delete topic [%s] from NameServer success.%n', name)
}

export const updateTopicPerm: Command = {
  name: 'updateTopicPerm',
  description: "Change a topic's permission",
  oneOf: ['b', 'c'],
  options: [
    ...BROKER_OR_CLUSTER,
    topic,
    required('p', 'perm', 'new permission: 2 write, 4 read, 6 both')
  ],
  async run(context) {
    const { args, admin } = context
    const name = args.required('t')
    const perm = args.integer('p', 6)
    const broker = args.get('b')
    let isFound = false
    for await (const address of context.targets()) {
      const route = await admin.route(name)
      const group = route.brokers.find(data => leaderAddress(data) === address)
      const before = route.queues.find(data => data.brokerName === group?.brokerName)
      if (before === undefined) continue
      isFound = true
      if (broker !== null && before.perm === perm) {
        context.print('new perm equals to the old one!%n')
        return
      }
      const { readQueueNums, writeQueueNums, topicSysFlag } = before
      const config = await admin.topics.put(address, {
        topicName: name,
        readQueueNums,
        writeQueueNums,
        topicSysFlag,
        perm
      })
      context.print('update topic perm from %s to %s in %s success.%n', before.perm, perm, address)
      if (broker !== null) context.print('%s.%n', topicConfigText(config))
    }
    if (isFound) return
    throw new CommandError(
      broker === null
        ? `the cluster ${args.required('c')} has no topic ${name}`
        : `${broker} leads no broker group of the topic ${name}`
    )
  }
}

export const updateOrderConf: Command = {
  name: 'updateOrderConf',
  description: "Read or change the name servers' entry of an ordered topic",
  options: [
    topic,
    required('m', 'method', 'put, get or delete'),
    value('v', 'orderConf', 'for put: brokerName1:queues;brokerName2:queues')
  ],
  async run(context) {
    const { args, admin } = context
    const name = args.required('t')
    const method = args.required('m')
    if (method === 'get') {
      const conf = await admin.nameServers.kv(ORDER_NAMESPACE, name)
      if (conf === null) throw new CommandError(`the topic ${name} has no order configuration`)
      context.print('get orderConf success. topic=[%s], orderConf=[%s] ', name, conf)
    } else if (method === 'put') {
      const conf = args.required('v')
      await admin.nameServers.putKv(ORDER_NAMESPACE, name, conf)
      context.print('update orderConf success. topic=[%s], orderConf=[%s]', name, conf)
    } else if (method === 'delete') {
      if ((await admin.nameServers.kv(ORDER_NAMESPACE, name)) === null)
        throw new CommandError(`the topic ${name} has no order configuration`)
      await admin.nameServers.deleteKv(ORDER_NAMESPACE, name)
      context.print('delete orderConf success. topic=[%s]', name)
    } else {
      throw new CommandError(`-m needs put, get or delete, not "${method}"`)
    }
  }
}

export const cleanUnusedTopic: Command = {
  name: 'cleanUnusedTopic',
  description: 'Delete the consume queues of deleted topics',
  options: [...BROKER_OR_CLUSTER],
  async run(context) {
    await cleanEach(context, address => context.admin.brokers.cleanUnusedTopics(address))
  }
}

/**
 * Runs a cleanup on one broker, one cluster, or all clusters. Prints `success` if it succeeded
 * everywhere.
 */
export async function cleanEach(
  context: CommandContext,
  clean: (address: string) => Promise<void>
): Promise<void> {
  const { args, admin } = context
  const broker = args.get('b')
  const cluster = args.get('c')
  const { brokers } = broker === null ? await admin.nameServers.clusters() : { brokers: null }
  const addresses =
    broker !== null
      ? [broker]
      : cluster !== null
        ? await admin.addresses(cluster)
        : [...brokers!.values()].flatMap(data => [...data.addresses.values()])
  for (const address of addresses) await clean(address)
  context.write('success')
}
