import {
  BoundedMap,
  type Clock,
  type ConnectOptions,
  getOrInsert,
  type Logger,
  type MemoryShare,
  type Network
} from '../platform/index.ts'
import {
  declarations,
  parseHostText,
  type RemotingCommand,
  RequestCode,
  responseHeader
} from '../protocol/index.ts'
import { SocketConnection } from './connection.ts'
import { Endpoint } from './endpoint.ts'
import { RemotingError } from './errors.ts'
import { clientLimits, inputLimit, type RemotingLimits } from './limits.ts'
import type {
  CloseListener,
  Connection,
  RequestHandler,
  RequestTimeout,
  ResponseReceiver
} from './types.ts'

export interface RemotingClientOptions {
  clock: Clock
  network: Network
  logger: Logger
  /** Default 3000, as in Java clients. */
  connectTimeoutMs?: number
  /** The share that counts and limits incomplete responses, in a server. */
  inputShare?: MemoryShare
  /** Overrides of `clientLimits`. */
  limits?: Partial<RemotingLimits>
}

const CONNECT_TIMEOUT_MS = 3_000
/** Time for which `hasFailed` remembers the end of a connection, ms. */
const FAILURE_MS = 5_000
const ADDRESSES_MAX = 1_000
const DONE = Promise.resolve()

interface Connecting {
  readonly promise: Promise<void>
  resolve(): void
  reject(error: Error): void
}

/**
 * Client side of RocketMQ's RPC. Keeps one connection for each address, opened on first use,
 * reopened after it was closed, and shared by all requests to that address. When a connection ends,
 * its pending requests fail at once with a RemotingError.
 */
export class RemotingClient {
  readonly #options: RemotingClientOptions
  readonly #endpoint: Endpoint
  readonly #links = new Map<string, SocketConnection>()
  /** One-way requests that wait for their connection. */
  readonly #connecting = new Map<SocketConnection, Connecting>()
  /** Monotonic time at which a connection last ended, by address, ms. */
  readonly #endedMs = new BoundedMap<string, number>(ADDRESSES_MAX)
  /** The first lookup of each host. */
  readonly #lookups = new BoundedMap<string, Promise<unknown>>(ADDRESSES_MAX)
  #closed = false

