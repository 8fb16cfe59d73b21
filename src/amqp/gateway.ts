import { MessageAdmin, NameServerAdmin, subscribeQueues, TopicAdmin } from '../client/index.ts'
import { ITSELF, tagSubscription } from '../client/parts.ts'
import {
  Engine,
  Feed,
  type FeedOptions,
  type GatewayOptions,
  type GatewayStorages,
  GroupOrigin,
  type Member,
  type Origin,
  OwnedMemory,
  ReadingOrigin,
  type SubscriptionStart
} from '../gateway/index.ts'
import {
  endOfTick,
  type Listener,
  type MemoryBudget,
  reasonOf,
  type Socket,
  type Timer,
  withMemoryBudget
} from '../platform/index.ts'
import { popRetryTopics } from '../protocol/index.ts'
import { Access, OVER_QUOTA, UNAUTHORIZED } from './access.ts'
import { queueGroup, TEMPORARY_TOPIC } from './addresses.ts'
import { BrowsingOrigin } from './browsing.ts'
import { ClientConnection } from './clientConnection.ts'
import type { GatewayContext } from './context.ts'
import { MEMORY_FULL } from './endpoints/endpoints.ts'
import { NOTICE_TAG, SelectorHandoff } from './exchange.ts'
import { FRAME_BYTES_MAX, FrameSocket, protocolHeader } from './frames.ts'
import { isJms } from './jms.ts'
import { type AmqpConnection, createContainer, sasl, types } from './library.ts'
import { groupOf, hasSectionsInBody, priorityOf, storedProperties } from './message.ts'
import type { AmqpSettings } from './settings.ts'
import { type FeedMembership, Subscriptions } from './subscriptions.ts'

/** Timeout for SASL and `open`, ms. */
const OPEN_WITHIN_MS = 10_000
/** Idle timeout of a client, ms. */
const IDLE_MS = 60_000
const CHANNELS_MAX = 1_023
/** Smallest frame that a client must accept (AMQP 1.0 part 2, 2.8.19), bytes. */
const CLIENT_FRAME_BYTES_MIN = 512
/** How long messages wait here for the next consumer, ms. */
const LINGER_MS = 1_000
/**
 * How long to keep the popped messages of a queue without consumers, to preserve their order, ms.
 * Brokers would redeliver released messages in a different order.
 */
const KEEP_MS = 14_000
/** Maximum number of queues without a consumer whose messages are kept. */
const KEPT_MAX = 64
/** Deliveries of a message before it becomes a dead letter, as for RocketMQ's consumers. */
const DELIVERIES_MAX = 16
/** Memory of a connection with a session and a link, bytes. */
const CONNECTION_BYTES = 48 * 1024
/** Queues of a topic that a gateway's message creates. */
const NEW_TOPIC_QUEUES = 4

/** Tells a client that `close` follows `open` at once. */
const OPEN_FAILED = { 'amqp:connection-establishment-failed': true }

export type AmqpGatewayOptions = GatewayOptions<AmqpSettings>

interface SharedFeed {
  readonly feed: Feed
  readonly origin: GroupOrigin
  /** The user of each consumer, oldest first. The gateway pops for the first. */
  readonly users: string[]
  /** Runs while there are no users. */
  closing: Timer | null
}

/**
 * Serves AMQP 1.0 clients, such as JMS clients, and is itself a client of the brokers. All durable
 * state is in the brokers' log, so that any gateway can take over from another.
 */
export class AmqpGateway {
  readonly #options: AmqpGatewayOptions
  readonly #engine: Engine
  readonly #sockets = new Set<FrameSocket>()
  /** Ids of the clients that require their id to be exclusive. */
  readonly #clients = new Set<string>()
  /** By group; those of subscriptions by group and topic. */
  readonly #feeds = new Map<string, SharedFeed>()
  readonly #groups = new WeakMap<Feed, string>()
  #storages: GatewayStorages | null = null
  #handoff: SelectorHandoff | null = null
  #subscriptions: Subscriptions | null = null
  /** Notices that gateways send each other. */
  #notices: Feed | null = null
  #listener: Listener | null = null
  #stopping: Promise<void> | null = null

