import {
  getBodyCrc,
  getBornTimestamp,
  getPreparedTransactionOffset,
  MessageProperty,
  MessageSysFlag,
  putInt32,
  SystemTopic,
  type Tally
} from '../../protocol/index.ts'
import { propertyOf, type StoredMessageView } from '../../store/parts.ts'
import { ROCKSDB_HALF, ROCKSDB_OP_HALF } from './recordKinds.ts'
import { decodeView, halfDigest } from './sourceTimer.ts'

export const TRANSACTION_GROUP = 'CID_RMQ_SYS_TRANS'

/**
 * How long after a transaction has ended RocketMQ may still store its half message again, ms: a
 * check round takes up to 60 s and may miss the outcomes since its start. A later copy is open.
 */
const ROUND_MS = 70_000

const checksName = Buffer.from(MessageProperty.TRANSACTION_CHECK_TIMES)
const halfPositionName = Buffer.from('TRANS_OFFSET')
const halfTopic = Buffer.from(SystemTopic.TRANS_HALF)

interface Transaction {
  readonly digest: string
  /** See `stampOf`. */
  readonly stamp: string
  /** Log positions and queue offsets of its half messages, by which outcomes name it. */
  readonly positions: number[]
  readonly offsets: number[]
  /** TRANSACTION_CHECK_TIMES of the newest. */
  checks: number
  isCommitted: boolean
  endedMs: number
}

/**
 * Tracks the transactions in a RocketMQ log. One ends with its committed message, its record in an
 * op topic, or its move to TRANS_CHECK_MAX_TIME_TOPIC. The op topic alone would not do: 5.x writes
 * it up to 3 s later, and not at all just before a shutdown (`TransactionalOpBatchService`).
 *
 * For each check with a producer, RocketMQ stores the half message again, without a link to the
 * earlier one. Transactions can be identical, so a copy continues at most one of them.
 */
export class LoggedTransactions<Kept> {
  readonly #keep: (half: StoredMessageView) => Kept
  /** The oldest is first. */
  readonly #open = new Map<Transaction, Kept>()
  readonly #ended = new Set<Transaction>()
  readonly #byDigest = new Map<string, Transaction[]>()
  readonly #byPosition = new Map<number, Transaction>()
  readonly #byOffset = new Map<number, Transaction>()
  #accepted = 0
  #done = 0
  #storedMs = 0
  #evictedMs = 0

  /** `keep` returns what `open` lists for the newest half message of a transaction. */
  constructor(keep: (half: StoredMessageView) => Kept) {
    this.#keep = keep
  }

  /** Log position of the first half message that is open; infinite if none is. */
  get oldestPosition(): number {
    const [oldest] = this.#open.keys()
    return oldest?.positions[0] ?? Number.POSITIVE_INFINITY
  }

  /** Takes note of a record. */
  see(topic: string, message: StoredMessageView): void {
    const { bytes, at, sysFlag, storeTimestamp } = message
    this.#storedMs = storeTimestamp
    if (topic === SystemTopic.TRANS_HALF || topic === ROCKSDB_HALF) this.#seeHalf(topic, message)
    else if (topic === SystemTopic.TRANS_OP_HALF)
      for (const offset of endedHalves(decodeView(message).body))
        this.#end(this.#byOffset.get(offset))
    else if (topic === ROCKSDB_OP_HALF)
      this.#end(this.#byPosition.get(Number(propertyOf(message, halfPositionName) ?? -1)))
    else if (topic === SystemTopic.TRANS_CHECK_MAX_TIME) {
      const identical = this.#byDigest.get(halfDigest(decodeView(message)))
      this.#end(identical?.find(each => this.#open.has(each)))
    } else if ((sysFlag & MessageSysFlag.transactionMask) === MessageSysFlag.transactionCommit) {
      const named = this.#byPosition.get(getPreparedTransactionOffset(bytes, at))
      if (named?.stamp !== stampOf(message)) return
      named.isCommitted = true
      this.#end(named)
    }
  }

  open(): Kept[] {
    return [...this.#open.values()]
  }

  tally(): Tally {
    return { accepted: this.#accepted, done: this.#done, pending: this.#open.size }
  }

  /** Continues the counts of an earlier reader, which had seen `done` outcomes up to here. */
  resume(done: number): void {
    this.#done = done
    this.#accepted = done + this.#open.size
  }

  #seeHalf(topic: string, half: StoredMessageView): void {
    if (Math.abs(this.#storedMs - this.#evictedMs) > ROUND_MS / 4) this.#evict()
    const digest = halfDigest(decodeView(half))
    const checks = Number(propertyOf(half, checksName)) || 0
    const identical = this.#byDigest.get(digest) ?? []
    const continues = (each: Transaction): boolean =>
      each.checks + 1 === checks &&
      (this.#open.has(each) || (each.isCommitted && identical.length === 1))
    let transaction = identical.find(continues)
    if (transaction === undefined) {
      const stamp = stampOf(half)
      transaction = {
        digest,
        stamp,
        positions: [],
        offsets: [],
        checks,
        isCommitted: false,
        endedMs: 0
      }
      this.#byDigest.set(digest, [...identical, transaction])
      this.#accepted += 1
    }
    transaction.checks = checks
    if (!transaction.isCommitted) this.#open.set(transaction, this.#keep(half))
    transaction.positions.push(half.physicalOffset)
    this.#byPosition.set(half.physicalOffset, transaction)
    if (topic === ROCKSDB_HALF) return
    transaction.offsets.push(half.queueOffset)
    this.#byOffset.set(half.queueOffset, transaction)
  }

  #end(transaction: Transaction | undefined): void {
    if (transaction === undefined || !this.#open.delete(transaction)) return
    transaction.endedMs = this.#storedMs
    this.#ended.add(transaction)
    this.#done += 1
  }

  #evict(): void {
    this.#evictedMs = this.#storedMs
    for (const ended of this.#ended) {
      if (Math.abs(this.#storedMs - ended.endedMs) < ROUND_MS) return
      this.#ended.delete(ended)
      for (const position of ended.positions) this.#byPosition.delete(position)
      // The offsets begin again if RocketMQ 4 has deleted the queue.
      for (const offset of ended.offsets)
        if (this.#byOffset.get(offset) === ended) this.#byOffset.delete(offset)
      const others = this.#byDigest.get(ended.digest)!.filter(each => each !== ended)
      if (others.length > 0) this.#byDigest.set(ended.digest, others)
      else this.#byDigest.delete(ended.digest)
    }
  }
}

/** Returns a copy of a half message in RMQ_SYS_TRANS_HALF_TOPIC, the only half topic here. */
export function copyOfHalf({ bytes, at, size, topicStart, topicEnd }: StoredMessageView): Buffer {
  const parts = [bytes.subarray(at, topicStart), halfTopic, bytes.subarray(topicEnd, at + size)]
  const copy = Buffer.concat(parts)
  copy[topicStart - at - 1] = halfTopic.length
  putInt32(copy, 0, copy.length)
  return copy
}

/**
 * Returns what a commit must share with the half message that it names. The retry of a committed
 * message names position 0, and an exported one a position in another log.
 */
function stampOf({ bytes, at }: StoredMessageView): string {
  return `${getBornTimestamp(bytes, at)} ${getBodyCrc(bytes, at)}`
}

/**
 * Returns the queue offsets in a record of the op topic. Its body has the form `12` or `12,13,`.
 */
function endedHalves(body: Buffer): number[] {
  const texts = body.toString('latin1').split(',')
  return texts.filter(text => text !== '').map(Number)
}
