import type { StoreRejection, StoreWaiter } from '../gateway/index.ts'
import { reasonOf } from '../platform/index.ts'
import { ResponseCode, USER_DENIED } from '../protocol/index.ts'
import { OVER_QUOTA, UNAUTHORIZED } from './access.ts'
import { type Address, addressOf } from './addresses.ts'
import type { GatewayContext } from './context.ts'
import type { FrameSocket } from './frames.ts'
import { type Delivery, messages, type Receiver } from './library.ts'
import { LinkError, notFound } from './linkError.ts'
import { parseSentMessage, type SentMessage, storedProperties } from './message.ts'
import type { SettlementBatcher } from './settling.ts'
import type { AmqpTransactions, Transaction } from './transactions.ts'

/** Number of messages that a producer may have in flight. */
const CREDIT = 1_000
/** Credit is replenished in this many steps, because each one costs a frame. */
const CREDIT_STEPS = 10
/** Approximate bytes that a stored message has besides its encoded form. */
const STORED_EXTRA_BYTES = 200

const ACCEPTED = messages.accepted().described()

export interface ProducerParts {
  readonly context: GatewayContext
  readonly socket: FrameSocket
  readonly settling: SettlementBatcher
  readonly transactions: AmqpTransactions
  /** Destination of all messages; null if each specifies its own. */
  readonly address: Address | null
  /** Chooses the queue, so that messages of one session stay in order. */
  readonly spread: number
  /** Address of the client, see `encodeHost`. */
  readonly host: Buffer
  /** Whether no two messages have the same id, as in JMS. */
  readonly hasUniqueIds: boolean
  /** Rejects with a LinkError if the client may not send there. */
  permit(address: Address): Promise<void>
}

/** Stores the messages of one client's producer. */
export class ProducerLink {
  readonly #receiver: Receiver
  readonly #parts: ProducerParts
  /**
   * Whether no message has arrived yet. After its gateway has failed, a JMS client first retries
   * the send that it is waiting for; its other sends have failed.
   */
  #isNew: boolean = true
  /** Credit that was granted, less the settled messages. */
  #credit = 0
  /** Stored size of the last message; infinite before the first. */
  #lastBytes = Number.POSITIVE_INFINITY

  constructor(receiver: Receiver, parts: ProducerParts) {
    this.#receiver = receiver
    this.#parts = parts
    this.#grant()
  }

  receive(delivery: Delivery, bytes: Buffer): void {
    const { context, transactions, address } = this.#parts
    const transaction = transactions.find(delivery.remote_state)
    const { messageBytesMax } = context.settings
    this.#lastBytes = bytes.length + STORED_EXTRA_BYTES
    if (transaction === undefined) {
      const reason = 'this transaction is not open'
      this.#reject(delivery, null, 'amqp:transaction:unknown-id', reason)
    } else if (bytes.length > messageBytesMax) {
      const reason = `messages may have at most ${messageBytesMax} bytes`
      this.#reject(delivery, transaction, 'amqp:link:message-size-exceeded', reason)
    } else
      try {
        const nowMs = Math.round(context.clock.wallMs())
        const sent = parseSentMessage(bytes, nowMs)
        if (address === null) this.#storeAtOwnAddress(delivery, transaction, sent, nowMs)
        else this.#store(delivery, transaction, sent, address, nowMs)
      } catch (error) {
        this.#failed(delivery, transaction, error)
      }
  }

  /** Checks the destination that the message names. */
  #storeAtOwnAddress(
    delivery: Delivery,
    transaction: Transaction | null,
    sent: SentMessage,
    nowMs: number
  ): void {
    const address = addressOf(sent.to ?? '', null)
    if (typeof address === 'string') throw notFound(address)
    const done = this.#parts.permit(address).then(
      () => this.#store(delivery, transaction, sent, address, nowMs),
      (error: unknown) => this.#failed(delivery, transaction, error)
    )
    if (transaction?.failure === null) transaction.arriving.push(done)
  }

  #store(
    delivery: Delivery,
    transaction: Transaction | null,
    { properties, subject, body, hasId }: SentMessage,
    { rocketTopic, tag }: Address,
    bornTimestamp: number
  ): void {
    const { context, socket, spread, host, transactions, hasUniqueIds } = this.#parts
    const message = {
      topic: rocketTopic,
      spread,
      bornTimestamp,
      bornHost: host,
      properties: storedProperties(properties, tag ?? subject),
      body,
      account: socket.quota?.account ?? ''
    }
    if (transaction === null) {
      const identity = !hasId || !hasUniqueIds ? null : this.#isNew ? 'repeated' : 'new'
      this.#isNew = false
      const send = (): void =>
        context.send(socket, message, new SendWaiter(this, delivery), identity)
      const sends = socket.quota?.sends
      if (sends?.isFull === true) {
        this.#reject(delivery, null, OVER_QUOTA, 'too many messages wait for a quota')
        return
      }
      // A message that waits keeps its credit, which slows the producer down.
      const admitted = sends?.admit(rocketTopic, body.length + message.properties.length) ?? null
      if (admitted === null) send()
      else void admitted.then(send)
    } else {
      transactions.send(transaction, delivery, message)
      this.#countResponse()
    }
  }

  /** Counts a settled message, and replenishes the client's credit in batches. */
  #countResponse(): void {
    this.#credit -= 1
    this.#grant()
  }

  /** Grants credit. Low-rate accounts get smaller grants. */
  #grant(): void {
    const { quota } = this.#parts.socket
    const window = quota?.sendWindow(CREDIT, this.#lastBytes) ?? CREDIT
    const missing = window - this.#credit
    if (missing < window / CREDIT_STEPS) return
    this.#receiver.add_credit(missing)
    this.#credit = window
  }

  stored(delivery: Delivery): void {
    this.#parts.settling.settle(delivery, 'accepted', ACCEPTED)
    this.#countResponse()
  }

  rejected(delivery: Delivery, { code, reason }: StoreRejection): void {
    const isLimit =
      code === ResponseCode.FLOW_CONTROL || code === ResponseCode.SERVICE_NOT_AVAILABLE
    const condition = isLimit ? OVER_QUOTA : 'amqp:precondition-failed'
    this.#reject(delivery, null, reason.includes(USER_DENIED) ? UNAUTHORIZED : condition, reason)
  }

  #failed(delivery: Delivery, transaction: Transaction | null, error: unknown): void {
    const condition = error instanceof LinkError ? error.condition : 'amqp:decode-error'
    this.#reject(delivery, transaction, condition, reasonOf(error))
  }

  #reject(
    delivery: Delivery,
    transaction: Transaction | null,
    condition: string,
    description: string
  ): void {
    // Clients wait for the response to the commit, not for those to its messages.
    if (transaction !== null) transaction.failure ??= description
    const state = messages.rejected({ error: { condition, description } }).described()
    this.#parts.settling.settle(delivery, `rejected ${delivery.id}`, state)
    this.#countResponse()
  }
}

class SendWaiter implements StoreWaiter {
  readonly #producer: ProducerLink
  readonly #delivery: Delivery

  constructor(producer: ProducerLink, delivery: Delivery) {
    this.#producer = producer
    this.#delivery = delivery
  }

  stored(): void {
    this.#producer.stored(this.#delivery)
  }

  rejected(rejection: StoreRejection): void {
    this.#producer.rejected(this.#delivery, rejection)
  }
}