  constructor(options: AmqpGatewayOptions) {
    this.#options = { ...options, platform: withMemoryBudget(options.platform, 'gateway') }
    this.#engine = new Engine(this.#options, TEMPORARY_TOPIC, CONNECTION_BYTES)
  }

  get memory(): MemoryBudget {
    return this.#options.platform.memory
  }

  /** Port in use, also if 0 was configured. Throws before `start()`. */
  get port(): number {
    if (this.#listener === null) throw new Error('the gateway is not listening: call start() first')
    return this.#listener.port
  }

  /** Waits until a broker is available. Rejects if the port is in use. */
  async start(): Promise<void> {
    const { settings, platform } = this.#options
    this.#storages = await this.#engine.start()
    this.#handoff = await this.#openHandoff()
    const context = this.#context(this.#storages)
    this.#listener = await this.#engine.listen(platform.network, settings.amqpPort, socket =>
      this.#accept(context, socket)
    )
    this.#engine.reportAs('jms', this.port)
  }

  /** Releases the messages that clients have not acknowledged, and closes all connections. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop()
    return this.#stopping
  }

  async #stop(): Promise<void> {
    const { clock } = this.#options.platform
    const closed = this.#listener?.close()
    await this.#engine.flushed()
    await this.#engine.pops.announceStop()
    for (const { feed } of this.#feeds.values()) feed.stop()
    for (const socket of this.#sockets) socket.destroy()
    await closed
    while (this.#sockets.size > 0) await endOfTick(clock)
    this.#handoff?.close()
    this.#subscriptions?.close()
    this.#notices?.close()
    // Transactions and notices may have been in flight.
    await this.#engine.flushed()
    // Consumers release their messages at the end of an event loop tick.
    await endOfTick(clock)
    for (const { feed, closing } of this.#feeds.values()) {
      closing?.cancel()
      feed.close()
    }
    await this.#engine.close()
  }

  #context(storages: GatewayStorages): GatewayContext {
    const { settings, logger, platform } = this.#options
    const { clock } = platform
    const subscriptions = new Subscriptions({
      clock,
      logger,
      home: storages.home,
      id: this.#engine.backend.clientId,
      group: (member, topic, subscribed, ended) =>
        this.#joinSharedFeed(member, topic, subscribed, ended),
      deleteGroup: (member, topic) => this.#deleteGroup(member, topic)
    })
    this.#subscriptions = subscriptions
    return {
      clock,
      logger,
      settings,
      subscriptions,
      transactionMemory: platform.memory.shares.state,
      endpointMemory: new OwnedMemory(platform.memory.shares.connections),
      countQueues: async topic => {
        const route = await this.#engine.backend.routes.get(topic).catch(() => null)
        return route === null ? NEW_TOPIC_QUEUES : subscribeQueues(route).length
      },
      findRoute: async topic => {
        await this.#engine.backend.routes.get(topic).catch(() => null)
      },
      send: (socket, message, waiter, identity) => {
        const { routes } = this.#engine.backend
        if (routes.known(message.topic) === null) routes.refreshSoon(message.topic)
        const { storage, spread } = storages.locate(message.topic, message.spread)
        storage.send({ ...message, spread, hash: message.spread }, [], waiter, identity)
        if (storage.isFull) storages.pauseUntilStored(socket, storage)
      },
      transact: async ({ quota }, brokerName, together) => {
        const waiting = together.messages.flatMap(
          ({ topic, body, properties }) =>
            quota?.sends.admit(topic, body.length + properties.length) ?? []
        )
        if (waiting.length > 0) await Promise.all(waiting)
        return await storages.transact(brokerName, together)
      },
      groupOf: feed => this.#groups.get(feed) ?? null,
      queue: (topic, user) =>
        this.#joinSharedFeed({ group: queueGroup(topic), user }, topic, null, null),
      browsing: (subscription, user) => {
        const browsed = { subscription, user, group: queueGroup(subscription.topic) }
        return this.#feed(new BrowsingOrigin(this.#engine, browsed), true)
      },
      reading: (subscription, skipsUnmatched) =>
        this.#feed(new ReadingOrigin(this.#engine, subscription), skipsUnmatched, {
          pausesMs: this.#redeliveryDelaysOf(subscription.topic)
        }),
      newId: () => platform.random.bytes(16).toString('hex')
    }
  }

  #feed(origin: Origin, skipsUnmatched: boolean, more: Partial<FeedOptions> = {}): Feed {
    const { platform, logger } = this.#options
    const { clock } = platform
    const options = { clock, logger, skipsUnmatched, deliveriesMax: DELIVERIES_MAX }
    const memory = { deliveries: this.#engine.deliveries, needsBody: hasSectionsInBody }
    return new Feed(origin, { ...options, ...memory, groupOf, priorityOf, ...more })
  }

  #redeliveryDelaysOf(topic: string): readonly number[] {
    const { pausesMsByTopic, redeliveryPausesMs } = this.#options.settings
    return pausesMsByTopic.get(topic) ?? redeliveryPausesMs
  }

  async #openHandoff(): Promise<SelectorHandoff> {
    const { backend } = this.#engine
    const admin = new MessageAdmin(backend.actingFor(ITSELF))
    const exchange = new SelectorHandoff({
      id: backend.clientId,
      notices: this.#engine.notices(storedProperties([], NOTICE_TAG)),
      clock: backend.platform.clock,
      logger: backend.logger,
      feedOf: group => this.#feeds.get(group)?.feed,
      read: async ({ offsetMessageId, brokerName, handle, failures }, group) => {
        const message = await admin.byOffsetId(offsetMessageId)
        if (queueGroup(message.topic) !== group)
          throw new Error(`a message of ${message.topic} was passed on for ${group}`)
        const queue = { ...message.queue, brokerName }
        const deliveryAttempt = failures + 1
        return {
          ...message,
          queue,
          handle,
          batchHandle: handle,
          reconsumeTimes: failures,
          deliveryAttempt
        }
      }
    })
    const subscription = tagSubscription(TEMPORARY_TOPIC, NOTICE_TAG, 0)
    this.#notices = this.#feed(new ReadingOrigin(this.#engine, subscription), true)
    this.#notices.join({
      isReady: true,
      selector: '',
      seen: 0,
      matches: () => true,
      take: item => {
        void exchange.onNotice(item.message.body.toString('utf8'))
        this.#notices?.accepted(item)
      }
    })
    // After a failure the origin keeps retrying, and other gateways repeat their queries.
    await this.#notices.opened.catch(() => {})
    return exchange
  }

  /** Returns a group's feed, which is closed some time after its last consumer has left. */
  #joinSharedFeed(
    { group, user }: Member,
    topic: string,
    subscribed: SubscriptionStart | null,
    ended: (() => void) | null
  ): FeedMembership {
    const isSubscription = subscribed !== null
    // The hash in a subscription's group may be that of another topic, too.
    const key = isSubscription ? `${group} ${topic}` : group
    const close = (closed: SharedFeed): void => {
      if (this.#feeds.get(key) !== closed) return
      this.#feeds.delete(key)
      closed.feed.close()
      ended?.()
    }
    let shared = this.#feeds.get(key)
    if (shared === undefined) {
      // Consumers of a subscription have the same selector, those of a queue may differ.
      const listeners = isSubscription
        ? {}
        : {
            onUnmatched: () => this.#handoff?.unmatched(group),
            joined: () => this.#handoff?.joined(group),
            onCapacity: () => this.#handoff?.capacityFreed(group)
          }
      const followsFork = (isSubscription && ended === null) || undefined
      const origin = new GroupOrigin(this.#engine, { group, user, topic, subscribed, followsFork })
      const feed = this.#feed(origin, isSubscription, {
        ...listeners,
        pausesMs: this.#redeliveryDelaysOf(topic)
      })
      shared = { feed, origin, users: [], closing: null }
      this.#feeds.set(key, shared)
      this.#groups.set(feed, group)
      const failed = shared
      // The next consumer tries again.
      feed.opened.catch(() => close(failed))
    }
    const joined = shared
    const { users, origin } = joined
    if (users.push(user) === 1) origin.actFor(user)
    joined.closing?.cancel()
    joined.closing = null
    return {
      feed: joined.feed,
      leave: isClosed => {
        users.splice(users.indexOf(user), 1)
        if (users.length > 0) {
          origin.actFor(users[0]!)
          return
        }
        if (ended !== null && isClosed) {
          close(joined)
          return
        }
        const { clock } = this.#options.platform
        joined.closing = clock.after(LINGER_MS, () => {
          const idle = [...this.#feeds.values()].filter(each => each.users.length === 0)
          if (isSubscription || !joined.feed.hasUnmatched || idle.length > KEPT_MAX) close(joined)
          else {
            this.#handoff?.unmatched(group)
            joined.closing = clock.after(KEEP_MS, () => close(joined))
          }
        })
      }
    }
  }

  async #deleteGroup({ group, user }: Member, topic: string): Promise<void> {
    for (const [key, { feed, users, closing }] of this.#feeds) {
      if (users.length > 0 || this.#groups.get(feed) !== group) continue
      // The next subscription of that name must not find the feed or its buffered messages.
      this.#feeds.delete(key)
      closing?.cancel()
      feed.close(true)
    }
    await this.#engine.pops.flushed()
    const requester = this.#engine.backend.actingFor(user)
    const admin = new TopicAdmin(requester)
    const { brokers } = await new NameServerAdmin(requester).clusters()
    const leaders = [...brokers.values()].flatMap(({ addresses }) => addresses.get(0) ?? [])
    // Brokers keep released messages in one of these topics.
    await Promise.all(
      leaders.flatMap(address => [
        admin.deleteGroup(address, group, true),
        ...popRetryTopics(topic, group).map(retry => admin.delete(address, retry))
      ])
    )
  }

  #accept(context: GatewayContext, socket: Socket): void {
    const { platform, logger, settings } = this.#options
    const { admission } = this.#engine
    const frames = new FrameSocket(socket, platform.clock, this.#engine)
    if (!admission.open(frames, socket.remoteAddress)) {
      socket.destroy()
      return
    }
    this.#sockets.add(frames)
    frames.on('foreign', (protocol: string) => {
      logger.warn('LMQ6304: A client uses a protocol other than AMQP 1.0', {
        address: socket.remoteAddress,
        protocol
      })
      frames.write(protocolHeader(this.#engine.check !== null))
      frames.end()
    })
    const access = new Access(this.#engine.check, socket.remoteAddress, description => {
      logger.info('Connection closed: its user lost a permission', {
        user: access.user,
        address: socket.remoteAddress
      })
      // `rhea` clears the error before a deferred output would encode it.
      Reflect.deleteProperty(connection, 'output')
      connection.close({ condition: UNAUTHORIZED, description })
      // The client may ignore that.
      frames.closeAfterLinger()
      closed()
    })
    const container = createContainer({
      id: `ledgermq-${this.#engine.backend.clientId}`,
      require_sasl: this.#engine.check !== null,
      receiver_options: { autoaccept: false, credit_window: 0 },
      sender_options: { treat_modified_as_released: false }
    })
    const mechanisms = sasl.server_mechanisms()
    mechanisms.enable_plain((user, password) => access.login(user ?? '', password ?? ''))
    if (this.#engine.check === null) mechanisms.enable_anonymous()
    container.sasl_server_mechanisms = Object.assign(Object.create(null), mechanisms)
    const connection = container.create_connection({
      max_frame_size: FRAME_BYTES_MAX,
      channel_max: CHANNELS_MAX,
      idle_time_out: IDLE_MS,
      reconnect: false,
      offered_capabilities: ['DELAYED_DELIVERY', 'SHARED-SUBS', 'ANONYMOUS-RELAY'],
      properties: {
        product: 'LedgerMQ',
        ...(settings.gateways.length === 0 ? {} : { 'failover-server-list': serverList(settings) })
      }
    })
    const failed = (reason: unknown): void => {
      logger.info('A connection failed', {
        address: socket.remoteAddress,
        reason: reasonOf(reason)
      })
      frames.destroy()
    }
    container.on('error', failed)
    connection.on('protocol_error', failed)
    connection.on('connection_error', () => {})
    connection.on('disconnected', () => {})
    // A client can send links and messages without waiting for the response to its `open`, so a
    // rejected one must not get the object that serves them.
    const rejection = this.#engine.protectedMode.rejection(socket.remoteAddress)
    const clientConnection =
      rejection === null ? new ClientConnection(context, connection, frames, access) : null
    const rejectOpen = (condition: string, description: string): void => {
      connection.local.open.properties = OPEN_FAILED
      connection.close({ condition, description })
      frames.closeAfterLinger()
    }
    const opening = platform.clock.after(OPEN_WITHIN_MS, () => frames.destroy())
    let clientId: string | null = null
    connection.on('connection_open', () => {
      opening.cancel()
      if (rejection !== null) return rejectOpen(UNAUTHORIZED, rejection)
      const { max_frame_size: frameBytes } = connection
      // AMQP requires this size, and messages could not be split into smaller frames.
      if (frameBytes != null && !(frameBytes >= CLIENT_FRAME_BYTES_MIN))
        throw new Error(`the client accepts frames of only ${frameBytes} bytes`)
      const { container_id: id } = connection
      const isExclusiveId = isJms(connection)
      const overQuota =
        admission.identify(frames, access.user) ??
        (context.endpointMemory.isExceeded ? MEMORY_FULL : null)
      frames.quota = admission.quotaOf(access.user)
      if (overQuota !== null) rejectOpen(OVER_QUOTA, overQuota)
      else if (isExclusiveId && this.#clients.has(id)) rejectDuplicateId(connection)
      else {
        if (isExclusiveId) {
          clientId = id
          this.#clients.add(id)
        }
        // By itself, `rhea` writes and sets timers for each frame.
        const output = connection.output.bind(connection)
        connection.output = () => frames.writeLater(output)
      }
    })
    const closed = (): void => {
      opening.cancel()
      if (clientId !== null) this.#clients.delete(clientId)
      clientId = null
      access.close()
      clientConnection?.close()
    }
    connection.on('connection_close', closed)
    frames.on('gone', () => {
      this.#sockets.delete(frames)
      admission.closed(frames)
      this.#storages?.remove(frames)
      closed()
      // `rhea` restarts these timers if the connection ends while it is reading.
      platform.clock.atTickEnd(() => {
        clearTimeout(connection.heartbeat_in)
        clearTimeout(connection.heartbeat_out)
      })
    })
    connection.accept(frames)
  }
}

/** Rejects a second connection with the same client id, in the way that Qpid JMS understands. */
function rejectDuplicateId(connection: AmqpConnection): void {
  connection.local.open.properties = OPEN_FAILED
  const error = types.wrap_error({
    condition: 'amqp:invalid-field',
    description: `the client id ${connection.container_id} is in use`
  })
  const fields = error.value as unknown[]
  fields[2] = types.wrap_symbolic_map({ 'invalid-field': types.wrap_symbol('container-id') })
  ;(connection.local.close as unknown as { value: unknown[] }).value[0] = error
  connection.close()
}

function serverList({ gateways }: AmqpSettings): unknown {
  return types.wrap_list(
    gateways.map(({ host, port }) =>
      types.wrap_symbolic_map({
        'network-host': types.wrap_string(host),
        port: types.wrap_int(port),
        scheme: types.wrap_string('amqp')
      })
    )
  )
}
