import type { BrokerData } from '../../client/index.ts'
import {
  hasLogicalOffset,
  logicalOffset,
  ResponseCode,
  type Segment,
  TopicRemappingDetailWrapper
} from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError, nullOn } from '../cli/errors.ts'
import { readJsonText } from '../cli/input.ts'
import { boolean, commaList, integer, oneOf, required, type Values, value } from '../cli/options.ts'
import { callAnyMember, callLeader } from '../cluster/leaders.ts'
import { dropExpired } from './expiredSegments.ts'
import {
  type Configs,
  checkConsistent,
  isConsistent,
  leadingSegments,
  missingAttributes,
  type Plan,
  planMoves,
  planQueues,
  planRemainingSteps,
  withoutQueues
} from './staticTopics.ts'
import { type TopicChange, topicChangeText } from './topicChanges.ts'

/**
 * RocketMQ brokers may still store sends that they accepted before a queue moved away. Its tools
 * leave this offset gap for them (`blockSeqRoundUp`).
 */
const GAP = 10_000

const OPTIONS = {
  ...oneOf({
    brokers: value(
      'b',
      'names of the broker groups that get the queues, separated by commas',
      commaList
    ),
    clusters: value('c', 'clusters that get the queues, separated by commas', commaList)
  }),
  topic: required('t', 'name of the topic'),
  mapFile: value('mf', 'apply the mapping data in this file, e.g. of an interrupted change'),
  forceReplace: value(
    'fr',
    'replace a contradicting mapping (with -mf), or discard lost messages or queues',
    boolean,
    false
  )
}

export const updateStaticTopic = command({
  name: 'updateStaticTopic',
  description: 'Create a static topic, which has a fixed number of queues, or add queues to it',
  example: '-c RaftCluster -t Payments -qn 8',
  options: { ...OPTIONS, totalQueueNum: required('qn', 'total number of queues', integer) },
  routedBy: ({ topic }) => topic,
  async *run(context, options) {
    const { topic, totalQueueNum: queues, mapFile, forceReplace } = options
    if (queues < 1) throw new CommandError(`-qn needs 1 or more, not ${queues}`)
    if (mapFile !== null)
      return yield* executePlan(context, await readPlan(context, topic, mapFile), forceReplace)
    const targets = await targetsOf(context, options)
    if (forceReplace && (yield* finishStaticChange(context, topic, targets)) === queues) return
    yield* growStaticTopic(context, topic, targets, queues)
  },
  text: topicChangeText
})

export const remappingStaticTopic = command({
  name: 'remappingStaticTopic',
  description: 'Move queues of a static topic, so that these broker groups share them evenly',
  example: '-c RaftCluster -t Payments',
  options: OPTIONS,
  routedBy: ({ topic }) => topic,
  async *run(context, options) {
    const { topic, mapFile, forceReplace } = options
    yield* mapFile === null
      ? moveStaticQueues(context, topic, await targetsOf(context, options), forceReplace)
      : executePlan(context, await readPlan(context, topic, mapFile), forceReplace)
  },
  text: topicChangeText
})

/** Creates a static topic with `queues` queues on these broker groups, or grows it to that many. */
export async function* growStaticTopic(
  context: CommandContext,
  topic: string,
  targets: ReadonlySet<string>,
  queues: number
): AsyncGenerator<TopicChange> {
  const configs = yield* saveOldPlan(context, 'CREATE_OR_UPDATE', topic)
  const nowMs = context.platform.clock.wallMs()
  const plan = planQueues(topic, configs, { targets, queues, nowMs })
  yield* saveAndExecute(context, 'CREATE_OR_UPDATE', plan)
}

/** Moves queues of a static topic, so that these broker groups share them evenly. */
export async function* moveStaticQueues(
  context: CommandContext,
  topic: string,
  targets: ReadonlySet<string>,
  force = false
): AsyncGenerator<TopicChange> {
  const configs = yield* saveOldPlan(context, 'REMAPPING', topic)
  if (configs.size === 0) throw new CommandError(`no broker has the static topic ${topic}`)
  checkConsistent(topic, configs)
  yield* dropExpired(context, topic, configs, force)
  const plan = planMoves(topic, configs, { targets, nowMs: context.platform.clock.wallMs() })
  yield* saveAndExecute(context, 'REMAPPING', plan)
}

