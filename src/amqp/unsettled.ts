/**
 * Number of unsettled messages above which a session receives no more. The session's other
 * consumers then have to wait for the slow ones.
 */
export const UNSETTLED_MAX = 65_536
/** The same limit in bytes, because the library keeps the messages in memory. */
const UNSETTLED_BYTES_MAX = 64 * 1024 * 1024

interface Delivery {
  readonly id: number
  readonly data: readonly Buffer[]
}

/**
 * Replaces the library's ring buffer, which is full when 2048 messages were sent after the oldest
 * unsettled one.
 */
export class Unsettled {
  /** Keyed by the id on the wire, which wraps around at 2^32. */
  readonly #deliveries = new Map<number, Delivery>()
  /** Deliveries that the library has looked up, and may have settled. */
  #seen: Delivery[] = []
  #bytes = 0

  available(): number {
    if (this.#bytes >= UNSETTLED_BYTES_MAX) return 0
    return Math.max(0, UNSETTLED_MAX - this.#deliveries.size)
  }

  push(delivery: Delivery): void {
    this.#deliveries.set(delivery.id >>> 0, delivery)
    this.#bytes += bytesOf(delivery)
  }

  by_id(id: number): Delivery | undefined {
    const delivery = this.#deliveries.get(id >>> 0)
    if (delivery !== undefined) this.#seen.push(delivery)
    return delivery
  }

  /** Removes the completed deliveries. */
  pop_if(isDone: (delivery: Delivery) => boolean): void {
    for (const delivery of this.#seen)
      if (isDone(delivery) && this.#deliveries.delete(delivery.id >>> 0))
        this.#bytes -= bytesOf(delivery)
    this.#seen = []
  }
}

function bytesOf({ data }: Delivery): number {
  return data.reduce((sum, { length }) => sum + length, 0)
}
