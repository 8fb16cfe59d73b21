/**
 * Brings the store of a stopped RocketMQ broker up to date, so that a migration can be rolled back.
 */
import { dirname, join } from 'node:path'
import { type Disk, type DiskFile, mergeSorted, type Platform } from '../../platform/index.ts'
import {
  type Balance,
  ConsumerOffsetSerializeWrapper,
  getInt64,
  getPhysicalOffset,
  getQueueId,
  getStoreTimestamp,
  isLightQueue,
  MAGIC_BLANK,
  NO_GAPS,
  putInt32,
  putInt64,
  putPhysicalOffset,
  type QueueGaps,
  SystemTopic,
  TABLE_JSON,
  TopicConfigSerializeWrapper,
  TopicQueueMappingSerializeWrapper
} from '../../protocol/index.ts'
import { assertFileLayout } from '../layouts.ts'
import { queueCount } from '../queueRanges.ts'
import { splitMessages } from '../verify/compareMessages.ts'
import { ExportBalance } from './exportBalance.ts'
import { TRANSACTION_GROUP } from './loggedTransactions.ts'
import { isRocketMqStateTopic } from './logScan.ts'
import { Numbering } from './numbering.ts'
import { LIGHT_OFFSETS, type SettingsFiles } from './sourceFiles.ts'
import { type LogEndPosition, SourceError, SourceLog } from './sourceLog.ts'
import { parseSettings, readSettings } from './sourceSettings.ts'

/** Minimum size of RocketMQ's marker for the unused end of a file (`END_FILE_MIN_BLANK_LENGTH`). */
const BLANK_BYTES_MIN = 8
/** With enabledAppendPropCRC, each message ends with this property, which has a fixed size. */
const CHECKSUM = { name: '__CRC32#', bytes: 20 }

/** Returns the messages of a queue from an offset on, as stored, several at a time. */
type QueueReader = (topic: string, queueId: number, offset: number) => AsyncIterable<Buffer>

export interface ExportOptions {
  readonly platform: Platform
  /** [storePathRootDir] of the RocketMQ broker. */
  readonly root: string
  /** See `paths` of `SourceLog.open`. */
  readonly logDirectory?: string | undefined
  /** Settings of the group that replaced the broker, in RocketMQ's format. */
  readonly settings: SettingsFiles
  /** Reads the group's `RemoteBroker.status`. */
  readonly status: () => Promise<ReadonlyMap<string, string>>
  /** Reads the group's queues. */
  readonly read: QueueReader
  /** Resolves to the gaps in a topic's queues, by queue id. Default: none. */
  readonly gaps?: (topic: string) => Promise<ReadonlyMap<number, QueueGaps>>
}

/**
 * Appends all messages that the group has stored since it replaced the broker, with their queue
 * offsets, and replaces the broker's settings. RocketMQ's queues cannot have gaps, so offsets after
 * a fork (R-F2) are renumbered, including consumer offsets. Rejects with SourceError if the broker
 * is running, if a queue is not contiguous, or if the group has pending timers or transactions.
 */
