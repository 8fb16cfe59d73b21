import {
  addToCount,
  type Clock,
  type Http2Connection,
  type Http2Listener,
  type Http2ListenOptions,
  type Http2Stream,
  LinkedSet,
  listenForHttp2,
  type MemoryBudget,
  type Platform,
  type ProtectedMode,
  type Timer
} from '../../platform/index.ts'
import { streamWindowBytes } from './callMemory.ts'
import { type CallOwner, GrpcCall } from './grpcCall.ts'
import { GrpcStatus } from './grpcStatus.ts'

const UNSUPPORTED_MEDIA_TYPE = { ':status': 415 }
/** Longest part of an unknown path that the response echoes. */
const PATH_CHARACTERS_MAX = 200
/** Interval of checks for calls whose deadline has passed, ms. Clients end them by themselves. */
const SWEEP_MS = 1_000

/** Handles a call. It reads the request and ends the response. */
export type GrpcHandler = (call: GrpcCall) => void

export interface GrpcListenOptions extends Omit<Http2ListenOptions, 'clock' | 'streamBytesMax'> {
  /** Rejects clients by their address. By default, all are admitted. */
  readonly protectedMode?: Pick<ProtectedMode, 'rejection'> | undefined
}

/** Serves gRPC over HTTP/2. */
export class GrpcServer implements CallOwner {
  readonly memory: MemoryBudget
  readonly #clock: Clock
  readonly #handlers: ReadonlyMap<string, GrpcHandler>
  readonly #open = new LinkedSet<GrpcCall>()
  readonly #heldBytesMax: number
  /** Bytes by connection. */
  readonly #held = new Map<Http2Connection, number>()
  #heldBytes = 0
  #protectedMode: GrpcListenOptions['protectedMode']
  #listener: Http2Listener | null = null
  #sweep: Timer | null = null

  /**
   * `handlers` are keyed by path, such as `/package.Service/Method`. `heldBytesMax` is the total
   * size of requests and responses without a reservation above which the connection with the most
   * is closed.
   */
  constructor(
    { clock, memory }: Pick<Platform, 'clock' | 'memory'>,
    handlers: ReadonlyMap<string, GrpcHandler>,
    heldBytesMax: number
  ) {
    this.#clock = clock
    this.memory = memory
    memory.shares.output.track(() => this.#heldBytes)
    this.#handlers = handlers
    this.#heldBytesMax = heldBytesMax
  }

  /** The port in use, even if 0 was configured. Throws before `start()`. */
  get port(): number {
    if (this.#listener === null) throw new Error('the proxy is not listening: call start() first')
    return this.#listener.port
  }

  /** Rejects with the system error if it cannot listen (EADDRINUSE, EACCES …). */
  async start({ protectedMode, ...options }: GrpcListenOptions): Promise<void> {
    this.#protectedMode = protectedMode
    const common = {
      clock: this.#clock,
      streamBytesMax: this.#heldBytesMax,
      streamWindowBytes: streamWindowBytes(this.memory)
    }
    this.#listener = await listenForHttp2({ ...options, ...common }, (stream, peer) =>
      this.#accept(stream, peer)
    )
    this.#sweep = this.#clock.every(SWEEP_MS, () => this.#endExpiredCalls())
  }

  /** Accepts no more calls. Open ones may end within `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    await this.#listener?.stop(graceMs)
    this.#sweep?.cancel()
  }

  ended(call: GrpcCall): void {
    this.#open.delete(call)
  }

  heldChanged(connection: Http2Connection, byBytes: number): void {
    addToCount(this.#held, connection, byBytes)
    this.#heldBytes += byBytes
    if (byBytes < 0 || this.#heldBytes <= this.#heldBytesMax) return
    const [max] = [...this.#held].sort(([, a], [, b]) => b - a)
    max?.[0].destroy()
  }

  #accept(stream: Http2Stream, peer: Http2Connection): void {
    const call = new GrpcCall(stream, peer, this.#clock.wallMs(), this)
    if (!call.header('content-type').startsWith('application/grpc')) {
      stream.end(UNSUPPORTED_MEDIA_TYPE, null, {})
      return
    }
    const rejection = this.#protectedMode?.rejection(peer.address) ?? null
    if (rejection !== null) {
      call.end(GrpcStatus.PERMISSION_DENIED, rejection)
      return
    }
    const path = call.header(':path')
    const handler = this.#handlers.get(path)
    if (handler === undefined) {
      const named = path.slice(0, PATH_CHARACTERS_MAX)
      call.end(GrpcStatus.UNIMPLEMENTED, `The server does not implement the method ${named}`)
      return
    }
    this.#open.add(call)
    handler(call)
  }

  #endExpiredCalls(): void {
    const nowMs = this.#clock.wallMs()
    for (const call of this.#open) {
      call.check(nowMs)
      if (call.isOver) this.#open.delete(call)
    }
  }
}