  constructor(options: RemotingClientOptions) {
    this.#options = options
    const { inputShare } = options
    this.#endpoint = new Endpoint(options.clock, options.logger, {
      ...clientLimits,
      inputTotalMaxBytes: inputLimit(inputShare?.limitBytes ?? Number.POSITIVE_INFINITY),
      ...options.limits
    })
    this.#endpoint.openListeners.push(connection => this.#opened(connection as SocketConnection))
    this.#endpoint.closeListeners.push((connection, reason) =>
      this.#ended(connection as SocketConnection, reason)
    )
    inputShare?.track(() => this.#endpoint.input.usedBytes)
    this.#endpoint.start()
  }

  get connections(): ReadonlySet<Connection> {
    return this.#endpoint.connections
  }

  /** Returns how long one of `connections` has received nothing while a request waited, ms. */
  silentMs(connection: Connection): number {
    return (connection as SocketConnection).invocations.silentMs
  }

  /** Whether a connection to this address was lost or could not be made in the last 5 s. */
  hasFailed(address: string): boolean {
    const endedMs = this.#endedMs.get(address)
    return endedMs !== undefined && this.#options.clock.monotonicMs() - endedMs < FAILURE_MS
  }

  /**
   * Looks up the host names of addresses that are new, so that a later connection does not wait for
   * a DNS server. One at a time leaves threads for urgent lookups. Never rejects.
   */
  async lookUp(addresses: Iterable<string>): Promise<void> {
    for (const address of addresses) {
      const host = parseHostText(address)?.address
      if (host === undefined || this.#closed) continue
      const { network } = this.#options
      await getOrInsert(this.#lookups, host, () => network.addressOf(host).catch(() => {}))
    }
  }

  /**
   * Sends `command` to `host:port` and resolves to the response, regardless of its code; rejects
   * with RemotingError.
   */
  invoke(
    address: string,
    command: RemotingCommand,
    timeout: RequestTimeout
  ): Promise<RemotingCommand> {
    return new Promise((resolve, reject) => {
      const known = this.#options.network.brokerAddresses
      const learn = (response: RemotingCommand): void => {
        const { internalAddrs } = responseHeader(RequestCode.GET_BROKER_CLUSTER_INFO, response)
        if (internalAddrs !== undefined) known?.addListed(internalAddrs)
        resolve(response)
      }
      const receive = known && declarations.get(command.code)?.routes ? learn : resolve
      this.call(address, command, timeout, { responded: receive, failed: reject })
    })
  }

  /** As `invoke`, without a promise. The timeout includes connecting. */
  call(
    address: string,
    command: RemotingCommand,
    timeout: RequestTimeout,
    receiver: ResponseReceiver
  ): void {
    const link = this.#link(address)
    if (link instanceof RemotingError) receiver.failed(link)
    else link.call(command, timeout, receiver)
  }

  /** Sends a one-way request. Resolves once it is sent; rejects if there is no connection. */
  oneway(address: string, command: RemotingCommand): Promise<void> {
    const link = this.#link(address)
    if (link instanceof RemotingError) return Promise.reject(link)
    try {
      link.oneway(command)
    } catch (error) {
      return Promise.reject(error)
    }
    return link.connected ? DONE : this.#established(link)
  }

  /**
   * Opens a separate connection for the caller, who closes it. Throws RemotingError if the limit is
   * reached. The server must read the PROXY protocol if there is a `client`.
   */
  open(address: string, client?: ConnectOptions['client']): Connection {
    const link = this.#connect(address, client)
    if (link instanceof RemotingError) throw link
    return link
  }

  /** Sets the handler for servers' requests whose code has none. */
  handleDefault(handler: RequestHandler): void {
    this.#endpoint.defaultHandler = handler
  }

  /** Sets the handler for servers' requests with this code. */
  onRequest(code: number, handler: RequestHandler): void {
    this.#endpoint.handlers.set(code, handler)
  }

  /** Calls the listener whenever an established connection ends. */
  onDisconnect(listener: CloseListener): void {
    this.#endpoint.closeListeners.push((connection, reason) => {
      if ((connection as SocketConnection).connected) listener(connection, reason)
    })
  }

  /** Closes the connection to this address, if any. Its pending requests fail. */
  disconnect(address: string, reason: string): void {
    this.#links.get(address)?.close(reason)
  }

  /**
   * Fails pending requests and resolves when all connections are closed. Later calls fail with
   * LMQ_CLOSED.
   */
  async close(): Promise<void> {
    this.#closed = true
    await this.#endpoint.endAll('client closed', 1_000)
    this.#endpoint.stop()
  }

  #link(address: string): SocketConnection | RemotingError {
    const existing = this.#links.get(address)
    if (existing !== undefined && !existing.closed) return existing
    if (this.#links.size >= this.#endpoint.limits.connectionsMax && !this.#evictIdle()) {
      return new RemotingError(
        'LMQ_TOO_MANY_REQUESTS',
        `${this.#links.size} connections are open, all with pending requests: try again later`
      )
    }
    const link = this.#connect(address)
    if (link instanceof SocketConnection) this.#links.set(address, link)
    return link
  }

  #connect(address: string, client?: ConnectOptions['client']): SocketConnection | RemotingError {
    if (this.#closed) return new RemotingError('LMQ_CLOSED', 'the client is closed')
    const host = parseHostText(address)
    if (host === null || host.port === 0) {
      return new RemotingError('LMQ_BAD_ADDRESS', `"${address}" is not an address: use host:port`)
    }
    const timeoutMs = this.#options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS
    const { network } = this.#options
    const socket = network.connect({
      host: host.address,
      port: host.port,
      via: network.brokerAddresses?.choose(address, network),
      timeoutMs,
      client,
      tls: true
    })
    return new SocketConnection(this.#endpoint, socket, address)
  }

  /**
   * Closes the connection that was idle longest and has no pending requests. Returns false if there
   * is none.
   */
  #evictIdle(): boolean {
    let idlest: SocketConnection | null = null
    for (const link of this.#links.values()) {
      if (link.closed || link.invocations.size > 0 || link.bufferedBytes > 0) continue
      if (idlest === null || link.activeTick < idlest.activeTick) idlest = link
    }
    idlest?.close('evicted for another connection')
    return idlest !== null
  }

  #established(link: SocketConnection): Promise<void> {
    const waiting = this.#connecting.get(link)
    if (waiting !== undefined) return waiting.promise
    let settle!: Pick<Connecting, 'resolve' | 'reject'>
    const promise = new Promise<void>((resolve, reject) => {
      settle = { resolve, reject }
    })
    this.#connecting.set(link, { promise, ...settle })
    return promise
  }

  #opened(link: SocketConnection): void {
    this.#connecting.get(link)?.resolve()
    this.#connecting.delete(link)
  }

  #ended(link: SocketConnection, reason: string): void {
    this.#endedMs.set(link.remoteAddress, this.#options.clock.monotonicMs())
    this.#connecting
      .get(link)
      ?.reject(new RemotingError('LMQ_CONNECT_FAILED', `${link.remoteAddress}: ${reason}`))
    this.#connecting.delete(link)
    if (this.#links.get(link.remoteAddress) === link) this.#links.delete(link.remoteAddress)
  }
}
