import {
  attributeChangesOf,
  type ChangeResult,
  groupsIn,
  isMissing,
  leaderAddress,
  orderedGroups,
  type TopicChange
} from '../../client/index.ts'
import {
  keepsOrder,
  RequestCode,
  ResponseCode,
  type TopicConfig,
  TopicSysFlag
} from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError, nullOn, UsageError } from '../cli/errors.ts'
import { boolean, integer, required, TARGET, type Target, value } from '../cli/options.ts'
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
  description: 'Create a topic, or change the settings that the options name',
  example: '-c RaftCluster -t Orders -r 8 -w 8',
  options: {
    ...TARGET,
    ...TOPIC,
    readQueueNums: value('r', 'number of queues to read, at least -w (new topic: 8)', integer),
    writeQueueNums: value('w', 'number of queues to write (new topic: 8)', integer),
    perm: value('p', 'permission: 2 write, 4 read, 6 both (new topic: 6)', integer),
    order: value('o', 'ordered topic, true or false (new topic: false)', boolean),
    unit: value('u', 'unit topic, true or false (new topic: false)', boolean),
    hasUnitSub: value('s', 'has unit subscriptions, true or false (new topic: false)', boolean),
    attributes: value('a', 'attributes, e.g. +key=value,+key2=value2,-key3')
  },
  async *run(context, options) {
    const { admin } = context
    const { topic, clusterName } = options
    const change: TopicChange = {
      readQueueNums: options.readQueueNums ?? undefined,
      writeQueueNums: options.writeQueueNums ?? undefined,
      perm: options.perm ?? undefined,
      order: options.order ?? undefined,
      attributes: attributeChangesOf(parseAttributes(options.attributes)),
      topicSysFlag: await sysFlagOf(context, options)
    }
    const changeAt =
      clusterName === null
        ? (address: string) => admin.topics.change(address, topic, change)
        : await admin.topicChanger(clusterName, topic, change)
    const skipped: string[] = []
    const changed = new Map<string, TopicConfig>()
    let isNew = false
    yield* atEach(context, context.targets(options), async function* (brokerAddr) {
      const result = await changeAt(brokerAddr)
      if (result === null) return void skipped.push(brokerAddr)
      for (const note of notesOn(result, change)) context.warn(`${brokerAddr}: ${note}`)
      changed.set(brokerAddr, result.after)
      isNew ||= result.before === null
      yield { type: 'topic' as const, brokerAddr, ...result.after }
    })
    for (const brokerAddr of skipped) yield { type: 'skipped' as const, brokerAddr }
    const isOrdered = [...changed.values()].some(config => config.order)
    if (isOrdered && (isNew || change.order === true || change.writeQueueNums !== undefined))
      yield {
        type: 'orderConf' as const,
        orderConf: await storeOrderConf(context, options, topic, changed)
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

/** Returns the flags that `-u` and `-s` set, which share one setting; undefined without both. */
async function sysFlagOf(
  { admin }: CommandContext,
  options: Target & { topic: string; unit: boolean | null; hasUnitSub: boolean | null }
): Promise<number | undefined> {
  const { topic, unit, hasUnitSub, brokerAddr, clusterName } = options
  if (unit === null && hasUnitSub === null) return undefined
  const present = await (brokerAddr === null
    ? admin.topicInCluster(clusterName!, topic)
    : admin.topics.find(brokerAddr, topic))
  const bit = (flag: number, isSet: boolean | null): number =>
    isSet === null ? (present?.topicSysFlag ?? 0) & flag : isSet ? flag : 0
  return bit(TopicSysFlag.unit, unit) | bit(TopicSysFlag.unitSub, hasUnitSub)
}

/** Yields the effects of a change that its options do not show. */
function* notesOn(
  { before, after, remark }: ChangeResult<TopicConfig>,
  { readQueueNums }: TopicChange
): Generator<string> {
  const { topicName, writeQueueNums } = after
  if (remark) yield remark
  if (readQueueNums !== undefined && readQueueNums < writeQueueNums)
    yield `${topicName} needs a read queue for each of its ${writeQueueNums} write queues. To have fewer, pass -w too`
  const isOrdered = keepsOrder({ ...after, attributes: Object.fromEntries(after.attributes) })
  if (isOrdered && before !== null && before.writeQueueNums !== writeQueueNums)
    yield `the keys of ${topicName} move from ${before.writeQueueNums} queues to ${writeQueueNums}`
}

/** Parses attributes like RocketMQ's `AttributeParser`: names keep their sign. */
export function parseAttributes(text: string | null): Map<string, string> {
  const attributes = new Map<string, string>()
  for (const part of (text ?? '').split(',').filter(each => each.trim() !== '')) {
    const [name = '', ...rest] = part.trim().split('=')
    const setting = rest.join('=')
    if (!/^[+-]./.test(name) || name.startsWith('-') !== (setting === '')) {
      throw new CommandError(`the attribute "${part}" is neither +name=value nor -name`)
    }
    if (attributes.has(`+${name.slice(1)}`) || attributes.has(`-${name.slice(1)}`))
      throw new CommandError(`the attribute ${name.slice(1)} is named twice`)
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
  topic: string,
  changed: ReadonlyMap<string, TopicConfig>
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

  const before = broker === null ? null : await admin.nameServers.kv(ORDER_NAMESPACE, topic)
  // After a drain, a group may be listed more than once.
  const listed = orderedGroups(before ?? '')
  for (const brokerName of names)
    if (listed.every(each => each.brokerName !== brokerName)) listed.push({ brokerName, count: 0 })
  const [first] = changed.values()
  const queuesAt = (name: string): number => {
    const addresses = [...(brokers.get(name)?.addresses.values() ?? [])]
    return (addresses.map(at => changed.get(at)).find(Boolean) ?? first!).writeQueueNums
  }
  const conf = listed
    .map(
      ({ brokerName: name, count }) => `${name}:${names.includes(name) ? queuesAt(name) : count}`
    )
    .join(';')
  await admin.nameServers.putKv(ORDER_NAMESPACE, topic, conf)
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
      const oldPerm = before.perm
      const isSkipped = only !== null && oldPerm === perm
      const result = isSkipped
        ? null
        : await context.admin.topics.change(brokerAddr, topicName, { perm })
      yield { brokerAddr, oldPerm, perm, config: result?.after ?? null }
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
