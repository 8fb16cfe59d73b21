import type { MemoryReservation } from '../platform/index.ts'

/** Unwritten bytes below which a socket may report no drain. With TLS, no write ends at once. */
const DRAIN_BYTES_MIN = 65_536

/** The reservations of a connection's responses, which last until the socket has written them. */
export class ReservedOutput {
  /** Sum of the reservations. */
  bytes = 0
  /** Oldest first. `end` counts like `#submittedBytes`, and is infinite before the next flush. */
  readonly #entries: { readonly memory: MemoryReservation; readonly bytes: number; end: number }[] =
    []
  #submittedBytes = 0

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

  /** Whether another connection waits for this memory. */
  get isContended(): boolean {
    return this.#entries.some(({ memory }) => memory.isContended)
  }

  releaseAll(): void {
    this.flushed()
    this.release(0)
  }
}