export async function exportStore(
  options: ExportOptions
): Promise<{ messages: number; balances: Balance[] }> {
  const { platform, root, logDirectory, read } = options
  const { disk } = platform
  await assertFileLayout(disk, root, 'export')
  const before = await readSettings(disk, root)
  if (before.wasAborted)
    throw new SourceError(
      `the broker of ${root} was killed, or has not run since the last exportStore: start it once, and shut it down cleanly`
    )
  const settings = parseSettings(options.settings)
  const balance = new ExportBalance(await options.status())
  for await (const { bytes, starts } of (await SourceLog.open(disk, root, logDirectory)).blocks())
    for (const at of starts) balance.see(bytes, at)
  const log = await LogEnd.open(disk, root, logDirectory)
  const abort = join(root, 'abort')
  await disk.writeFileAtomic(abort, Buffer.alloc(0))
  const offsets = new Map(
    ConsumerOffsetSerializeWrapper.decode(options.settings.offsets, TABLE_JSON).offsetTable
  )
  let messages = 0
  let firstMs = Number.MAX_SAFE_INTEGER
  let balances: Balance[]
  const append = async (record: Buffer): Promise<void> => {
    firstMs = Math.min(firstMs, getStoreTimestamp(record, 0))
    await log.append(record)
    balance.see(record, 0)
  }
  try {
    for (const [topicName, topic] of settings.topics) {
      if (isRocketMqStateTopic(topicName)) continue
      const ends = Array.from(
        { length: queueCount(topic) },
        (_, queueId) => before.queueEnds.get(topicName)?.get(queueId) ?? 0
      )
      const queues = ends.map((end, queueId) => read(topicName, queueId, end))
      const gaps = await options.gaps?.(topicName)
      const numberings = ends.map((end, id) => new Numbering(end, gaps?.get(id) ?? NO_GAPS))
      for await (const message of inLogOrder(queues)) {
        numberings[getQueueId(message, 0)]!.renumber(message)
        await append(message)
        messages += 1
      }
      for (const [key, ofGroup] of offsets)
        if (key.startsWith(`${topicName}@`))
          for (const [queueId, offset] of ofGroup)
            ofGroup.set(queueId, numberings[queueId]?.translate(offset) ?? offset)
    }
    const opEnd = before.queueEnds.get(SystemTopic.TRANS_OP_HALF)?.get(0) ?? 0
    for (const op of balance.opRecords(opEnd, Math.round(platform.clock.wallMs()))) await append(op)
    balances = balance.close(await options.status())
  } catch (error) {
    await log.rollBack()
    await disk.remove(abort)
    throw error
  }
  await log.close()
  await rewindCheckpoint(platform, join(root, 'checkpoint'), firstMs)
  const config = join(root, 'config')
  const write = (name: string, bytes: Buffer): Promise<void> =>
    disk.writeFileAtomic(join(config, name), bytes)
  const { topics, groups, delays, modes } = options.settings
  await write('topics.json', topics)
  const { topicQueueMappingDetailMap: mappings } = TopicConfigSerializeWrapper.decode(
    topics,
    TABLE_JSON
  )
  await write(
    'topicQueueMapping.json',
    TopicQueueMappingSerializeWrapper.encode({ topicQueueMappingInfoMap: mappings ?? new Map() })
  )
  await write('subscriptionGroup.json', groups)
  await write('delayOffset.json', delays)
  await write('messageRequestMode.json', modes)
  // The group has resolved the broker's transactions. If the broker had to read old op records
  // first, it would consider new ones missing and check those transactions.
  for (const topic of [SystemTopic.TRANS_HALF, SystemTopic.TRANS_OP_HALF]) {
    const ends = before.queueEnds.get(topic)
    if (ends !== undefined) offsets.set(`${topic}@${TRANSACTION_GROUP}`, new Map(ends))
  }
  await write(before.offsetsName, offsetsFile(offsets, before.offsetsName))
  return { messages, balances }
}

/**
 * Returns the messages of several queues in log order. RocketMQ omits out-of-order messages from a
 * light message queue.
 */
function inLogOrder(queues: readonly AsyncIterable<Buffer>[]): AsyncGenerator<Buffer> {
  return mergeSorted(queues.map(messagesOf), message => getPhysicalOffset(message, 0))
}

async function* messagesOf(queue: AsyncIterable<Buffer>): AsyncGenerator<Buffer, undefined> {
  for await (const bytes of queue) yield* splitMessages(bytes)
}

function offsetsFile(offsets: ReadonlyMap<string, Map<number, number>>, name: string): Buffer {
  const isLight = (key: string): boolean => isLightQueue(key.slice(key.lastIndexOf('@') + 1))
  const all = [...offsets]
  if (name !== LIGHT_OFFSETS)
    return ConsumerOffsetSerializeWrapper.encode({ offsetTable: new Map(all) })
  return ConsumerOffsetSerializeWrapper.encode({
    offsetTable: new Map(all.filter(([key]) => !isLight(key))),
    lmqOffsetTable: new Map(
      all.filter(([key]) => isLight(key)).map(([key, queues]) => [key, queues.get(0) ?? 0])
    )
  })
}

/**
 * Makes the broker dispatch all messages since `firstMs` to their queues. After a clean shutdown,
 * RocketMQ 5 assumes that the log's last messages are dispatched (`CommitLog.recoverNormally`).
 * With the file `abort`, it starts at the last file whose first message is 3 s older than the
 * checkpoint's first two timestamps. The third specifies up to when the key index is complete:
 * files that end later would be deleted.
 */
