import {
  type SendHeader,
  type SendId,
  type SendResponse,
  Version
} from '../../../protocol/index.ts'
import type { Connection, RequestHead } from '../../../remoting/index.ts'
import type { AppendFailure, AppendWaiter, BatchAppendWaiter } from '../../../store/index.ts'
import type { NewMessage } from '../validation/newMessage.ts'

/** Changes the queue and offset of a stored send to those that its producer knows. */
export type ResponseRewrite = (send: SendWaiter) => void

/** Receives the results of appends. */
export interface SendOutcome {
  stored(send: SendWaiter): void
  failed(send: SendWaiter, reason: AppendFailure): void
  /** Called after `failed('timeout')`. */
  storedLate(send: SendWaiter): void
}

/**
 * A message that is being stored: the only object that a send without an id allocates. It also
 * contains the data of its response.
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
  rewrite: ResponseRewrite | null = null
  batchPhysicalOffsets: readonly number[] | null = null
  /** Monotonic time of arrival, ms; 0 if response times are not measured. */
  arrivedMs = 0
  /** Delay of the response, which slows down a sender that exceeds its rate, ms. */
  delayMs = 0
  /** Stops counting a large send as input; null for others. */
  releaseInput: (() => void) | null = null
  readonly connection: Connection
  readonly opaque: number
  readonly flag: number
  readonly serializeType: number
  readonly sendId: SendId | null
  readonly thinkTimeMs: number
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
    stored: { topic: string; queueId: number },
    bytes: number
  ) {
    this.#outcome = outcome
    this.connection = connection
    this.thinkTimeMs = connection.thinkTimeMs
    this.opaque = header.opaque
    this.flag = header.commandFlag
    this.serializeType = header.serializeType
    const { producerId, sequence } = header
    this.sendId = producerId === 0 ? null : { producerId, sequence }
    this.topic = stored.topic
    this.queueId = this.storedQueueId = stored.queueId
    this.bytes = bytes
  }

  /** Copies what the stages have decided about the message. `version` is the client's. */
  describe({ queueId, transactionId, recallHandle }: NewMessage, version: number): void {
    this.queueId = queueId
    this.transactionId = transactionId
    if (version >= Version.V5_0_0) this.recallHandle = recallHandle
  }

  /** Whether it is a half message, with whose own offset the producer ends its transaction. */
  get needsOwnOffset(): boolean {
    return this.transactionId !== null
  }

  /** Number of messages that this send stores. */
  get messages(): number {
    return this.batchPhysicalOffsets?.length ?? 1
  }

  stored(): void {
    this.releaseInput?.()
    this.#outcome.stored(this)
  }

  failed(reason: AppendFailure): void {
    this.releaseInput?.()
    this.#outcome.failed(this, reason)
  }

  storedLate(): void {
    this.#outcome.storedLate(this)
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
