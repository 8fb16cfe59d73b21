/**
 * A gRPC client that costs a tenth of the usual ones, so that a proxy on the same machine gets most
 * of the CPU time.
 */
import { connect, type Socket } from 'node:net'
import { framed } from '../../src/proxy/grpc/messageReader.ts'
import { SERVICE } from '../../src/proxy/service.ts'
import {
  Flag,
  FrameType,
  frame,
  headerBlock,
  numberFrame,
  PREFACE,
  settingsFrame
} from '../../test/helpers/http2Frames.ts'

const WINDOW_SETTING = 4
/** Large enough for all responses: the client reads everything. */
const WINDOW_BYTES = 2 ** 30
const HEAD_BYTES = 9
const PREFIX_BYTES = 5

interface Open {
  readonly parts: Buffer[]
  /** The call continues after its first response. */
  readonly lasts: boolean
  resolve(messages: Buffer[]): void
  reject(error: Error): void
}

export class GrpcClient {
  readonly #socket: Socket
  readonly #headers: Readonly<Record<string, string>>
  readonly #blocks = new Map<string, Buffer>()
  readonly #open = new Map<number, Open>()
  #nextId = 1
  #rest: Buffer = Buffer.alloc(0)
  #receivedBytes = 0

  /** `headers` are added to each call, or replace its defaults. */
  constructor(port: number, clientId: string, headers: Readonly<Record<string, string>> = {}) {
    this.#headers = {
      ':method': 'POST',
      ':scheme': 'http',
      ':authority': `127.0.0.1:${port}`,
      'content-type': 'application/grpc',
      te: 'trailers',
      'x-mq-client-id': clientId,
      'x-mq-language': 'JAVA',
      // A receive call needs a time limit.
      'grpc-timeout': '30S',
      ...headers
    }
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true })
    this.#socket.on('data', chunk => this.#received(chunk))
    this.#socket.on('error', error => this.#fail(error))
    this.#socket.on('close', () => this.#fail(new Error('the proxy closed the connection')))
    this.#write(
      PREFACE,
      settingsFrame([[WINDOW_SETTING, WINDOW_BYTES]]),
      numberFrame(FrameType.window, 0, WINDOW_BYTES)
    )
  }

  /** Resolves to the messages of the response. */
  call(name: string, request: Buffer): Promise<Buffer[]> {
    return this.#call(name, request, false)
  }

  /** Starts a call that lasts as long as the connection. Resolves to its first response. */
  open(name: string, request: Buffer): Promise<Buffer[]> {
    return this.#call(name, request, true)
  }

  #call(name: string, request: Buffer, lasts: boolean): Promise<Buffer[]> {
    const id = this.#nextId
    this.#nextId += 2
    const block =
      this.#blocks.get(name) ??
      headerBlock({
        ':path': SERVICE + name,
        ...this.#headers,
        ...(lasts ? { 'grpc-timeout': '1H' } : {})
      })
    this.#blocks.set(name, block)
    this.#write(
      frame(FrameType.headers, Flag.endHeaders, id, block),
      frame(FrameType.data, lasts ? 0 : Flag.endStream, id, framed([request]))
    )
    return new Promise((resolve, reject) =>
      this.#open.set(id, { parts: [], lasts, resolve, reject })
    )
  }

  close(): void {
    this.#socket.destroy()
  }

  /** Requests of one event loop tick share one write. */
  #write(...frames: Buffer[]): void {
    if (this.#socket.writableCorked === 0) {
      this.#socket.cork()
      setImmediate(() => this.#socket.uncork())
    }
    this.#socket.write(Buffer.concat(frames))
  }

  #received(chunk: Buffer): void {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk])
    let at = 0
    while (at + HEAD_BYTES <= bytes.length) {
      const end = at + HEAD_BYTES + bytes.readUIntBE(at, 3)
      if (end > bytes.length) break
      this.#frame(
        bytes[at + 3]!,
        bytes[at + 4]!,
        bytes.readUInt32BE(at + 5),
        at + HEAD_BYTES,
        end,
        bytes
      )
      at = end
    }
    this.#rest = bytes.subarray(at)
  }

  #frame(type: number, flags: number, id: number, start: number, end: number, bytes: Buffer): void {
    const payload = bytes.subarray(start, end)
    if (type === FrameType.settings && (flags & Flag.ack) === 0)
      this.#write(frame(FrameType.settings, Flag.ack, 0, Buffer.alloc(0)))
    if (type === FrameType.ping && (flags & Flag.ack) === 0)
      this.#write(frame(FrameType.ping, Flag.ack, 0, payload))
    const open = this.#open.get(id)
    if (open === undefined) return
    if (type === FrameType.data) {
      open.parts.push(payload)
      this.#receivedBytes += payload.length
      if (this.#receivedBytes > WINDOW_BYTES / 2) {
        this.#write(numberFrame(FrameType.window, 0, this.#receivedBytes))
        this.#receivedBytes = 0
      }
    }
    const isOver =
      (type === FrameType.data && open.lasts) ||
      ((type === FrameType.data || type === FrameType.headers) && (flags & Flag.endStream) !== 0)
    if (!isOver && type !== FrameType.reset) return
    this.#open.delete(id)
    if (type === FrameType.reset) open.reject(new Error('the proxy reset a call'))
    else open.resolve(messagesOf(Buffer.concat(open.parts)))
  }

  #fail(error: Error): void {
    for (const { reject } of this.#open.values()) reject(error)
    this.#open.clear()
  }
}

function messagesOf(bytes: Buffer): Buffer[] {
  const messages: Buffer[] = []
  for (let at = 0; at < bytes.length; ) {
    const end = at + PREFIX_BYTES + bytes.readUInt32BE(at + 1)
    messages.push(bytes.subarray(at + PREFIX_BYTES, end))
    at = end
  }
  return messages
}
