/**
 * Messages of a session that its client has not settled, above which the session gets no more.
 * Other consumers of the session have to wait for those that take their time.
 */
export const UNSETTLED_MAX = 65_536
/** The same in bytes: the library keeps the messages. */
const UNSETTLED_BYTES_MAX = 64 * 1024 * 1024

interface Delivery {
  readonly id: number
  readonly data: readonly Buffer[]
}

/**
 * Takes the place of the library's ring, which is full when 2048 messages were sent after the
 * oldest one that is not settled.
 */
export class Unsettled {
  /** By the number on the wire, which begins again after 2^32. */
  readonly #deliveries = new Map<number, Delivery>()
  /** Deliveries that the library has looked at, and may have settled. */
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

  /** Removes what is done. */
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