async function rewindCheckpoint(
  { disk, clock }: Platform,
  path: string,
  firstMs: number
): Promise<void> {
  if (!(await disk.exists(path))) return
  const checkpoint = await disk.readFile(path)
  for (const at of [0, 8]) putInt64(checkpoint, at, Math.min(getInt64(checkpoint, at), firstMs))
  putInt64(checkpoint, 16, clock.wallMs())
  await disk.writeFileAtomic(path, checkpoint)
}

/** The end of a CommitLog, where messages are appended. */
class LogEnd {
  readonly #disk: Disk
  readonly #log: SourceLog
  #file: DiskFile
  /** Log position of the file's first byte. */
  #filePosition: number
  /** End of the messages in the file. */
  #at: number
  /** Files that this export created. RocketMQ preallocates one or two, and expects no more. */
  readonly #created = new Set<string>()
  /** Position of the first appended message. */
  readonly #start: LogEndPosition

  private constructor(disk: Disk, log: SourceLog, file: DiskFile, start: LogEndPosition) {
    this.#disk = disk
    this.#log = log
    this.#file = file
    this.#filePosition = start.filePosition
    this.#at = start.at
    this.#start = start
  }

  static async open(disk: Disk, root: string, paths?: string): Promise<LogEnd> {
    const log = await SourceLog.open(disk, root, paths)
    if (log.isLedger)
      throw new SourceError(
        `${root} is the store of a DLedger node: messages can only be exported to the store of a plain master`
      )
    const end = await log.end()
    const file = await disk.open(end.path)
    const tail = Buffer.alloc(CHECKSUM.bytes)
    await file.read(tail, 0, tail.length, Math.max(0, end.at - tail.length))
    if (tail.includes(CHECKSUM.name)) {
      await file.close()
      throw new SourceError(
        `the messages of ${root} have checksums (enabledAppendPropCRC), and RocketMQ may discard exported ones, which have none: start it, and run migrate rollback`
      )
    }
    return new LogEnd(disk, log, file, end)
  }

  /** Appends a message, and writes its position into it. */
  async append(message: Buffer): Promise<void> {
    if (this.#at + message.length + BLANK_BYTES_MIN > this.#start.fileBytes) await this.#nextFile()
    putPhysicalOffset(message, 0, this.#filePosition + this.#at)
    await this.#file.write([message], this.#at)
    this.#at += message.length
  }

  async close(): Promise<void> {
    await this.#file.datasync()
    await this.#file.close()
    await this.#disk.syncDirectory(dirname(this.#start.path))
  }

  /** Removes everything that was appended, and closes the log. */
  async rollBack(): Promise<void> {
    while (this.#filePosition > this.#start.filePosition) {
      await this.#file.truncate(0)
      await this.#file.truncate(this.#start.fileBytes)
      await this.#file.close()
      if (this.#created.has(this.#path())) await this.#disk.remove(this.#path())
      this.#filePosition -= this.#start.fileBytes
      this.#file = await this.#disk.open(this.#path())
    }
    await this.#file.truncate(this.#start.at)
    await this.#file.truncate(this.#start.fileBytes)
    await this.close()
  }

  /** Returns the path of the current file. */
  #path(): string {
    const name = String(this.#filePosition).padStart(20, '0')
    return this.#log.pathOf(this.#filePosition) ?? join(dirname(this.#start.path), name)
  }

  async #nextFile(): Promise<void> {
    const left = this.#start.fileBytes - this.#at
    if (left > 0) {
      const blank = Buffer.alloc(BLANK_BYTES_MIN)
      putInt32(blank, 0, left)
      blank.writeUInt32BE(MAGIC_BLANK, 4)
      await this.#file.write([blank], this.#at)
    }
    await this.close()
    this.#filePosition += this.#start.fileBytes
    this.#at = 0
    if (!(await this.#disk.exists(this.#path()))) this.#created.add(this.#path())
    this.#file = await this.#disk.open(this.#path(), { create: true })
    await this.#file.truncate(this.#start.fileBytes)
  }
}
