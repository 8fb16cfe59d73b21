/**
 * Reads the state that a RocketMQ broker keeps beside its log, in JSON files in `config`, and the
 * ends of its queues.
 */
import { join } from 'node:path'
import { type Disk, partitionPointIn } from '../../platform/index.ts'
import {
  CLEANUP_POLICY,
  ConsumerOffsetSerializeWrapper,
  DelayOffsetSerializeWrapper,
  getInt32,
  getInt64,
  isCompacted,
  MessageRequestModeSerializeWrapper,
  type QueueMapping,
  type SubscriptionGroupConfig,
  SubscriptionGroupWrapper,
  SystemTopic,
  TABLE_JSON,
  TopicConfigSerializeWrapper,
  type TopicQueueMappingDetail,
  TopicQueueMappingSerializeWrapper
} from '../../protocol/index.ts'
import type {
  ConsumerOffset,
  GroupSettings,
  RequestMode,
  TopicSettings
} from '../../store/index.ts'
import { QUEUE_FILE_NAME, UNIT_BYTES } from '../../store/parts.ts'
import { EMPTY_JSON, readSettingsFiles, type SettingsFiles } from './sourceFiles.ts'
import { SourceError } from './sourceLog.ts'

const LOCKS = '/proc/locks'

/** The settings and progress that a RocketMQ broker sends to its slaves in addition to the log. */
export interface SharedSettings {
  readonly topics: ReadonlyMap<string, TopicSettings>
  readonly groups: readonly GroupSettings[]
  readonly offsets: readonly ConsumerOffset[]
  /** Next queue offset by delay level. */
  readonly delays: ReadonlyMap<number, number>
  /** By `topic@group`. */
  readonly modes: ReadonlyMap<string, RequestMode>
}

export interface SourceSettings extends SharedSettings {
  /** Name of the file with the consumer offsets. */
  readonly offsetsName: string
  /** End of each queue that has files: one past its last message. */
  readonly queueEnds: ReadonlyMap<string, ReadonlyMap<number, number>>
  /** Log position after the last message that a queue refers to; 0 if there is none. */
  readonly queuedTo: number
  /**
   * Messages stored before this time are in the queues' files unless their topic was deleted; 0 if
   * unknown.
   */
  readonly queuedUntilMs: number
  /** Whether the broker was in controller mode. */
  readonly hasEpochs: boolean
  /** Whether the last shutdown was unclean. */
  readonly wasAborted: boolean
}

/**
 * Reads the settings. Rejects with SourceError while the broker is running, and like
 * `readSettingsFiles`.
 */
export async function readSettings(disk: Disk, root: string): Promise<SourceSettings> {
  const config = join(root, 'config')
  if (await isLocked(disk, join(root, 'lock')))
    throw new SourceError(`a broker is running on ${root}: stop it first`)
  const files = await readSettingsFiles(disk, config)
  const shared = parseSettings(files)
  const read = async (path: string): Promise<Buffer> =>
    (await disk.exists(path)) ? disk.readFile(path) : EMPTY_JSON
  const ends = new Map<string, Map<number, number>>()
  let queuedTo = 0
  // RocketMQ has no topic configuration for the op topic.
  for (const topic of [...shared.topics.keys(), SystemTopic.TRANS_OP_HALF]) {
    const queues = await queueEnds(disk, join(root, 'consumequeue', topic))
    ends.set(topic, new Map([...queues].map(([queueId, { offset }]) => [queueId, offset])))
    for (const end of queues.values()) queuedTo = Math.max(queuedTo, end.position)
  }
  const wasAborted = await disk.exists(join(root, 'abort'))
  // A clean shutdown dispatches and flushes everything, but 5.5.0 keeps an older checkpoint.
  const flushedMs = wasAborted
    ? longAt(await read(join(root, 'checkpoint')), 8)
    : Number.POSITIVE_INFINITY
  return {
    ...shared,
    offsetsName: files.offsetsName,
    queueEnds: ends,
    queuedTo,
    queuedUntilMs: queuedTo > 0 ? flushedMs : 0,
    // Either file may be configured to lie elsewhere.
    hasEpochs:
      (await disk.exists(join(root, 'epochFileCheckpoint'))) ||
      (await disk.exists(join(root, 'brokerIdentity'))),
    wasAborted
  }
}

