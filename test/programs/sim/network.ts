import {
  AddressCache,
  type ConnectOptions,
  fill,
  type Listener,
  type ListenOptions,
  type Network,
  type ReceiveBuffer,
  type Socket
} from '../../../src/platform/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import type { Machine, SimProcess } from './machine.ts'
import { Pipe } from './pipe.ts'
import type { Scheduler } from './scheduler.ts'

const FIRST_PORT = 40_000
/** A connection request without a response is retransmitted after this time. */
const SYN_RETRY_MS = 1_000

const DOMAIN = '.sim.test'

/** Returns a name that resolves to the machine's address, after `SimNetwork.lookupMs`. */
export function hostNameOf({ name }: Pick<Machine, 'name'>): string {
  return name + DOMAIN
}

/** One direction between two machines. */
export interface Link {
  blocked: boolean
  /** One way, ms; drawn around it for each packet. */
  latencyMs: number
  bytesPerMs: number
  /** A connection's bytes arrive in pieces of at most this size. */
  packetBytes: number
  /** A larger piece is dropped, and nothing behind it arrives. */
  mtuBytes: number
  /** null: as in the network's settings. */
  windowBytes: number | null
}

export const UNLIMITED = {
  bytesPerMs: 125_000,
  packetBytes: 65_536,
  mtuBytes: Number.POSITIVE_INFINITY,
  windowBytes: null
} as const

export interface NetworkSettings {
  readonly latencyMs: number
  /** Bytes of a connection that may be in flight or unread at the other side. */
  readonly windowBytes: number
  readonly violation: (text: string) => void
}

interface Port {
  readonly process: SimProcess
  readonly resetOnDeath: boolean
  readonly onConnection: (socket: Socket) => void
}

/** All wires: what leaves one machine arrives at another in order, or not at all while the link between them is cut. */
export class SimNetwork {
  readonly scheduler: Scheduler
  readonly random: SeededRandom
  readonly settings: NetworkSettings
  /** Duration of the lookups that begin now, ms. */
  lookupMs = 1
  /** Whether lookups end with an error. */
  lookupsFail = false
  readonly #machines = new Map<string, Machine>()
  readonly #links = new Map<string, Link>()
  readonly #ports = new Map<string, Port>()
  readonly #pipes = new Set<Pipe>()
  #nextPort = FIRST_PORT

  constructor(scheduler: Scheduler, random: SeededRandom, settings: NetworkSettings) {
    this.scheduler = scheduler
    this.random = random
    this.settings = settings
  }

  add(machine: Machine): void {
    this.#machines.set(machine.ip, machine)
  }

  link(from: string, to: string): Link {
    const key = `${from}>${to}`
    let link = this.#links.get(key)
    if (link === undefined) {
      const latencyMs = from === to ? 0.02 : this.settings.latencyMs * this.random.between(0.7, 1.5)
      link = { blocked: false, latencyMs, ...UNLIMITED }
      this.#links.set(key, link)
    }
    return link
  }

  block(from: string, to: string): void {
    if (from !== to) this.link(from, to).blocked = true
  }

