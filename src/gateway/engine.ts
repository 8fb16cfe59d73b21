import {
  ClientInstance,
  GatewayHome,
  ITSELF,
  reportsOfProcess,
  resolveOptions,
  type ServerReports,
  serveOneCluster
} from '../client/parts.ts'
import {
  clientConnectionsMax,
  endOfTick,
  type Listener,
  type Logger,
  listenHostOf,
  type Network,
  type Platform,
  ProtectedMode,
  type Socket
} from '../platform/index.ts'
import { encodeHost } from '../protocol/index.ts'
import { AccessCheck } from './access.ts'
import { Admission } from './admission.ts'
import { Inputs } from './memory/inputs.ts'
import { Outputs } from './memory/outputs.ts'
import { SharedBytes } from './memory/sharedBytes.ts'
import { GatewayNotices } from './notices.ts'
import { GatewayPops } from './pops.ts'
import { Tails } from './readingOrigin.ts'
import { Routes } from './routes.ts'
import type { GatewaySettings } from './settings.ts'
import { GatewayStorages } from './storages.ts'

/** Born host of messages that no client has sent. */
export const NO_HOST = encodeHost('0.0.0.0', 0)

export interface GatewayOptions<Settings extends GatewaySettings = GatewaySettings> {
  readonly nameServers: string
  readonly settings: Settings
  readonly platform: Platform
  readonly logger: Logger
}

/**
 * The interface between a protocol and the brokers. Each gateway has one; `index.ts` explains how
 * to use it.
 */
export class Engine {
  readonly backend: ClientInstance
  /** null if the gateway has no account: the brokers have no access control then. */
  readonly check: AccessCheck | null
  readonly routes: Routes
  readonly pops: GatewayPops
  readonly tails: Tails
  /** Maximum number of client connections, derived from the process's open files and memory. */
  readonly connectionsMax: number
  /** Decides who may connect at all. */
  readonly protectedMode: ProtectedMode
  readonly admission: Admission
  readonly inputs: Inputs
  readonly outputs: Outputs
  readonly deliveries: SharedBytes
  readonly #settings: GatewaySettings
  readonly #topic: string
  #storages: GatewayStorages | null = null
  #reports: ServerReports | null = null

  /**
   * `topic` is the protocol's own topic. Its broker group stores the state that the gateways share.
   * `connectionBytes` is the memory of an idle connection.
   */
  constructor(
    { nameServers, settings, platform, logger }: GatewayOptions,
    topic: string,
    connectionBytes: number
  ) {
    const { accessKey, secretKey } = settings
    const account =
      accessKey === undefined || secretKey === undefined ? {} : { accessKey, secretKey }
    const options = resolveOptions({ nameServers, platform, logger, ...account })
    const backend = new ClientInstance(
      { ...options, actsForAccounts: true },
      { producerGroups: [], consumer: null }
    )
    serveOneCluster(backend, {
      name: settings.rocketMQClusterName,
      hasAccessControl: accessKey !== undefined,
      home: () => new GatewayHome(backend, topic).recorded()
    })
    this.backend = backend
    this.protectedMode = new ProtectedMode({
      platform,
      logger,
      server: 'gateway',
      openingLine: 'bindAddress=0.0.0.0',
      exposure: () => ({
        hasAccounts: accessKey !== undefined,
        bindAddress: settings.bindAddress,
        hosts: nameServers.split(/[;,]/)
      })
    })
    this.check = accessKey === undefined ? null : new AccessCheck(backend, true)
    this.routes = new Routes(backend)
    this.pops = new GatewayPops(backend)
    this.tails = new Tails(backend)
    const { connections, input, output, deliveries } = platform.memory.shares
    this.inputs = new Inputs(input, platform.clock, logger)
    this.outputs = new Outputs(output, platform.clock, logger)
    this.deliveries = new SharedBytes(deliveries)
    this.connectionsMax = Math.min(
      clientConnectionsMax(platform.host, 0),
      Math.floor(connections.limitBytes / connectionBytes)
    )
    this.admission = new Admission(
      platform.clock,
      this.connectionsMax,
      user => this.check?.quotasOf(user) ?? {},
      () => this.#storages?.size ?? 1,
      input
    )
    // Anonymous connections are evicted for new ones, and must not make others fail.
    connections.track(() => this.admission.identifiedCount * connectionBytes)
    this.#settings = settings
    this.#topic = topic
  }

  /**
   * Waits until a broker is available. Rejects with a ClientError if the broker rejects the
   * gateway.
   */
  async start(): Promise<GatewayStorages> {
    this.#storages = await GatewayStorages.open(this.backend, this.#topic, (account, topic, ms) =>
      this.admission.quotaOf(account)?.sends.throttle(topic, ms)
    )
    this.#storages.groups.onGone(brokerName => {
      this.routes.removeGroup(brokerName)
      this.pops.removeGroup(brokerName)
    })
    return this.#storages
  }

  /** Rejects if the port is taken. */
  listen(network: Network, port: number, accept: (socket: Socket) => void): Promise<Listener> {
    const host = listenHostOf(this.#settings.bindAddress)
    return network.listen({ host, port, tls: true }, accept)
  }

  /** Reports to the brokers until `close`. */
  reportAs(kind: 'mqtt' | 'jms', port: number): void {
    this.#reports = reportsOfProcess(this.backend.actingFor(ITSELF), kind, port)
  }

  /** Returns notices that are stored in the protocol's topic, with these encoded properties. */
  notices<Notice extends object>(properties: Buffer): GatewayNotices<Notice> {
    const { clientId: id, platform } = this.backend
    const { clock } = platform
    const topic = this.#topic
    const store = (signed: string): void => {
      const born = { bornTimestamp: Math.round(clock.wallMs()), bornHost: NO_HOST }
      const message = { topic, spread: 0, ...born, properties, body: Buffer.from(signed) }
      this.#storages?.locate(topic, 0).storage.send({ ...message, account: ITSELF }, [], null)
    }
    const { peerSecret, secretKey = '', previousSecretKey: previousSecret } = this.#settings
    const secret = peerSecret || secretKey
    return new GatewayNotices({ id, topic, secret, previousSecret, clock, store })
  }

  /** Resolves when all messages that were sent before are stored. Ends their wait for quotas. */
  async flushed(): Promise<void> {
    if (this.admission.stopThrottling()) await endOfTick(this.backend.platform.clock)
    await this.#storages?.flushed()
  }

  /** Resolves when the brokers know the outcome of all popped messages. Close the feeds first. */
  async close(): Promise<void> {
    await Promise.all([this.#reports?.stop(), this.pops.settled()])
    this.#storages?.close()
    this.check?.close()
    await this.backend.close()
  }
}
