import type { Http2Connection, Http2Stream, Http2StreamListener } from '../../platform/index.ts'
import { GrpcStatus } from './grpcStatus.ts'
import { ENCODINGS, framed, MessageReader } from './messageReader.ts'

const HEADERS = {
  ':status': 200,
  'content-type': 'application/grpc+proto',
  'grpc-accept-encoding': ENCODINGS
}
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
export class GrpcCall implements Http2StreamListener {
  readonly peer: Http2Connection
  /** ms since 1970; Infinity if there is no deadline. */
  readonly deadlineMs: number
  readonly #stream: Http2Stream
  readonly #owner: CallOwner
  #reader: MessageReader | null = null
  #closeListeners: ((isComplete: boolean) => void)[] = []
  /** Bytes of an unfinished message, or of a response that the client has not read. */
  #heldBytes = 0

  /** `nowMs`: since 1970. */
  constructor(stream: Http2Stream, peer: Http2Connection, nowMs: number, owner: CallOwner) {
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
    this.#reader = new MessageReader(this.header('grpc-encoding'), bytesMax, listener)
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
    else this.#stream.write(HEADERS, framed([message]))
  }

  /** Sends these messages as the complete response. Does nothing if the call is over. */
  respond(messages: readonly Uint8Array[]): void {
    if (this.isOver) return
    this.#stream.end(HEADERS, framed(messages), OK_TRAILERS)
    this.#hold(this.#stream.unsentBytes)
    this.#owner.ended(this)
  }

  /** Ends the response. Does nothing if the call is over. */
  end(status: GrpcStatus = GrpcStatus.OK, text = ''): void {
    if (this.isOver) return
    this.#stream.end(HEADERS, null, trailersOf(status, text))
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
