import { isRejection } from '../client/index.ts'
import { tagSubscription } from '../client/parts.ts'
import type { Feed } from '../gateway/index.ts'
import { reasonOf } from '../platform/index.ts'
import { decodeHost, encodeHost, hostText, javaHash, ResponseCode } from '../protocol/index.ts'
import { type Access, OVER_QUOTA } from './access.ts'
import {
  type Address,
  addressOf,
  capabilitiesOf,
  filterOf,
  subscriptionKey,
  temporaryAddress,
  terminusOrNull
} from './addresses.ts'
import { ConsumerLink } from './consumers/consumerLink.ts'
import { outcomeOfField } from './consumers/outcomes.ts'
import type { GatewayContext } from './context.ts'
import { Endpoints } from './endpoints/endpoints.ts'
import type { FrameSocket } from './frames.ts'
import { hasUniqueIds, sessionOf } from './jms.ts'
import {
  type AmqpConnection,
  type AmqpSession,
  abandon,
  type Context,
  Descriptor,
  dropNullState,
  FORMAT_ENCODED,
  type Link,
  type Receiver,
  type Sender,
  type Terminus
} from './library.ts'
import { inUseError, LinkError, notFound } from './linkError.ts'
import { ProducerLink } from './producerLink.ts'
import { parseSelector } from './selector.ts'
import { distance, useSerialNumbers } from './serialNumbers.ts'
import { SettlementBatcher } from './settling.ts'
import { belongsTo, type FeedMembership } from './subscriptions.ts'
import { AmqpTransactions } from './transactions.ts'
import { UNSETTLED_MAX, Unsettled } from './unsettled.ts'

const SESSIONS_MAX = 1_024
/** Number of transaction declares and discharges that a client may have in flight. */
const CONTROL_CREDIT = 1_000
const NOT_ALLOWED = { condition: 'amqp:not-allowed' }
const EMPTY_PAYLOAD = Buffer.alloc(0)
/** The settle mode in which a sender may pre-settle messages, or wait for a response. */
const MIXED = 2

/** One client's connection: its sessions, producers, consumers and transactions. */
export class ClientConnection {
  readonly #context: GatewayContext
  readonly #socket: FrameSocket
  readonly #connection: AmqpConnection
  readonly #access: Access
  readonly #host: Buffer
  readonly #endpoints: Endpoints
  readonly #settling: SettlementBatcher
  readonly #transactions: AmqpTransactions
  readonly #consumers = new Map<Link, { consumer: ConsumerLink; leave: FeedMembership['leave'] }>()
  /** Temporary queues of this connection by address. */
  readonly #temporary = new Map<string, Feed>()
  readonly #temporaryTopics = new Set<string>()
  /** Links that have ended, possibly before they were ready. */
  readonly #ended = new WeakSet<Link>()
  #isClosed: boolean = false
  /** Bytes of incomplete messages by link. */
  readonly #partial = new Map<Link, number>()

