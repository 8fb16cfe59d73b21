import {
  anyAddress,
  attributeChangesOf,
  type ConsumerConnection,
  type GroupChange
} from '../../client/index.ts'
import { nullOnCode } from '../../client/parts.ts'
import {
  DLQ_PREFIX,
  GROUP_FIELDS,
  GroupRetryPolicy,
  languageName,
  ResponseCode,
  retryTopic,
  tryParseJson,
  versionName
} from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError, nullOn, UsageError } from '../cli/errors.ts'
import { boolean, booleanOr, integer, required, TARGET, value } from '../cli/options.ts'
import { atEach, fromAny, fromEach, type WithAdmin } from '../cli/reach.ts'
import { fieldsText, format, table, textOf } from '../text/format.ts'
import { deletedTopicText, hasTopic, parseAttributes } from '../topics/topicCommands.ts'
import { routeOrNull } from '../topics/topicQueries.ts'

/** RocketMQ's `mqadmin` creates groups with these settings, unlike its brokers. */
const NEW_GROUP = { consumeFromMinEnable: false, consumeBroadcastEnable: false }

export const updateSubGroup = command({
  name: 'updateSubGroup',
  description: 'Create a consumer group, or change the settings that the options name',
  example: '-c RaftCluster -g shipping -r 5',
  options: {
    ...TARGET,
    groupName: required('g', 'name of the consumer group'),
    consumeEnable: value('s', 'may consume, true or false (new group: true)', boolean),
    consumeFromMinEnable: value('m', 'may start at the first message (new group: false)', boolean),
    consumeBroadcastEnable: value('d', 'may broadcast (new group: false)', boolean),
    consumeMessageOrderly: value('o', 'consumes in order (new group: false)', boolean),
    retryQueueNums: value('q', 'queues of the retry topic (new group: 1)', integer),
    retryMaxTimes: value('r', 'retries until a message is a dead letter (new group: 16)', integer),
    brokerId: value('i', 'broker id to consume from (new group: 0)', integer),
    whichBrokerWhenConsumeSlowly: value(
      'w',
      'broker id for consumers that lag (new group: 1)',
      integer
    ),
    notifyConsumerIdsChanged: value('a', 'notify members of changes (new group: true)', boolean),
    groupRetryPolicy: value('p', 'retry intervals for 5.x clients, as JSON', parseRetryPolicy),
    attributes: value('', 'attributes, e.g. +key=value,-key2')
  },
  async *run(context, options) {
    const { brokerAddr, clusterName, groupName, attributes, ...rest } = options
    const { notifyConsumerIdsChanged: notifyConsumerIdsChangedEnable, ...others } = rest
    const settings = Object.entries({ ...others, notifyConsumerIdsChangedEnable })
    const change: GroupChange = {
      ...Object.fromEntries(settings.filter(([, setting]) => setting !== null)),
      attributes: attributeChangesOf(parseAttributes(attributes))
    }
    const { topics } = context.admin
    const elsewhere = clusterName && (await context.admin.groupInCluster(clusterName, groupName))
    const initial = elsewhere || NEW_GROUP
    yield* atEach(context, context.targets({ brokerAddr, clusterName }), async function* (address) {
      const { after } = await topics.changeGroup(address, groupName, change, { initial })
      yield { brokerAddr: address, ...after }
    })
  },
  text: ({ brokerAddr }) => `create subscription group to ${brokerAddr} success.\n`,
  foot: (_, first) =>
    first ? `SubscriptionGroupConfig [${fieldsText(first, ...GROUP_FIELDS)}]` : ''
})

function parseRetryPolicy(text: string): GroupRetryPolicy {
  const example = '{"type":"CUSTOMIZED","customizedRetryPolicy":{"next":[1000,5000]}}'
  let policy: GroupRetryPolicy
  try {
    policy = GroupRetryPolicy.decode(Buffer.from(text))
  } catch (error) {
    throw new UsageError(`-p needs JSON such as ${example}`, { cause: error })
  }
  const unknown = unreadField(tryParseJson(text), policy)
  if (unknown !== null)
    throw new UsageError(`-p has no field "${unknown}": use JSON such as ${example}`)
  return policy
}

