import {
  ByteRange,
  getBodyCrc,
  getBodyRange,
  getBornTimestamp,
  getPreparedTransactionOffset,
  MessageProperty,
  MessageSysFlag,
  SystemTopic
} from '../../protocol/index.ts'
import { propertyOf, type StoredMessageView } from '../../store/parts.ts'
import { offsetOf, type SharedSettings } from './sourceSettings.ts'

export const TRANSACTION_GROUP = 'CID_RMQ_SYS_TRANS'

/**
 * Returns the queue offset of the first half message that RocketMQ may still check with a producer.
 */
export function firstOpenHalf(settings: SharedSettings): number {
  return offsetOf(settings, TRANSACTION_GROUP, SystemTopic.TRANS_HALF, 0)
}

/**
 * How long after a transaction has ended RocketMQ may still store its half message again, ms: a
 * check round takes up to 60 s and may miss the outcomes since its start.
 */
const ROUND_MS = 70_000

/** RocketMQ sets one of these when it stores a half message again. */
const COPY_NAMES = [
  MessageProperty.TRANSACTION_CHECK_TIMES,
  MessageProperty.TRAN_PREPARED_QUEUE_OFFSET
].map(name => Buffer.from(name))
const CONTENT_NAMES = [MessageProperty.TAGS, MessageProperty.KEYS, MessageProperty.PGROUP].map(
  name => Buffer.from(name)
)

/** The newest half message of a transaction. */
interface Half {
  readonly queueOffset: number
  readonly position: number
  /** Its position in RocketMQ's log, by which a commit names it. */
  readonly physicalOffset: number
  readonly isCommitted: boolean
  /** Store time of the transaction's last message, ms since 1970. */
  readonly storedMs: number
}

/**
 * Tracks the transactions in a RocketMQ log. RocketMQ records outcomes in its op topic; 5.x does so
 * up to 3 s later, and loses those just before a shutdown (`TransactionalOpBatchService`). Before
 * it checks with a producer, it stores the half message again, and counts the older one as done
 * only at the end of a long round. So here the committed message itself ends a transaction, and
 * only the newest half message can be open.
 */
export class LoggedTransactions {
  /** By `idOf`, or by physical offset once a later transaction has the same id. */
  readonly #newest = new Map<string, Half>()
  /** Queue offsets of the half messages that the op topic marks as resolved. */
  readonly #ended = new Set<number>()
  readonly #body = new ByteRange()
  /** Queue offset of the last half message. */
  #last = 0
  #storedMs = 0

  /**
   * Records a message whose properties have been scanned. `position` identifies it in the result of
   * `open`.
   */
  see(topic: string, message: StoredMessageView, position: number): void {
    const { bytes, at, queueOffset, physicalOffset, sysFlag, storeTimestamp: storedMs } = message
    this.#storedMs = storedMs
    if (topic === SystemTopic.TRANS_HALF) {
      const id = idOf(message, physicalOffset)
      const earlier = this.#newest.get(id)
      const isCopy = COPY_NAMES.some(name => propertyOf(message, name) !== null)
      if (earlier !== undefined && !isCopy)
        this.#newest.set(String(earlier.physicalOffset), earlier)
      const isCommitted = isCopy && earlier?.isCommitted === true
      this.#newest.set(id, { queueOffset, position, physicalOffset, isCommitted, storedMs })
      this.#last = queueOffset
    } else if (topic === SystemTopic.TRANS_OP_HALF) {
      getBodyRange(bytes, at, this.#body)
      const body = Buffer.from(bytes.subarray(this.#body.start, this.#body.end))
      for (const half of endedHalves(body)) this.#ended.add(half)
    } else if ((sysFlag & MessageSysFlag.transactionMask) === MessageSysFlag.transactionCommit) {
      const id = this.#keyOf(message, getPreparedTransactionOffset(bytes, at))
      const half = this.#newest.get(id) ?? { queueOffset: this.#last, position, physicalOffset }
      this.#newest.set(id, { ...half, isCommitted: true, storedMs })
    }
  }

  #keyOf(message: StoredMessageView, halfPosition: number): string {
    const own = String(halfPosition)
    return this.#newest.has(own) ? own : idOf(message, halfPosition)
  }

  /**
   * Returns whether a half message is neither committed nor rolled back, nor superseded by a copy.
   */
  isOpen(half: StoredMessageView): boolean {
    const { queueOffset, physicalOffset } = half
    const newest = this.#newest.get(this.#keyOf(half, physicalOffset))
    if (this.#ended.has(queueOffset)) return false
    return newest === undefined || (!newest.isCommitted && newest.queueOffset === queueOffset)
  }

  /** Returns the positions of open half messages, starting at a queue offset. */
  open(first: number): Set<number> {
    const found = new Set<number>()
    for (const { queueOffset, position, isCommitted } of this.#newest.values())
      if (queueOffset >= first && !isCommitted && !this.#ended.has(queueOffset)) found.add(position)
    return found
  }

  /** Evicts half messages before the queue offset `first`, unless the log may still repeat them. */
  evict(first: number): void {
    const untilMs = this.#storedMs - ROUND_MS
    for (const [id, { queueOffset, storedMs }] of this.#newest)
      if (queueOffset < first && storedMs < untilMs) this.#newest.delete(id)
    for (const queueOffset of this.#ended) if (queueOffset < first) this.#ended.delete(queueOffset)
  }
}

/**
 * Returns an id that all half messages of a transaction share with the committed message.
 * `position` is that of the half message, in case an old client sets no UNIQ_KEY. A message that
 * is sent again or sent on keeps its UNIQ_KEY, possibly within one millisecond.
 */
function idOf(message: StoredMessageView, position: number): string {
  const { bytes, at, uniqueKeyStart, uniqueKeyEnd } = message
  if (uniqueKeyStart === uniqueKeyEnd) return String(position)
  const key = Buffer.from(bytes.subarray(uniqueKeyStart, uniqueKeyEnd)).toString('latin1')
  const content = CONTENT_NAMES.map(name => propertyOf(message, name))
  return JSON.stringify([key, getBornTimestamp(bytes, at), getBodyCrc(bytes, at), ...content])
}

/**
 * Returns the queue offsets in a record of the op topic. Its body has the form `12` or `12,13,`.
 */
function endedHalves(body: Buffer): number[] {
  const texts = body.toString('latin1').split(',')
  return texts.filter(text => text !== '').map(Number)
}
