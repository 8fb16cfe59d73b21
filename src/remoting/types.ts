import type { Blocks, MemoryReservation, StallDetector } from '../platform/index.ts'
import type { Deferrable, Frame, RemotingCommand } from '../protocol/index.ts'

/** Fields of a request that its response needs. Every RemotingCommand has them. */
export interface RequestHead extends Deferrable {
  readonly opaque: number
  readonly flag: number
  /** Header encoding; the response uses the same. */
  readonly serializeType: number
}

/**
 * Handles a request. Returns null to respond later through `connection.respond`, or never. The body
 * is a view of the socket's buffer: copy what outlives the call. Exceptions and rejections become
 * SYSTEM_ERROR (1) with the error's text.
 */
export type RequestHandler = (
  request: RemotingCommand,
  connection: Connection
) => RemotingCommand | null | Promise<RemotingCommand | null>

/**
 * Handles a frame on the hot path. Only its code has been read; the handler responds through
 * `reserve`/`commit`, `writeChunks` or `respond`. Returns false, without responding, to let the
 * general handler decode it. Must return false for a response (CommandFlag), whose code may be the
 * same number.
 */
export type FrameHandler = (frame: Frame, connection: Connection) => boolean

export type TrackedRequest = Pick<RemotingCommand, 'code' | 'opaque' | 'language' | 'version'>

/** Space for one frame. The next `reserve` reuses the object. */
export interface Reservation {
  buffer: Buffer
  offset: number
}

/** Notified once of the result of an outgoing request. */
export interface ResponseReceiver {
  responded(response: RemotingCommand): void
  failed(error: Error): void
}

/**
 * A TCP connection, incoming or outgoing. All output of one event loop tick is written together.
 */
export interface Connection {
  /** Unique within its server or client, from 1. */
  readonly id: number
  /** IP address, without brackets. */
  readonly remoteHost: string
  readonly remotePort: number
  /** `ip:port`, IPv6 in brackets. */
  readonly remoteAddress: string
  /** Address as in a stored message's born host, 8 or 20 bytes. */
  readonly remoteHostBytes: Buffer
  readonly localHost: string
  /** The port at this end; undefined if the platform does not report it. */
  readonly localPort?: number | undefined
  /** Time of its start, monotonic ms. */
  readonly openedMs: number
  /**
   * Time from its last output to the read that is being handled, in whole ms. It is about 0 for a
   * client that sends each request as soon as it has the previous response.
   */
  readonly thinkTimeMs: number
  /** Output that the operating system has not taken yet, bytes. */
  readonly bufferedBytes: number
  readonly closed: boolean
  /** State that the owner of the handlers keeps for this connection. */
  attachment: unknown
  /**
   * The account for which it counts; '' if it needs none, and null until its client has
   * authenticated. `RemotingServer.identify` sets it.
   */
  account: string | null
  /** Whether a request on it has named this server's broker group. */
  hasNamedServer: boolean

  /** Whether it was opened for a client of another broker. */
  readonly isRelayed: boolean
  /**
   * Treats the connection as that of this client, which another program forwards. `isRelayed` is
   * false if the client addressed this server, as a proxy's clients do.
   */
  actFor(host: string, port: number, isRelayed?: boolean): void
  /**
   * Sends `response` with opaque, flag, language, version and serialize type filled in. Does
   * nothing for a one-way request or a closed connection. A rejection that the client would misread
   * is replaced or withheld (`safeResponse`).
   */
  respond(request: RequestHead, response: RemotingCommand): void
  /**
   * Reserves space in this tick's output for a frame of up to `bytesMax`, composed in place.
   * Nothing else may be written before `commit`.
   */
  reserve(bytesMax: number): Reservation
  /**
   * Sends the first `bytes` of the last reservation, a complete frame. Without it the reservation
   * is void. `opaque` names the request that it responds to.
   */
  commit(bytes: number, opaque?: number): void
  /**
   * Records a request, so that the supervisor can respond to it if this process dies. Frame
   * handlers call it for the requests that they take. `offset` is the queue offset of a pull.
   */
  track(request: TrackedRequest, flag: number, offset: number): void
  /**
   * Sends views in order with other output. They must not change until written. With `blocks`, each
   * view is held there and released when it is written; a broken connection releases the rest too.
   */
  writeChunks(chunks: readonly Buffer[], blocks?: Blocks): void
  /**
   * Releases `memory` when the output of this tick is written, or the connection is closed. Its
   * bytes do not count for `outputTotalMaxBytes`, so call it before the response is added.
   */
  releaseWhenWritten(memory: MemoryReservation): void
  /**
   * Sends a request and resolves to the response. Rejects with RemotingError. The timeout is
   * accurate to 100 ms.
   */
  invoke(command: RemotingCommand, timeoutMs: number): Promise<RemotingCommand>
  /** As `invoke`, without a promise. */
  call(command: RemotingCommand, timeoutMs: number, receiver: ResponseReceiver): void
  /**
   * Sends a one-way request. Discards it if the connection is closed or its output is over the
   * limit.
   */
  oneway(command: RemotingCommand): void
  /**
   * Handles no further frame for this time, ms, or until `isOver`, which is polled, returns true.
   * Output continues. Does nothing while muted.
   */
  mute(ms: number, isOver?: () => boolean): void
  /**
   * Closes at once and discards waiting output. `reason` is for the log and the close listeners.
   */
  close(reason: string): void
}

/** A connection as seen by its server or client; not exported from this module. */
export interface OwnedConnection extends Connection {
  /** Bytes that its endpoint counts for this connection. */
  readonly accountedOutputBytes: number
  readonly accountedInputBytes: number
  /** Observes whether the socket writes its pending output. */
  readonly outputStall: StallDetector
  /** Whether this side has stopped reading. */
  readonly isHeld: boolean
  /** Receives the response to an outgoing request. */
  responded(response: RemotingCommand): void
  /** Hands the output of this tick to the socket. */
  flush(): void
  /** Checks once a second whether it is idle or stalled. */
  sweep(): void
  /** Stops reading while there is a reason to. */
  holdIfNeeded(): void
  /** As `close`, for an error caused by the peer: logged at a bounded rate. */
  drop(reason: string): void
  /** Writes waiting output, then closes. */
  end(reason: string): void
  /** Closes a connection that was ended but cannot flush its output. */
  abort(): void
}

export type ConnectionListener = (connection: Connection) => void
export type CloseListener = (connection: Connection, reason: string) => void

/**
 * A timeout that restarts whenever the connection receives bytes or sends a part of its backlog,
 * for requests that are large, or may queue behind large ones on a slow link.
 */
export interface IdleTimeout {
  /** Time without progress, ms. */
  readonly idleMs: number
  /** Limit of the whole wait, ms. Accurate to `idleMs`. */
  readonly totalMs: number
}

/** A fixed time, ms, or an IdleTimeout. */
export type RequestTimeout = number | IdleTimeout
