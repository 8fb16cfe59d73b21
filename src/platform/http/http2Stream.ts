import type { OutgoingHttpHeaders, ServerHttp2Stream } from 'node:http2'

/** HTTP/2's error code for a peer that causes too much load (RFC 9113, section 7). */
export const ENHANCE_YOUR_CALM = 0xb
const NO_ERROR = 0
/** Node.js copies these and sets `endStream`, which is slow if that adds a property. */
const WITH_TRAILERS = { endStream: false, waitForTrailers: true, sendDate: false }
const ONLY_HEADERS = { endStream: true, sendDate: false }

/** Receives a request's body, and the end of its stream. */
export interface Http2StreamListener {
  received(bytes: Buffer): void
  /** The client has finished sending. */
  ended(): void
  /** Called once; `isComplete` if the whole response was sent. */
  closed(isComplete: boolean): void
}

/** Accounts for the input of its streams. */
export interface Http2StreamOwner {
  /** Gets the length of each body chunk, even if no listener reads it. */
  received(bytes: number): void
  /** A stream was paused or reset, and its client may still send what its window allows. */
  stoppedReading(): void
}

/** One request and its response. Methods that send do nothing once it `isOver`. */
export class Http2Stream {
  listener: Http2StreamListener | null = null
  readonly #stream: ServerHttp2Stream
  /** Alternating names and values. */
  readonly #headers: readonly string[]
  readonly #owner: Http2StreamOwner
  #trailers: OutgoingHttpHeaders | null = null
  #isComplete = false
  #onFlushed: () => void = ignore

  constructor(
    stream: ServerHttp2Stream,
    headers: readonly string[],
    owner: Http2StreamOwner,
    onClose: (isComplete: boolean) => void
  ) {
    this.#stream = stream
    this.#headers = headers
    this.#owner = owner
    // Without a listener an error would end the process. "close" follows it.
    stream.on('error', ignore)
    stream.on('data', (chunk: Buffer) => {
      owner.received(chunk.length)
      // The copy frees the chunk's buffer, which holds everything that was read with it.
      if (!this.isOver) this.listener?.received(Buffer.from(chunk))
    })
    stream.on('end', () => {
      if (!this.isOver) this.listener?.ended()
    })
    stream.on('close', () => {
      onClose(this.#isComplete)
      this.#onFlushed()
      this.listener?.closed(this.#isComplete)
      // Node.js' map of streams keeps closed ones alive until a full collection, see `LinkedSet`.
      this.listener = null
    })
  }

  /** Whether the response has ended, or the stream was closed before. */
  get isOver(): boolean {
    return this.#trailers !== null || this.#stream.closed || this.#stream.destroyed
  }

  /** Bytes of the response that wait for the client. */
  get unsentBytes(): number {
    return this.#stream.writableLength
  }

  /** Returns a request header's first value; empty if it is missing. */
  header(name: string): string {
    const headers = this.#headers
    for (let at = 0; at < headers.length; at += 2) if (headers[at] === name) return headers[at + 1]!
    return ''
  }

  /** Sends part of the response, and `headers` before the first one. */
  write(headers: OutgoingHttpHeaders, data: Uint8Array): void {
    if (this.isOver) return
    this.#begin(headers)
    this.#stream.write(data)
  }

  /** Writes like `write`. Resolves when the socket has taken the data, or the stream is closed. */
  writeAndFlush(headers: OutgoingHttpHeaders, data: Uint8Array): Promise<void> {
    if (this.isOver) return Promise.resolve()
    this.#begin(headers)
    return new Promise(resolve => {
      this.#onFlushed = resolve
      this.#stream.write(data, () => resolve())
    })
  }

  /** Stops reading the request. Its client can still fill the stream's window. */
  pause(): void {
    this.#stream.pause()
    this.#owner.stoppedReading()
  }

  resume(): void {
    this.#stream.resume()
  }

  /** Ends the response. One without any data is a single frame of `headers` and `trailers`. */
  end(headers: OutgoingHttpHeaders, data: Uint8Array | null, trailers: OutgoingHttpHeaders): void {
    if (this.isOver) return
    this.#trailers = trailers
    if (data === null && !this.#stream.headersSent) {
      this.#stream.respond({ ...headers, ...trailers }, ONLY_HEADERS)
      this.#completed()
      return
    }
    this.#begin(headers)
    if (data === null) this.#stream.end()
    else this.#stream.end(data)
  }

  /** Resets the stream of a client that does not read. */
  abort(): void {
    this.#reset(ENHANCE_YOUR_CALM)
    this.#onFlushed()
  }

  #begin(headers: OutgoingHttpHeaders): void {
    const stream = this.#stream
    if (stream.headersSent) return
    stream.respond(headers, WITH_TRAILERS)
    stream.on('wantTrailers', () => {
      if (this.#trailers === null) return
      stream.sendTrailers(this.#trailers)
      this.#completed()
    })
  }

  #completed(): void {
    this.#isComplete = true
    // A client that never ends its request would keep the stream open. Node.js submits trailers in
    // an immediate, so this one runs after them.
    if (!this.#stream.readableEnded) setImmediate(() => this.#reset(NO_ERROR))
  }

  #reset(code: number): void {
    if (!this.#stream.readableEnded) this.#owner.stoppedReading()
    this.#stream.close(code)
  }
}

function ignore(): void {}
