import {
  anyAddress,
  type ConsumerConnection,
  compareQueues,
  isRejection,
  type KeyProgress,
  type MessageQueue
} from '../../client/index.ts'
import {
  DLQ_PREFIX,
  GROUP_FIELDS,
  GroupRetryPolicy,
  languageName,
  type OffsetWrapper,
  type QueueTable,
  RETRY_PREFIX,
  ResponseCode,
  retryTopic,
  SubscriptionGroupConfig,
  versionName
} from '../../protocol/index.ts'
import {
  BROKER_OR_CLUSTER,
  type Command,
  type CommandContext,
  CommandError,
  ROUTE,
  required,
  UsageError,
  value,
  type WithAdmin
} from '../cli/command.ts'
import { timeText } from '../text/format.ts'
import { logicalProgress } from '../topics/logicalRows.ts'
import { configsOf } from '../topics/staticTopicCommands.ts'
import { deleteTopicEverywhere, hasTopic, parseAttributes } from '../topics/topicCommands.ts'
import { routeOrNull } from '../topics/topicQueries.ts'
import { keyProgressOf, printKeys } from './keyCommands.ts'

export const updateSubGroup: Command = {
  name: 'updateSubGroup',
  description: 'Create a consumer group or change it',
  oneOf: ['b', 'c'],
  options: [
    ...BROKER_OR_CLUSTER,
    required('g', 'groupName', 'name of the consumer group'),
    value('s', 'consumeEnable', 'may consume, true or false (default true)'),
    value('m', 'consumeFromMinEnable', 'may start at the first message (default false)'),
    value('d', 'consumeBroadcastEnable', 'may broadcast (default false)'),
    value('o', 'consumeMessageOrderly', 'consumes in order (default false)'),
    value('q', 'retryQueueNums', 'queues of the retry topic (default 1)'),
    value('r', 'retryMaxTimes', 'deliveries until a message is a dead letter (default 16)'),
    value('i', 'brokerId', 'broker id to consume from (default 0)'),
    value('w', 'whichBrokerWhenConsumeSlowly', 'broker id for consumers that lag (default 1)'),
    value('a', 'notifyConsumerIdsChanged', 'notify members of changes (default true)'),
    value('p', 'groupRetryPolicy', 'retry intervals for 5.x clients, as JSON'),
    value('', 'attributes', 'attributes, e.g. +key=value,-key2')
  ],
  async run(context) {
    const { args, admin } = context
    const policy = args.get('p')
    const config = SubscriptionGroupConfig.of({
      groupName: args.required('g'),
      consumeEnable: args.boolean('s', true),
      consumeFromMinEnable: args.boolean('m', false),
      consumeBroadcastEnable: args.boolean('d', false),
      consumeMessageOrderly: args.boolean('o', false),
      retryQueueNums: args.integer('q', 1),
      retryMaxTimes: args.integer('r', 16),
      brokerId: args.integer('i', 0),
      whichBrokerWhenConsumeSlowly: args.integer('w', 1),
      notifyConsumerIdsChangedEnable: args.boolean('a', true),
      attributes: parseAttributes(args.get('attributes')),
      ...(policy === null ? {} : { groupRetryPolicy: parseRetryPolicy(policy) })
    })
    for await (const address of context.targets()) {
      await admin.topics.putGroup(address, config)
      context.print('create subscription group to %s success.%n', address)
    }
    const fields = GROUP_FIELDS.map(name => `${name}=${config[name]}`)
    context.write(`SubscriptionGroupConfig [${fields.join(', ')}]`)
  }
}

function parseRetryPolicy(text: string): GroupRetryPolicy {
  try {
    return GroupRetryPolicy.decode(Buffer.from(text))
  } catch (error) {
    const example = '{"type":"CUSTOMIZED","customizedRetryPolicy":{"next":[1000,5000]}}'
    throw new UsageError(`-p needs JSON such as ${example}`, { cause: error })
  }
}

export const deleteSubGroup: Command = {
  name: 'deleteSubGroup',
  description: 'Delete a consumer group',
  oneOf: ['b', 'c'],
  options: [
    ...BROKER_OR_CLUSTER,
    required('g', 'groupName', 'name of the consumer group'),
    value('r', 'removeOffset', 'its offsets too, true or false (default false)')
  ],
  async run(context) {
    const { args, admin } = context
    const group = args.required('g')
    const cluster = args.get('c')
    const topics = cluster === null ? [] : [retryTopic(group), `${DLQ_PREFIX}${group}`]
    let isKnown = false
    for await (const address of context.targets()) {
      if (!(await hasGroupState(context, address, group))) continue
      isKnown = true
      await admin.topics.deleteGroup(address, group, args.boolean('r', false))
      if (cluster === null) {
        context.print('delete subscription group [%s] from broker [%s] success.%n', group, address)
      } else {
        context.print(
          'delete subscription group [%s] from broker [%s] in cluster [%s] success.%n',
          group,
          address,
          cluster
        )
      }
    }
    for (const topic of topics) isKnown ||= await hasTopic(context, cluster!, topic)
    if (!isKnown) throw new CommandError(`there is no consumer group ${group}`)
    for (const topic of topics) await deleteTopicEverywhere(context, cluster!, topic)
  }
}

