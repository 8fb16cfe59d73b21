/**
 * The server's side of an HTTP/2 connection (RFC 9113), with what gRPC needs: requests in any
 * number at once, flow control in both directions, and an orderly end. It never pushes, and ignores
 * priorities. Answers of one turn of the event loop are one write.
 */
import type { Clock, Reception, Socket } from '../../platform/index.ts'
import {
  ConnectionError,
  ErrorCode,
  Flag,
  FRAME_BYTES_MAX,
  FRAME_HEAD_BYTES,
  FrameType,
  frame,
  numberFrame,
  Setting,
  settingsFrame
} from './frames.ts'
import { bytesOf, type Field, HeaderDecoder, HeaderError } from './hpack.ts'
import { IdleFrames } from './idleFrames.ts'
import { Http2Stream, type StreamHost } from './stream.ts'
import { WaitingStreams } from './waitingStreams.ts'

const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
const WINDOW_DEFAULT = 65_535
const WINDOW_MAX = 0x7fff_ffff
/**
 * Bytes that a client may send ahead, for each stream and in all: a large message in few round
 * trips.
 */
const STREAM_WINDOW_BYTES = 1024 * 1024
const CONNECTION_WINDOW_BYTES = 4 * 1024 * 1024
/** Most frames that continue a request's header, which is 144 KiB in all. */
const CONTINUATIONS_MAX = 8
/** Most bytes of the fields of open requests; further ones are refused. */
const FIELD_BYTES_MAX = 16 * 1024 * 1024
/** Streams whose change by a new window size costs as much as a frame. */
const STREAMS_PER_FRAME = 64
/** Unsent bytes above which streams wait. */
const UNSENT_BYTES_MAX = 256 * 1024
/** Unsent bytes, by then answers to pings and the like, above which the client must leave. */
const UNREAD_BYTES_MAX = 4 * UNSENT_BYTES_MAX
/**
 * Answers up to this size in all are copied to one buffer, which is cheaper than many in a write.
 */
const JOINED_BYTES_MAX = 64 * 1024
/** Time in which a client must begin to speak HTTP/2, ms. */
const GREETING_MS = 10_000
/** Time that a client has to read the last frame and to close its side, ms. */
const GOODBYE_MS = 1_000
const NOTHING = Buffer.alloc(0)
const PING = frame(FrameType.ping, 0, 0, Buffer.alloc(8))

/** Received bytes of all connections: they are read at once. */
const input = Buffer.allocUnsafeSlow(64 * 1024)

export interface Http2Options {
  readonly clock: Clock
  /** Most open streams of a connection. */
  readonly streamsMax: number
  /** Time after which a connection without open streams, or without any answer, is closed, ms. */
  readonly idleMs: number
}

export class Http2Connection implements StreamHost, Reception {
  readonly address: string
  readonly port: number
  windowBytes = WINDOW_DEFAULT
  readonly #socket: Socket
  readonly #options: Http2Options
  readonly #accept: (stream: Http2Stream, connection: Http2Connection) => void
  readonly #streams = new Map<number, Http2Stream>()
  readonly #decoder = new HeaderDecoder()
  /** Received bytes of a frame that is not complete. */
  #rest: Buffer = NOTHING
  #isGreeted = false
  #lastId = 0
  /** Parts of a header that is not complete. */
  #header: { id: number; flags: number; parts: Buffer[] } | null = null
  #streamWindowBytes = WINDOW_DEFAULT
  /** Bytes that the client may send. */
  #receivableBytes = CONNECTION_WINDOW_BYTES
  #output: Buffer[] = []
  #outputBytes = 0
  #isFlushing = false
  /** Streams that wait until the socket has taken more. */
  readonly #stalled = new WaitingStreams()
  /** Streams that wait until the client has room for more of all streams. */
  readonly #blocked = new WaitingStreams()
  /** Bytes of the fields of open requests. */
  #fieldBytes = 0
  readonly #idleFrames: IdleFrames
  /** Monotonic time since which it has no open stream, ms. */
  #idleSinceMs: number
  /** Monotonic time at which something was received, ms. */
  #heardMs: number
  /** Takes no more streams. */
  #isLeaving = false
  /** Monotonic time at which this side ended, ms. */
  #endedMs = Number.POSITIVE_INFINITY
  /** Whether reading and writing have ended. */
  #isOver = false

