import type { ReceivedMessage } from '../../client/index.ts'
import type { Consumer, Feed, Item } from '../../gateway/index.ts'
import type { Clock } from '../../platform/index.ts'
import type { FrameSocket } from '../frames.ts'
import { type Delivery, OtherOutcome, type Sender } from '../library.ts'
import { type Destination, encodeMessage, isExpired, lookupOf } from '../message.ts'
import type { parseSelector } from '../selector.ts'
import type { AmqpTransactions } from '../transactions.ts'
import { applyOutcome, type Outcome, outcomeOf, transactionalOf } from './outcomes.ts'

/** The value `second` of `rcv-settle-mode` (AMQP 1.0 part 2, 2.8.3). */
const SETTLES_SECOND = 1

/** The settle mode in which messages are sent pre-settled, as for a browser. */
const PRE_SETTLED = 1
const TAG_BYTES = 4

export interface ConsumerParts {
  readonly feed: Feed
  readonly destination: Destination
  /** Empty for none. */
  readonly selector: string
  /** Parsed selector; null for none. */
  readonly selects: ReturnType<typeof parseSelector> | null
  /** Address of the client if it excludes its own messages (`noLocal`), otherwise null. */
  readonly ownHost: string | null
  /** Applies to a message that is settled without an outcome (AMQP 1.0 part 3, 3.5.3). */
  readonly defaultOutcome: Outcome
  readonly transactions: AmqpTransactions
  readonly clock: Clock
  readonly socket: FrameSocket
}

/** Delivers a feed's messages to one client's consumer. */
export class ConsumerLink implements Consumer {
  readonly #sender: Sender
  readonly #parts: ConsumerParts
  readonly #unsettled = new Map<Delivery, Item>()
  readonly selector: string
  seen = 0
  #isReady: boolean = false
  #isClosed: boolean = false
  #isTransacted: boolean = false
  /** Ids of the deliveries that the library may not have transferred yet. */
  readonly #queued: number[] = []
  #tags = 0

  constructor(sender: Sender, parts: ConsumerParts) {
    this.#sender = sender
    this.#parts = parts
    this.selector = parts.selector
    sender.on('sender_flow', () => parts.feed.offer())
    sender.on('sendable', () => parts.feed.offer())
    sender.on('sender_draining', () => void parts.feed.drain(this))
    sender.on('settled', ({ delivery }: { delivery: Delivery }) => this.#settled(delivery))
    if (sender.rcv_settle_mode === SETTLES_SECOND)
      for (const outcome of ['accepted', 'rejected', 'released', 'modified'])
        sender.on(outcome, ({ delivery }: { delivery: Delivery }) => this.#settleFirst(delivery))
  }

  get isReady(): boolean {
    return this.#hasCredit && !this.#parts.socket.isBackpressured && this.#sender.sendable()
  }

  get isSending(): boolean {
    return this.#hasCredit && this.#parts.socket.hasOutput
  }

  get #hasCredit(): boolean {
    const isOpen = this.#isReady && !this.#isClosed && this.#sender.is_open()
    return isOpen && this.#sender.credit > this.#unsent
  }

  /** Number of messages that the library has queued. They have used no credit yet. */
  get #unsent(): number {
    const next = this.#sender.session.outgoing.next_pending_delivery
    while ((this.#queued[0] ?? next) < next) this.#queued.shift()
    return this.#queued.length
  }

  /** Call it when the link is open. */
  begin(): void {
    // The response to `attach` is sent in this tick, and must be first.
    this.#parts.clock.atTickEnd(() => {
      this.#isReady = true
      this.offer()
      // The library does not report what the client requested earlier.
      if (this.#sender._draining) void this.#parts.feed.drain(this)
    })
  }

  offer(): void {
    this.#parts.feed.offer()
  }

  matches(message: ReceivedMessage): boolean {
    const { selects, ownHost } = this.#parts
    return message.bornHost !== ownHost && (selects === null || selects(lookupOf(message)))
  }

  hasMemory(bytes: number): boolean {
    return this.#parts.socket.hasMemory(bytes)
  }

  take(item: Item): void {
    const { feed, destination, clock } = this.#parts
    const nowMs = clock.wallMs()
    if (isExpired(item.message, nowMs)) {
      feed.accepted(item)
      return
    }
    const bytes = encodeMessage(item.message, destination, item.failures, nowMs)
    const delivery = this.#sender.send(bytes, this.#newTag(), 0)
    this.#parts.socket.quota?.read(bytes.length)
    this.#queued.push(delivery.id)
    if (this.#sender.snd_settle_mode === PRE_SETTLED) feed.accepted(item)
    else this.#unsettled.set(delivery, item)
  }

  #newTag(): Buffer {
    const tag = Buffer.allocUnsafe(TAG_BYTES)
    this.#tags = (this.#tags + 1) >>> 0
    tag.writeUInt32BE(this.#tags)
    return tag
  }

  idle(): void {
    if (this.#isClosed) return
    this.#sender.set_drained(true)
    this.#sender.connection._register()
  }

  /**
   * Releases the messages that the client has not settled. Clients that close cleanly have already
   * reported which messages failed. If the connection broke, the application was processing the
   * oldest one, unless its transaction contains the ones that it received.
   */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    const { feed } = this.#parts
    feed.leave(this)
    const left = [...this.#unsettled.values()]
    this.#unsettled.clear()
    if (this.#sender.is_closed()) feed.requeue(left, false)
    else feed.interrupted(left, this.#isTransacted ? undefined : left[0])
  }

  /** Applies the outcome of a receiver that settles only after the sender has done so. */
  #settleFirst(delivery: Delivery): void {
    if (delivery.remote_settled) return
    this.#settled(delivery)
    delivery.update(true)
    // The receiver sends no further disposition, and the library would keep the delivery for good.
    delivery.remote_settled = true
  }

  #settled(delivery: Delivery): void {
    const item = this.#unsettled.get(delivery)
    if (item === undefined) return
    this.#unsettled.delete(delivery)
    const { feed, transactions, defaultOutcome } = this.#parts
    const state = delivery.remote_state
    const transactional = transactionalOf(state)
    this.#isTransacted ||= transactional !== null
    if (transactional !== null)
      transactions.settled(transactional.id, transactional.outcome ?? defaultOutcome, item, feed)
    // A state that we do not know may mean anything, so even a default of `accepted` is no guide.
    else if (state instanceof OtherOutcome) applyOutcome('failed', item, feed)
    else applyOutcome(outcomeOf(state) ?? defaultOutcome, item, feed)
    feed.offer()
  }
}
