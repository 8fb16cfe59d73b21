import type { ConnectOptions, Network, Socket } from '../network.ts'
import { fill, type ReceiveBuffer } from './receiveBuffer.ts'

const LOCALHOST = 'localhost'
/** Buffered bytes at which a writer must pause. */
const PAUSE_BYTES = 65_536
const PORT_MAX = 65_535

interface OwnPort {
  /** Undefined for all addresses of this machine. */
  readonly host: string | undefined
  accept(socket: Socket): void
}

/** Connects a process to its own ports in memory, without TCP and TLS. */
export class OwnPorts {
  readonly #ports = new Map<number, OwnPort>()
  /** Ports of clients, for logs only. */
  #clientPort = 0

  /**
   * Returns a network that registers its ports here, and connects in memory to all registered
   * ports.
   */
  extend(network: Network): Network {
    return {
      ...network,
      listen: async (options, accept) => {
        const listener = await network.listen(options, accept)
        const { port } = listener
        this.#ports.set(port, { host: options.host, accept })
        return {
          port,
          close: () => {
            this.#ports.delete(port)
            return listener.close()
          }
        }
      },
      connect: options => {
        const own = this.#ports.get(options.port)
        const isOwn =
          own !== undefined &&
          (own.host === options.host ||
            (own.host === undefined &&
              [LOCALHOST, ...network.hostAddresses()].includes(options.host)))
        return isOwn ? this.#connect(options, own) : network.connect(options)
      }
    }
  }

  #connect({ host, port }: ConnectOptions, { accept }: OwnPort): Socket {
    this.#clientPort = (this.#clientPort % PORT_MAX) + 1
    const client = new MemorySocket({ address: host, port: this.#clientPort })
    const server = new MemorySocket({ address: host, port })
    client.join(server)
    server.join(client)
    process.nextTick(() => {
      if (client.isClosed) return
      accept(server)
      client.connected()
    })
    return client
  }
}

interface End {
  readonly address: string
  readonly port: number
}

const nothing = (): void => {}

/** One end of a connection within this process. */
class MemorySocket implements Socket {
  readonly #end: End
  isClosed = false
  #peer!: MemorySocket
  #receiveBuffer: ReceiveBuffer | null = null
  #onConnect = nothing
  #onDrain = nothing
  #onClose: (error: Error | null) => void = nothing
  /** Bytes from the peer that were not delivered yet. */
  #waiting: Buffer[] = []
  #waitingBytes = 0
  #isPaused = false
  #isDelivering = false
  /** Whether the peer has finished sending. */
  #hasPeerEnded = false
  #needsDrain = false

  constructor(end: End) {
    this.#end = end
  }

  get localAddress(): string {
    return this.#end.address
  }

  get localPort(): number {
    return this.#end.port
  }

  get remoteAddress(): string {
    return this.#peer.localAddress
  }

  get remotePort(): number {
    return this.#peer.localPort
  }

  get bufferedBytes(): number {
    return this.#peer.#waitingBytes
  }

  join(peer: MemorySocket): void {
    this.#peer = peer
  }

  connected(): void {
    this.#onConnect()
  }

  onConnect(callback: () => void): void {
    this.#onConnect = callback
  }

  onData(receiveBuffer: ReceiveBuffer): void {
    this.#receiveBuffer = receiveBuffer
    this.#deliverSoon()
  }

  onDrain(callback: () => void): void {
    this.#onDrain = callback
  }

  onClose(callback: (error: Error | null) => void): void {
    this.#onClose = callback
  }

  write(buffers: readonly Buffer[]): boolean {
    const peer = this.#peer
    if (this.isClosed || peer.#hasPeerEnded) return false
    for (const buffer of buffers) {
      peer.#waiting.push(buffer)
      peer.#waitingBytes += buffer.length
    }
    peer.#deliverSoon()
    this.#needsDrain = peer.#waitingBytes >= PAUSE_BYTES
    return !this.#needsDrain
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#deliverSoon()
  }

  end(): void {
    this.#peer.#hasPeerEnded = true
    this.#peer.#deliverSoon()
  }

  destroy(error?: Error): void {
    this.#close(error ?? null)
    this.#peer.#close(null)
  }

  /** Callbacks never run reentrantly. */
  #deliverSoon(): void {
    if (this.#isDelivering) return
    this.#isDelivering = true
    process.nextTick(() => this.#deliver())
  }

  #deliver(): void {
    this.#isDelivering = false
    const receiveBuffer = this.#receiveBuffer
    if (receiveBuffer === null) return
    while (!this.#isPaused && !this.isClosed) {
      const buffer = this.#waiting.shift()
      if (buffer === undefined) break
      fill(receiveBuffer, buffer)
      this.#waitingBytes -= buffer.length
    }
    if (this.isClosed || this.#waiting.length > 0) return
    if (this.#peer.#needsDrain) {
      this.#peer.#needsDrain = false
      this.#peer.#onDrain()
    }
    if (this.#hasPeerEnded) this.destroy()
  }

  #close(error: Error | null): void {
    if (this.isClosed) return
    this.isClosed = true
    this.#waiting = []
    this.#waitingBytes = 0
    process.nextTick(() => this.#onClose(error))
  }
}
