import type { Clock, Logger } from '../platform/index.ts'
import type { safeResponse } from '../protocol/index.ts'
import { boundedLog } from './boundedLog.ts'
import { SharedResources } from './common.ts'
import type { DeadlineWheel } from './deadlines.ts'
import { InputBudget, SMALL_READ_BYTES } from './inputBudget.ts'
import type { RemotingLimits } from './limits.ts'
import type { ChunkPool } from './output.ts'
import type {
  CloseListener,
  ConnectionListener,
  FrameHandler,
  OwnedConnection,
  RequestHandler
} from './types.ts'

/** Ticks between checks for idle and stalled connections and totals. */
const SWEEP_TICKS = 10
const OUTPUT_REASON = 'the output of all connections exceeds the limit, and this one has the most'
const INPUT_REASON =
  'the unfinished frames of all connections exceed the limit, and this one has the most'

/**
 * Shared state of all connections of one server or client: handlers, limits, and the connections
 * with output in this tick.
 */
export class Endpoint {
  readonly clock: Clock
  readonly logger: Logger
  /** Whether reading has stopped on all connections, because the server is about to stop. */
  isQuiesced = false
  readonly limits: RemotingLimits
  /** Logger for events that peers can cause at will. */
  readonly rateLimitedLog: Logger
  readonly pool: ChunkPool
  readonly received: Buffer
  /** The beginning of `received`. */
  readonly smallReceived: Buffer
  readonly input: InputBudget
  readonly wheel: DeadlineWheel
  readonly handlers = new Map<number, RequestHandler>()
  /** null if there are none, as in clients. */
  frameHandlers: Map<number, FrameHandler> | null = null
  defaultHandler: RequestHandler | null = null
  readonly connections = new Set<OwnedConnection>()
  readonly openListeners: ConnectionListener[] = []
  readonly closeListeners: CloseListener[] = []
  /** Called once a second, after the connections were checked. */
  onSwept: () => void = () => {}
  /** Only servers replace responses, so the client's package needs no table of clients. */
  safeResponse: typeof safeResponse = (_, reply) => reply

  #nextConnectionId = 1
  #opaque = 0
  #dirty: OwnedConnection[] = []
  #spare: OwnedConnection[] = []
  #outputBytes = 0
  #allClosed: (() => void) | null = null
  readonly #common: SharedResources

  constructor(clock: Clock, logger: Logger, limits: RemotingLimits) {
    this.#common = SharedResources.of(clock)
    this.pool = this.#common.pool
    this.received = this.#common.received
    this.smallReceived = this.received.subarray(0, SMALL_READ_BYTES)
    this.input = new InputBudget(limits, () =>
      this.#largest('accountedInputBytes')?.drop(INPUT_REASON)
    )
    this.wheel = this.#common.wheel
    this.clock = clock
    this.logger = logger
    this.limits = limits
    this.rateLimitedLog = boundedLog(clock, logger)
  }

  /** Output that waits on all connections, as last counted. */
  get outputBytes(): number {
    return this.#outputBytes
  }

  get isOutputFull(): boolean {
    return this.#outputBytes > this.limits.outputTotalMaxBytes
  }

  start(): void {
    this.#common.addTickListener(this.#ticked)
  }

  stop(): void {
    this.#common.removeTickListener(this.#ticked)
  }

  nextConnectionId(): number {
    return this.#nextConnectionId++
  }

  /**
   * Returns the next correlation id. One counter serves all connections, and wraps to negative
   * numbers like Java's.
   */
  nextOpaque(): number {
    this.#opaque = (this.#opaque + 1) | 0
    return this.#opaque
  }

  opened(connection: OwnedConnection): void {
    for (const listener of this.openListeners) listener(connection)
  }

  /** Ends all connections, aborting them after `graceMs`. Resolves when all are closed. */
  async endAll(reason: string, graceMs: number): Promise<void> {
    for (const connection of [...this.connections]) connection.end(reason)
    if (this.connections.size === 0) return
    const grace = this.clock.after(graceMs, () => {
      for (const connection of [...this.connections]) connection.abort()
    })
    await new Promise<void>(resolve => {
      this.#allClosed = resolve
    })
    grace.cancel()
  }

  closed(connection: OwnedConnection, reason: string): void {
    this.connections.delete(connection)
    if (this.connections.size === 0) this.#allClosed?.()
    for (const listener of this.closeListeners) {
      try {
        listener(connection, reason)
      } catch (error) {
        this.logger.error('LMQ7039: Close listener failed', {
          remote: connection.remoteAddress,
          error
        })
      }
    }
  }

  /** Registers a connection with output, to be flushed at the end of this tick. */
  scheduleFlush(connection: OwnedConnection): void {
    if (this.#dirty.push(connection) === 1) this.clock.atTickEnd(this.flushAll)
  }

  outputChanged(byBytes: number): void {
    this.#outputBytes += byBytes
    if (byBytes > 0 && this.#outputBytes > 2 * this.limits.outputTotalMaxBytes)
      this.#largest('accountedOutputBytes')?.drop(OUTPUT_REASON)
  }

  readonly flushAll = (): void => {
    const dirty = this.#dirty
    this.#dirty = this.#spare
    for (const connection of dirty) connection.flush()
    dirty.length = 0
    this.#spare = dirty
  }

  readonly #ticked = (): void => {
    if (this.wheel.now % SWEEP_TICKS !== 0) return
    for (const connection of this.connections) connection.sweep()
    this.input.sweep()
    const largest = this.isOutputFull ? this.#largest('accountedOutputBytes') : null
    if (largest?.outputStall.isStalled) largest.drop(OUTPUT_REASON)
    this.onSwept()
  }

  #largest(bytes: 'accountedInputBytes' | 'accountedOutputBytes'): OwnedConnection | null {
    let largest: OwnedConnection | null = null
    for (const connection of this.connections) {
      if (connection.closed) continue
      if (largest === null || connection[bytes] > largest[bytes]) largest = connection
    }
    return largest
  }
}