/**
 * Finishes an interrupted change without its file. Returns the number of queues, or null if no
 * change was interrupted. Unassigned queues go to `targets`; if there are no targets, the call
 * rejects.
 */
export async function* finishStaticChange(
  context: CommandContext,
  topic: string,
  targets: ReadonlySet<string> | null = null
): AsyncGenerator<TopicChange, number | null> {
  const configs = await configsOf(context, topic, callLeader)
  if (isConsistent(configs)) return null
  const nowMs = context.platform.clock.wallMs()
  const plan = planRemainingSteps(topic, configs, { targets, nowMs })
  await addRemainingGroups(context, plan)
  yield* executePlan(context, plan, false)
  return leadingSegments(configs).size
}

/**
 * Moves the queues of a draining group to the topic's other groups, or else to `targets`. With
 * `drops`, also removes its segments, which must have been consumed.
 */
export async function* leaveStaticTopic(
  context: CommandContext,
  topic: string,
  brokerName: string,
  { targets, drops }: { targets: readonly string[]; drops: boolean }
): AsyncGenerator<TopicChange> {
  yield* finishStaticChange(context, topic)
  const configs = await configsOf(context, topic, callLeader)
  const hosts = new Set([...leadingSegments(configs).values()].map(all => all.at(-1)!.bname))
  hosts.delete(brokerName)
  if (drops) yield* dropExpired(context, topic, configs, false, brokerName)
  const nowMs = context.platform.clock.wallMs()
  const plan = planMoves(topic, configs, {
    targets: hosts.size > 0 ? hosts : new Set(targets),
    nowMs
  })
  await addRemainingGroups(context, plan)
  yield* executePlan(context, plan, false)
}

async function* saveOldPlan(context: CommandContext, type: string, topic: string) {
  const configs = await configsOf(context, topic, callLeader)
  yield await savePlan(context, 'old', type, {
    topic,
    configs,
    mapIn: new Set(),
    mapOut: new Set()
  })
  return configs
}

async function* saveAndExecute(context: CommandContext, type: string, plan: Plan) {
  await addRemainingGroups(context, plan)
  yield await savePlan(context, 'new', type, plan)
  yield* executePlan(context, plan, false)
}

async function targetsOf(
  { admin }: CommandContext,
  { brokers, clusters }: Values<typeof OPTIONS>
): Promise<ReadonlySet<string>> {
  const groups = await admin.nameServers.clusterBrokers(null)
  const nameOf = ({ cluster, brokerName }: BrokerData): string =>
    brokers === null ? cluster : brokerName
  const named = brokers ?? clusters!
  const known = new Set(groups.map(nameOf))
  const missing = named.find(name => !known.has(name))
  if (missing !== undefined)
    throw new CommandError(
      `no name server knows ${missing} (known: ${[...known].join(', ') || 'none'})`
    )
  const selected = groups.filter(group => named.includes(nameOf(group)))
  return new Set(selected.map(({ brokerName }) => brokerName))
}

/**
 * Returns the topic's settings on all broker groups that host it. Rejects if it is not static. Only
 * leaders have the latest settings, so callers that change them must pass `callLeader`.
 */
export async function configsOf(
  context: CommandContext,
  topic: string,
  at: typeof callLeader = callAnyMember
): Promise<Configs> {
  const configs: Configs = new Map()
  for (const { brokerName } of await context.admin.nameServers.clusterBrokers(null)) {
    const config = await at(context, brokerName, address =>
      context.admin.topics.config(address, topic).catch(nullOn(ResponseCode.TOPIC_NOT_EXIST))
    )
    if (config === null) continue
    const { mappingDetail } = config
    if (mappingDetail === undefined)
      throw new CommandError(
        `${topic} is not a static topic: ${brokerName} has it with ${config.writeQueueNums} queues of its own`
      )
    configs.set(brokerName, { ...config, mappingDetail })
  }
  return configs
}

/**
 * Adds the other broker groups of the clusters. They receive the mapping without queues, so that an
 * offline group is detected.
 */
async function addRemainingGroups(
  { admin }: CommandContext,
  { topic, configs }: Plan
): Promise<void> {
  const groups = await admin.nameServers.clusterBrokers(null)
  const { epoch, totalQueues } = [...configs.values()][0]!.mappingDetail
  const clusters = new Set(
    groups.filter(({ brokerName }) => configs.has(brokerName)).map(({ cluster }) => cluster)
  )
  for (const { cluster, brokerName } of groups) {
    if (!clusters.has(cluster) || configs.has(brokerName)) continue
    const config = withoutQueues(topic, brokerName)
    Object.assign(config.mappingDetail, { epoch, totalQueues })
    configs.set(brokerName, config)
  }
}

