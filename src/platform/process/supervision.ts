/**
 * Messages between a broker and its supervisor, the parent process that owns the ports of the
 * broker's clients, so that they outlive the broker (docs/operating/failover.md). The supervisor
 * starts with every broker and imports few modules.
 */
import net from 'node:net'
import type { SecureContextOptions } from 'node:tls'
import { BACKLOG, queueConnections, type TcpHandle } from '../sockets/acceptQueue.ts'
import type { TlsSettings } from '../tls/tls.ts'
import { handleSender } from './handleSender.ts'
import { systemFunction } from './systemFunction.ts'

/** Environment variable with a `StartContext` as JSON. */
export const START_CONTEXT_VARIABLE = 'LEDGERMQ_SUPERVISOR'

/** Exit status with which a broker requests an immediate restart (EX_TEMPFAIL). */
export const RESTART_STATUS = 75

/** Context passed to a starting broker. */
export interface StartContext {
  /** Ports that are open already, because an earlier process served them. */
  readonly heldPorts: readonly number[]
  /** How the previous process exited, such as `by SIGKILL`; null for the first one. */
  readonly lastEnd: string | null
}

/** Members that take a broker's connections while it is down. */
export interface FallbackBrokers {
  /** Addresses for clients, `host:port`; empty if clients have to wait for the broker. */
  readonly members: readonly string[]
  /** The group's key, with which the supervisor introduces a client to them. */
  readonly key: string
  /** The key that they still accept if `key` is renewed meanwhile; '' if there is none. */
  readonly relayKey: string
  /** The broker's settings, which also apply to the clients of its supervisor. */
  readonly tls: TlsSettings
  /** Limit of the relayed connections and their requests. */
  readonly memoryBytes: number
}

/** The addresses of a client's connection whose TLS ends in the supervisor. */
export type Endpoints = {
  readonly [Key in 'remoteAddress' | 'remotePort' | 'localAddress' | 'localPort']: net.Socket[Key]
}

export type FromBroker =
  | { type: 'listen'; id: number; port: number; host: string | undefined }
  | { type: 'close'; id: number }
  /** Sent with a copy of the port, on which the supervisor accepts again if the broker ends. */
  | { type: 'accepting'; id: number }
  /** The broker has its own copy of a connection. */
  | { type: 'taken'; connection: number }
  /** The file with a `ConnectionRecord` for each shared connection. */
  | { type: 'records'; path: string }
  /** Sent with a socket that should outlive the broker. Its record is at `position`, if any. */
  | { type: 'shared'; id: number; position: number | null }
  | { type: 'unshared'; id: number }
  /** From now on, signals must be forwarded as messages. */
  | { type: 'obedient' }
  /** The broker or its supervisor received a stop signal, so it must not be restarted. */
  | { type: 'ending' }
  /** The broker serves clients as well as any other member. */
  | { type: 'ready' }
  | { type: 'fallbacks'; fallbacks: FallbackBrokers }
  /** The key and certificates with which the broker accepts TLS. */
  | { type: 'identity'; identity: SecureContextOptions }
  /** The per-address connection limit, which also applies while the broker is down. */
  | { type: 'addressLimit'; max: number; exempt: readonly string[] }
  /** The addresses that may use the PROXY protocol. */
  | { type: 'loadBalancers'; addresses: readonly string[] }

export type FromSupervisor =
  | { type: 'listening'; id: number; port: number }
  /** Sent with the port, once the broker may accept its connections. */
  | { type: 'accept'; id: number }
  | { type: 'refused'; id: number; message: string; code: string | undefined; port: number }
  /**
   * Sent with a socket. `received` is the Base64 of the bytes already read from it. With
   * `decrypted`, it leads to the supervisor, which has accepted that client's TLS.
   */
  | {
      type: 'connection'
      connection: number
      listener: number
      received: string
      decrypted: Endpoints | undefined
    }
  /** `count`: how many of these the supervisor has received. */
  | { type: 'signal'; signal: NodeJS.Signals; count: number }

export type TakeSocket = (socket: net.Socket, received: Buffer, isDecrypted: boolean) => void

const NOTHING = Buffer.alloc(0)

interface Pending {
  resolve(port: number): void
  reject(error: Error): void
}

/** The broker's side. */
export class Supervisor {
  readonly startContext: StartContext
  readonly #listeners = new Map<number, TakeSocket>()
  readonly #servers = new Map<number, net.Server>()
  readonly #send = handleSender<FromBroker>(process)
  readonly #pending = new Map<number, Pending>()
  #onSignal: (signal: NodeJS.Signals, count: number) => void = () => {}
  #lastId = 0