  unblock(from: string, to: string): void {
    const link = this.link(from, to)
    if (!link.blocked) return
    link.blocked = false
    for (const pipe of this.#pipes) pipe.linkHealed()
  }

  packetMs(link: Link): number {
    return link.latencyMs * (1 + this.random.next() ** 4 * 2)
  }

  machine(ip: string): Machine | undefined {
    return this.#machines.get(ip)
  }

  /** Returns the network as a process sees it. */
  of(process: SimProcess): Network {
    process.died = () => this.#died(process)
    let cache: AddressCache | undefined
    const addressOf = async (host: string): Promise<string> => {
      if (!host.endsWith(DOMAIN)) return host
      cache ??= new AddressCache(process.platform.clock, name => this.#lookUp(process, name))
      return (await cache.resolve(host))[0]!
    }
    return {
      listen: (options, onConnection) => this.#listen(process, options, onConnection),
      connect: options => this.#connect(process, options, addressOf),
      hostAddresses: () => [process.machine.ip, '127.0.0.1'],
      addressOf
    }
  }

  async #lookUp(process: SimProcess, host: string): Promise<string[]> {
    await new Promise<void>(resolve => this.scheduler.after(this.lookupMs, process, 'net', resolve))
    const machine = [...this.#machines.values()].find(each => hostNameOf(each) === host)
    if (machine !== undefined && !this.lookupsFail) return [machine.ip]
    throw Object.assign(new Error(`getaddrinfo EAI_AGAIN ${host}`), { code: 'EAI_AGAIN' })
  }

  isConnected(a: string, b: string): boolean {
    return this.#between(a, b).length > 0
  }

  /** Breaks a random connection between these two, in the middle of whatever is on its way. */
  cut(a: string, b: string): void {
    this.random.pick(this.#between(a, b)).breakOff()
  }

  #between(a: string, b: string): Pipe[] {
    return [...this.#pipes].filter(({ from, to }) => from.machine.ip === a && to.machine.ip === b)
  }

  /** A machine without power: peers are not notified. */
  powerLost(machine: Machine): void {
    for (const [key, port] of this.#ports) {
      if (port.process.machine === machine) this.#ports.delete(key)
    }
    for (const pipe of this.#pipes) if (pipe.from.machine === machine) this.#pipes.delete(pipe)
  }

  /** Resends what has not arrived, after a machine or a link has come back. */
  retransmit(): void {
    for (const pipe of this.#pipes) pipe.linkHealed()
  }

  forget(pipe: Pipe): void {
    this.#pipes.delete(pipe)
  }

  get connections(): number {
    return this.#pipes.size / 2
  }

  async #listen(
    process: SimProcess,
    options: ListenOptions,
    onConnection: (socket: Socket) => void
  ): Promise<Listener> {
    const port = options.port === 0 ? this.#nextPort++ : options.port
    const key = `${process.machine.ip}:${port}`
    if (this.#ports.has(key)) {
      throw Object.assign(new Error(`listen EADDRINUSE ${key}`), { code: 'EADDRINUSE' })
    }
    const resetOnDeath = options.resetOnDeath === true
    const entry: Port = { process, resetOnDeath, onConnection }
    this.#ports.set(key, entry)
    await this.#pause(process)
    return {
      port,
      close: async () => {
        if (this.#ports.get(key) === entry) this.#ports.delete(key)
        await this.#pause(process)
      }
    }
  }

  #pause(process: SimProcess): Promise<void> {
    return new Promise(resolve => {
      this.scheduler.after(0.01, process, 'net', resolve)
    })
  }

  #connect(process: SimProcess, options: ConnectOptions, addressOf: Network['addressOf']): Socket {
    const from = process.machine
    const host =
      options.host === '127.0.0.1' || options.host === 'localhost' ? from.ip : options.host
    const client = new SimSocket(this, process, from.ip, this.#nextPort++)
    client.remoteAddress = host
    client.remotePort = options.port
    const timeout = this.scheduler.after(options.timeoutMs, process, 'timer', () => {
      const error = new Error(`no connection to ${host}:${options.port}`)
      client.destroy(Object.assign(error, { code: 'ETIMEDOUT' }))
    })
    client.connecting = timeout
    const open = (address: string): void => {
      client.remoteAddress = address
      this.#sendSyn(client, address, options.port)
    }
    if (host.endsWith(DOMAIN)) addressOf(host).then(open, (error: Error) => client.destroy(error))
    else open(host)
    return client
  }

  #sendSyn(client: SimSocket, host: string, port: number): void {
    const there = this.link(client.machine.ip, host)
    this.scheduler.after(this.packetMs(there), null, 'net', () => {
      if (client.isOver) return
      const back = this.link(host, client.machine.ip)
      const target = this.#machines.get(host)
      const lost = there.blocked || target?.powered !== true || back.blocked
      if (lost) {
        this.scheduler.after(SYN_RETRY_MS, null, 'net', () => this.#sendSyn(client, host, port))
        return
      }
      const listener = this.#ports.get(`${host}:${port}`)
      this.scheduler.after(this.packetMs(back), null, 'net', () => {
        if (client.isOver) return
        if (listener === undefined) client.rejected()
        else this.#establish(client, listener, host, port)
      })
    })
  }

  #establish(client: SimSocket, listener: Port, host: string, port: number): void {
    if (this.#ports.get(`${host}:${port}`) !== listener) {
      client.rejected()
      return
    }
    const server = new SimSocket(this, listener.process, host, port)
    server.remoteAddress = client.machine.ip
    server.remotePort = client.localPort
    server.resetOnDeath = listener.resetOnDeath
    client.resetOnDeath = false
    const up = new Pipe(this, client, server)
    const down = new Pipe(this, server, client)
    this.#pipes.add(up)
    this.#pipes.add(down)
    client.established(up, down)
    server.accepted(down, up)
    client.app(() => client.connected())
    this.scheduler.after(this.packetMs(this.link(client.machine.ip, host)), null, 'net', () => {
      server.app(() => {
        listener.onConnection(server)
        server.opened()
      })
    })
  }

  #died(process: SimProcess): void {
    for (const [key, port] of this.#ports) if (port.process === process) this.#ports.delete(key)
    for (const pipe of [...this.#pipes]) {
      if (pipe.from.process === process) pipe.from.processDied()
    }
  }
}

/** One end of a connection. */
export class SimSocket implements Socket {
  remoteAddress = ''
  remotePort = 0
  readonly localAddress: string
  readonly localPort: number
  readonly process: SimProcess
  readonly machine: Machine
  readonly boot: number
  resetOnDeath = false
  connecting: { run: (() => void) | null } | null = null
  /**
   * Whether the process has exited: no more callbacks run, and the system responds with a reset.
   */
  isOver = false
  readonly #network: SimNetwork
  #out: Pipe | null = null
  #in: Pipe | null = null
  #onConnect: () => void = () => {}
  #receiveBuffer: ReceiveBuffer | null = null
  #onDrain: () => void = () => {}
  #onClose: (error: Error | null) => void = () => {}
  #early: Buffer[] = []
  #ending = false
  #closing = false
  #error: Error | null = null
  #paused = false
  /** The server's program has set its callbacks. */
  #open = false
  #needsDrain = false

  constructor(network: SimNetwork, process: SimProcess, address: string, port: number) {
    this.#network = network
    this.process = process
    this.machine = process.machine
    this.boot = process.machine.boot
    this.localAddress = address
    this.localPort = port
  }

  get bufferedBytes(): number {
    let bytes = this.#out?.waitingBytes ?? 0
    for (const buffer of this.#early) bytes += buffer.length
    return bytes
  }

  onConnect(callback: () => void): void {
    this.#onConnect = callback
  }
  onData(receiveBuffer: ReceiveBuffer): void {
    this.#receiveBuffer = receiveBuffer
  }
  onDrain(callback: () => void): void {
    this.#onDrain = callback
  }
  onClose(callback: (error: Error | null) => void): void {
    this.#onClose = callback
  }

  write(buffers: readonly Buffer[]): boolean {
    if (this.isOver || this.#closing || this.#ending) return false
    if (this.#out === null) {
      this.#early.push(...buffers)
      return false
    }
    this.#out.write(buffers)
    this.#needsDrain = this.#out.waitingBytes > 0
    return !this.#needsDrain
  }

  pause(): void {
    this.#paused = true
  }

  resume(): void {
    this.#paused = false
    this.#in?.deliverLater()
  }

  get takesData(): boolean {
    return this.#open && !this.#paused && !this.#closing && !this.isOver
  }

  end(): void {
    if (this.isOver || this.#closing || this.#ending) return
    this.#ending = true
    if (this.#out === null) this.destroy()
    else this.#out.end()
  }

  destroy(error?: Error): void {
    if (this.isOver || this.#closing) return
    this.#closing = true
    if (error !== undefined) this.#error ??= error
    if (this.#out !== null) {
      if (this.resetOnDeath || this.#in!.hasUnread) this.#out.reset()
      else this.#out.finish()
    }
    this.app(() => this.#closed())
  }

  /** Runs in the process, unless it is dead. */
  app(run: () => void): void {
    this.#network.scheduler.after(0.005, this.process, 'net', run)
  }

  established(out: Pipe, incoming: Pipe): void {
    this.#out = out
    this.#in = incoming
    if (this.connecting !== null) this.connecting.run = null
  }

  accepted(out: Pipe, incoming: Pipe): void {
    this.#out = out
    this.#in = incoming
  }

  /** The program has it now, and is notified if it has already ended. */
  opened(): void {
    this.#open = true
    if (this.isOver) this.#onClose(this.#error)
    else this.#in!.deliverLater()
  }

  connected(): void {
    if (this.#closing || this.isOver) return
    this.#open = true
    this.#onConnect()
    const early = this.#early
    this.#early = []
    if (early.length > 0 && !this.#closing) {
      this.#out!.write(early)
      this.#needsDrain = true
      if (this.#out!.waitingBytes === 0) this.drained()
    }
    this.#in!.deliverLater()
  }

  rejected(): void {
    if (this.connecting !== null) this.connecting.run = null
    this.#fail('ECONNREFUSED')
  }

  data(chunk: Buffer): void {
    if (this.#receiveBuffer !== null) fill(this.#receiveBuffer, chunk)
  }

  drained(): void {
    if (!this.#needsDrain) return
    this.#needsDrain = false
    this.app(() => {
      if (!this.isOver && !this.#closing) this.#onDrain()
    })
  }

  /** The other side has ended in order, and everything was read. */
  finished(): void {
    if (this.isOver || this.#closing) return
    this.#closing = true
    this.#out?.end()
    this.app(() => this.#closed())
  }

  /** All of ours has left after `end`. */
  flushed(): void {
    if (!this.#ending || this.#closing) return
    this.#closing = true
    this.app(() => this.#closed())
  }

  wasReset(): void {
    this.#fail('ECONNRESET')
  }

  processDied(): void {
    this.isOver = true
    if (this.resetOnDeath || this.#in?.hasUnread === true) this.#out?.reset()
    else this.#out?.finish()
  }

  #fail(code: string): void {
    if (this.isOver || this.#closing) return
    this.#closing = true
    const error = new Error(`${code} ${this.remoteAddress}:${this.remotePort}`)
    this.#error ??= Object.assign(error, { code })
    if (this.#out !== null) this.#out.discard()
    this.app(() => this.#closed())
  }

  #closed(): void {
    if (this.isOver) return
    this.isOver = true
    if (this.connecting !== null) this.connecting.run = null
    this.#onClose(this.#error)
  }
}
