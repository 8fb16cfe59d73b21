import {
  Engine,
  type GatewayNotices,
  type GatewayOptions,
  type GatewayStorages
} from '../gateway/index.ts'
import {
  type Listener,
  listenForWebSockets,
  listenHostOf,
  type MemoryBudget,
  type Network,
  OPENING_MIN,
  reasonOf,
  type Socket,
  type Timer,
  type TlsSettings,
  withMemoryBudget
} from '../platform/index.ts'
import { Access } from './access.ts'
import { type ConnectionParts, MqttConnection, OutputFlusher } from './connection.ts'
import type { GatewayContext } from './context.ts'
import { ProtocolHandler } from './conversation.ts'
import { DrainOrder } from './delivery/drainOrder.ts'
import { ReadTopics } from './delivery/readTopics.ts'
import { Router } from './delivery/router.ts'
import { SharedSubscriptions } from './delivery/sharedSubscriptions.ts'
import { GATEWAY_TOPIC, NOTICE_TOPIC } from './names.ts'
import { PacketReader } from './packets/codec.ts'
import { storedProperties } from './packets/message.ts'
import { Reason } from './packets/reasons.ts'
import { Publisher } from './publisher.ts'
import type { MqttSession } from './sessions/session.ts'
import { Sessions } from './sessions/sessions.ts'
import type { MqttSettings } from './settings.ts'

/** Interval at which keep alive timeouts are checked, ms. */
const CHECK_MS = 1_000
/** Memory of an idle connection with its session, bytes. */
const CONNECTION_BYTES = 9 * 1024

/**
 * A message between gateways: `owner` should release a client's session, or a topic may have been
 * created.
 */
type Notice = { readonly release: string; readonly owner: string } | { readonly made: string }

export interface MqttGatewayOptions extends GatewayOptions<MqttSettings> {
  /** Network whose ports accept TLS only. */
  readonly secure: Network
  /** TLS of the port for WebSockets. */
  readonly tls: TlsSettings
  /** Opens that port. Default: on the real network. */
  readonly webSockets?: typeof listenForWebSockets
}

/**
 * Serves MQTT clients, and is itself a client of the brokers. All durable state is in the brokers'
 * log, so any gateway can take over from another.
 */
