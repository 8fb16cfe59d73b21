import {
  type Http2Connection,
  type Http2Stream,
  type Http2StreamListener,
  Link
} from '../../platform/index.ts'
import { GrpcStatus } from './grpcStatus.ts'
import { ENCODINGS, framed, MessageReader } from './messageReader.ts'

const HEADERS = { ':status': 200, 'content-type': 'application/grpc+proto' }
/** For clients that compress. Each header costs both sides time in every call. */
const HEADERS_WITH_ENCODINGS = { ...HEADERS, 'grpc-accept-encoding': ENCODINGS }
const OK_TRAILERS = trailersOf(GrpcStatus.OK, '')
/** Longest text of a status, encoded. */
const TEXT_BYTES_MAX = 4 * 1024

/** Bytes of a stream that its client may leave unread, besides the last message. */
const UNREAD_BYTES_MAX = 1024 * 1024

/** Units of `grpc-timeout`, ms. */
const UNITS_MS: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 0.001,
  n: 0.000_001
}

/** Observes its calls. */
export interface CallOwner {
  /** Called when the response has ended. */
  ended(call: GrpcCall): void
  /** Called when a connection holds more or less memory. */
  heldChanged(connection: Http2Connection, byBytes: number): void
}

/** One gRPC call, as a stream of messages in both directions. */
export class GrpcCall extends Link implements Http2StreamListener {
  readonly peer: Http2Connection
  /** ms since 1970; Infinity if there is no deadline. */
  readonly deadlineMs: number
  readonly #stream: Http2Stream
  readonly #owner: CallOwner
  #headers = HEADERS
  #reader: MessageReader | null = null
  #closeListeners: ((isComplete: boolean) => void)[] = []
  /** Bytes of an unfinished message, or of a response that the client has not read. */
  #heldBytes = 0

  /** `nowMs`: since 1970. */
  constructor(stream: Http2Stream, peer: Http2Connection, nowMs: number, owner: CallOwner) {
    super()
    this.#stream = stream
    this.#owner = owner
    this.peer = peer
    this.deadlineMs = nowMs + timeoutMs(this.header('grpc-timeout'))
    stream.listener = this
  }

  /** Whether the client has disconnected, or the response has ended. */
  get isOver(): boolean {
    return this.#stream.isOver
  }

  /** Calls back when the call is over; `isComplete` if the whole response was sent. */
  onceClosed(listener: (isComplete: boolean) => void): void {
    this.#closeListeners.push(listener)
  }

  /**
   * Reads messages of at most `bytesMax` until the response has ended. `ended` is called when the
   * client has finished sending.
   */
  read(bytesMax: number, message: (bytes: Buffer) => void, ended: () => void): void {
    const failed = (status: GrpcStatus, text: string): void => this.end(status, text)
    const listener = { message, failed, ended }
    const encoding = this.header('grpc-encoding')
    if (encoding !== '') this.#headers = HEADERS_WITH_ENCODINGS
    this.#reader = new MessageReader(encoding, bytesMax, listener)
  }

  /** Returns a header's first value; empty if it is missing. */
  header(name: string): string {
    return this.#stream.header(name)
  }

  received(bytes: Buffer): void {
    const reader = this.#reader
    if (reader === null) return
    reader.received(bytes)
    if (!this.isOver) this.#hold(reader.pendingBytes)
  }

  ended(): void {
    this.#reader?.ended()
  }

  closed(isComplete: boolean): void {
    this.#hold(0)
    for (const listener of this.#closeListeners) listener(isComplete)
  }

  /** Sends a message. Does nothing if the call is over. Ends it if the client reads nothing. */
  write(message: Uint8Array): void {
    if (this.isOver) return
    if (this.#stream.unsentBytes > UNREAD_BYTES_MAX) this.#stream.abort()
    else this.#stream.write(this.#headers, framed([message]))
  }

  /** Sends these messages as the complete response. Does nothing if the call is over. */
  respond(messages: readonly Uint8Array[]): void {
    if (this.isOver) return
    this.#stream.end(this.#headers, framed(messages), OK_TRAILERS)
    this.#hold(this.#stream.unsentBytes)
    this.#owner.ended(this)
  }

  /** Ends the response. Does nothing if the call is over. */
  end(status: GrpcStatus = GrpcStatus.OK, text = ''): void {
    if (this.isOver) return
    this.#stream.end(this.#headers, null, trailersOf(status, text))
    this.#hold(0)
    this.#owner.ended(this)
  }

  #hold(bytes: number): void {
    if (bytes === this.#heldBytes) return
    const change = bytes - this.#heldBytes
    this.#heldBytes = bytes
    this.#owner.heldChanged(this.peer, change)
  }
}

function timeoutMs(header: string): number {
  const [, count, unit = ''] = /^(\d{1,8})([HMSmun])$/.exec(header) ?? []
  return count === undefined ? Number.POSITIVE_INFINITY : Number(count) * UNITS_MS[unit]!
}

function trailersOf(status: GrpcStatus, text: string): Record<string, string> {
  const trailers = { 'grpc-status': String(status) }
  if (text === '') return trailers
  const encoded = text
    .slice(0, TEXT_BYTES_MAX)
    .replace(/[^ -$&-~]+/g, part => Buffer.from(part).toString('hex').replace(/../g, '%$&'))
  return { ...trailers, 'grpc-message': encoded.slice(0, TEXT_BYTES_MAX).replace(/%.?$/, '') }
}