async function savePlan(
  context: CommandContext,
  age: 'old' | 'new',
  type: string,
  { topic, configs, mapIn, mapOut }: Plan
): Promise<TopicChange> {
  const epoch = [...configs.values()][0]?.mappingDetail.epoch ?? 0
  const body = TopicRemappingDetailWrapper.encode({
    brokerConfigMap: configs,
    brokerToMapIn: [...mapIn],
    brokerToMapOut: [...mapOut],
    epoch,
    topic,
    type
  })
  const directory = context.io.env['TMPDIR'] ?? '/tmp'
  const name = `${topic}-${epoch}.${age === 'old' ? 'before' : 'after'}`
  return { type: 'mappingSaved', age, path: await context.save(directory, name, body) }
}

async function readPlan(context: CommandContext, topic: string, path: string): Promise<Plan> {
  const saved = TopicRemappingDetailWrapper.decode(await readJsonText(context.io, path))
  if (saved.topic !== topic)
    throw new CommandError(`${path} has the mapping of "${saved.topic}", not of ${topic}`)
  const configs: Configs = new Map()
  for (const [brokerName, { mappingDetail, ...config }] of saved.brokerConfigMap) {
    if (mappingDetail === undefined) throw new CommandError(`${path} has no mapping of ${topic}`)
    configs.set(brokerName, { ...config, mappingDetail })
  }
  return {
    topic,
    configs,
    mapIn: new Set(saved.brokerToMapIn),
    mapOut: new Set(saved.brokerToMapOut)
  }
}

/**
 * Executes a plan in RocketMQ's order (`MQAdminUtils.remappingStaticTopic`), so that each queue
 * stays writable: the new group starts accepting writes, the old one stops, and then the new group
 * learns its starting offset. Each step is idempotent.
 */
async function* executePlan(
  context: CommandContext,
  plan: Plan,
  force: boolean
): AsyncGenerator<TopicChange> {
  const { topic, configs, mapIn, mapOut } = plan
  const put = (brokerName: string): Promise<boolean> =>
    callLeader(context, brokerName, address =>
      context.admin.topics.putStatic(
        address,
        { ...configs.get(brokerName)!, attributes: missingAttributes(configs, brokerName) },
        force
      )
    )
  for (const brokerName of mapIn) await put(brokerName)
  const segmentsByQueue = leadingSegments(configs)
  for (const brokerName of mapOut) {
    const endsAreFinal = await put(brokerName)
    const { offsetTable } = await callLeader(context, brokerName, address =>
      context.admin.topics.stats(address, topic)
    )
    for (const [queueId, segments] of segmentsByQueue) {
      const [before, last] = segments.slice(-2)
      if (last === undefined || before?.bname !== brokerName || hasLogicalOffset(last)) continue
      const end = offsetTable.find(([queue]) => queue.queueId === before.queueId)?.[1].maxOffset
      if (end === undefined) throw new CommandError(`${brokerName} has no queue ${before.queueId}`)
      const moved = { ...last, logicOffset: nextSegmentOffset(before, end, endsAreFinal) }
      configs
        .get(last.bname)!
        .mappingDetail.hostedQueues.set(queueId, [...segments.slice(0, -1), moved])
      const offset = moved.logicOffset
      yield { type: 'queueMoved', topic, queueId, from: brokerName, to: last.bname, offset }
    }
  }
  for (const brokerName of mapIn) await put(brokerName)
  for (const brokerName of configs.keys())
    if (!mapIn.has(brokerName) && !mapOut.has(brokerName)) await put(brokerName)
  yield { type: 'staticTopic', topic, queues: segmentsByQueue.size }
}

/** Returns the logical offset of the segment after one that ends at `end`. */
function nextSegmentOffset(before: Segment, end: number, isFinal: boolean): number {
  const offset = logicalOffset(before, end)
  // Two segments never begin at the same offset.
  if (isFinal) return Math.max(offset, before.logicOffset + 1)
  const blocks = Math.floor(offset / GAP) + (offset % GAP < GAP / 2 ? 1 : 2)
  return blocks * GAP
}