/** Returns a field of the `given` JSON that its decoded form lacks, or null. */
function unreadField(given: unknown, decoded: unknown): string | null {
  if (typeof given !== 'object' || given === null || Array.isArray(given)) return null
  for (const [name, field] of Object.entries(given)) {
    if (field === null) continue
    const read = (decoded as Record<string, unknown>)[name]
    const unknown = read === undefined ? name : unreadField(field, read)
    if (unknown !== null) return unknown
  }
  return null
}

export const deleteSubGroup = command({
  name: 'deleteSubGroup',
  description: 'Delete a consumer group; with -c, also its pending retries and its dead letters',
  example: '-c RaftCluster -g shipping',
  options: {
    ...TARGET,
    groupName: required('g', 'name of the consumer group'),
    removeOffset: booleanOr('r', 'its offsets too, true or false', false)
  },
  async *run(context, options) {
    const { groupName: group, clusterName } = options
    const topics = clusterName === null ? [] : [retryTopic(group), `${DLQ_PREFIX}${group}`]
    let isKnown = false
    yield* atEach(context, context.targets(options), async function* (brokerAddr) {
      // The deletion at the first broker group has reached the others, but left their offsets.
      if (!isKnown && !(await hasGroupState(context, brokerAddr, group))) return
      isKnown = true
      await context.admin.topics.deleteGroup(brokerAddr, group, options.removeOffset)
      yield { type: 'group' as const, group, brokerAddr }
    })
    for (const topic of topics) isKnown ||= await hasTopic(context, clusterName!, topic)
    if (!isKnown) throw new CommandError(`there is no consumer group ${group}`)
    const errors: unknown[] = []
    for (const topic of topics)
      try {
        await context.admin.deleteTopic(clusterName!, topic)
        yield { type: 'topic' as const, topic }
      } catch (error) {
        errors.push(error)
      }
    if (errors.length > 0) throw errors[0]
  },
  text(row, { clusterName }) {
    if (row.type === 'topic') return deletedTopicText(row.topic, clusterName!)
    const cluster = clusterName === null ? '' : ` in cluster [${clusterName}]`
    return `delete subscription group [${row.group}] from broker [${row.brokerAddr}]${cluster} success.\n`
  }
})

/** Whether a broker has the group or its offsets, which outlive its settings. */
export async function hasGroupState(
  { admin }: CommandContext,
  address: string,
  group: string
): Promise<boolean> {
  if ((await admin.topics.groups(address)).has(group)) return true
  return (await admin.offsets.consumeStats(address, group)).offsetTable.length > 0
}

export const getConsumerConfig = command({
  name: 'getConsumerConfig',
  description: "Show a consumer group's settings on every broker",
  example: '-g shipping',
  options: { groupName: required('g', 'name of the consumer group') },
  async *run(context, { groupName }) {
    const groups = new Map((await context.groups(null)).map(each => [anyAddress(each)!, each]))
    let found = false
    yield* atEach(context, groups.keys(), async function* (address) {
      const config = (await context.admin.topics.groups(address)).get(groupName)
      if (config === undefined) return
      found = true
      const { cluster: clusterName, brokerName } = groups.get(address)!
      yield { clusterName, brokerName, ...config }
    })
    if (!found) throw new CommandError(`no broker knows the consumer group ${groupName}`)
  },
  text: config =>
    `${'='.repeat(29)}${config.clusterName}:${config.brokerName}${'='.repeat(29)}\n` +
    textOf(GROUP_FIELDS, field => format('%-40s=  %s%n', field, config[field]))
})

/** Returns the group's members, as known to a broker of its retry topic or to the given broker. */
export async function connectionOf(
  context: WithAdmin,
  group: string,
  broker: string | null
): Promise<ConsumerConnection> {
  const all = broker === null ? await groupBrokers(context, group) : [broker]
  return fromAny(context, all, at => context.admin.topics.consumerConnection(at, group))
}