  constructor(
    socket: Socket,
    options: Http2Options,
    accept: (stream: Http2Stream, connection: Http2Connection) => void,
    closed: () => void
  ) {
    this.#socket = socket
    this.#options = options
    this.#accept = accept
    this.address = socket.remoteAddress
    this.port = socket.remotePort
    this.#idleSinceMs = options.clock.monotonicMs()
    this.#heardMs = this.#idleSinceMs
    this.#idleFrames = new IdleFrames(options.clock)
    socket.onClose(() => {
      this.#isOver = true
      this.#closeStreams()
      closed()
    })
    socket.onDrain(() => this.#drained())
    socket.onData(this)
  }

  /** Bytes of the fields of open requests. */
  get fieldBytes(): number {
    return this.#fieldBytes
  }

  get hasRoom(): boolean {
    return this.#outputBytes + this.#socket.bufferedBytes < UNSENT_BYTES_MAX
  }

  room(): Buffer {
    return input
  }

  received(length: number): void {
    if (this.#isOver) return
    this.#heardMs = this.#options.clock.monotonicMs()
    let bytes = input.subarray(0, length)
    if (this.#rest.length > 0) bytes = Buffer.concat([this.#rest, bytes])
    try {
      const read = this.#read(bytes)
      this.#rest = read === bytes.length ? NOTHING : Buffer.from(bytes.subarray(read))
    } catch (error) {
      if (error instanceof ConnectionError) this.#fail(error.code)
      else if (error instanceof HeaderError) this.#fail(ErrorCode.compression)
      else throw error
    }
  }

  /** Handles all whole frames. Returns their length. */
  #read(bytes: Buffer): number {
    let at = 0
    if (!this.#isGreeted) {
      const length = Math.min(bytes.length, PREFACE.length)
      if (PREFACE.compare(bytes, 0, length, 0, length) !== 0)
        throw new ConnectionError(ErrorCode.protocol)
      if (length < PREFACE.length) return 0
      this.#greet()
      at = length
    }
    while (at + FRAME_HEAD_BYTES <= bytes.length && !this.#isOver) {
      const length = bytes.readUIntBE(at, 3)
      if (length > FRAME_BYTES_MAX) throw new ConnectionError(ErrorCode.frameSize)
      const start = at + FRAME_HEAD_BYTES
      if (start + length > bytes.length) break
      const id = bytes.readUInt32BE(at + 5) & WINDOW_MAX
      this.#handle(bytes[at + 3]!, bytes[at + 4]!, id, bytes.subarray(start, start + length))
      at = start + length
    }
    return at
  }

  #greet(): void {
    this.#isGreeted = true
    this.write(
      settingsFrame([
        [Setting.streamsMax, this.#options.streamsMax],
        [Setting.windowBytes, STREAM_WINDOW_BYTES]
      ])
    )
    this.write(numberFrame(FrameType.window, 0, CONNECTION_WINDOW_BYTES - WINDOW_DEFAULT))
  }

  #handle(type: number, flags: number, id: number, payload: Buffer): void {
    if (this.#header !== null && (type !== FrameType.continuation || id !== this.#header.id))
      throw new ConnectionError(ErrorCode.protocol)
    switch (type) {
      case FrameType.data:
        this.#data(flags, id, payload)
        return
      case FrameType.headers:
        this.#headers(flags, id, payload)
        return
      case FrameType.continuation:
        this.#continue(flags, payload)
        return
      case FrameType.window:
        this.#widen(id, numberOf(payload))
        return
    }
    this.#idleFrames.add()
    if (type === FrameType.settings) this.#settings(flags, payload)
    else if (type === FrameType.reset) this.#known(id)?.close()
    else if (type === FrameType.push) throw new ConnectionError(ErrorCode.protocol)
    else if (type === FrameType.goAway) this.leave()
    else if (type === FrameType.ping) {
      if (payload.length !== 8) throw new ConnectionError(ErrorCode.frameSize)
      if ((flags & Flag.ack) === 0) this.write(frame(FrameType.ping, Flag.ack, 0, payload))
    }
  }

  #data(flags: number, id: number, payload: Buffer): void {
    const stream = this.#known(id)
    const isLast = (flags & Flag.endStream) !== 0
    if (payload.length === 0 && !isLast) this.#idleFrames.add()
    this.#receivableBytes -= payload.length
    if (this.#receivableBytes < 0) throw new ConnectionError(ErrorCode.flowControl)
    if (this.#receivableBytes < CONNECTION_WINDOW_BYTES / 2) {
      const more = CONNECTION_WINDOW_BYTES - this.#receivableBytes
      this.#receivableBytes = CONNECTION_WINDOW_BYTES
      this.write(numberFrame(FrameType.window, 0, more))
    }
    // The client may not know yet that the stream has ended.
    if (stream === undefined) return
    if (stream.hasEnded) {
      this.#idleFrames.add()
      stream.reset(ErrorCode.streamClosed)
      return
    }
    stream.takenBytes += payload.length
    if (stream.takenBytes > STREAM_WINDOW_BYTES) throw new ConnectionError(ErrorCode.flowControl)
    const bytes = unpadded(flags, payload)
    // The memory for input is used again.
    if (bytes.length > 0) stream.received(Buffer.from(bytes))
    if (isLast) stream.end()
    else if (stream.takenBytes >= STREAM_WINDOW_BYTES / 2 && !stream.isClosed) {
      this.write(numberFrame(FrameType.window, id, stream.takenBytes))
      stream.takenBytes = 0
    }
  }

  /** Returns undefined if the stream is over. */
  #known(id: number): Http2Stream | undefined {
    if (id === 0 || id > this.#lastId) throw new ConnectionError(ErrorCode.protocol)
    return this.#streams.get(id)
  }

  #headers(flags: number, id: number, payload: Buffer): void {
    if (id % 2 === 0) throw new ConnectionError(ErrorCode.protocol)
    let block = unpadded(flags, payload)
    if ((flags & Flag.priority) !== 0) {
      if (block.length < 5) throw new ConnectionError(ErrorCode.frameSize)
      block = block.subarray(5)
    }
    if ((flags & Flag.endHeaders) !== 0) {
      this.#open(id, flags, this.#decoder.decode(block))
      return
    }
    this.#header = { id, flags, parts: [Buffer.from(block)] }
  }

  #continue(flags: number, payload: Buffer): void {
    const header = this.#header
    if (header === null) throw new ConnectionError(ErrorCode.protocol)
    if (header.parts.length > CONTINUATIONS_MAX) throw new ConnectionError(ErrorCode.calmDown)
    header.parts.push(Buffer.from(payload))
    if ((flags & Flag.endHeaders) === 0) return
    this.#header = null
    this.#open(header.id, header.flags, this.#decoder.decode(Buffer.concat(header.parts)))
  }

