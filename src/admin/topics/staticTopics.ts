import { compareText, type StaticTopicConfig } from '../../client/index.ts'
import { getOrInsert } from '../../platform/index.ts'
import {
  hasLogicalOffset,
  kindConflict,
  type Segment,
  TopicConfig,
  TopicQueueMappingDetail
} from '../../protocol/index.ts'
import { CommandError } from '../cli/errors.ts'

/** A static topic's settings by broker name, each with its mapping. */
export type Configs = Map<string, StaticTopicConfig & { mappingDetail: TopicQueueMappingDetail }>

/** A change that is ready to be executed. */
export interface Plan {
  readonly topic: string
  readonly configs: Configs
  /** Names of the brokers that gain queues, and of those that lose some. */
  readonly mapIn: ReadonlySet<string>
  readonly mapOut: ReadonlySet<string>
}

/** Minimum increase of the epoch, ms. It allows for clock skew between tools. */
const EPOCH_STEP = 1_000

/** Returns the segments of each logical queue as its leader knows them, by queue id. */
export function leadingSegments(configs: Configs): Map<number, readonly Segment[]> {
  const found = new Map<number, readonly Segment[]>()
  for (const [brokerName, { mappingDetail }] of configs)
    for (const [queueId, segments] of mappingDetail.hostedQueues)
      if (segments.at(-1)?.bname === brokerName) found.set(queueId, segments)
  return found
}

/** Returns whether all broker groups have the same, complete mapping. */
export function isConsistent(configs: Configs): boolean {
  const [first, ...others] = configs.values()
  if (first === undefined) return true
  const { epoch, totalQueues } = first.mappingDetail
  const same = others.every(
    ({ mappingDetail }) =>
      mappingDetail.epoch === epoch && mappingDetail.totalQueues === totalQueues
  )
  const segmentsByQueue = leadingSegments(configs)
  const isWhole =
    segmentsByQueue.size === totalQueues &&
    [...segmentsByQueue.values()].every(all => all.every(hasLogicalOffset))
  return same && isWhole
}

/** Throws CommandError unless `isConsistent`. */
export function checkConsistent(topic: string, configs: Configs): void {
  if (!isConsistent(configs))
    throw new CommandError(
      `the last change of the static topic ${topic} was not finished: repeat that command with -mf and the file of its new mapping data`
    )
}

/** Returns the attributes that other broker groups have for the topic, and this one lacks. */
export function missingAttributes(configs: Configs, brokerName: string): Map<string, string> {
  const own = configs.get(brokerName)!.attributes
  const all = [...configs.values()].flatMap(({ attributes }) => [...attributes])
  return new Map(all.filter(([name]) => !own.has(name)))
}

/** Throws CommandError if the topic has an attribute that older brokers accepted by mistake. */
function checkKind(topicName: string, configs: Configs): void {
  for (const { attributes, mappingDetail: mapping } of configs.values()) {
    const conflict = kindConflict({
      topicName,
      mapping,
      attributes: Object.fromEntries(attributes)
    })
    if (conflict !== null)
      throw new CommandError(`remove an attribute of ${topicName} first. ${conflict}`)
  }
}

/** Plans a new topic, or more queues for one. Existing queues stay where they are. */
export function planQueues(
  topic: string,
  configs: Configs,
  { targets, queues, nowMs }: { targets: ReadonlySet<string>; queues: number; nowMs: number }
): Plan {
  checkConsistent(topic, configs)
  checkKind(topic, configs)
  const segmentsByQueue = leadingSegments(configs)
  if (queues < segmentsByQueue.size)
    throw new CommandError(
      `a static topic cannot lose queues: ${topic} has ${segmentsByQueue.size}, not ${queues}`
    )
  if (queues === segmentsByQueue.size)
    throw new CommandError(`${topic} has ${queues} queues already`)
  addMissing(topic, configs, targets, queues)
  bumpEpoch(configs, queues, nowMs)
  return { topic, configs, mapIn: new Set(), mapOut: new Set() }
}

/**
 * Plans the rest of an interrupted change from the groups' mappings. Unassigned queues are created
 * only if `targets` is set, because an offline group may host them.
 */
export function planRemainingSteps(
  topic: string,
  configs: Configs,
  { targets, nowMs }: { targets: ReadonlySet<string> | null; nowMs: number }
): Plan {
  const mapIn = new Set<string>()
  const mapOut = new Set<string>()
  // A queue's new group is updated first, and learns its offset last.
  for (const [brokerName, { mappingDetail }] of configs)
    for (const [queueId, segments] of mappingDetail.hostedQueues) {
      const [before, last] = segments.slice(-2)
      if (last?.bname !== brokerName || hasLogicalOffset(last)) continue
      const old = configs.get(before!.bname)
      if (old === undefined)
        throw new CommandError(`queue ${queueId} of ${topic} is moving: start ${before!.bname}`)
      old.mappingDetail.hostedQueues.set(queueId, [...segments])
      mapIn.add(brokerName)
      mapOut.add(before!.bname)
    }
  const queues = Math.max(...[...configs.values()].map(each => each.mappingDetail.totalQueues))
  const missing = queues - leadingSegments(configs).size
  if (targets !== null) addMissing(topic, configs, targets, queues)
  else if (missing > 0)
    throw new CommandError(
      `no running group has ${missing} of the queues of ${topic}: start all groups. If all run, create the queues with "mqadmin updateStaticTopic -c <cluster> -t ${topic} -qn ${queues} -fr true"`
    )
  bumpEpoch(configs, queues, nowMs)
  return { topic, configs, mapIn, mapOut }
}