/** Returns a responding broker that members of the group are connected to. */
export async function brokerOf(context: WithAdmin, group: string): Promise<string> {
  const all = await groupBrokers(context, group)
  if (all.length === 1) return all[0]!
  return fromAny(context, all, async address => {
    await context.admin.topics.consumerConnection(address, group).catch(nullOnCode('REFUSED'))
    return address
  })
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
  const groups = await admin.nameServers.clusterBrokers(null)
  const addresses = groups.flatMap(each => anyAddress(each) ?? [])
  await fromEach(context, addresses, async address => {
    // A team may ask about its own group, but may not list all groups.
    const known = await admin.topics.groups(address).catch(nullOn(ResponseCode.NO_PERMISSION))
    if (known?.has(group) !== false) found.push(address)
  })
  if (found.length === 0) throw new CommandError(`there is no consumer group ${group}`)
  return found
}

const CLIENTS = table('%-36s %-22s %-10s %s%n', '#ClientId|#ClientAddr|#Language|#Version')
const SUBSCRIPTIONS = table('%-20s %s%n', '#Topic|#SubExpression')

function clientValue(client: ConsumerConnection['connectionSet'][number]) {
  const { clientId, clientAddr, language, version } = client
  return { clientId, clientAddr, language: languageName(language), version: versionName(version) }
}

export const consumerConnection = command({
  name: 'consumerConnection',
  description: 'Show the connections and subscriptions of a consumer group',
  example: '-g billing',
  options: {
    consumerGroup: required('g', 'name of the consumer group'),
    brokerAddr: value('b', 'query this broker, host:port')
  },
  async *run(context, { consumerGroup, brokerAddr }) {
    const { connectionSet, subscriptionTable, ...settings } = await connectionOf(
      context,
      consumerGroup,
      brokerAddr
    )
    const subscriptions = [...subscriptionTable].map(([topic, { subString }]) => ({
      topic,
      subString
    }))
    yield { clients: connectionSet.map(clientValue), subscriptions, ...settings }
  },
  text: ({ clients, subscriptions, consumeType, messageModel, consumeFromWhere }) =>
    CLIENTS.of(clients, each => [each.clientId, each.clientAddr, each.language, each.version]) +
    `\nBelow is subscription:\n${SUBSCRIPTIONS.of(subscriptions, each => [each.topic, each.subString])}` +
    `\nConsumeType: ${consumeType}\nMessageModel: ${messageModel}\nConsumeFromWhere: ${consumeFromWhere}\n`
})

export const producerConnection = command({
  name: 'producerConnection',
  description: 'Show the connections of a producer group',
  example: '-g checkout -t Orders',
  options: {
    producerGroup: required('g', 'name of the producer group'),
    topic: required('t', 'a topic that it sends to')
  },
  async *run(context, { producerGroup, topic }) {
    const clients = await fromAny(context, await context.admin.topicBrokers(topic), at =>
      context.admin.topics.producerConnections(at, producerGroup)
    )
    yield* clients.map(clientValue)
  },
  text: ({ clientId, clientAddr, language, version }, _, index) =>
    format('%04d  %-32s %-22s %-8s %s%n', index + 1, clientId, clientAddr, language, version)
})

export const producers = command({
  name: 'producer',
  description: 'Show all producers that are connected to a broker',
  example: '-b 127.0.0.1:30911',
  options: { broker: required('b', 'address of the broker, host:port') },
  async *run({ admin }, { broker }) {
    for (const [group, members] of await admin.brokers.producers(broker))
      yield {
        group,
        clients: members.map(each => ({ ...each, language: languageName(each.language) }))
      }
  },
  text({ group, clients }) {
    if (clients.length === 0) return `producer group (${group}) instances are empty\n`
    return textOf(clients, client => {
      const fields = fieldsText(client, 'remoteIP', 'language', 'version', 'lastUpdateTimestamp')
      return `producer group (${group}) instance : clientId=${client.clientId},${fields}\n`
    })
  }
})
