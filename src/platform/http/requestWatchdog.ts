import type net from 'node:net'
import type { Clock, Timer } from '../clock.ts'
import { StallDetector } from '../memory/stallDetector.ts'
import { transferredBytesOf } from '../sockets/sentBytes.ts'

/** Time for which a request may go without a connection, or without traffic on it, ms. */
export const IDLE_TIMEOUT_MS = 15_000
const CHECK_MS = 500
/**
 * A server that trickles must not hold a request forever, and a slow link must not fail a large
 * one. So a request has this time, ms, and more for each byte: any average of 1 KB a second
 * suffices.
 */
const REQUEST_MS = 300_000
const REQUEST_MS_PER_BYTE = 1
/** The lowest rate at which a proxy is expected to pass on what it has buffered: 1 Mbit/s. */
const PROXY_BYTES_PER_MS = 125

/** Ends an HTTP request that makes no progress at its TCP socket. */
export class RequestWatchdog {
  readonly #timer: Timer
  readonly #stall = new StallDetector()
  readonly #proxiedBytes: number
  #socket: net.Socket | null = null
  /** The socket's traffic before this request, bytes. */
  #earlierBytes = 0
  #elapsedMs = 0

  /**
   * `proxiedBytes` is the size of a body that goes through a proxy, else 0. A proxy may accept it
   * at once and forward it slowly, which this socket does not show.
   */
  constructor(clock: Clock, proxiedBytes: number, fail: (error: Error) => void) {
    this.#proxiedBytes = proxiedBytes
    this.#timer = clock.every(CHECK_MS, () => {
      const problem = this.#check()
      if (problem !== null) fail(new Error(problem))
    })
  }

  /** Begins to measure the request's socket. */
  watch(socket: net.Socket): void {
    this.#socket = socket
    this.#earlierBytes = transferredBytesOf(socket)
  }

  stop(): void {
    this.#timer.cancel()
  }

  /** Returns why the request must end; null if it may go on. */
  #check(): string | null {
    this.#elapsedMs += CHECK_MS
    if (this.#socket === null)
      return this.#elapsedMs < IDLE_TIMEOUT_MS ? null : `no connection after ${IDLE_TIMEOUT_MS} ms`
    const bytes = Math.max(0, transferredBytesOf(this.#socket) - this.#earlierBytes)
    this.#stall.observe(bytes, CHECK_MS)
    const forwardingMs = Math.floor(Math.min(bytes, this.#proxiedBytes) / PROXY_BYTES_PER_MS)
    const idleMs = IDLE_TIMEOUT_MS + forwardingMs
    if (this.#stall.stalledMs >= idleMs) return `no response for ${idleMs} ms`
    if (this.#elapsedMs < REQUEST_MS + bytes * REQUEST_MS_PER_BYTE) return null
    return `request timed out after ${this.#elapsedMs} ms and ${bytes} bytes`
  }
}
