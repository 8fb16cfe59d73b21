import http from 'node:http'
import type net from 'node:net'
import type { WebSocket } from 'ws'
import type { Listener, Socket } from '../network.ts'
import { fill, type ReceiveBuffer } from '../sockets/receiveBuffer.ts'
import { sentBytesOf } from '../sockets/sentBytes.ts'
import { listenForStreams, type StreamListenOptions } from '../sockets/streams.ts'

/** Waiting output above which `write` returns false, as for other connections. */
const HIGH_WATER_BYTES = 16 * 1024
/** Header and mask of a client's ping or pong. */
const CONTROL_HEADER_BYTES = 6
const UNSUPPORTED_DATA = 1003
/** Time for the request that opens a WebSocket, ms. */
const OPEN_WITHIN_MS = 10_000

/** Options of a port for WebSockets. */
export interface WebSocketListenOptions extends Omit<StreamListenOptions, 'protocol'> {
  /** Subprotocols that clients may request. */
  readonly subprotocols: readonly string[]
  /** Largest message in bytes. */
  readonly messageBytesMax: number
}

/**
 * Accepts WebSockets with binary messages, whose bytes are one stream. Rejects with the system
 * error (EADDRINUSE, EACCES …).
 */
export async function listenForWebSockets(
  options: WebSocketListenOptions,
  onConnection: (socket: Socket) => void
): Promise<Listener> {
  const { WebSocketServer } = await import('ws')
  const sockets = new WebSocketServer({
    noServer: true,
    maxPayload: options.messageBytesMax,
    perMessageDeflate: false,
    handleProtocols: requested => options.subprotocols.find(name => requested.has(name)) ?? false
  })
  const server = http.createServer((_, response) => {
    response.writeHead(426, { connection: 'close' }).end('This port is for WebSockets.\n')
  })
  // Node.js' own timeouts are for servers that listen by themselves.
  const opening = new WeakMap<net.Socket, () => void>()
  server.on('upgrade', (request, stream, head) => {
    opening.get(request.socket)?.()
    sockets.handleUpgrade(request, stream, head, socket =>
      onConnection(new WebSocketConnection(socket, request.socket))
    )
  })
  return listenForStreams({ ...options, protocol: 'http/1.1' }, (stream, opened) => {
    const deadline = setTimeout(() => stream.destroy(), OPEN_WITHIN_MS)
    opening.set(stream, () => {
      clearTimeout(deadline)
      opened()
    })
    stream.once('close', () => clearTimeout(deadline))
    server.emit('connection', stream)
  })
}

class WebSocketConnection implements Socket {
  readonly remoteAddress: string
  readonly remotePort: number
  readonly localAddress: string
  readonly localPort: number
  readonly #socket: WebSocket
  readonly #below: net.Socket
  #error: Error | null = null
  #isFull = false
  #onDrain = (): void => {}

  constructor(socket: WebSocket, below: net.Socket) {
    this.#socket = socket
    this.#below = below
    this.remoteAddress = (below.remoteAddress ?? '').replace(/^::ffff:/, '')
    this.remotePort = below.remotePort ?? 0
    this.localAddress = (below.localAddress ?? '').replace(/^::ffff:/, '')
    this.localPort = below.localPort ?? 0
    socket.on('error', error => {
      this.#error ??= error
    })
  }

  get bufferedBytes(): number {
    return this.#socket.bufferedAmount
  }

  get sentBytes(): number {
    return sentBytesOf(this.#below)
  }

  /** Never called: it is connected. */
  onConnect(): void {}

  onData(receiveBuffer: ReceiveBuffer): void {
    this.#socket.on('message', (data, isBinary) => {
      if (isBinary) fill(receiveBuffer, data as Buffer)
      else this.#socket.close(UNSUPPORTED_DATA)
    })
  }

  onIncomplete(callback: (bytes: number) => void): void {
    let bytes = 0
    this.#below.prependListener('data', (chunk: Buffer) => {
      bytes += chunk.length
    })
    this.#socket.prependListener('message', () => {
      bytes = 0
      callback(0)
    })
    const onControl = ({ length }: Buffer): void => {
      bytes = Math.max(0, bytes - length - CONTROL_HEADER_BYTES)
    }
    this.#socket.on('ping', onControl).on('pong', onControl)
    // This listener runs after the library has parsed the chunk.
    this.#below.on('data', () => callback(bytes))
  }

  onDrain(callback: () => void): void {
    this.#onDrain = callback
  }

  onClose(callback: (error: Error | null) => void): void {
    this.#socket.on('close', () => callback(this.#error))
  }

  write(buffers: readonly Buffer[]): boolean {
    const socket = this.#socket
    if (socket.readyState !== socket.OPEN) return false
    for (const buffer of buffers) socket.send(buffer, () => this.#written())
    this.#isFull = socket.bufferedAmount > HIGH_WATER_BYTES
    return !this.#isFull
  }

  #written(): void {
    if (!this.#isFull || this.#socket.bufferedAmount > 0) return
    this.#isFull = false
    this.#onDrain()
  }

  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  end(): void {
    this.#socket.close()
  }

  destroy(error?: Error): void {
    this.#error ??= error ?? null
    this.#socket.terminate()
  }
}
