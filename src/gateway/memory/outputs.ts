import {
  type Clock,
  type Logger,
  type MemoryShare,
  StallDetector,
  type Timer
} from '../../platform/index.ts'
import { SharedBytes } from './sharedBytes.ts'

/** Messages above this size leave a quarter of a share to the smaller ones, bytes. */
export const LARGE_BYTES = 16 * 1024
/** Output that counts as progress. Heartbeats are less, and pass messages that await credit. */
const PROGRESS_BYTES = 1024
const CHECK_MS = 100

export interface OutputConnection {
  /** See `Socket.sentBytes`. */
  readonly sentBytes: number
  destroy(): void
  /** Called when it may try again after `hasMemory` returned false. */
  onReadable(): void
}

interface Unread {
  /** Size of the output without `bodies`. */
  bytes: number
  /** Memory of bodies that other connections may send too. */
  readonly bodies: ArrayBufferLike[]
  /** null until others wait. */
  stall: StallDetector | null
}

/** Returns the free bytes for large messages. */
export function largeFreeBytes(share: MemoryShare): number {
  return share.available - share.limitBytes / 4
}

export function logStall(logger: Logger, share: 'input' | 'output'): void {
  logger.warn('LMQ6120: Closing a stalled connection whose memory others wait for', { share })
}

/** Counts the output that clients have not read, and makes deliveries wait for memory. */
export class Outputs {
  readonly #share: MemoryShare
  readonly #bodies: SharedBytes
  readonly #clock: Clock
  readonly #logger: Logger
  /** Oldest first. */
  readonly #unread = new Map<OutputConnection, Unread>()
  /** Sizes of the large messages that wait, oldest first. */
  readonly #waiting = new Map<OutputConnection, number>()
  /** Connections that have waited, and may pass the others with one large message. */
  readonly #woken = new WeakSet<OutputConnection>()
  #timer: Timer | null = null
  #isWakeDue: boolean = false

  constructor(share: MemoryShare, clock: Clock, logger: Logger) {
    this.#share = share
    this.#bodies = new SharedBytes(share)
    this.#clock = clock
    this.#logger = logger
  }

  /** Returns whether a connection with this much unread output may get more. */
  admits(unreadBytes: number): boolean {
    return unreadBytes === 0 || this.#share.admits(unreadBytes)
  }

  isWaiting(connection: OutputConnection): boolean {
    return this.#waiting.size > 0 && this.#waiting.has(connection)
  }

  /** Returns whether a message may be sent now. If not, `onReadable` follows. */
  hasMemory(connection: OutputConnection, bytes: number, body?: Buffer): boolean {
    if (bytes <= LARGE_BYTES || (body !== undefined && this.#bodies.has(body.buffer))) return true
    const isNext = this.#woken.has(connection) || this.#waiting.size === 0
    if (isNext && largeFreeBytes(this.#share) > 0) return true
    this.#waiting.set(connection, bytes)
    this.#timer ??= this.#clock.every(CHECK_MS, () => this.#check())
    this.#wakeSoon()
    return false
  }

  /** Sets the size of a connection's unread output, without the bodies of `retain`. */
  set(connection: OutputConnection, bytes: number): void {
    const unread = this.#unreadOf(connection)
    this.#share.forceAcquire(bytes)
    this.#share.release(unread.bytes)
    if (bytes < unread.bytes) this.#wakeSoon()
    if (bytes > unread.bytes + LARGE_BYTES) this.#woken.delete(connection)
    unread.bytes = bytes
  }

  /** Counts a body that is sent without a copy, until `drained`. */
  retain(connection: OutputConnection, { buffer }: Buffer): void {
    this.#woken.delete(connection)
    this.#unreadOf(connection).bodies.push(buffer)
    this.#bodies.retain(buffer, buffer.byteLength)
  }

  /** Releases all output of a connection. */
  drained(connection: OutputConnection): void {
    const unread = this.#unread.get(connection)
    if (unread === undefined) return
    this.#unread.delete(connection)
    this.#share.release(unread.bytes)
    for (const buffer of unread.bodies) this.#bodies.release(buffer, buffer.byteLength)
    this.#wakeSoon()
  }

  closed(connection: OutputConnection): void {
    this.#waiting.delete(connection)
    this.drained(connection)
  }

  #unreadOf(connection: OutputConnection): Unread {
    let unread = this.#unread.get(connection)
    if (unread === undefined) {
      unread = { bytes: 0, bodies: [], stall: null }
      this.#unread.set(connection, unread)
    }
    return unread
  }

  #wakeSoon(): void {
    if (this.#isWakeDue || this.#waiting.size === 0) return
    this.#isWakeDue = true
    this.#clock.atTickEnd(() => {
      this.#isWakeDue = false
      this.#wake()
    })
  }

  /** Wakes only as many as fit, because each may have to read its message again. */
  #wake(): void {
    let freeBytes = largeFreeBytes(this.#share)
    let left = this.#waiting.size
    for (const [connection, bytes] of this.#waiting) {
      if (freeBytes <= 0 || left-- === 0) return
      this.#waiting.delete(connection)
      this.#woken.add(connection)
      connection.onReadable()
      freeBytes = Math.min(freeBytes - bytes, largeFreeBytes(this.#share))
    }
  }

  #check(): void {
    if (this.#waiting.size === 0) {
      this.#timer?.cancel()
      this.#timer = null
    } else this.#closeStalled()
    this.#wake()
  }

  /** Frees memory by closing connections that have stopped reading, newest output first. */
  #closeStalled(): void {
    for (const [connection, unread] of [...this.#unread].reverse()) {
      if (largeFreeBytes(this.#share) > 0) return
      if (unread.bytes <= LARGE_BYTES && unread.bodies.length === 0) continue
      unread.stall ??= new StallDetector()
      unread.stall.observe(Math.floor(connection.sentBytes / PROGRESS_BYTES), CHECK_MS)
      if (!unread.stall.isStalled) continue
      logStall(this.#logger, 'output')
      this.closed(connection)
      connection.destroy()
    }
  }
}
