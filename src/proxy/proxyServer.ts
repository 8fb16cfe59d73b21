import {
  AnyBroker,
  ClientInstance,
  reportsOfProcess,
  resolveOptions,
  type ServerReports,
  serveOneCluster
} from '../client/parts.ts'
import { AccessCheck, Admission, type GatewayOptions } from '../gateway/index.ts'
import {
  type Exposure,
  listenHostOf,
  type MemoryBudget,
  OPENING_MIN,
  ProtectedMode,
  reasonOf,
  type Timer,
  type TlsSettings,
  withMemoryBudget
} from '../platform/index.ts'
import { serverLimitsOn } from '../remoting/index.ts'
import { ProxyAccess } from './access.ts'
import { Clients, type ClientsListener } from './clients/clients.ts'
import { Namespaces } from './clients/namespaces.ts'
import { GrpcServer } from './grpc/grpcServer.ts'
import { liteSyncHandler, relayLiteNotices, unsubscribeLite } from './lite/liteSubscriptions.ts'
import { Metadata } from './metadata.ts'
import { Receiving } from './receive/receiving.ts'
import { Relays } from './receive/relays.ts'
import { RemotingProxy } from './remoting/remotingProxy.ts'
import { Reconnects } from './routes/reconnects.ts'
import { routeHandlers } from './routes/routes.ts'
import { Sending } from './send/sending.ts'
import { ProxyTransactions } from './send/transactions.ts'
import { implementation } from './service.ts'
import { enforcementFieldsOf, type ProxySettings } from './settings.ts'
import { HEALTH, HealthService } from './standard/health.ts'
import { MESSAGING } from './standard/messagingSchema.ts'
import { ReflectionService } from './standard/reflection.ts'
import { OK } from './status.ts'

/**
 * Maximum concurrent calls per connection. Consumers long-poll in calls, and a client has one
 * connection.
 */
const STREAMS_MAX = 10_000

/** With access control, time within which a connection must make an authorized call, ms. */
const ANONYMOUS_MS = 10_000
const EXPIRY_CHECK_MS = 1_000

export interface ProxyServerOptions extends GatewayOptions<ProxySettings> {
  readonly tls: TlsSettings
  /** Returns that of the broker in whose process the proxy runs. Both are one configuration. */
  readonly brokerExposure?: (() => Exposure) | undefined
}

/**
 * Serves clients of RocketMQ 5's gRPC protocol, `apache.rocketmq.v2`, and is itself a client of the
 * brokers. Clients of the remoting protocol have a port of their own.
 */
export class ProxyServer {
  readonly memory: MemoryBudget
  readonly #options: ProxyServerOptions
  readonly #clients: Clients
  readonly #client: ClientInstance
  readonly #sending: Sending
  readonly #receiving: Receiving
  readonly #server: GrpcServer
  readonly #health = new HealthService([MESSAGING.name])
  readonly #remoting: RemotingProxy
  readonly #check: AccessCheck
  readonly #protectedMode: ProtectedMode
  readonly #connectionsMax: number
  /** null without access control. */
  readonly #admission: Admission | null
  #expiring: Timer | null = null
  #reports: ServerReports | null = null