export class MqttGateway {
  readonly #options: MqttGatewayOptions
  readonly #engine: Engine
  readonly #connections = new Set<MqttConnection>()
  readonly #connectionParts: ConnectionParts
  #context: GatewayContext | null = null
  #listeners: Listener[] = []
  #checking: Timer | null = null
  #stopping: Promise<void> | null = null
  /** Shared: a closure for each connection would take memory while it is idle. */
  readonly #closed = (connection: MqttConnection): void => {
    this.#connections.delete(connection)
    this.#engine.admission.closed(connection)
    this.#context?.storages.remove(connection)
  }

  constructor(options: MqttGatewayOptions) {
    this.#options = { ...options, platform: withMemoryBudget(options.platform, 'gateway') }
    const { platform, settings, logger } = options
    const { clock } = platform
    this.#engine = new Engine(this.#options, GATEWAY_TOPIC, CONNECTION_BYTES)
    const { inputs, outputs, deliveries } = this.#engine
    const reader = new PacketReader(settings.packetBytesMax)
    const flusher = new OutputFlusher(clock)
    this.#connectionParts = { inputs, outputs, deliveries, reader, flusher, logger, clock }
  }

  get memory(): MemoryBudget {
    return this.#options.platform.memory
  }

  /** Port in use, also if 0 was configured. Throws before `start()`. */
  get port(): number {
    return this.#portAt(0)
  }

  get tlsPort(): number {
    return this.#portAt(1)
  }

  get webSocketPort(): number {
    return this.#portAt(2)
  }

  #portAt(index: number): number {
    const listener = this.#listeners[index]
    if (listener === undefined) throw new Error('the gateway is not listening: call start() first')
    return listener.port
  }

  /** Rejects if a port is in use, or if no broker is available. */
  async start(): Promise<void> {
    const { settings, platform, secure, webSockets = listenForWebSockets } = this.#options
    const context = this.#createContext(await this.#engine.start())
    const accept = (socket: Socket): void => this.#accept(context, socket)
    this.#context = context
    await context.readTopics.add(GATEWAY_TOPIC)
    await context.sessions.start()
    const listen = async (network: Network, port: number): Promise<void> => {
      this.#listeners.push(await this.#engine.listen(network, port, accept))
    }
    await listen(platform.network, settings.mqttPort)
    await listen(secure, settings.mqttTlsPort)
    this.#listeners.push(
      await webSockets(
        {
          host: listenHostOf(settings.bindAddress),
          port: settings.mqttWebSocketPort,
          tls: this.#options.tls,
          connectionsMax: this.#engine.connectionsMax + OPENING_MIN,
          subprotocols: ['mqtt', 'mqttv3.1'],
          messageBytesMax: settings.packetBytesMax
        },
        accept
      )
    )
    this.#engine.reportAs('mqtt', this.port)
    this.#checking = platform.clock.every(CHECK_MS, () => {
      const nowMs = platform.clock.monotonicMs()
      for (const connection of this.#connections) connection.check(nowMs)
    })
  }

  /**
   * Acknowledges what was received, stores the sessions for the other gateways, and closes all
   * connections.
   */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop()
    return this.#stopping
  }

  async #stop(): Promise<void> {
    this.#checking?.cancel()
    const closed = Promise.all(this.#listeners.map(listener => listener.close()))
    for (const connection of this.#connections) connection.endReading()
    await this.#engine.flushed()
    await this.#context?.sessions.close()
    this.#context?.access.close()
    for (const connection of this.#connections) connection.close(Reason.SERVER_SHUTTING_DOWN)
    await closed
    this.#context?.readTopics.close()
    await this.#engine.close()
  }

  /** Builds the parts, which refer to each other. */
  #createContext(storages: GatewayStorages): GatewayContext {
    const { backend, check, routes } = this.#engine
    const { settings, platform, logger } = this.#options
    const access = new Access(check, platform.clock)
    const sharedSubscriptions = new SharedSubscriptions(this.#engine, storages.home)
    const created = (topic: string): void => {
      readTopics.created(topic)
      routes.created(topic)
    }
    const notices: GatewayNotices<Notice> = this.#engine.notices(
      storedProperties(NOTICE_TOPIC, GATEWAY_TOPIC, { clientId: '' }, { qos: 1, retain: false })
    )
    const onNotice = (signed: Buffer): void => {
      try {
        const notice = notices.read(signed.toString('utf8'))
        if (notice === null) return
        if ('release' in notice) sessions.release(notice.release, notice.owner)
        else created(notice.made)
      } catch (error) {
        logger.warn('LMQ6202: A notice from another gateway is ignored', {
          reason: reasonOf(error)
        })
      }
    }
    const readTopics = new ReadTopics<MqttSession>({
      backend,
      storages,
      routes,
      opening: (topic, sources): Promise<void> => sessions.opening(topic, sources),
      arrived: (source, offset, message) => {
        if (message.topic === NOTICE_TOPIC && source.queue.topic === GATEWAY_TOPIC)
          return onNotice(message.payload)
        readTopics.arrived(source, message)
        router.arrived(source, offset, message)
      },
      hasSubscriber: (source, message) => router.hasSubscriber(source, message),
      missed: (source, offset, message, shouldDeliver, full) =>
        router.missed(source, offset, message, shouldDeliver, full)
    })
    const router: Router = new Router(access, new DrainOrder(storages, readTopics, platform.clock))
    const publisher = new Publisher({
      backend,
      storages,
      created: topic => {
        created(topic)
        notices.send({ made: topic })
      }
    })
    const sessions = new Sessions({
      backend,
      storages,
      readTopics,
      router,
      publisher,
      access,
      sharedSubscriptions,
      expiryMaxSeconds: settings.sessionExpiryMaxSeconds,
      requestRelease: (clientId, owner) => notices.send({ release: clientId, owner })
    })
    const parts = { access, readTopics, router, publisher, sessions, sharedSubscriptions, storages }
    const { protectedMode, admission } = this.#engine
    return { settings, platform, logger, protectedMode, admission, ...parts }
  }

  #accept(context: GatewayContext, socket: Socket): void {
    const connection = new MqttConnection(socket, this.#connectionParts)
    if (!context.admission.open(connection, socket.remoteAddress)) {
      socket.destroy()
      return
    }
    this.#connections.add(connection)
    connection.start(new ProtocolHandler(context, connection, this.#closed))
  }
}