/** Whether a broker has the group or its offsets, which outlive its settings. */
async function hasGroupState(
  { admin }: CommandContext,
  address: string,
  group: string
): Promise<boolean> {
  if ((await admin.topics.groups(address)).has(group)) return true
  return (await admin.offsets.consumeStats(address, group)).offsetTable.length > 0
}

export const getConsumerConfig: Command = {
  name: 'getConsumerConfig',
  description: "Show a consumer group's settings on every broker",
  options: [required('g', 'groupName', 'name of the consumer group')],
  async run(context) {
    const { args, admin } = context
    const group = args.required('g')
    const { clusters, brokers } = await admin.nameServers.clusters()
    let found = false
    for (const [cluster, names] of clusters) {
      for (const name of names) {
        const address = anyAddress(brokers.get(name))
        const config = address === null ? null : (await admin.topics.groups(address)).get(group)
        if (config === null || config === undefined) continue
        found = true
        const line = '='.repeat(29)
        context.print('%s%s:%s%s%n', line, cluster, name, line)
        for (const field of GROUP_FIELDS) context.print('%-40s=  %s%n', field, config[field])
      }
    }
    if (!found) throw new CommandError(`no broker knows the consumer group ${group}`)
  }
}

/** Returns the group's members, as known to a broker of its retry topic or to the given broker. */
export async function connectionOf(
  context: WithAdmin,
  group: string,
  broker: string | null
): Promise<ConsumerConnection> {
  const address = broker ?? (await brokerOf(context, group))
  return context.admin.topics.consumerConnection(address, group)
}

/** Returns a broker that members of the group are connected to. */
export async function brokerOf(context: WithAdmin, group: string): Promise<string> {
  const [address] = await groupBrokers(context, group)
  if (address === undefined) throw new CommandError(`no broker of the group ${group} is registered`)
  return address
}

/**
 * Returns the brokers that know the group, one for each broker name. Rejects if the group does not
 * exist.
 */
export async function groupBrokers(context: WithAdmin, group: string): Promise<readonly string[]> {
  const { admin } = context
  const route = await routeOrNull(context, retryTopic(group))
  if (route !== null) return route.brokers.map(anyAddress).filter(address => address !== null)
  // The retry topic is created when the first member connects.
  const found: string[] = []
  for (const address of (await admin.nameServers.clusterBrokers(null)).map(anyAddress))
    if (address !== null && (await admin.topics.groups(address)).has(group)) found.push(address)
  if (found.length === 0) throw new CommandError(`there is no consumer group ${group}`)
  return found
}

export const consumerConnection: Command = {
  name: 'consumerConnection',
  description: 'Show the connections and subscriptions of a consumer group',
  options: [
    required('g', 'consumerGroup', 'name of the consumer group'),
    value('b', 'brokerAddr', 'query this broker, host:port')
  ],
  async run(context) {
    const group = context.args.required('g')
    const connection = await connectionOf(context, group, context.args.get('b'))
    const line = '%-36s %-22s %-10s %s%n'
    context.print(line, '#ClientId', '#ClientAddr', '#Language', '#Version')
    for (const client of connection.connectionSet) {
      const { clientId, clientAddr, language, version } = client
      context.print(line, clientId, clientAddr, languageName(language), versionName(version))
    }
    context.print('%nBelow is subscription:%n')
    context.print('%-20s %s%n', '#Topic', '#SubExpression')
    for (const [topic, subscription] of connection.subscriptionTable) {
      context.print('%-20s %s%n', topic, subscription.subString)
    }
    context.print('%n')
    context.print('ConsumeType: %s%n', connection.consumeType)
    context.print('MessageModel: %s%n', connection.messageModel)
    context.print('ConsumeFromWhere: %s%n', connection.consumeFromWhere)
  }
}