  constructor(startContext: StartContext) {
    this.startContext = startContext
    process.on('message', (message: FromSupervisor, handle?: object) =>
      this.#onMessage(message, handle)
    )
    // The ports closed with the supervisor, and another broker may start on this store immediately.
    process.on('disconnect', killSelf)
    // The event may have passed while the modules were loading.
    if (!process.connected) killSelf()
    void dieWithParent()
  }

  /**
   * Opens a port in the supervisor, or takes over an open one. Resolves to its number; rejects with
   * the system error.
   */
  listen(port: number, host: string | undefined, take: TakeSocket): Promise<Listening> {
    const id = ++this.#lastId
    this.#listeners.set(id, take)
    return new Promise<number>((resolve, reject) => {
      this.#pending.set(id, { resolve, reject })
      this.send({ type: 'listen', id, port, host })
    }).then(
      open => ({ port: open, close: () => this.#close(id) }),
      error => {
        this.#listeners.delete(id)
        throw error
      }
    )
  }

  #accept(id: number, port: TcpHandle | undefined): void {
    const take = this.#listeners.get(id)
    if (take === undefined || port === undefined) {
      port?.close()
      return
    }
    const server = net.createServer({ noDelay: true }, socket => take(socket, NOTHING, false))
    server.on('error', () => {}) // A failed accept (EMFILE) loses only that connection.
    server.listen(port, BACKLOG)
    void queueConnections(server)
    this.#servers.set(id, server)
    this.send({ type: 'accepting', id }, port)
  }

  #close(id: number): void {
    this.#servers.get(id)?.close()
    this.#servers.delete(id)
    this.#listeners.delete(id)
    this.send({ type: 'close', id })
  }

  /** Sends a message, and a copy of a socket or port. */
  send(message: FromBroker, handle?: net.Socket | TcpHandle): void {
    if (process.connected) this.#send(message, handle)
  }

  /** Calls back with each signal that the supervisor receives, and its count so far. */
  onSignal(callback: (signal: NodeJS.Signals, count: number) => void): void {
    this.#onSignal = callback
    this.send({ type: 'obedient' })
  }

  #onMessage(message: FromSupervisor, handle: object | undefined): void {
    switch (message.type) {
      case 'accept':
        this.#accept(message.id, handle as TcpHandle | undefined)
        break
      case 'signal':
        this.#onSignal(message.signal, message.count)
        break
      case 'connection': {
        const socket = handle as net.Socket | undefined
        this.send({ type: 'taken', connection: message.connection })
        // Undefined if its client has reset it meanwhile.
        if (socket === undefined) break
        for (const [name, value] of Object.entries(message.decrypted ?? {}))
          Object.defineProperty(socket, name, { value })
        const take = this.#listeners.get(message.listener)
        if (take === undefined) socket.destroy()
        else take(socket, Buffer.from(message.received, 'base64'), message.decrypted !== undefined)
        break
      }
      case 'listening':
        this.#settled(message.id)?.resolve(message.port)
        break
      case 'refused': {
        const { code, port } = message
        const error = Object.assign(new Error(message.message), { code, port, syscall: 'listen' })
        this.#settled(message.id)?.reject(error)
        break
      }
    }
  }

  #settled(id: number): Pending | undefined {
    const pending = this.#pending.get(id)
    this.#pending.delete(id)
    return pending
  }
}

/** Linux: PR_SET_PDEATHSIG and SIGKILL. */
const PARENT_DEATH_SIGNAL = 1
const KILL = 9

function killSelf(): void {
  process.kill(process.pid, 'SIGKILL')
}

/** Lets Linux end this process with its parent, even if it is busy or suspended. */
async function dieWithParent(): Promise<void> {
  if (process.platform !== 'linux') return
  const parent = process.ppid
  const set = await systemFunction<(option: number, signal: number) => number>(
    'int prctl(int option, unsigned long signal)'
  )
  set?.(PARENT_DEATH_SIGNAL, KILL)
  // Linux sends no signal for a parent that has already exited.
  if (process.ppid !== parent) killSelf()
}

interface Listening {
  readonly port: number
  close(): void
}

let found: Supervisor | null | undefined

/** Returns this process' supervisor; null if it runs without one. */
export function findSupervisor(): Supervisor | null {
  if (found === undefined) {
    const text = process.env[START_CONTEXT_VARIABLE]
    const isSupervised = process.send !== undefined && text !== undefined
    found = isSupervised ? new Supervisor(JSON.parse(text) as StartContext) : null
  }
  return found
}
