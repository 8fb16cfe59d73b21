import net from 'node:net'
import process from 'node:process'
import type { SecureContextOptions } from 'node:tls'
import { type Logger, silentLogger } from '../../platform/logger.ts'
import { LogOnce } from '../../platform/logging/logOnce.ts'
import type {
  Endpoints,
  FallbackBrokers,
  FromBroker,
  FromSupervisor
} from '../../platform/process/supervision.ts'
import { addressOf } from '../../platform/real/realLookup.ts'
import {
  BACKLOG,
  handleOf,
  queueConnections,
  type TcpHandle
} from '../../platform/sockets/acceptQueue.ts'
import {
  ConnectionsByAddress,
  limitConnectionsByAddress,
  trustLoadBalancers
} from '../../platform/sockets/connectionsByAddress.ts'
import type { Encryption } from '../../platform/tls/encryption.ts'
import { TLS_DEFAULTS } from '../../platform/tls/tls.ts'
import { parseHostText } from '../../protocol/hosts.ts'
import { KeptConnections } from './keptConnections.ts'
import { loadProtocol, SupervisorRelay } from './relay.ts'
import { RelayMemory } from './relayMemory.ts'

const NOTHING = Buffer.alloc(0)

/** Sends a message to the broker, with a socket or port that stays open here. */
export type Send = (message: FromSupervisor, handle?: net.Socket | TcpHandle) => void

interface HeldPort {
  number: number
  /** Accepts connections while the broker does not. */
  server: net.Server | null
  /** Serves the connections that `server` has queued. */
  flush: () => void
  /** Keeps the port open while the broker accepts. Node.js cannot pause a server. */
  copy: TcpHandle | null
  /** The broker counts the connections that it serves itself. */
  readonly relayed: ConnectionsByAddress
  /** The broker's id for this listener; null while no broker serves it. */
  listener: number | null
}

interface HandOff {
  readonly client: net.Socket
  readonly port: HeldPort
  readonly isUnread: boolean
}

/**
 * The broker's client ports. The broker accepts on a copy of each, so no connection passes through
 * this process. While the broker is down, connections are relayed to fallback brokers.
 */
