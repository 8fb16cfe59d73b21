import { pause } from '../../platform/index.ts'
import {
  type ClusterMetadataStatus,
  GatewayTopic,
  keepsOrder,
  RequestCode,
  ResponseCode,
  type TopicConfig
} from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError, nullOn } from '../cli/errors.ts'
import { required } from '../cli/options.ts'
import { differingSettings } from '../cluster/differingSettings.ts'
import { userTopics } from '../cluster/exportCommands.ts'
import { callLeader } from '../cluster/leaders.ts'
import { configsOf, finishStaticChange, moveStaticQueues } from './staticTopicCommands.ts'
import { leadingSegments } from './staticTopics.ts'
import { type SpreadChange, topicChangeText } from './topicChanges.ts'

/** Gateways store their sessions on the single broker group that hosts their topic. */
const GATEWAY_TOPICS = Object.values(GatewayTopic)

const JOIN_ATTEMPTS = 5
const JOIN_PAUSE_MS = 500

export const spreadTopics = command({
  name: 'spreadTopics',
  description:
    "Copy a cluster's topics to a new broker group, and rebalance the queues of static topics",
  example: '-b RaftNode01',
  options: { brokerName: required('b', 'name of the new broker group') },
  routedBy: ({ brokerName }) => brokerName,
  run: (context, { brokerName }) => spreadTo(context, brokerName),
  text: topicChangeText
})

/** Gives a new group some time to fetch the cluster's metadata. Each request makes it try again. */
async function metadataOf(context: CommandContext, name: string): Promise<ClusterMetadataStatus> {
  for (let attempt = 1; ; attempt++) {
    const status = await callLeader(context, name, at => context.admin.brokers.syncMetadata(at))
    if (!status.isJoining || attempt === JOIN_ATTEMPTS) return status
    await pause(context.platform.clock, JOIN_PAUSE_MS)
  }
}

/**
 * Copies the topics of a cluster's other broker groups to this one, without changing existing
 * ones. Idempotent.
 */
export async function* spreadTo(
  context: CommandContext,
  target: string
): AsyncGenerator<SpreadChange> {
  const all = await context.admin.nameServers.clusterBrokers(null)
  const names = all.map(({ brokerName }) => brokerName)
  const own = all.find(({ brokerName }) => brokerName === target)
  if (own === undefined)
    throw new CommandError(`no name server knows ${target} (known: ${names.join(', ') || 'none'})`)
  const metadata = await metadataOf(context, target)
  if (metadata.isJoining)
    throw new CommandError(`${target} lacks the metadata of its cluster: mqadmin check shows why`)
  const groups = new Set<string>()
  const topics = new Map<string, { config: TopicConfig; source: string }>()
  /** Groups with an offset at another broker group, by topic. */
  const readers = new Map<string, Set<string>>()
  for (const { cluster, brokerName: source } of all) {
    if (cluster !== own.cluster || source === target) continue
    const { problem = 'its version shares no metadata' } =
      metadata.groups.find(({ brokerName }) => brokerName === source) ?? {}
    if (problem !== '') await requireUsers(context, source, target, problem)
    await noteSettings(context, source, target)
    for (const [name] of await callLeader(context, source, at => context.admin.topics.groups(at)))
      groups.add(name)
    for (const config of await callLeader(context, source, at => userTopics(context, at, false)))
      if (!topics.has(config.topicName)) topics.set(config.topicName, { config, source })
    for (const key of (await offsetsAt(context, source)).keys()) {
      const [topic = '', group = ''] = key.split('@')
      readers.set(topic, (readers.get(topic) ?? new Set<string>()).add(group))
    }
  }
  for (const name of [...GATEWAY_TOPICS, ...names]) topics.delete(name)
  const present = await callLeader(context, target, at => context.admin.topics.all(at))
  const offsets = await offsetsAt(context, target)
  for (const [name, { config, source }] of topics) {
    const { mappingDetail } = await callLeader(context, source, at =>
      context.admin.topics.config(at, name)
    )
    if (mappingDetail !== undefined) yield* rebalanceStaticQueues(context, name, target)
    else if (!keepsOrder({ ...config, attributes: Object.fromEntries(config.attributes) })) {
      let copy = present.get(name)
      if (copy === undefined) {
        // A send may have created it since, with more queues, whose messages `put` would hide.
        await callLeader(context, target, at => context.admin.topics.putIfAbsent(at, config))
        copy = await callLeader(context, target, at => context.admin.topics.config(at, name))
        yield { type: 'topicCopied', name, queues: copy.writeQueueNums, brokerName: target }
      }
      // Do this for existing topics too, because the last run may have been interrupted here.
      for (const group of readers.get(name) ?? [])
        if (!offsets.has(`${name}@${group}`))
          await startAtZero(context, target, copy, group, groups.has(group))
    } else if (!present.has(name)) yield { type: 'topicSkipped', name }
  }
}