/** Assigns each unassigned queue to the group with the fewest queues. */
function addMissing(
  topic: string,
  configs: Configs,
  targets: ReadonlySet<string>,
  queues: number
): void {
  const segmentsByQueue = leadingSegments(configs)
  const names = [...new Set([...targets, ...configs.keys()])].sort(compareText)
  const load = loadOf(names, segmentsByQueue)
  for (let queueId = 0; queueId < queues; queueId++) {
    if (segmentsByQueue.has(queueId)) continue
    const brokerName = names.reduce((a, b) => (load.get(b)! < load.get(a)! ? b : a))
    load.set(brokerName, load.get(brokerName)! + 1)
    addSegment(configs, topic, brokerName, queueId, [])
  }
}

/** Plans to spread the queues evenly over these broker groups. As few as possible move. */
export function planMoves(
  topic: string,
  configs: Configs,
  { targets, nowMs }: { targets: ReadonlySet<string>; nowMs: number }
): Plan {
  checkConsistent(topic, configs)
  checkKind(topic, configs)
  const segmentsByQueue = leadingSegments(configs)
  const load = loadOf([...targets], segmentsByQueue)
  // If the queues do not divide evenly, the brokers that have the most keep the extra ones.
  const names = [...targets].sort((a, b) => load.get(b)! - load.get(a)! || compareText(a, b))
  const desired = new Map(
    names.map((name, i) => [
      name,
      Math.floor((segmentsByQueue.size + names.length - 1 - i) / names.length)
    ])
  )
  const mapIn = new Set<string>()
  const mapOut = new Set<string>()
  const moving: number[] = []
  for (const [queueId, segments] of [...segmentsByQueue].sort(([a], [b]) => a - b)) {
    const leader = segments.at(-1)!.bname
    const left = desired.get(leader) ?? 0
    if (left > 0) desired.set(leader, left - 1)
    else moving.push(queueId)
  }
  for (const queueId of moving) {
    const [brokerName, left] = [...desired].find(([, count]) => count > 0)!
    desired.set(brokerName, left - 1)
    const segments = segmentsByQueue.get(queueId)!
    const before = segments.at(-1)!.bname
    const moved = addSegment(configs, topic, brokerName, queueId, segments)
    configs.get(before)!.mappingDetail.hostedQueues.set(queueId, moved)
    mapIn.add(brokerName)
    mapOut.add(before)
  }
  bumpEpoch(configs, segmentsByQueue.size, nowMs)
  return { topic, configs, mapIn, mapOut }
}

function loadOf(
  names: readonly string[],
  segmentsByQueue: ReadonlyMap<number, readonly Segment[]>
): Map<string, number> {
  const load = new Map(names.map(name => [name, 0]))
  for (const segments of segmentsByQueue.values()) {
    const name = segments.at(-1)!.bname
    if (load.has(name)) load.set(name, load.get(name)! + 1)
  }
  return load
}

/**
 * Extends a logical queue with a new physical one. The first segment begins at 0; the offset of a
 * later one is unknown until the previous segment is sealed.
 */
function addSegment(
  configs: Configs,
  topic: string,
  brokerName: string,
  queueId: number,
  before: readonly Segment[]
): Segment[] {
  const config = getOrInsert(configs, brokerName, () => withoutQueues(topic, brokerName))
  const count = Math.max(config.writeQueueNums, config.readQueueNums) + 1
  config.writeQueueNums = count
  config.readQueueNums = count
  const last = before.at(-1)
  const added: Segment = {
    gen: last === undefined ? 0 : last.gen + 1,
    queueId: count - 1,
    bname: brokerName,
    logicOffset: last === undefined ? 0 : -1,
    startOffset: 0,
    endOffset: -1,
    timeOfStart: -1,
    timeOfEnd: -1
  }
  const segments = [...before, added]
  config.mappingDetail.hostedQueues.set(queueId, segments)
  return segments
}

/** Returns the settings of a broker group that has none of the topic's queues. */
export function withoutQueues(
  topic: string,
  brokerName: string
): StaticTopicConfig & { mappingDetail: TopicQueueMappingDetail } {
  return {
    ...TopicConfig.of({ topicName: topic, readQueueNums: 0, writeQueueNums: 0 }),
    mappingDetail: TopicQueueMappingDetail.of({ topic, bname: brokerName })
  }
}

function bumpEpoch(configs: Configs, totalQueues: number, nowMs: number): void {
  const details = [...configs.values()].map(({ mappingDetail }) => mappingDetail)
  const last = details.reduce((latest, { epoch }) => Math.max(latest, epoch), 0)
  for (const detail of details) {
    detail.epoch = Math.max(last + EPOCH_STEP, Math.round(nowMs))
    detail.totalQueues = totalQueues
  }
}