export class Ports {
  /** By the requested `host:port`. */
  readonly #ports = new Map<string, HeldPort>()
  readonly #relays = new Map<SupervisorRelay, HeldPort>()
  /** Connections that the broker has not accepted yet, by id. */
  readonly #handOffs = new Map<number, HandOff>()
  readonly #memory = new RelayMemory()
  #kept: KeptConnections | null = null
  readonly #send: Send
  #fallbacks: FallbackBrokers = {
    members: [],
    key: '',
    relayKey: '',
    tls: TLS_DEFAULTS,
    memoryBytes: Number.POSITIVE_INFINITY
  }
  #identity: SecureContextOptions | null = null
  #encryption: Promise<Encryption> | null = null
  /**
   * Whether new connections go to the broker: from its first start, and again once it is ready
   * after a restart.
   */
  #isReady: boolean = true
  #lastConnection = 0
  readonly #rejection = new LogOnce()
  /**
   * Reports only the first rejection of each outage, because this process has no rate-limited log.
   */
  readonly #logger: Logger = {
    ...silentLogger,
    error: (message, fields) => process.stderr.write(`${message} ${JSON.stringify(fields)}\n`),
    warn: (message, fields) => {
      if (this.#rejection.isFirst()) process.stderr.write(`${message} ${JSON.stringify(fields)}\n`)
    }
  }

  constructor(send: Send) {
    this.#send = send
  }

  /** Numbers of the open ports. */
  get numbers(): number[] {
    return [...this.#ports.values()].map(({ number }) => number)
  }

  get hasFallbackBrokers(): boolean {
    return this.#fallbacks.members.length > 0
  }

  onMessage(message: FromBroker, handle?: object): void {
    const socket = handle as net.Socket | undefined
    switch (message.type) {
      case 'listen':
        this.#listen(message)
        break
      case 'close':
        this.#close(message.id)
        break
      case 'accepting':
        if (handle !== undefined) this.#stopAccepting(message.id, handle as TcpHandle)
        break
      case 'taken':
        this.#handOffs.get(message.connection)?.client.destroy()
        this.#handOffs.delete(message.connection)
        break
      case 'records':
        this.#kept = new KeptConnections(message.path)
        break
      case 'shared':
        if (this.#kept === null) socket?.destroy()
        else if (socket !== undefined) this.#kept.add(message.id, message.position, socket)
        break
      case 'unshared':
        this.#kept?.delete(message.id)
        break
      case 'identity':
        this.#identity = message.identity
        preloadTls().catch(() => {})
        break
      case 'fallbacks':
        this.#fallbacks = message.fallbacks
        // A relay must not wait for a DNS server.
        for (const member of message.fallbacks.members) {
          const host = parseHostText(member)?.address
          if (host !== undefined) addressOf(host).catch(() => {})
        }
        break
      case 'addressLimit':
        limitConnectionsByAddress(message.max, this.#logger, message.exempt)
        break
      case 'loadBalancers':
        trustLoadBalancers(message.addresses)
        break
      case 'ready':
        if (!this.#isReady) for (const port of this.#ports.values()) this.#share(port)
        this.#isReady = true
        for (const [relay, port] of [...this.#relays])
          relay.handOver(this.#handOff.bind(this, port))
        break
      default: // The message is for `BrokerProcess`.
    }
  }

  /** Called when the broker has exited and will be restarted. */
  brokerEnded(): void {
    this.#isReady = false
    this.#rejection.reset()
    this.#encryption = null
    for (const relay of this.#relays.keys()) relay.cancelHandOver()
    for (const port of this.#ports.values()) {
      port.listener = null
      if (port.copy !== null) this.#resumeAccepting(port, port.copy)
    }
    for (const { client, port, isUnread } of this.#handOffs.values()) {
      if (isUnread) this.#relay(client, port)
      else client.resetAndDestroy()
    }
    this.#handOffs.clear()
    void this.#kept?.takeOver(client => {
      const port = [...this.#ports.values()].find(each => each.number === client.localPort)
      if (port === undefined) client.destroy()
      else this.#relay(client, port)
    })
    this.#kept = null
    // The code loads during the election. A relay handles a failure.
    if (this.hasFallbackBrokers) loadProtocol().catch(() => {})
  }

  #loadEncryption(): Promise<Encryption> {
    this.#encryption ??= import('../../platform/tls/encryption.ts').then(
      ({ Encryption }) => new Encryption(this.#fallbacks.tls, [], this.#logger, this.#identity)
    )
    return this.#encryption
  }

  #listen({ id, port, host }: Extract<FromBroker, { type: 'listen' }>): void {
    const name = `${host ?? ''}:${port}`
    const known = port === 0 ? undefined : this.#ports.get(name)
    if (known !== undefined) {
      known.listener = id
      this.#send({ type: 'listening', id, port })
      if (this.#isReady) this.#share(known)
      return
    }
    const relayed = new ConnectionsByAddress()
    const held: HeldPort = {
      number: port,
      server: null,
      flush() {},
      copy: null,
      relayed,
      listener: id
    }
    const server = this.#createServer(held)
    server.once('error', ({ message, code }: NodeJS.ErrnoException) =>
      this.#send({ type: 'refused', id, message, code, port })
    )
    server.listen({ port, host, backlog: BACKLOG }, () => {
      server.removeAllListeners('error').on('error', () => {}) // a failed accept (EMFILE)
      held.number = (server.address() as net.AddressInfo).port
      this.#ports.set(`${host ?? ''}:${held.number}`, held)
      this.#send({ type: 'listening', id, port: held.number })
      if (this.#isReady) this.#share(held)
    })
  }

  #createServer(port: HeldPort): net.Server {
    port.server = net.createServer({ noDelay: true, pauseOnConnect: true })
    return port.server.on('connection', socket => this.#accepted(port, socket))
  }

  /** Lets the broker accept. This process does so too, until the broker returns a copy. */
  #share({ listener, server }: HeldPort): void {
    if (listener !== null && server !== null)
      this.#send({ type: 'accept', id: listener }, handleOf(server)!)
  }

  #stopAccepting(id: number, copy: TcpHandle): void {
    const port = [...this.#ports.values()].find(({ listener }) => listener === id)
    if (port === undefined) {
      copy.close()
      return
    }
    port.flush()
    port.server?.close()
    port.server = null
    port.copy = copy
  }

  #resumeAccepting(port: HeldPort, copy: TcpHandle): void {
    const server = this.#createServer(port).on('error', () => {})
    server.listen(copy, BACKLOG)
    port.copy = null
    void queueConnections(server).then(flush => {
      port.flush = flush
    })
  }

  #close(id: number): void {
    for (const [name, { server, copy, listener }] of this.#ports) {
      if (listener !== id) continue
      server?.close()
      copy?.close()
      this.#ports.delete(name)
    }
  }

  #accepted(port: HeldPort, client: net.Socket): void {
    client.on('error', () => {})
    if (this.#isReady) this.#handOff(port, client, NOTHING)
    else this.#relay(client, port)
  }

  #relay(client: net.Socket, port: HeldPort): void {
    port.relayed.admit(client)
    if (client.destroyed) return
    const relay: SupervisorRelay = new SupervisorRelay(client, {
      memory: this.#memory,
      fallbacks: () => this.#fallbacks,
      encryption: () => this.#loadEncryption(),
      ended: () => this.#relays.delete(relay)
    })
    this.#relays.set(relay, port)
    if (this.#isReady) relay.handOver(this.#handOff.bind(this, port))
  }

  #handOff(port: HeldPort, client: net.Socket, received: Buffer, decrypted?: Endpoints): void {
    const { listener } = port
    if (listener === null) {
      client.resetAndDestroy()
      return
    }
    const connection = ++this.#lastConnection
    const isUnread = received.length === 0 && decrypted === undefined
    this.#handOffs.set(connection, { client, port, isUnread })
    const text = received.toString('base64')
    this.#send({ type: 'connection', connection, listener, received: text, decrypted }, client)
  }
}

/** Loads the relay's code for a broker that uses TLS: after a crash, handshakes need the CPU. */
async function preloadTls(): Promise<void> {
  await Promise.all([loadProtocol(), import('../../platform/tls/encryption.ts')])
  // The first context parses the root certificates of Node.js.
  const { createSecureContext } = await import('node:tls')
  createSecureContext()
}
