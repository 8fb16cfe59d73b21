import {
  AnonymousConnections,
  type Clock,
  type Listener,
  type Logger,
  type MemoryBudget,
  type Network,
  type ProtectedMode,
  reasonOf,
  type Socket,
  type Timer
} from '../platform/index.ts'
import { safeResponse } from '../protocol/index.ts'
import { SocketConnection } from './connection.ts'
import { Endpoint } from './endpoint.ts'
import { CONNECTION_BYTES, type RemotingLimits, serverLimits } from './limits.ts'
import { RejectedClients } from './rejectedClients.ts'
import type {
  CloseListener,
  Connection,
  ConnectionListener,
  FrameHandler,
  OwnedConnection,
  RequestHandler
} from './types.ts'

/** How long listening on an occupied port is retried, ms. */
const BIND_RETRY_MS = 3_000

/** Interval at which listening on an occupied second port is retried, ms. */
const SECOND_PORT_RETRY_MS = 5_000

/** Time that a stopping server waits for its output to be written, ms. */
const STOP_GRACE_MS = 1_000

/** Time in which a client can authenticate, even if many connect at once, ms. */
const HANDSHAKE_MS = 1_000

export interface RemotingServerOptions {
  clock: Clock
  network: Network
  logger: Logger
  /** Address to listen on. Default: all. */
  host?: string | undefined
  /** Port; 0 for any free one. */
  port: number
  /** Other ports with the same service; see `listenAlso`. */
  morePorts?: readonly number[]
  /** Rejects clients by their address. By default, all are admitted. */
  protectedMode?: Pick<ProtectedMode, 'rejection'> | undefined
  /** Whether its ports outlive this process if it has a supervisor. */
  supervised?: boolean
  /** The budget whose shares `connections`, `input` and `output` count this server's memory. */
  memory?: MemoryBudget
  /** Overrides of `serverLimits`. */
  limits?: Partial<RemotingLimits>
}

/**
 * Server side of RocketMQ's RPC. Set the handlers, then `start()`. An unknown code gets response
 * code 3, a failing handler 1 (`RemotingSysResponseCode`). An unreadable frame closes its
 * connection.
 */
export class RemotingServer {
  readonly #options: RemotingServerOptions
  readonly #endpoint: Endpoint
  readonly #anonymous = new AnonymousConnections<OwnedConnection>()
  #listener: Listener | null = null
  /** By port. */
  readonly #more = new Map<number, { listener: Promise<Listener | null>; retry?: Timer }>()
  #rejectedClients: RejectedClients | null = null
  #stopping = false