  #open(id: number, flags: number, fields: readonly Field[]): void {
    const isLast = (flags & Flag.endStream) !== 0
    if (id <= this.#lastId) {
      // Trailers, or a request that was refused before the client knew.
      this.#idleFrames.add()
      if (isLast) this.#streams.get(id)?.end()
      return
    }
    this.#lastId = id
    const isFull =
      this.#streams.size >= this.#options.streamsMax || this.#fieldBytes >= FIELD_BYTES_MAX
    if (this.#isLeaving || isFull) {
      this.#idleFrames.add()
      this.write(numberFrame(FrameType.reset, id, ErrorCode.refused))
      return
    }
    const stream = new Http2Stream(id, fields, this.#streamWindowBytes, this)
    this.#streams.set(id, stream)
    this.#fieldBytes += bytesOf(fields)
    this.#accept(stream, this)
    if (isLast) stream.end()
  }

  #settings(flags: number, payload: Buffer): void {
    if ((flags & Flag.ack) !== 0) return
    if (payload.length % 6 !== 0) throw new ConnectionError(ErrorCode.frameSize)
    const before = this.#streamWindowBytes
    for (let at = 0; at < payload.length; at += 6) {
      if (payload.readUInt16BE(at) !== Setting.windowBytes) continue
      this.#streamWindowBytes = payload.readUInt32BE(at + 2)
      if (this.#streamWindowBytes > WINDOW_MAX) throw new ConnectionError(ErrorCode.flowControl)
    }
    const more = this.#streamWindowBytes - before
    this.write(frame(FrameType.settings, Flag.ack, 0, NOTHING))
    if (more === 0) return
    this.#idleFrames.add(this.#streams.size / STREAMS_PER_FRAME)
    for (const stream of this.#streams.values()) stream.widen(more)
  }

  /** The client has room for more bytes of answers: of one stream, or of all (0). */
  #widen(id: number, bytes: number): void {
    if (bytes === 0) this.#idleFrames.add()
    const target = id === 0 ? this : this.#known(id)
    if (target === undefined) return
    if (target.windowBytes + bytes > WINDOW_MAX) throw new ConnectionError(ErrorCode.flowControl)
    target.widen(bytes)
  }