export const producerConnection: Command = {
  name: 'producerConnection',
  description: 'Show the connections of a producer group',
  options: [
    required('g', 'producerGroup', 'name of the producer group'),
    required('t', 'topic', 'a topic that it sends to')
  ],
  async run(context) {
    const { args, admin } = context
    const group = args.required('g')
    const [address] = await admin.topicBrokers(args.required('t'))
    if (address === undefined) throw new CommandError('no broker of this topic is registered')
    const connections = await admin.topics.producerConnections(address, group)
    connections.forEach(({ clientId, clientAddr, language, version }, at) => {
      context.print(
        '%04d  %-32s %-22s %-8s %s%n',
        at + 1,
        clientId,
        clientAddr,
        languageName(language),
        versionName(version)
      )
    })
  }
}

export const producers: Command = {
  name: 'producer',
  description: 'Show all producers that are connected to a broker',
  options: [required('b', 'broker', 'address of the broker, host:port')],
  async run(context) {
    for (const [group, members] of await context.admin.brokers.producers(
      context.args.required('b')
    )) {
      if (members.length === 0) context.print('producer group (%s) instances are empty%n', group)
      for (const { clientId, remoteIP, language, version, lastUpdateTimestamp } of members) {
        const text =
          `clientId=${clientId},remoteIP=${remoteIP}, language=${languageName(language)}, ` +
          `version=${version}, lastUpdateTimestamp=${lastUpdateTimestamp}`
        context.print('producer group (%s) instance : %s%n', group, text)
      }
    }
  }
}

export const consumerProgress: Command = {
  name: 'consumerProgress',
  description: 'Show the progress of consumer groups',
  options: [
    value('g', 'groupName', 'one consumer group (default: all)'),
    value('s', 'showClientIP', 'show the client that consumes each queue, true or false'),
    value('t', 'topicName', 'only this topic'),
    value(
      'k',
      'key',
      'with -g: show this key of topics that are ordered by key, not the stuck ones'
    ),
    ROUTE
  ],
  async run(context) {
    const group = context.args.get('g')
    if (group === null) await printAllProgress(context)
    else await printProgress(context, group, context.args.boolean('s', false))
  }
}

interface Progress {
  readonly table: QueueTable<OffsetWrapper>
  readonly tps: number
}

/**
 * Returns the group's progress in one topic, or in all. `brokers` defaults to all brokers of the
 * group.
 */
export async function progressOf(
  context: CommandContext,
  group: string,
  topic: string | null,
  brokers?: readonly string[]
): Promise<Progress> {
  const table: QueueTable<OffsetWrapper> = []
  let tps = 0
  for (const address of brokers ?? (await groupBrokers(context, group))) {
    const stats = await context.admin.offsets.consumeStats(address, group, topic)
    table.push(...stats.offsetTable)
    tps += stats.consumeTps
  }
  return { table, tps }
}

/** Returns the number of messages that the group has not consumed. */
export function diffOf(offset: OffsetWrapper): number {
  return offset.brokerOffset - offset.consumerOffset
}

/**
 * Returns the group's lag in these queues, and its key progress in the topics that are ordered by
 * key.
 */
async function lagOf(
  { admin, args }: CommandContext,
  group: string,
  table: QueueTable<OffsetWrapper>
): Promise<{ total: number; keyed: Map<string, KeyProgress> }> {
  const keyed = new Map<string, KeyProgress>()
  for (const topic of new Set(table.map(([queue]) => queue.topic))) {
    const keys = await keyProgressOf(admin, group, topic, args.get('k'))
    if (keys !== null) keyed.set(topic, keys)
  }
  // The offset stays at the oldest unacknowledged message even when other keys have advanced.
  let total = [...keyed.values()].reduce((sum, { lag }) => sum + lag, 0)
  for (const [queue, offset] of table) if (!keyed.has(queue.topic)) total += diffOf(offset)
  return { total, keyed }
}

async function printProgress(
  context: CommandContext,
  group: string,
  showClient: boolean
): Promise<void> {
  const { args, admin } = context
  const routeName = args.get('c')
  const brokers = routeName === null ? undefined : await admin.topicBrokers(routeName)
  const { table: stored, tps } = await progressOf(context, group, args.get('t'), brokers)
  const table = await withLogicalQueues(context, stored)
  if (table.length === 0) {
    throw new CommandError(`the consumer group ${group} has not consumed anything yet`)
  }
  const owners = showClient ? await ownersOf(context, group) : new Map<string, string>()
  const before = ['#Topic', '#Broker Name', '#QID', '#Broker Offset', '#Consumer Offset']
  const line = showClient
    ? '%-64<64s  %-32<32s  %-4s  %-20s  %-20s  %-20s %-20s  %s%n'
    : '%-64<64s  %-32<32s  %-4s  %-20s  %-20s  %-20s  %s%n'
  context.print(line, ...before, ...(showClient ? ['#Client IP'] : []), '#Diff', '#LastTime')
  const { total, keyed } = await lagOf(context, group, table)
  for (const [queue, offset] of table.sort(([a], [b]) => compareQueues(a, b))) {
    context.print(
      line,
      queue.topic,
      queue.brokerName,
      queue.queueId,
      offset.brokerOffset,
      offset.consumerOffset,
      ...(showClient ? [owners.get(ownerKey(queue)) ?? 'N/A'] : []),
      diffOf(offset),
      offset.lastTimestamp === 0 ? 'N/A' : timeText(offset.lastTimestamp)
    )
  }
  context.print('%n')
  context.print('Consume TPS: %.2f%n', tps)
  context.print('Diff Total: %d%n', total)
  for (const [topic, keys] of keyed) printKeys(context, topic, keys, args.has('k'))
}

