import { batchAcksOf } from '../client/parts.ts'
import type { AtomicBatch, Feed, Item, StoreRejection } from '../gateway/index.ts'
import { isPopped } from '../gateway/index.ts'
import { type Clock, endOfTick, type MemoryShare } from '../platform/index.ts'
import { type GatewayMessage, ResponseCode } from '../protocol/index.ts'
import { applyOutcome, type Outcome } from './consumers/outcomes.ts'
import type { Endpoints } from './endpoints/endpoints.ts'
import { type Delivery, Descriptor, messages, type Typed, types } from './library.ts'
import { describedBody } from './message.ts'
import type { SettlementBatcher } from './settling.ts'

/** Bytes of a transaction's messages, above which it can't be committed. */
const BYTES_MAX = 16 * 1024 * 1024
/** Memory of a message's objects, bytes. */
const MESSAGE_BYTES = 512
/** A message may retain this many times its size. */
const RETAINED_FACTOR_MAX = 9 / 8
/** Memory of an empty transaction, bytes. */
const TRANSACTION_BYTES = 256

export interface Transaction {
  readonly id: string
  readonly sent: GatewayMessage[]
  bytes: number
  /** Messages that are not checked yet. */
  readonly arriving: Promise<void>[]
  /** Messages that the client has received and settled. */
  readonly acknowledged: { readonly item: Item; readonly feed: Feed; readonly outcome: Outcome }[]
  /** Reason why it can only be rolled back; null if there is none. */
  failure: string | null
}

export interface TransactionHost {
  readonly clock: Clock
  readonly memory: MemoryShare
  readonly endpoints: Pick<Endpoints, 'add' | 'remove'>
  readonly settling: SettlementBatcher
  /** Maximum number of open transactions. JMS clients keep one open for each transacted session. */
  readonly openMax: number
  /**
   * Stores everything in the log of one broker group. Resolves to null, or to the reason for the
   * failure.
   */
  transact(brokerName: string | null, together: AtomicBatch): Promise<StoreRejection | null>
  groupOf(feed: Feed): string | null
}

/** The transactions of one connection, which sends and acknowledgements refer to by id. */
export class AmqpTransactions {
  readonly #host: TransactionHost
  readonly #open = new Map<string, Transaction>()
  #last = 0
  /** Bytes of the messages in all transactions. */
  #bytes = 0

  constructor(host: TransactionHost) {
    this.#host = host
  }

  /** Returns the transaction that a transfer names; null for none, undefined if it is not open. */
  find(state: unknown): Transaction | null | undefined {
    // rhea drops the state's descriptor, but the only state that a transfer has is a transaction's.
    if (!Array.isArray(state) || state.length === 0) return null
    return this.#open.get(String(types.unwrap(state[0])))
  }

