import type { SendHeader, SendResponse } from '../../../protocol/index.ts'
import type { Connection, RequestHead } from '../../../remoting/index.ts'
import type { AppendFailure, AppendWaiter, BatchAppendWaiter } from '../../../store/index.ts'
import { isOwnClient } from '../../metadata/clients/clientInfo.ts'
import type { SentTo } from '../../metadata/staticTopics/index.ts'
import type { StoredSend } from './storedSend.ts'

/** Receives the results of appends. */
export interface SendOutcome {
  stored(send: SendWaiter): void
  failed(send: SendWaiter, reason: AppendFailure): void
  /** Called after `failed('timeout')`. */
  storedLate(send: SendWaiter): void
  /** The send still waits, but its client may have timed out. */
  overdue(): void
}

/**
 * A message that is being stored: the only object that a send allocates. It also contains the data
 * of its response.
 */
export class SendWaiter implements AppendWaiter, SendResponse, RequestHead {
  queueOffset = 0
  physicalOffset = 0
  storeTimestamp = 0
  /** The response code: 0, or why slaves do not have it yet. */
  code = 0
  /** Whether a SYNC_MASTER's response waits for slaves. */
  waits: boolean = true
  /** UNIQ_KEY of a half message, which 5.3 returns. */
  transactionId: string | null = null
  /** The recall handle of a timer message; null for other messages. */
  recallHandle: string | null = null
  /** The logical queue that is reported to the client; null if it names physical ones. */
  logical: SentTo | null = null
  batchPhysicalOffsets: readonly number[] | null = null
  /** Set if the client did not receive the acknowledgement in time. */
  open: OpenSend | null = null
  /** Whether it has waited for longer than clients do by default. */
  isOverdue: boolean = false
  /** Monotonic time of arrival, ms; 0 if response times are not measured. */
  arrivedMs = 0
  /** Delay of the response, which slows down a sender that exceeds its rate, ms. */
  delayMs = 0
  readonly connection: Connection
  readonly opaque: number
  readonly flag: number
  readonly serializeType: number
  /** The client's `MQVersion`. */
  readonly version: number
  readonly isFromOwnClient: boolean
  /** Queue that the client chose, also for a delayed message. */
  queueId: number
  /** Topic in which it is stored, for statistics. */
  readonly topic: string
  readonly storedQueueId: number
  readonly bytes: number
  readonly #outcome: SendOutcome

  /** Copies the header's data, since the header is reused. */
  constructor(
    outcome: SendOutcome,
    connection: Connection,
    header: SendHeader,
    target: { topic: string; queueId: number; storedQueueId: number },
    bytes: number
  ) {
    this.#outcome = outcome
    this.connection = connection
    this.opaque = header.opaque
    this.flag = header.commandFlag
    this.serializeType = header.serializeType
    this.version = header.version
    this.isFromOwnClient = isOwnClient(header)
    this.topic = target.topic
    this.queueId = target.queueId
    this.storedQueueId = target.storedQueueId
    this.bytes = bytes
  }

  /** Number of messages that this send stores. */
  get messages(): number {
    return 1
  }

  stored(): void {
    this.#outcome.stored(this)
  }

  failed(reason: AppendFailure): void {
    this.#outcome.failed(this, reason)
  }

  storedLate(): void {
    this.#outcome.storedLate(this)
  }

  overdue(): void {
    this.isOverdue = true
    this.#outcome.overdue()
  }
}

/** A batch that is being stored: one entry, one response. */
export class BatchSendWaiter extends SendWaiter implements BatchAppendWaiter {
  physicalOffsets: number[] = []
  queueOffsets: number[] = []

  override get messages(): number {
    return this.physicalOffsets.length
  }

  override stored(): void {
    this.batchPhysicalOffsets = this.physicalOffsets
    super.stored()
  }
}

/** A send whose client has not received an acknowledgement. */
export class OpenSend {
  /** The message, or those of a batch in their order. */
  readonly messages: readonly StoredSend[]
  /** First attempt; null if it was made at an earlier leader. */
  readonly attempt: SendWaiter | null
  readonly untilMs: number
  isStored: boolean
  /**
   * The queue offset of the first attempt, once stored. The attempt's own field changes with its
   * response.
   */
  queueOffset: number
  /** Retries that wait for the first attempt's response. */
  waiting: SendWaiter[] = []
  waitsUntilMs = 0
  /**
   * After a stall: the connections that have sent it, any of which may be closed without this
   * broker knowing yet. Null if it is certain that no client was acknowledged.
   */
  senders: Connection[] | null = null

  constructor(messages: readonly StoredSend[], attempt: SendWaiter | null, untilMs: number) {
    this.messages = messages
    this.attempt = attempt
    this.untilMs = untilMs
    this.isStored = attempt === null
    this.queueOffset = messages[0]!.queueOffset
  }

  /** Returns whether the same message from this connection is a retry. */
  isRetryFrom(connection: Connection): boolean {
    if (this.senders !== null) return !this.senders.includes(connection)
    return this.waiting.every(send => send.connection.closed)
  }

  /** Records that a sender may retry the send, because it received an error or timed out. */
  mayRetry({ connection }: SendWaiter): void {
    this.senders &&= this.senders.filter(sender => sender !== connection)
  }
}