/** Shows static topics with their logical queues, as their consumers see them. */
async function withLogicalQueues(
  context: CommandContext,
  table: QueueTable<OffsetWrapper>
): Promise<QueueTable<OffsetWrapper>> {
  const shown: QueueTable<OffsetWrapper> = []
  for (const topic of new Set(table.map(([queue]) => queue.topic))) {
    const rows = table.filter(([queue]) => queue.topic === topic)
    const isStatic = Boolean((await routeOrNull(context, topic))?.logical)
    shown.push(...(isStatic ? logicalProgress(topic, await configsOf(context, topic), rows) : rows))
  }
  return shown
}

/** Returns the owner of each queue: the part of the client id before the `@`. */
async function ownersOf(context: CommandContext, group: string): Promise<Map<string, string>> {
  const owners = new Map<string, string>()
  const connection = await connectionOrNull(context, group)
  const [address] = await groupBrokers(context, group)
  if (connection === null || address === undefined) return owners
  for (const topic of connection.subscriptionTable.keys()) {
    const status = await context.admin.offsets.consumerStatus(address, topic, group)
    for (const [clientId, table] of status) {
      for (const [queue] of table) owners.set(ownerKey(queue), clientId.split('@')[0]!)
    }
  }
  return owners
}

function ownerKey(queue: MessageQueue): string {
  return `${queue.topic} ${queue.brokerName} ${queue.queueId}`
}

async function connectionOrNull(
  context: CommandContext,
  group: string
): Promise<ConsumerConnection | null> {
  try {
    return await connectionOf(context, group, null)
  } catch (error) {
    if (isRejection(error, ResponseCode.CONSUMER_NOT_ONLINE)) return null
    throw error
  }
}

/** Yields each group that has a retry topic, either a regular or a POP one. */
async function* groupsWithRetries(context: CommandContext): AsyncGenerator<string> {
  const { admin } = context
  const topics = new Set(await admin.nameServers.topics())
  const tables = new Map<string, ReadonlyMap<string, unknown>>()
  const seen = new Set<string>()
  for (const topic of topics) {
    const route = topic.startsWith(RETRY_PREFIX) ? await routeOrNull(context, topic) : null
    // This is not a retry topic, or it was deleted after the list was fetched.
    if (route === null) continue
    const name = topic.slice(RETRY_PREFIX.length)
    const popGroups = [...name.matchAll(/[_+]/g)].flatMap(({ index }) =>
      topics.has(name.slice(index + 1)) ? [name.slice(0, index)] : []
    )
    const address = anyAddress(route.brokers[0])
    let group: string | undefined = name
    // Only the brokers know whether `a_b` is a group, or the POP retry topic of group a for topic
    // b.
    if (address !== null && popGroups.length > 0) {
      const known = tables.get(address) ?? (await admin.topics.groups(address))
      tables.set(address, known)
      group = [name, ...popGroups].find(each => known.has(each))
    }
    if (group === undefined || seen.has(group)) continue
    seen.add(group)
    yield group
  }
}

async function printAllProgress(context: CommandContext): Promise<void> {
  const titles = ['#Group', '#Count', '#Version', '#Type', '#Model', '#TPS', '#Diff Total']
  const line = '%-64<64s  %-6s  %-24s %-5s  %-14s  %-7s  %s%n'
  context.head(line, ...titles)
  for await (const group of groupsWithRetries(context)) {
    const { table, tps } = await progressOf(context, group, null)
    const connection = await connectionOrNull(context, group)
    const behind = table.filter(([, offset]) => diffOf(offset) !== 0)
    const versions = connection?.connectionSet.map(client => client.version) ?? []
    const passive = connection?.consumeType === 'CONSUME_PASSIVELY'
    context.print(
      line,
      group,
      versions.length,
      versions.length === 0 ? 'OFFLINE' : versionName(Math.min(...versions)),
      connection === null ? '' : passive ? 'PUSH' : 'PULL',
      passive ? connection.messageModel : '',
      Math.round(tps),
      (await lagOf(context, group, behind)).total
    )
  }
}