  widen(bytes: number): void {
    this.windowBytes += bytes
    this.#blocked.pump(() => this.windowBytes > 0 && this.hasRoom)
  }

  waits(stream: Http2Stream): void {
    if (this.hasRoom) this.#blocked.add(stream)
    else this.#stalled.add(stream)
  }

  #drained(): void {
    this.#stalled.pump(() => this.hasRoom)
  }

  closed(stream: Http2Stream): void {
    this.#streams.delete(stream.id)
    this.#stalled.delete(stream)
    this.#blocked.delete(stream)
    this.#fieldBytes -= bytesOf(stream.fields)
    if (stream.isComplete) this.#idleFrames.answered()
    if (this.#streams.size > 0) return
    this.#idleSinceMs = this.#options.clock.monotonicMs()
    if (this.#isLeaving) this.#end()
  }

  write(bytes: Buffer): void {
    if (this.#isOver) return
    this.#output.push(bytes)
    this.#outputBytes += bytes.length
    if (this.#isFlushing) return
    this.#isFlushing = true
    this.#options.clock.turnEnd(() => this.#flush())
  }

  #flush(): void {
    this.#isFlushing = false
    const output = this.#output
    const bytes = this.#outputBytes
    if (bytes === 0 || this.#isOver) return
    if (this.#socket.bufferedBytes > UNREAD_BYTES_MAX) {
      this.destroy()
      return
    }
    this.#output = []
    this.#outputBytes = 0
    const isSmall = output.length > 1 && bytes <= JOINED_BYTES_MAX
    if (this.#socket.write(isSmall ? [Buffer.concat(output, bytes)] : output)) this.#drained()
  }

  /** Closes the connection if it is of no more use. Called every second. */
  check(): void {
    const { clock, idleMs } = this.#options
    const nowMs = clock.monotonicMs()
    const idleForMs = this.#streams.size > 0 ? 0 : nowMs - this.#idleSinceMs
    const silentMs = nowMs - this.#heardMs
    if (this.#isOver) {
      if (nowMs - this.#endedMs >= GOODBYE_MS) this.destroy()
    } else if (!this.#isGreeted) {
      if (idleForMs >= GREETING_MS) this.destroy()
    } else if (idleForMs >= idleMs) this.leave()
    // A client whose machine is gone does not answer.
    else if (silentMs >= idleMs) this.destroy()
    else if (silentMs >= idleMs / 2) this.write(PING)
  }

  /** Takes no more streams, and ends when the open ones have. */
  leave(): void {
    if (this.#isLeaving) return
    this.#sayGoodbye(ErrorCode.none)
    if (this.#streams.size === 0) this.#end()
  }

  #sayGoodbye(code: ErrorCode): void {
    this.#isLeaving = true
    const payload = Buffer.alloc(8)
    payload.writeUInt32BE(this.#lastId)
    payload.writeUInt32BE(code, 4)
    this.write(frame(FrameType.goAway, 0, 0, payload))
  }

  #fail(code: ErrorCode): void {
    this.#sayGoodbye(code)
    this.#end()
    this.#closeStreams()
  }

  /**
   * Ends this side. What still comes is read and dropped, because closing a socket with unread
   * bytes may take the last frame from the client.
   */
  #end(): void {
    if (this.#isOver) return
    this.#flush()
    this.#isOver = true
    this.#endedMs = this.#options.clock.monotonicMs()
    this.#socket.end()
  }

  #closeStreams(): void {
    for (const stream of [...this.#streams.values()]) stream.close()
  }

  /** Closes it at once. */
  destroy(): void {
    this.#isOver = true
    this.#socket.destroy()
  }
}

function numberOf(payload: Buffer): number {
  if (payload.length !== 4) throw new ConnectionError(ErrorCode.frameSize)
  return payload.readUInt32BE() & WINDOW_MAX
}

function unpadded(flags: number, payload: Buffer): Buffer {
  if ((flags & Flag.padded) === 0) return payload
  const end = payload.length - (payload[0] ?? 0)
  if (end < 1) throw new ConnectionError(ErrorCode.protocol)
  return payload.subarray(1, end)
}