  /** Handles a message of a coordinator's link: `declare` or `discharge`. */
  async control(delivery: Delivery, bytes: Buffer): Promise<void> {
    const { descriptor, value } = describedBody(bytes)
    // A descriptor is a number or a name; Qpid Proton writes names.
    const kind = descriptor?.value
    if (kind === Descriptor.declare || kind === 'amqp:declare:list') this.#declare(delivery)
    else if (kind === Descriptor.discharge || kind === 'amqp:discharge:list') {
      const [id, fail] = (value as unknown[]).map(field => types.unwrap(field))
      // `rhea` reports what the client acknowledged earlier at the end of this tick.
      await endOfTick(this.#host.clock)
      await this.#discharge(delivery, String(id), fail === true)
    } else this.#reject(delivery, 'amqp:not-implemented', 'only declare and discharge are known')
  }

  #declare(delivery: Delivery): void {
    if (this.#open.size >= this.#host.openMax) {
      this.#reject(delivery, 'amqp:resource-limit-exceeded', 'too many transactions are open')
      return
    }
    this.#last += 1
    const id = String(this.#last)
    this.#open.set(id, {
      id,
      sent: [],
      bytes: 0,
      arriving: [],
      acknowledged: [],
      failure: null
    })
    // A transacted session always needs one, so only a flood of them fails.
    this.#host.endpoints.add(this.#open.get(id)!, TRANSACTION_BYTES)
    const state = described(Descriptor.declared, [types.wrap_binary(Buffer.from(id))])
    this.#host.settling.settle(delivery, `declared ${id}`, state)
  }

  /** Adds a message whose outcome is that of the transaction. */
  send(transaction: Transaction, delivery: Delivery, message: GatewayMessage): void {
    const { id } = transaction
    if (transaction.failure === null) {
      const bytes = message.body.length + message.properties.length
      const { memory } = this.#host
      memory.forceAcquire(bytes + MESSAGE_BYTES)
      transaction.sent.push(detached(message))
      transaction.bytes += bytes
      this.#bytes += bytes
      if (transaction.bytes > BYTES_MAX) transaction.failure = 'the transaction is too large'
      // Waiting for memory could deadlock with the other open transactions.
      else if (!memory.admits(this.#bytes - transaction.bytes))
        transaction.failure = "the open transactions are too large for the gateway's memory"
      if (transaction.failure !== null) this.#release(transaction)
    }
    const state = described(Descriptor.transactionalState, [
      types.wrap_binary(Buffer.from(id)),
      messages.accepted().described()
    ])
    this.#host.settling.settle(delivery, `sent ${id}`, state)
  }

  /** Adds the outcome of a received message, which takes effect if the transaction commits. */
  settled(id: string, outcome: Outcome, item: Item, feed: Feed): void {
    const transaction = this.#open.get(id)
    if (transaction === undefined) feed.requeue([item], true)
    else transaction.acknowledged.push({ item, feed, outcome })
  }

  /** Rolls everything back, because the connection is closed. */
  close(): void {
    for (const transaction of this.#open.values()) {
      transaction.failure ??= 'the connection is closed'
      this.#release(transaction)
      rollBack(transaction)
    }
    this.#open.clear()
  }

  async #discharge(delivery: Delivery, id: string, fail: boolean): Promise<void> {
    const transaction = this.#open.get(id)
    await Promise.all(transaction?.arriving ?? [])
    // Meanwhile the connection may have ended, which rolls back.
    if (transaction === undefined || !this.#open.delete(id)) {
      this.#reject(delivery, 'amqp:transaction:unknown-id', 'this transaction is not open')
      return
    }
    this.#host.endpoints.remove(transaction)
    const rejection = fail || transaction.failure !== null ? null : await this.#commit(transaction)
    const reason = fail ? null : (rejection?.reason ?? transaction.failure)
    // A message that arrives now must take no memory.
    transaction.failure ??= 'the transaction has ended'
    this.#release(transaction)
    // A quota is not the fault of the received messages, so it must not make them dead letters.
    if (rejection?.code === ResponseCode.FLOW_CONTROL)
      for (const { item, feed } of transaction.acknowledged) feed.interrupted([item], undefined)
    else if (fail || reason !== null) rollBack(transaction)
    if (reason === null)
      this.#host.settling.settle(delivery, 'accepted', messages.accepted().described())
    // Qpid JMS treats `amqp:transaction:rollback` as a transaction with an unknown outcome.
    else this.#reject(delivery, 'amqp:precondition-failed', reason)
  }

  /**
   * Stores the messages as one entry with those acknowledgements that belong to the same broker
   * group. The other acknowledgements are sent afterwards, as are those of topics ordered by key.
   */
  async #commit({ sent, acknowledged }: Transaction): Promise<StoreRejection | null> {
    const popped = acknowledged.flatMap(({ item: { message }, feed, outcome }) => {
      if (outcome !== 'accepted') return []
      const group = this.#host.groupOf(feed)
      return isPopped(message) && group !== null && !feed.byKey ? [{ ...message, group }] : []
    })
    const first = popped[0]?.queue.brokerName
    const together = popped.filter(({ queue }) => queue.brokerName === first)
    const acks = batchAcksOf('', together)
    const isEmpty = sent.length === 0 && first === undefined
    const reason = isEmpty
      ? null
      : await this.#host.transact(first ?? null, { messages: sent, acks })
    if (reason === null)
      for (const { item, feed, outcome } of acknowledged) applyOutcome(outcome, item, feed)
    return reason
  }

  /** Stops counting the messages of a transaction that has failed or ended. */
  #release(transaction: Transaction): void {
    this.#bytes -= transaction.bytes
    this.#host.memory.release(transaction.bytes + transaction.sent.length * MESSAGE_BYTES)
    transaction.sent.length = 0
    transaction.bytes = 0
  }

  #reject(delivery: Delivery, condition: string, description: string): void {
    const state = messages.rejected({ error: { condition, description } }).described()
    this.#host.settling.settle(delivery, `rejected ${delivery.id}`, state)
  }
}

/** Copies a message if it would retain much more than itself, such as a whole socket read. */
function detached(message: GatewayMessage): GatewayMessage {
  const { body, properties } = message
  const bytes = body.length + properties.length
  if (body.buffer.byteLength + properties.buffer.byteLength <= bytes * RETAINED_FACTOR_MAX)
    return message
  const own = Buffer.allocUnsafeSlow(bytes)
  own.set(body)
  own.set(properties, body.length)
  return { ...message, body: own.subarray(0, body.length), properties: own.subarray(body.length) }
}

function rollBack({ acknowledged }: Transaction): void {
  for (const { item, feed } of acknowledged) feed.requeue([item], true)
}

function described(descriptor: number, fields: readonly Typed[]): Typed {
  return types.described(types.wrap_ulong(descriptor), types.wrap_list(fields))
}
