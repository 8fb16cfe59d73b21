import type { MemoryReservation, Socket } from '../platform/index.ts'

/** Unwritten bytes below which a socket may report no drain. With TLS, no write ends at once. */
const DRAIN_BYTES_MIN = 65_536
/** Number of checks in which a client may read nothing while others wait for its memory. */
const BLOCKING_CHECKS = 3

/** The reservations of a connection's responses, which last until the socket has written them. */
export class ReservedOutput {
  /** Sum of the reservations. */
  bytes = 0
  /** Oldest first. `end` counts like `#submittedBytes`, and is infinite before the next flush. */
  readonly #entries: { readonly memory: MemoryReservation; readonly bytes: number; end: number }[] =
    []
  #submittedBytes = 0
  /** The socket's progress at the last check. */
  #sentBytes = 0
  #blockingChecks = 0

  add(memory: MemoryReservation): void {
    this.#entries.push({ memory, bytes: memory.grantedBytes, end: Number.POSITIVE_INFINITY })
    this.bytes += memory.grantedBytes
  }

  /** Counts bytes that were handed to the socket. */
  submitted(bytes: number): void {
    this.#submittedBytes += bytes
  }

  /** Records that the responses of all reservations were handed to the socket. */
  flushed(): void {
    for (const entry of this.#entries) entry.end = Math.min(entry.end, this.#submittedBytes)
  }

  /** Releases the responses before the last `unwrittenBytes` of the socket. */
  release(unwrittenBytes: number): void {
    const entries = this.#entries
    const end = this.#submittedBytes - (unwrittenBytes < DRAIN_BYTES_MIN ? 0 : unwrittenBytes)
    while (entries.length > 0 && entries[0]!.end <= end) {
      const { memory, bytes } = entries.shift()!
      this.bytes -= bytes
      memory.release()
    }
  }

  /** Returns whether the client has blocked others for too long. Call it once a second. */
  checkBlocking(socket: Pick<Socket, 'bufferedBytes' | 'sentBytes'>): boolean {
    const sentBytes = socket.sentBytes ?? this.#submittedBytes - socket.bufferedBytes
    const isStalled = sentBytes === this.#sentBytes
    const isBlocking = isStalled && this.#entries.some(({ memory }) => memory.isContended)
    this.#sentBytes = sentBytes
    this.#blockingChecks = isBlocking ? this.#blockingChecks + 1 : 0
    return this.#blockingChecks >= BLOCKING_CHECKS
  }

  releaseAll(): void {
    this.flushed()
    this.release(0)
  }
}
