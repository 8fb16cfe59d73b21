import type { ClientInstance } from '../client/parts.ts'
import {
  type AccessCheck,
  GatewayNotices,
  GatewayStorages,
  gatewayBackend
} from '../gateway/index.ts'
import {
  clientConnectionsMax,
  type Listener,
  type Logger,
  listenForWebSockets,
  type Network,
  type Platform,
  type Socket,
  type Timer,
  type TlsSettings
} from '../platform/index.ts'
import { Access } from './access.ts'
import { PacketReader } from './codec.ts'
import { Connection, Outputs } from './connection.ts'
import type { GatewayContext } from './context.ts'
import { Conversation } from './conversation.ts'
import { Feeds } from './feeds.ts'
import { GATEWAY_TOPIC } from './names.ts'
import { Notices } from './notices.ts'
import { Publisher } from './publisher.ts'
import { Reason } from './reasons.ts'
import { Router } from './router.ts'
import type { Session } from './session.ts'
import { Sessions } from './sessions.ts'
import type { MqttSettings } from './settings.ts'
import { Shares } from './shares.ts'

/** Interval at which silent clients are looked for, ms. */
const CHECK_MS = 1_000

export interface MqttGatewayOptions {
  readonly nameServers: string
  readonly settings: MqttSettings
  readonly platform: Platform
  /** Network whose ports take TLS only. */
  readonly secure: Network
  /** TLS of the port for WebSockets. */
  readonly tls: TlsSettings
  readonly logger: Logger
}

/**
 * Serves MQTT clients, and is itself a client of the brokers. The brokers' log has everything that
 * must survive, so that any gateway can continue for another one.
 */
export class MqttGateway {
  readonly #options: MqttGatewayOptions
  readonly #backend: ClientInstance
  readonly #check: AccessCheck | null
  readonly #connections = new Set<Connection>()
  readonly #connectionsMax: number
  readonly #reader: PacketReader
  readonly #outputs: Outputs
  #storages: GatewayStorages | null = null
  #context: GatewayContext | null = null
  #listeners: Listener[] = []
  #checking: Timer | null = null
  #stopping: Promise<void> | null = null
  /** Shared: a closure for each connection would take memory while it is idle. */
  readonly #closed = (connection: Connection): void => {
    this.#connections.delete(connection)
    this.#storages?.forget(connection)
  }

  constructor(options: MqttGatewayOptions) {
    this.#options = options
    const { nameServers, platform, logger, settings } = options
    const { backend, check } = gatewayBackend({ nameServers, platform, logger, settings })
    this.#backend = backend
    this.#check = check
    this.#connectionsMax = clientConnectionsMax(platform.host, 0)
    this.#reader = new PacketReader(settings.packetBytesMax)
    this.#outputs = new Outputs(platform.clock)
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

  #portAt(place: number): number {
    const listener = this.#listeners[place]
    if (listener === undefined) throw new Error('the gateway is not listening: call start() first')
    return listener.port
  }

  /** Rejects if a port is taken, or if no broker is there. */
  async start(): Promise<void> {
    const { settings, platform, secure } = this.#options
    this.#storages = await GatewayStorages.open(this.#backend, GATEWAY_TOPIC)
    const context = this.#join(this.#storages)
    this.#context = context
    await context.feeds.add(GATEWAY_TOPIC)
    await context.sessions.gateways.start()
    const listen = async (network: Network, port: number): Promise<void> => {
      const host = settings.bindAddress === '' ? {} : { host: settings.bindAddress }
      const options = { ...host, port, tls: true }
      this.#listeners.push(await network.listen(options, socket => this.#accept(context, socket)))
    }
    await listen(platform.network, settings.mqttPort)
    await listen(secure, settings.mqttTlsPort)
    this.#listeners.push(
      await listenForWebSockets(
        {
          host: settings.bindAddress === '' ? undefined : settings.bindAddress,
          port: settings.mqttWebSocketPort,
          tls: this.#options.tls,
          connectionsMax: this.#connectionsMax,
          subprotocols: ['mqtt', 'mqttv3.1'],
          messageBytesMax: settings.packetBytesMax
        },
        socket => this.#accept(context, socket)
      )
    )
    this.#checking = platform.clock.every(CHECK_MS, () => {
      const nowMs = platform.clock.monotonicMs()
      for (const connection of this.#connections) connection.check(nowMs)
    })
  }

  /**
   * Answers for what was received, stores the sessions for the other gateways, and closes all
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
    await this.#storages?.flushed()
    await this.#context?.sessions.close()
    this.#context?.access.close()
    for (const connection of this.#connections) connection.close(Reason.SERVER_SHUTTING_DOWN)
    await closed
    this.#context?.feeds.close()
    await this.#context?.shares.settled()
    this.#storages?.close()
    await this.#backend.close()
  }

  /** Builds the parts, which refer to each other. */
  #join(storages: GatewayStorages): GatewayContext {
    const backend = this.#backend
    const { settings, platform, logger } = this.#options
    const access = new Access(this.#check, platform.clock)
    const router = new Router(access)
    const shares = new Shares(backend, storages.home)
    const made = (topic: string): void => {
      feeds.made(topic)
      shares.made(topic)
    }
    const { clock } = platform
    const { clientId: id } = backend
    const secret = settings.secretKey ?? ''
    const notices = new Notices({
      home: storages.home,
      notices: new GatewayNotices({ id, topic: GATEWAY_TOPIC, secret, clock }),
      clock,
      logger,
      released: (clientId, owner) => sessions.release(clientId, owner),
      made: topic => made(topic)
    })
    const feeds = new Feeds<Session>({
      backend,
      storages,
      arrived: (source, offset, message) => {
        if (notices.take(source.queue.topic, message)) return
        if (message.retain) feeds.keep(source.queue.topic, message)
        router.arrived(source, offset, message)
      },
      missed: (source, offset, message, wants, full) =>
        router.missed(source, offset, message, wants, full)
    })
    const publisher = new Publisher({
      backend,
      storages,
      made: topic => {
        made(topic)
        notices.made(topic)
      }
    })
    const sessions = new Sessions({
      backend,
      storages,
      feeds,
      router,
      publisher,
      access,
      shares,
      expiryMaxSeconds: settings.sessionExpiryMaxSeconds,
      askFor: (clientId, owner) => notices.askFor(clientId, owner)
    })
    const parts = { access, feeds, router, publisher, sessions, shares, storages }
    return { settings, platform, logger, ...parts }
  }

  #accept(context: GatewayContext, socket: Socket): void {
    const { platform, logger } = this.#options
    if (this.#connections.size >= this.#connectionsMax) {
      socket.destroy()
      return
    }
    const parts = { reader: this.#reader, outputs: this.#outputs, logger, clock: platform.clock }
    const connection = new Connection(socket, parts)
    this.#connections.add(connection)
    connection.start(new Conversation(context, connection, this.#closed))
  }
}