  constructor(options: ProxyServerOptions) {
    const { nameServers, logger, settings } = options
    const platform = withMemoryBudget(options.platform, 'proxy')
    this.memory = platform.memory
    this.#options = options
    const limits = serverLimitsOn(platform)
    const credentials = settings.innerClientAuthenticationCredentials
    const resolved = {
      ...resolveOptions({ nameServers, platform, logger, ...credentials }),
      actsForAccounts: credentials !== undefined
    }
    const backend = new ClientInstance(resolved, { producerGroups: [], consumer: null })
    this.#client = backend
    const brokers = new AnyBroker(backend)
    const metadata = new Metadata(backend, brokers, settings)
    this.#check = new AccessCheck(backend, credentials !== undefined, enforcementFieldsOf(settings))
    const hasAccessControl =
      credentials !== undefined || settings.authenticationEnabled || settings.authorizationEnabled
    serveOneCluster(backend, { name: settings.rocketMQClusterName, hasAccessControl })
    if (settings.authorizationEnabled && !settings.authenticationEnabled)
      logger.warn(
        'LMQ6003: authorizationEnabled without authenticationEnabled: clients can claim to be any user'
      )
    this.#protectedMode = new ProtectedMode({
      platform,
      logger,
      server: 'proxy',
      openingLine: '"bindAddress": "0.0.0.0"',
      exposure: () => exposureOf(options)
    })
    this.#remoting = new RemotingProxy(
      backend,
      settings,
      this.#check,
      hasAccessControl,
      this.#protectedMode
    )
    this.#connectionsMax = Math.floor(limits.connectionsMax / 2)
    const admission = new Admission(platform.clock, this.#connectionsMax, user =>
      this.#check.quotasOf(user)
    )
    this.#admission = hasAccessControl ? admission : null
    const access = !hasAccessControl
      ? null
      : new ProxyAccess({
          brokers: this.#check,
          admission,
          clock: platform.clock,
          isUtcOnly: settings.signedDatesInUtc,
          ownerOf: id => clients.ownerOf(id)
        })
    const listener: ClientsListener = {
      opened: client => {
        transactions.opened(client)
        relays.opened(client)
        relayLiteNotices(client)
      },
      holdsMessages: client => receiving.holdsMessages(client),
      observed: (client, observation) => receiving.observed(client, observation),
      responded: (client, command) => relays.responded(client, command),
      closed: (client, hasEnded) => {
        relays.closed(client)
        receiving.closed(client)
        if (hasEnded) void unsubscribeLite(backend, client)
      }
    }
    const namespaces = new Namespaces(backend, brokers)
    const shared = { settings, backend, metadata, namespaces }
    const clients: Clients = new Clients(resolved, shared, listener, access)
    this.#clients = clients
    const context = { ...shared, clients }
    const receiving = new Receiving(context)
    this.#receiving = receiving
    const relays = new Relays(backend, metadata)
    const reconnects = new Reconnects(platform.clock, clients)
    const transactions = new ProxyTransactions(context)
    this.#sending = new Sending(context)
    const messaging = implementation(
      {
        ...routeHandlers(context, reconnects),
        SendMessage: this.#sending.SendMessage,
        RecallMessage: this.#sending.RecallMessage,
        EndTransaction: transactions.EndTransaction,
        ReceiveMessage: receiving.ReceiveMessage,
        AckMessage: receiving.AckMessage,
        ChangeInvisibleDuration: receiving.ChangeInvisibleDuration,
        ForwardMessageToDeadLetterQueue: receiving.ForwardMessageToDeadLetterQueue,
        SyncLiteSubscription: liteSyncHandler(context),
        Telemetry: (stream, call) => clients.handleTelemetry(stream, call),
        Heartbeat: async ({ clientType }, call) => {
          reconnects.recordHeartbeat(call, clientType)
          clients.recordHeartbeat(call, clientType)
          return { status: OK }
        },
        NotifyClientTermination: async (_request, call) => {
          await clients.terminate(call)
          return { status: OK }
        }
      },
      access,
      namespaces,
      logger,
      {
        memory: platform.memory,
        sendBytesMax: Math.min(this.#sending.bytesMax, settings.grpcMaxInboundMessageSize)
      }
    )
    const reflection = new ReflectionService([MESSAGING, HEALTH])
    const handlers = new Map([...messaging, ...this.#health.handlers, ...reflection.handlers])
    this.#server = new GrpcServer(platform, handlers, limits.outputTotalMaxBytes)
  }

  /** The port in use, even if 0 was configured. Throws before `start()`. */
  get port(): number {
    return this.#server.port
  }

  /** Rejects with the system error if it cannot listen (EADDRINUSE, EACCES …). */
  async start(): Promise<void> {
    const { settings, platform, logger, tls } = this.#options
    const admission = this.#admission
    // Choose now, so that a cluster that starts later causes no doubt.
    this.#client.nameServers.cluster().catch(() => {})
    await this.#server.start({
      admission,
      protectedMode: this.#protectedMode,
      logger,
      host: listenHostOf(settings.grpcServerBindAddress || settings.bindAddress),
      port: settings.grpcServerPort,
      tls,
      connectionsMax: this.#connectionsMax + (admission === null ? 0 : OPENING_MIN),
      streamsMax: Math.min(STREAMS_MAX, settings.grpcMaxConcurrentCallsPerConnection),
      idleMs: settings.grpcClientIdleTimeMills
    })
    this.#reports = reportsOfProcess(this.#client, 'proxy', this.port)
    if (admission !== null)
      this.#expiring = platform.clock.every(EXPIRY_CHECK_MS, () => admission.expire(ANONYMOUS_MS))
    await this.#remoting.start().catch((error: unknown) => {
      const fields = { port: settings.remotingListenPort, reason: reasonOf(error) }
      logger.warn('LMQ6004: Remoting proxy disabled: cannot listen on its port', fields)
    })
  }

  /** Port of the remoting protocol. Throws if it could not be opened. */
  get remotingPort(): number {
    return this.#remoting.port
  }

  /**
   * Accepts no more calls and lets pending ones end for a while. Clients reconnect, perhaps to
   * another proxy.
   */
  async stop(): Promise<void> {
    this.#expiring?.cancel()
    const announced = this.#reports?.stop()
    this.#receiving.close()
    this.#health.stop()
    const stopped = this.#server.stop(this.#options.settings.grpcShutdownTimeSeconds * 1000)
    await this.#clients.close()
    await Promise.all([stopped, announced, this.#remoting.stop()])
    this.#sending.close()
    this.#check.close()
    await this.#client.close()
  }
}

function exposureOf({ settings, nameServers, brokerExposure }: ProxyServerOptions): Exposure {
  const { bindAddress = '', hosts = [] } = brokerExposure?.() ?? {}
  return {
    hasAccounts:
      settings.innerClientAuthenticationCredentials !== undefined || settings.authenticationEnabled,
    bindAddress: settings.bindAddress || bindAddress,
    hosts: [...nameServers.split(/[;,]/), settings.remotingAccessAddr, ...hosts]
  }
}