/** Throws SourceError if a topic is of a kind that only RocketMQ has. */
export function parseSettings(files: SettingsFiles): SharedSettings {
  const { topicConfigTable, topicQueueMappingDetailMap } = TopicConfigSerializeWrapper.decode(
    files.topics,
    TABLE_JSON
  )
  const { topicQueueMappingInfoMap } = TopicQueueMappingSerializeWrapper.decode(
    files.mappings,
    TABLE_JSON
  )
  const mappings = new Map([...topicQueueMappingInfoMap, ...(topicQueueMappingDetailMap ?? [])])
  const topics = new Map<string, TopicSettings>()
  for (const topic of topicConfigTable.values()) {
    const { topicName } = topic
    const attributes = Object.fromEntries(topic.attributes)
    if (isCompacted(attributes))
      throw new SourceError(
        `${topicName} is a topic with ${CLEANUP_POLICY}=COMPACTION: the last values of its keys are not in the log, and cannot be imported. Copy them to another topic with a consumer, and delete this one`
      )
    const mapping = mappings.get(topicName)
    topics.set(topicName, {
      ...topic,
      attributes,
      ...(mapping === undefined ? {} : { mapping: mappingOf(mapping) })
    })
  }
  const groups = SubscriptionGroupWrapper.decode(files.groups, TABLE_JSON)
  const { messageRequestModeMap } = MessageRequestModeSerializeWrapper.decode(
    files.modes,
    TABLE_JSON
  )
  const modes = new Map<string, RequestMode>()
  for (const [topic, byGroup] of messageRequestModeMap)
    for (const [group, { mode, popShareQueueNum }] of byGroup)
      modes.set(`${topic}@${group}`, { mode, popShareQueueNum })
  return {
    topics,
    groups: [...groups.subscriptionGroupTable.values()].map(groupSettings),
    offsets: consumerOffsets(files.offsets),
    delays: new Map(DelayOffsetSerializeWrapper.decode(files.delays, TABLE_JSON).offsetTable),
    modes
  }
}

function mappingOf(detail: TopicQueueMappingDetail): QueueMapping {
  const { scope, epoch, totalQueues, hostedQueues } = detail
  return { scope, epoch, totalQueues, queues: Object.fromEntries(hostedQueues) }
}

function longAt(bytes: Buffer, at: number): number {
  return bytes.length < at + 8 ? 0 : getInt64(bytes, at)
}

/**
 * Whether a process holds a lock on the file, as a running RocketMQ broker does. Works on Linux
 * only.
 */
async function isLocked(disk: Disk, path: string): Promise<boolean> {
  const [inode] = (await disk.identity(path)).split('.')
  if (inode === '' || !(await disk.exists(LOCKS))) return false
  const locks = (await disk.readFile(LOCKS)).toString('latin1')
  // 1: POSIX  ADVISORY  WRITE 4711 fe:00:1234567 0 EOF
  return locks.split(/\s+/).some(word => word.endsWith(`:${inode}`) && word.split(':').length === 3)
}

function groupSettings(group: SubscriptionGroupConfig): GroupSettings {
  return { ...group, attributes: Object.fromEntries(group.attributes) }
}

/** Keys are `topic@group`. */
export function offsetsIn(
  table: Iterable<readonly [string, ReadonlyMap<number, number>]>
): ConsumerOffset[] {
  return [...table].flatMap(([key, queues]) => {
    const at = key.lastIndexOf('@')
    if (at < 0) return []
    const [topic, group] = [key.slice(0, at), key.slice(at + 1)]
    return [...queues].map(([queueId, offset]) => ({ group, topic, queueId, offset }))
  })
}

function consumerOffsets(json: Buffer): ConsumerOffset[] {
  const { offsetTable, lmqOffsetTable } = ConsumerOffsetSerializeWrapper.decode(json, TABLE_JSON)
  const light = [...(lmqOffsetTable ?? [])].map(
    ([key, offset]) => [key, new Map([[0, offset]])] as const
  )
  return offsetsIn([...offsetTable, ...light])
}

/** End of a queue that has files. */
interface QueueEnd {
  /** One past its last message. */
  readonly offset: number
  /** Log position after that message; 0 if the files contain none. */
  readonly position: number
}

/**
 * Returns the ends of a topic's queues that have files. A file is named after the byte of its first
 * unit, and its unused rest is zero.
 */
async function queueEnds(disk: Disk, directory: string): Promise<Map<number, QueueEnd>> {
  const ends = new Map<number, QueueEnd>()
  for (const { name: queueId } of await disk.list(directory)) {
    const found = await disk.list(join(directory, queueId))
    const files = found.filter(({ name }) => QUEUE_FILE_NAME.test(name))
    // The newest file may have been preallocated.
    for (const { name, bytes } of files.reverse()) {
      const { units, position } = await endOfUnits(disk, join(directory, queueId, name), bytes)
      ends.set(Number(queueId), { offset: Number(name) / UNIT_BYTES + units, position })
      if (units > 0) break
    }
  }
  return ends
}

/** Returns the number of units in use, and the end of the last one's message. */
async function endOfUnits(
  disk: Disk,
  path: string,
  bytes: number
): Promise<{ units: number; position: number }> {
  const file = await disk.open(path)
  const unit = Buffer.alloc(UNIT_BYTES)
  try {
    let position = 0
    const units = await partitionPointIn(0, Math.floor(bytes / UNIT_BYTES), async at => {
      await file.read(unit, 0, UNIT_BYTES, at * UNIT_BYTES)
      const messageBytes = getInt32(unit, 8)
      if (messageBytes > 0) position = getInt64(unit, 0) + messageBytes
      return messageBytes > 0
    })
    return { units, position }
  } finally {
    await file.close()
  }
}