/** Returns a broker group's consumer offsets by `topic@group`. */
async function offsetsAt(
  context: CommandContext,
  brokerName: string
): Promise<ReadonlyMap<string, unknown>> {
  const { offsetTable } = await callLeader(context, brokerName, at =>
    context.admin.caller.query(at, RequestCode.GET_ALL_CONSUMER_OFFSET)
  )
  return offsetTable
}

/**
 * Sets a group's offset to 0 in the new queues. A group that is currently stopped might otherwise
 * start at their ends and skip the messages sent meanwhile.
 */
async function startAtZero(
  context: CommandContext,
  brokerName: string,
  { topicName: topic, readQueueNums }: TopicConfig,
  group: string,
  exists: boolean
): Promise<void> {
  // Automatically created groups are no cluster metadata, and automatic creation may be off now.
  if (exists)
    await callLeader(context, brokerName, at => context.admin.topics.createDefaultGroup(at, group))
  const queues = Array.from({ length: readQueueNums }, (_, queueId) => ({
    topic,
    brokerName,
    queueId
  }))
  // A deleted group may have left its offsets behind.
  await callLeader(context, brokerName, at =>
    Promise.all(queues.map(queue => context.admin.offsets.set(at, group, queue, 0)))
  ).catch(nullOn(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST))
}

/** Rejects a group that lacks users, because clients connect to it as soon as it has a topic. */
async function requireUsers(
  context: CommandContext,
  source: string,
  target: string,
  problem: string
): Promise<void> {
  const usersAt = async (brokerName: string): Promise<string[]> => {
    const users = await callLeader(context, brokerName, at =>
      context.admin.auth.users(at, '', false)
    )
    return users.map(({ username }) => username)
  }
  const known = new Set(await usersAt(target))
  const lacking = (await usersAt(source)).filter(name => !known.has(name)).join(', ')
  if (lacking !== '')
    throw new CommandError(`${target} lacks the users ${lacking} of ${source} (${problem})`)
  context.note(
    '%s may lack policies, quotas, consumer groups and settings of %s (%s)%n',
    target,
    source,
    problem
  )
}

async function noteSettings(context: CommandContext, ...brokerNames: string[]): Promise<void> {
  const settingsOf = async (name: string) =>
    [name, await callLeader(context, name, at => context.admin.brokers.config(at))] as const
  for (const text of differingSettings(await Promise.all(brokerNames.map(settingsOf))))
    context.note('%s%n', text)
}

async function* rebalanceStaticQueues(context: CommandContext, topic: string, target: string) {
  yield* finishStaticChange(context, topic)
  const segmentsByQueue = leadingSegments(await configsOf(context, topic, callLeader))
  const hosts = new Set([...segmentsByQueue.values()].map(segments => segments.at(-1)!.bname))
  if (!hosts.has(target) && hosts.size < segmentsByQueue.size)
    yield* moveStaticQueues(context, topic, hosts.add(target))
}
