import net from 'node:net'
import tls from 'node:tls'
import {
  decodeCommand,
  encodeCommand,
  FrameReader,
  type RemotingCommand
} from '../../src/protocol/index.ts'
import { followsChecklist } from './checklist.ts'

/** Opens a connection to this machine, with TLS under the checklist. */
export function connectTo(port: number): net.Socket {
  const to = { port, host: '127.0.0.1' }
  return followsChecklist ? tls.connect({ ...to, rejectUnauthorized: false }) : net.connect(to)
}

/** A bare TCP client, so that a test decides every byte and when anything is read. */
export class RawPeer {
  readonly socket: net.Socket
  readonly received: RemotingCommand[] = []
  /** Chunks as received. */
  readonly chunks: Buffer[] = []
  closed = false
  readonly #reader = new FrameReader()
  #waiting: (() => void)[] = []

  private constructor(socket: net.Socket) {
    this.socket = socket
    socket.on('data', chunk => {
      this.chunks.push(chunk)
      this.#reader.push(chunk)
      for (let frame = this.#reader.next(); frame !== null; frame = this.#reader.next()) {
        this.received.push(decodeCommand(frame))
      }
      this.#changed()
    })
    socket.on('error', () => {})
    socket.on('close', () => {
      this.closed = true
      this.#changed()
    })
  }

  static connect(port: number): Promise<RawPeer> {
    return new Promise((resolve, reject) => {
      const socket = connectTo(port).setNoDelay(true)
      socket.once('error', reject)
      socket.once('connect', () => {
        socket.off('error', reject)
        resolve(new RawPeer(socket))
      })
    })
  }

  write(bytes: Buffer): void {
    this.socket.write(bytes)
  }

  send(command: RemotingCommand): void {
    this.socket.write(Buffer.concat(encodeCommand(command)))
  }

  /** Resolves to the first `count` frames received since the start. */
  async frames(count: number): Promise<RemotingCommand[]> {
    await this.until(() => this.received.length >= count)
    return this.received.slice(0, count)
  }

  /** Sends a request and resolves to the response with the same opaque. */
  async invoke(command: RemotingCommand): Promise<RemotingCommand> {
    this.send(command)
    const isResponse = (one: RemotingCommand): boolean =>
      one.opaque === command.opaque && (one.flag & 1) === 1
    await this.until(() => this.received.some(isResponse))
    return this.received.find(isResponse)!
  }

  async end(): Promise<void> {
    await this.until(() => this.closed, true)
  }

  async until(condition: () => boolean, orClosed = false): Promise<void> {
    while (!condition()) {
      if (this.closed && !orClosed) throw new Error('the other side closed the connection')
      await new Promise<void>(resolve => this.#waiting.push(resolve))
    }
  }

  destroy(): void {
    this.socket.destroy()
  }

  #changed(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const wake of waiting) wake()
  }
}
