import {
  encodeHost,
  getInt32,
  MAGIC_BLANK,
  putInt32,
  putInt64,
  writeStoredMessage
} from '../../src/protocol/index.ts'
import { StoredMessageView } from '../../src/store/storedMessageView.ts'
import { platform } from './helpers.ts'

export const SEGMENT_BYTES = 65_536
const LOG_BYTES_MAX = 8 * 1024 * 1024
/** Header of an entry in a DLedger member's log. */
const LEDGER_HEADER_BYTES = 48
const LEDGER_BLANK = -1
type StoredFields = Parameters<typeof writeStoredMessage>[2]

const HOST = encodeHost('127.0.0.1', 10_911)

/** `at`: start of the message. */
interface StoredRecord {
  topic: string
  queueId: number
  queueOffset: number
  at: number
  size: number
  /** Whether its queue was deleted. */
  isDeleted?: boolean
}

/** The log of a real RocketMQ broker, to which messages can be added. */
export class RecordedLog {
  readonly bytes = Buffer.alloc(LOG_BYTES_MAX)
  readonly records: StoredRecord[] = []
  readonly #headerBytes: number
  /** Caches `ends` for this number of records: the master needs it for each queue of a request. */
  #ends: { count: number; byQueue: Map<string, number> } | null = null
  end = 0

  /** `isLedger`: it is that of a DLedger member. */
  constructor(files: readonly Buffer[], isLedger = false) {
    for (const [at, file] of files.entries()) this.bytes.set(file, at * SEGMENT_BYTES)
    this.#headerBytes = isLedger ? LEDGER_HEADER_BYTES : 0
    this.#read()
  }

  /** Next offsets of all queues, as `topic/queueId`. */
  get ends(): Map<string, number> {
    if (this.#ends?.count === this.records.length) return this.#ends.byQueue
    const byQueue = new Map<string, number>()
    for (const { topic, queueId, queueOffset, isDeleted } of this.records)
      if (!isDeleted) byQueue.set(`${topic}/${queueId}`, queueOffset + 1)
    this.#ends = { count: this.records.length, byQueue }
    return byQueue
  }

  /** Deletes a topic's queues, or one of them. As in RocketMQ, the log does not show it. */
  deleteQueues(topic: string, queueId?: number): void {
    this.#ends = null
    for (const record of this.records)
      if (record.topic === topic && record.queueId === (queueId ?? record.queueId))
        record.isDeleted = true
  }

  /** Rebuilds a queue as a replica has it, which never learns that its topic was deleted. */
  dispatchAsReplica(topic: string, queueId: number): void {
    this.#ends = null
    let end = 0
    for (const record of this.records) {
      if (record.topic !== topic || record.queueId !== queueId) continue
      record.isDeleted = record.queueOffset > 0 && record.queueOffset < end
      if (!record.isDeleted) record.queueOffset = end++
    }
  }

  /**
   * Returns the queue offset of the new message. `given` contains the fields of a committed
   * transaction, or the offset in a recreated queue.
   */
  add(
    topic: string,
    queueId: number,
    body: Buffer,
    properties: string,
    given: Partial<
      Pick<
        StoredFields,
        'queueOffset' | 'sysFlag' | 'bornTimestamp' | 'storeTimestamp' | 'preparedTransactionOffset'
      >
    > = {}
  ): number {
    const queueOffset = given.queueOffset ?? this.#endOf(topic, queueId)
    const head = this.#headerBytes
    const message = Buffer.alloc(1024 + body.length + properties.length)
    const size = writeStoredMessage(message, head, {
      topicBytes: Buffer.from(topic),
      queueId,
      flag: 0,
      queueOffset,
      sysFlag: 0,
      bornTimestamp: 0,
      bornHost: HOST,
      storeTimestamp: platform.clock.wallMs(),
      storeHost: HOST,
      reconsumeTimes: 0,
      preparedTransactionOffset: 0,
      body,
      properties: Buffer.from(properties),
      ...given
    })
    this.#append(message.subarray(0, head + size))
    return queueOffset
  }

  #endOf(topic: string, queueId: number): number {
    const last = this.records.findLast(
      record => record.queueId === queueId && record.topic === topic && !record.isDeleted
    )
    return last === undefined ? 0 : last.queueOffset + 1
  }

  #append(record: Buffer): void {
    const head = this.#headerBytes
    const left = SEGMENT_BYTES - (this.end % SEGMENT_BYTES)
    if (record.length + 8 > left) this.#fill(left)
    putInt64(record, head + 28, this.end + head)
    if (head > 0) {
      putInt32(record, 0, 1)
      putInt32(record, 4, record.length)
      putInt64(record, 8, this.records.length)
      putInt64(record, 24, this.end)
      putInt32(record, 44, record.length - head)
    }
    this.bytes.set(record, this.end)
    this.#read()
  }

  /** Marks the rest of a file as unused. */
  #fill(left: number): void {
    const isLedger = this.#headerBytes > 0
    putInt32(this.bytes, this.end, isLedger ? LEDGER_BLANK : left)
    putInt32(this.bytes, this.end + 4, isLedger ? left : MAGIC_BLANK)
    this.end += left
  }

  /** Finds what follows the known end of the log. */
  #read(): void {
    const message = new StoredMessageView()
    const head = this.#headerBytes
    for (;;) {
      const size = getInt32(this.bytes, this.end + (head > 0 ? 4 : 0))
      if (size === 0) return
      if (head > 0 || this.bytes.readUInt32BE(this.end + 4) !== MAGIC_BLANK) {
        const at = this.end + head
        message.read(this.bytes, at, this.bytes.length)
        const { topicStart, topicEnd, queueId, queueOffset } = message
        const topic = this.bytes.toString('utf8', topicStart, topicEnd)
        this.records.push({ topic, queueId, queueOffset, at, size: size - head })
      }
      this.end += size
    }
  }
}
