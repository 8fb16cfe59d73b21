import type { ServerHttp2Stream } from 'node:http2'
import type net from 'node:net'
import type { Clock } from '../clock.ts'
import { listenForStreams, type StreamListenOptions } from '../sockets/streams.ts'
import { resetLimitFor } from './cancellations.ts'
import { Http2Connection, PREFACE_TIMEOUT_MS } from './http2Connection.ts'
import { Http2Stream } from './http2Stream.ts'

const CHECK_MS = 1_000
/**
 * Flow control windows per stream and per connection, sized so that a large message takes few round
 * trips.
 */
const STREAM_WINDOW_BYTES = 1024 * 1024
const CONNECTION_WINDOW_BYTES = 4 * 1024 * 1024
/**
 * Maximum bytes of a request's decoded headers, with 32 more for each (RFC 9113, section 6.5.2).
 */
const HEADER_BYTES_MAX = 64 * 1024
/** Bytes that an open stream is charged besides its headers. */
const STREAM_BYTES = 2 * 1024
/** Maximum of those bytes per connection; further streams are rejected. */
const CONNECTION_STREAM_BYTES_MAX = 64 * 1024 * 1024
const REJECTED_STREAM = 0x7

/** Limits of one connection that Node.js and nghttp2 enforce. */
const SESSION_LIMITS = {
  /** Megabytes of unsent responses and unfinished headers; further streams are rejected. */
  maxSessionMemory: 256,
  maxHeaderListPairs: 128,
  /** Entries of one SETTINGS frame. */
  maxSettings: 32,
  maxOutstandingPings: 10,
  maxSessionInvalidFrames: 1_000,
  /** Rejected streams in a row. */
  maxSessionRejectedStreams: 100
}

export interface Http2ListenOptions extends Omit<StreamListenOptions, 'protocol' | 'silenceMs'> {
  readonly clock: Clock
  /** Maximum open streams per connection. */
  readonly streamsMax: number
  /** Bytes that a client may send on a paused stream; 1 MiB by default. */
  readonly streamWindowBytes?: number
  /** Time after which a connection without open streams, or without any input, is closed, ms. */
  readonly idleMs: number
  /** Bytes of all open streams and their headers above which the largest connection is closed. */
  readonly streamBytesMax: number
  /** Decides whether a new connection may stay. */
  readonly admission?: {
    open(connection: Http2Connection, address: string): boolean
    closed(connection: Http2Connection): void
  } | null
}

export interface Http2Listener {
  /** The port in use, even if 0 was requested. */
  readonly port: number
  /**
   * Sends GOAWAY to clients, and resolves when their open streams have ended. After `graceMs` it
   * closes their connections.
   */
  stop(graceMs: number): Promise<void>
}

/** The open connections, with the memory of their streams, which Node.js does not count. */
class Connections {
  readonly #bytes = new Map<Http2Connection, number>()
  readonly #bytesMax: number
  #totalBytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  all(): Iterable<Http2Connection> {
    return this.#bytes.keys()
  }

  add(connection: Http2Connection): void {
    this.#bytes.set(connection, 0)
  }

  delete(connection: Http2Connection): void {
    this.#totalBytes -= this.#bytes.get(connection) ?? 0
    this.#bytes.delete(connection)
  }

  /** Returns whether the connection may open a stream of this size. May close any connection. */
  reserve(connection: Http2Connection, bytes: number): boolean {
    const before = this.#bytes.get(connection)
    if (before === undefined || before + bytes > CONNECTION_STREAM_BYTES_MAX) return false
    this.#bytes.set(connection, before + bytes)
    this.#totalBytes += bytes
    if (this.#totalBytes <= this.#bytesMax) return true
    const [largest] = [...this.#bytes].reduce((max, each) => (each[1] > max[1] ? each : max))
    this.delete(largest)
    largest.destroy()
    return largest !== connection
  }

  release(connection: Http2Connection, bytes: number): void {
    const before = this.#bytes.get(connection)
    if (before === undefined) return
    this.#bytes.set(connection, before - bytes)
    this.#totalBytes -= bytes
  }
}

/**
 * Serves HTTP/2, with or without TLS. `onStream` gets each request. Rejects with the system error
 * (EADDRINUSE, EACCES …).
 */
export async function listenForHttp2(
  options: Http2ListenOptions,
  onStream: (stream: Http2Stream, connection: Http2Connection) => void
): Promise<Http2Listener> {
  // Loaded on demand: only proxies need it.
  const { performServerHandshake } = await import('node:http2')
  const { clock, idleMs, streamsMax, admission } = options
  const connections = new Connections(options.streamBytesMax)
  const streamWindowBytes = options.streamWindowBytes ?? STREAM_WINDOW_BYTES
  const limits = { streamWindowBytes, resets: resetLimitFor(streamsMax) }
  const settings = {
    maxConcurrentStreams: streamsMax,
    maxHeaderListSize: HEADER_BYTES_MAX,
    initialWindowSize: streamWindowBytes
  }
  const open = (
    connection: Http2Connection,
    stream: ServerHttp2Stream,
    headers: string[]
  ): void => {
    let headerBytes = 0
    for (const text of headers) headerBytes += text.length
    const bytes = STREAM_BYTES + headerBytes
    // After a GOAWAY, the client repeats the request elsewhere, so it must not be handled here too.
    if (connection.isDraining || !connections.reserve(connection, bytes)) {
      connection.stoppedReading()
      stream.on('error', () => {})
      stream.close(REJECTED_STREAM)
      return
    }
    connection.received(headerBytes)
    connection.streamOpened()
    const closed = (isComplete: boolean): void => {
      connections.release(connection, bytes)
      connection.streamClosed(isComplete)
    }
    onStream(new Http2Stream(stream, headers, connection, closed), connection)
  }
  const accept = (socket: net.Socket, opened: () => void): void => {
    if (socket.destroyed) return
    opened()
    const session = performServerHandshake(socket, {
      ...SESSION_LIMITS,
      ...limits.resets,
      settings
    })
    const connection = new Http2Connection(socket, session, clock, limits)
    session.setLocalWindowSize(CONNECTION_WINDOW_BYTES)
    connections.add(connection)
    socket.once('close', () => {
      connections.delete(connection)
      admission?.closed(connection)
    })
    if (admission?.open(connection, connection.address) === false) connection.destroy()
    // Node.js' types lack the raw headers, which keep repeated ones apart.
    session.on('stream', (stream, _headers, _flags, raw?: string[]) =>
      open(connection, stream, raw ?? [])
    )
  }
  const more = { protocol: 'h2', silenceMs: PREFACE_TIMEOUT_MS }
  const listener = await listenForStreams({ ...options, ...more }, accept)
  const checks = clock.every(CHECK_MS, () => {
    for (const connection of connections.all()) connection.check(idleMs)
  })
  return {
    port: listener.port,
    async stop(graceMs) {
      // Resolves when the last connection is closed.
      const closed = listener.close()
      for (const connection of connections.all()) connection.close()
      const grace = clock.after(graceMs, () => {
        for (const connection of connections.all()) connection.destroy()
      })
      await closed
      grace.cancel()
      checks.cancel()
    }
  }
}
