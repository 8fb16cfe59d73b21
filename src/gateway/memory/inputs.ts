import {
  type Clock,
  type Logger,
  type MemoryShare,
  StallDetector,
  type Timer
} from '../../platform/index.ts'
import { LARGE_BYTES, largeFreeBytes, logStall } from './outputs.ts'
import { type Pausable, PauseCause } from './pauses.ts'

const CHECK_MS = 20

export interface InputConnection extends Pausable {
  destroy(): void
}

/**
 * Counts incomplete messages, and pauses the senders of large ones while the share is full. One at
 * a time may then complete its message, because otherwise all could wait for each other.
 */
export class Inputs {
  readonly share: MemoryShare
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #incomplete = new Map<InputConnection, number>()
  #incompleteBytes = 0
  /** Oldest first. */
  readonly #paused = new Set<InputConnection>()
  /** The connection that may exceed the share. */
  #exempt: { readonly connection: InputConnection; readonly stall: StallDetector } | null = null
  #timer: Timer | null = null

  constructor(share: MemoryShare, clock: Clock, logger: Logger) {
    this.share = share
    this.#clock = clock
    this.#logger = logger
  }

  /** Sets the size of a connection's incomplete messages: after each read, and 0 at its end. */
  set(connection: InputConnection, bytes: number): void {
    const before = this.#incomplete.get(connection) ?? 0
    if (bytes === before) return
    if (bytes > 0) this.#incomplete.set(connection, bytes)
    else this.#incomplete.delete(connection)
    this.#incompleteBytes += bytes - before
    this.share.forceAcquire(bytes)
    this.share.release(before)
    if (this.#exempt?.connection === connection) {
      // A complete frame loses its header, which does not end the message.
      if (bytes > Math.max(LARGE_BYTES, before - LARGE_BYTES)) return
      this.#exempt = null
    }
    if (bytes > LARGE_BYTES && largeFreeBytes(this.share) <= 0) {
      connection.pause(PauseCause.input)
      this.#paused.add(connection)
      this.#timer ??= this.#clock.every(CHECK_MS, () => this.#check())
    } else if (this.#paused.delete(connection)) connection.resume(PauseCause.input)
    if (this.#paused.size > 0) this.#resume()
  }

  #resume(): void {
    let freeBytes = largeFreeBytes(this.share)
    for (const connection of this.#paused) {
      if (freeBytes <= 0) {
        // Complete messages that fill the share will free it when they are stored.
        if (this.#exempt !== null || freeBytes + this.#incompleteBytes <= 0) return
        this.#exempt = { connection, stall: new StallDetector() }
      }
      freeBytes -= this.#incomplete.get(connection)!
      this.#paused.delete(connection)
      connection.resume(PauseCause.input)
    }
  }

  #check(): void {
    const exempt = this.#exempt
    if (this.#paused.size === 0) {
      this.#timer?.cancel()
      this.#timer = null
    } else if (exempt?.connection.isPaused === true) this.#exempt = null
    else if (exempt !== null) {
      exempt.stall.observe(this.#incomplete.get(exempt.connection)!, CHECK_MS)
      if (exempt.stall.isStalled) {
        logStall(this.#logger, 'input')
        this.set(exempt.connection, 0)
        exempt.connection.destroy()
      }
    }
    this.#resume()
  }
}