  constructor(
    context: GatewayContext,
    connection: AmqpConnection,
    socket: FrameSocket,
    access: Access
  ) {
    this.#context = context
    this.#connection = connection
    this.#socket = socket
    this.#access = access
    const { remoteAddress, remotePort } = socket.socket
    this.#host = encodeHost(remoteAddress, remotePort)
    this.#settling = new SettlementBatcher(context.clock, socket)
    this.#endpoints = new Endpoints(connection, context.endpointMemory, access)
    this.#transactions = new AmqpTransactions({
      clock: context.clock,
      settling: this.#settling,
      memory: context.transactionMemory,
      endpoints: this.#endpoints,
      openMax: SESSIONS_MAX,
      transact: (brokerName, together) => context.transact(socket, brokerName, together),
      groupOf: feed => context.groupOf(feed)
    })
    socket.on('alive', () => connection.heartbeat_in?.refresh())
    connection.on('session_open', ({ session }: Context) => this.#sessionOpened(session))
    connection.on('receiver_open', ({ receiver }: Context) =>
      this.#respondAttach(receiver, this.#attachProducer(receiver))
    )
    connection.on('sender_open', ({ sender }: Context) =>
      this.#respondAttach(sender, this.#attachConsumer(sender))
    )
    connection.on('sender_close', ({ sender }: Context) => this.#onLinkEnded(sender))
    connection.on('receiver_close', ({ receiver }: Context) => {
      this.#setPartial(receiver, 0)
      this.#respondDetach(receiver)
    })
    connection.on('sender_error', () => {})
    connection.on('receiver_error', () => {})
    connection.on('session_close', ({ session }: Context) => {
      if (session.outgoing.deliveries instanceof Unsettled) session.outgoing.deliveries.close()
      for (const link of this.#partial.keys())
        if (link.session === session) this.#setPartial(link, 0)
      for (const link of this.#consumers.keys())
        if (link.session === session) this.#onLinkEnded(link)
    })
    socket.on('drain', () => {
      for (const [link, consuming] of [...this.#consumers]) {
        if (socket.isBackpressured) return
        // Round robin: a consumer with a backlog must not take all of the account's read quota.
        if (this.#consumers.delete(link)) this.#consumers.set(link, consuming)
        consuming.consumer.offer()
      }
    })
  }

  close(): void {
    this.#isClosed = true
    for (const link of [...this.#consumers.keys()]) this.#onLinkEnded(link)
    this.#context.clock.atTickEnd(() => this.#transactions.close())
    this.#endpoints.close()
  }

  #sessionOpened(session: AmqpSession): void {
    if (session.local.channel >= SESSIONS_MAX) {
      this.#socket.destroy()
      return
    }
    session.outgoing.deliveries = new Unsettled(session.outgoing, bytes =>
      this.#socket.countUnsent(bytes)
    )
    useSerialNumbers(session)
    const { on_disposition: onDisposition, on_transfer: onTransfer } = session
    session.on_disposition = frame => {
      dropNullState(frame)
      const { first, last } = frame.performative
      const end = last ?? first
      // Bounds the work that one frame can cause.
      const isCountable = first >>> 0 === first && end >>> 0 === end
      if (isCountable && distance(first, end) <= UNSETTLED_MAX) onDisposition.call(session, frame)
      else this.#socket.destroy()
    }
    const { messageBytesMax } = this.#context.settings
    session.on_transfer = frame => {
      const { handle, more, aborted } = frame.performative
      // A message may have no section at all.
      frame.payload ??= EMPTY_PAYLOAD
      const link = session.remote.handles[handle]
      if (link === undefined || link.credit <= 0) {
        this.#socket.destroy()
        return
      }
      const isPartial = more === true && aborted !== true
      const bytes = (this.#partial.get(link) ?? 0) + frame.payload.length
      this.#setPartial(link, isPartial ? bytes : 0)
      if (aborted === true) {
        abandon(link, frame)
        ;(link as Receiver).add_credit(1)
        return
      }
      frame.performative.message_format = FORMAT_ENCODED
      // Only closing the connection stops an incomplete message. One that is slightly larger than
      // allowed gets a response.
      const bytesMax = 2 * messageBytesMax + 65_536
      if (bytes > bytesMax || this.#socket.exceedsInput(bytesMax)) this.#socket.destroy()
      else onTransfer.call(session, frame)
    }
  }

  #setPartial(link: Link, bytes: number): void {
    this.#socket.incompleteBytes += bytes - (this.#partial.get(link) ?? 0)
    if (bytes > 0) this.#partial.set(link, bytes)
    else this.#partial.delete(link)
  }

  #respondAttach(link: Link, opening: Promise<void>): void {
    opening.then(
      () => {
        // Some clients reject a mode other than their own.
        link.local.attach.snd_settle_mode = link.snd_settle_mode ?? MIXED
        link.open()
        this.#consumers.get(link)?.consumer.begin()
      },
      (error: unknown) => {
        const condition = error instanceof LinkError ? error.condition : 'amqp:internal-error'
        const description = reasonOf(error)
        if (!(error instanceof LinkError))
          this.#context.logger.warn('LMQ6301: Could not open a link', { reason: description })
        link.local.attach.source = null
        link.local.attach.target = null
        link.open()
        link.close({ condition, description })
      }
    )
  }

  async #permitSending({ rocketTopic, tag }: Address): Promise<void> {
    // The name of a temporary destination cannot be guessed.
    if (tag !== null) return this.#access.permit('send to a temporary destination')
    await this.#access.permit('send', rocketTopic)
    await this.#context.findRoute(rocketTopic)
  }

  // Producers

  async #attachProducer(receiver: Receiver): Promise<void> {
    this.#endpoints.check(receiver)
    const target = terminusOrNull(receiver.target)
    if (target === null)
      throw new LinkError('the target is missing', { condition: 'amqp:invalid-field' })
    receiver.local.attach.source = terminusOrNull(receiver.source)?.encoded ?? null
    if (Number(target.encoded.descriptor?.value) === Descriptor.coordinator) {
      await this.#access.permit('begin a transaction')
      receiver.local.attach.target = target.encoded
      receiver.on('message', ({ delivery, message }: Context) => {
        receiver.add_credit(1)
        this.#transactions.control(delivery, message).catch((error: unknown) => {
          this.#context.logger.warn('LMQ6302: A transaction failed', { reason: reasonOf(error) })
          this.#socket.destroy()
        })
      })
      receiver.add_credit(CONTROL_CREDIT)
      return
    }
    if (target.dynamic === true) receiver.set_target(await this.#createTemporary(receiver, target))
    else receiver.local.attach.target = target.encoded
    const hasAddress = (target.address ?? null) !== null
    const address = hasAddress ? this.#addressOf(target, target.capabilities) : null
    if (address !== null) await this.#permitSending(address)
    const { container_id: clientId } = this.#connection
    const { channel } = receiver.session.local
    const session = sessionOf(receiver.local.attach.name)
    const producer = new ProducerLink(receiver, {
      context: this.#context,
      socket: this.#socket,
      settling: this.#settling,
      transactions: this.#transactions,
      address,
      spread: javaHash(session ?? `${clientId} ${channel}`) & 0x7fff_ffff,
      host: this.#host,
      hasUniqueIds: hasUniqueIds(this.#connection),
      permit: destination => this.#permitSending(destination)
    })
    receiver.on('message', ({ delivery, message }: Context) => producer.receive(delivery, message))
  }

  /** Creates a temporary destination, which lasts as long as its link. Resolves to its fields. */
  async #createTemporary(
    link: Link,
    { capabilities: offered, durable }: Terminus
  ): Promise<{ readonly address: string }> {
    await this.#access.permit('create a temporary destination')
    const capabilities = capabilitiesOf(offered)
    const isTopic = capabilities.includes('temporary-topic')
    const text = temporaryAddress(isTopic, this.#context.newId())
    const fields = {
      address: text,
      dynamic: true,
      durable: durable ?? 0,
      expiry_policy: 'link-detach',
      capabilities: [...capabilities]
    }
    const address = addressOf(text, null) as Address
    if (isTopic) {
      this.#endpoints.onRemoved(link, () => this.#temporaryTopics.delete(text))
      this.#temporaryTopics.add(text)
      return fields
    }
    this.#endpoints.reserveQueues(link, await this.#context.countQueues(address.rocketTopic))
    // The queue keeps all messages from now on, no matter when its consumer attaches.
    const feed = this.#context.reading(tagSubscription(address.rocketTopic, address.tag!, 0), false)
    this.#temporary.set(text, feed)
    this.#endpoints.onRemoved(link, () => {
      feed.close()
      this.#temporary.delete(text)
    })
    await feed.opened
    return fields
  }

  #addressOf({ address }: Terminus, capabilities: Terminus['capabilities']): Address {
    const found = addressOf(address ?? '', capabilities)
    if (typeof found === 'string') throw notFound(found)
    return found
  }

  // Consumers

  async #attachConsumer(sender: Sender): Promise<void> {
    this.#endpoints.check(sender)
    const source = terminusOrNull(sender.source)
    sender.local.attach.target = terminusOrNull(sender.target)?.encoded ?? null
    const capabilities = [
      ...capabilitiesOf(source?.capabilities ?? null),
      ...capabilitiesOf(sender.desired_capabilities)
    ]
    const { name } = sender.local.attach
    const key = subscriptionKey(name, this.#connection.container_id, capabilities)
    if (source === null) {
      await this.#attachForUnsubscribe(sender, key)
      return
    }
    let address: Address
    if (source.dynamic === true) {
      // Non-JMS clients request a queue and its consumer in one step.
      const created = await this.#createTemporary(sender, source)
      sender.set_source({ ...created, default_outcome: source.default_outcome })
      address = addressOf(created.address, null) as Address
    } else {
      sender.local.attach.source = source.encoded
      // Non-JMS clients subscribe by requesting a durable copy of the messages.
      const isSubscription = (source.durable ?? 0) > 0 && source.distribution_mode === 'copy'
      address = this.#addressOf(source, isSubscription ? 'topic' : source.capabilities)
    }
    if (address.tag === null)
      await this.#access.permit('receive, browse, subscribe', address.rocketTopic)
    else if (address.isTopic && !this.#temporaryTopics.has(address.text))
      throw notFound('only its own connection reads a temporary topic')
    const selector = String(
      filterOf(source, Descriptor.selector, 'apache.org:selector-filter:string') ?? ''
    )
    const noLocal = filterOf(source, Descriptor.noLocal, 'apache.org:no-local-filter:list')
    let selects: ReturnType<typeof parseSelector> | null = null
    try {
      if (selector !== '') selects = parseSelector(selector)
    } catch (error) {
      throw new LinkError(reasonOf(error), { condition: 'amqp:invalid-field', cause: error })
    }
    const isShared = capabilities.includes('shared')
    const { feed, leave } = await this.#feedFor(sender, source, address, isShared, key, selector)
    const consumer = new ConsumerLink(sender, {
      feed,
      selector,
      selects,
      ownHost: noLocal === undefined ? null : hostText(decodeHost(this.#host)),
      destination: { address: address.text, isTopic: address.isTopic },
      // A failure is redelivered after a pause, and finally becomes a dead letter.
      defaultOutcome: outcomeOfField(source.default_outcome) ?? 'failed',
      transactions: this.#transactions,
      clock: this.#context.clock,
      socket: this.#socket
    })
    try {
      await feed.opened
    } catch (error) {
      leave(true)
      if (!isRejection(error, ResponseCode.FLOW_CONTROL)) throw error
      throw new LinkError(reasonOf(error), { condition: OVER_QUOTA, cause: error })
    }
    if (this.#isClosed || this.#ended.has(sender) || !sender.is_remote_open()) {
      leave(true)
      return
    }
    this.#consumers.set(sender, { consumer, leave })
    feed.join(consumer)
  }

  async #feedFor(
    sender: Sender,
    source: Terminus,
    address: Address,
    isShared: boolean,
    key: string,
    selector: string
  ): Promise<FeedMembership> {
    const { rocketTopic, tag, text, isTopic } = address
    const own = async (open: () => Feed): Promise<FeedMembership> => {
      this.#endpoints.reserveQueues(sender, await this.#context.countQueues(rocketTopic))
      const feed = open()
      return { feed, leave: () => feed.close() }
    }
    const all = tagSubscription(rocketTopic, tag ?? '*', 0)
    if (tag !== null && !isTopic) {
      const feed = this.#temporary.get(text)
      if (feed === undefined) throw notFound('only its own connection reads a temporary queue')
      return { feed, leave: () => {} }
    }
    if (!isTopic) {
      if (source.distribution_mode === 'copy')
        return own(() => this.#context.browsing(all, this.#access.user))
      return this.#context.queue(rocketTopic, this.#access.user)
    }
    const isDurable = (source.durable ?? 0) > 0
    if (!isDurable && !isShared) return own(() => this.#context.reading(all, true))
    // A group reads the whole RocketMQ topic, with the temporary destinations of all users.
    if (tag !== null)
      throw new LinkError('a temporary topic has no named subscriptions', NOT_ALLOWED)
    const definition = { topic: rocketTopic, selector, user: this.#access.user }
    const taken = await this.#context.subscriptions.join(key, definition, isDurable)
    if (!isShared && taken.feed.consumers.size > 0) {
      taken.leave(true)
      throw inUseError(`the subscription ${sender.local.attach.name} has a consumer`)
    }
    return taken
  }

  /** Responds for a subscription that the client is about to remove. */
  async #attachForUnsubscribe(sender: Sender, key: string): Promise<void> {
    const known = await this.#context.subscriptions.find(key)
    if (known === null) throw notFound('there is no such subscription')
    if (belongsTo(known, this.#access.user)) await this.#access.permit('unsubscribe', known.topic)
    else await this.#access.permit("unsubscribe another user's subscription")
    this.#context.subscriptions.checkUnused(key)
    sender.set_source({
      address: known.topic,
      durable: 2,
      expiry_policy: 'never',
      distribution_mode: 'copy',
      capabilities: ['topic']
    })
    sender.on('sender_close', () => {
      // `rhea` would respond immediately.
      sender.state.mark = () => null
      this.#context.subscriptions
        .remove(key, known, this.#access.user)
        .then(
          () => sender.close(),
          (error: unknown) =>
            sender.close({ condition: 'amqp:internal-error', description: reasonOf(error) })
        )
        .finally(() => this.#context.clock.atTickEnd(() => sender.remove()))
    })
  }

  /** Responds to a client that detaches a link without closing it. `rhea` would close it. */
  #respondDetach(link: Link): void {
    if (link.remote.detach === undefined || link.remote.detach.closed === true) return
    link.state.mark = () => null
    link.detach()
    this.#context.clock.atTickEnd(() => link.remove())
  }

  #onLinkEnded(link: Link): void {
    this.#ended.add(link)
    this.#respondDetach(link)
    const left = this.#consumers.get(link)
    if (left === undefined) return
    this.#consumers.delete(link)
    // `rhea` reports what the client settled earlier at the end of this tick.
    this.#context.clock.atTickEnd(() => {
      left.consumer.close()
      left.leave(link.is_closed())
    })
  }
}