  constructor(options: RemotingServerOptions) {
    this.#options = options
    this.#endpoint = new Endpoint(options.clock, options.logger, {
      ...serverLimits,
      ...options.limits
    })
    this.#endpoint.safeResponse = safeResponse
    if (options.memory !== undefined) {
      const { connections, input, output } = options.memory.shares
      connections.track(() => this.connections.size * CONNECTION_BYTES)
      input.track(() => this.#endpoint.input.usedBytes)
      output.track(() => this.#endpoint.outputBytes)
      this.#endpoint.pool.limitTo(output.limitBytes / 2)
    }
    this.#endpoint.onSwept = () => this.#closeAnonymous()
    this.#endpoint.closeListeners.push(connection => {
      this.#anonymous.delete(connection as OwnedConnection)
    })
  }

  /** The port in use, even if 0 was configured. Throws before `start()`. */
  get port(): number {
    if (this.#listener === null) throw new Error('the server is not listening: call start() first')
    return this.#listener.port
  }

  /** Limits of connections. Changes also apply to open ones. */
  get limits(): RemotingLimits {
    return this.#endpoint.limits
  }

  get connections(): ReadonlySet<Connection> {
    return this.#endpoint.connections
  }

  /** Writes all output now. Output that is added at the end of a tick would wait for the next. */
  flush(): void {
    this.#endpoint.flushAll()
  }

  /** Records that a connection's client has authenticated with an account, or needs none (''). */
  identify(connection: Connection, account: string): void {
    connection.account = account
    this.#anonymous.delete(connection as OwnedConnection)
  }

  handle(code: number, handler: RequestHandler): void {
    this.#endpoint.handlers.set(code, handler)
  }

  /**
   * Sets a handler that is tried before the one of the same code, which is called if it returns
   * false.
   */
  handleFrame(code: number, handler: FrameHandler): void {
    this.#endpoint.frameHandlers ??= new Map()
    this.#endpoint.frameHandlers.set(code, handler)
  }

  /** Sets the handler for all codes without one. */
  handleDefault(handler: RequestHandler): void {
    this.#endpoint.defaultHandler = handler
  }

  /**
   * Counts bytes of a request as input until `handling` settles, so that large frames wait for it.
   * Beyond the limit, its connection is not read either.
   */
  retainInput(connection: Connection, bytes: number, handling: Promise<unknown>): void {
    if (this.#endpoint.input.retain(bytes, handling)) return
    let isSettled = false
    void Promise.allSettled([handling]).then(() => {
      isSettled = true
    })
    connection.mute(this.#endpoint.limits.idleMs, () => isSettled)
  }

  onConnection(listener: ConnectionListener): void {
    this.#endpoint.openListeners.push(listener)
  }

  onClose(listener: CloseListener): void {
    this.#endpoint.closeListeners.push(listener)
  }

  /**
   * Starts listening, unless it does already. Rejects with the system error if it cannot listen
   * (EADDRINUSE, EACCES …).
   */
  async start(): Promise<void> {
    if (this.#listener !== null) return
    const { port, morePorts = [] } = this.#options
    this.#listener = await this.#listenAt(port, BIND_RETRY_MS)
    this.#endpoint.start()
    for (const other of morePorts) await this.listenAlso(other)
  }

  /** Opens another port of a started server. If a program has it, it is taken once it is free. */
  async listenAlso(port: number): Promise<void> {
    if (port !== this.port && !this.#more.has(port) && !this.#stopping)
      await this.#listenOnSecondPort(port, true)
  }

  #listenAt(port: number, bindRetryMs: number): Promise<Listener> {
    const { network, host, supervised = false } = this.#options
    const options = { port, bindRetryMs, supervised, resetOnDeath: true, tls: true }
    return network.listen(host === undefined ? options : { ...options, host }, socket =>
      this.#accept(socket)
    )
  }

  async #listenOnSecondPort(port: number, isFirst: boolean): Promise<void> {
    const { clock, logger } = this.#options
    const listener = this.#listenAt(port, 0).catch(error => {
      const reason = reasonOf(error)
      if (isFirst)
        logger.warn('LMQ7040: Second port for clients unavailable, retrying', { port, reason })
      return null
    })
    this.#more.set(port, { listener })
    if ((await listener) !== null || this.#stopping) return
    const retry = clock.after(
      SECOND_PORT_RETRY_MS,
      () => void this.#listenOnSecondPort(port, false)
    )
    this.#more.set(port, { listener, retry })
  }

  /**
   * Stops reading; responses to requests already received can still be sent. Call it before
   * `stop()`, so that no request is accepted whose response would be lost: its client would retry
   * it elsewhere, and it would be executed twice.
   */
  quiesce(): void {
    this.#endpoint.isQuiesced = true
    for (const connection of [...this.#endpoint.connections]) connection.holdIfNeeded()
  }

  /**
   * Accepts no more connections, and closes the open ones when their output is written, after a
   * second at the latest.
   */
  async stop(): Promise<void> {
    if (this.#stopping || this.#listener === null) return
    this.#stopping = true
    const more = [...this.#more.values()].map(async ({ listener, retry }) => {
      retry?.cancel()
      await (await listener)?.close()
    })
    const listenersClosed = Promise.all([this.#listener.close(), ...more])
    await this.#endpoint.endAll('server stopping', STOP_GRACE_MS)
    await this.#rejectedClients?.stop()
    await listenersClosed
    this.#endpoint.stop()
  }

  #accept(socket: Socket): void {
    const { limits, connections, rateLimitedLog } = this.#endpoint
    if (socket.remoteAddress === '' || this.#stopping) {
      // Without an address, the connection was reset before it was accepted. No client awaits
      // responses, and its requests must have no effect.
      socket.destroy()
      return
    }
    const { protectedMode, clock, logger } = this.#options
    const rejection = protectedMode?.rejection(socket.remoteAddress) ?? null
    if (rejection !== null) {
      this.#rejectedClients ??= new RejectedClients(clock, logger)
      this.#rejectedClients.add(socket, rejection)
      return
    }
    if (connections.size >= limits.connectionsMax && !this.#evictFor(socket)) {
      rateLimitedLog.warn('LMQ7041: Connection rejected: too many connections', {
        remote: `${socket.remoteAddress}:${socket.remotePort}`,
        connectionsMax: limits.connectionsMax
      })
      socket.destroy()
      return
    }
    const connection = new SocketConnection(this.#endpoint, socket, null)
    this.#anonymous.add(connection, connection.remoteHost, connection.openedMs)
    this.#endpoint.opened(connection)
  }

  /**
   * Closes a connection without an account, so that a new one fits. If clients need no account,
   * only an address that has more connections than the new client's loses one.
   */
  #evictFor({ remoteAddress }: Socket): boolean {
    const needsAccount = Number.isFinite(this.limits.anonymousMs)
    const evicted = this.#anonymous.evict(
      needsAccount ? 0 : this.#anonymous.countOf(remoteAddress) + 1
    )
    evicted?.drop(
      'the server is full, and this address has the most connections without an account'
    )
    return evicted !== null
  }

  #closeAnonymous(): void {
    const { anonymousMax, anonymousMs } = this.limits
    const nowMs = this.#options.clock.monotonicMs()
    for (const connection of this.#anonymous.expire(nowMs - anonymousMs))
      connection.drop(`no request of an account within ${anonymousMs} ms`)
    while (this.#anonymous.size > anonymousMax) {
      const evicted = this.#anonymous.evict(0, nowMs - HANDSHAKE_MS)
      if (evicted === null) return
      evicted.drop(`more than ${anonymousMax} connections have no account`)
    }
  }
}
