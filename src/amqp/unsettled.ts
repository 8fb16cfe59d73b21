/**
 * Number of unsettled messages above which a session receives no more. The session's other
 * consumers then have to wait for the slow ones.
 */
export const UNSETTLED_MAX = 65_536
/** Bytes of messages that wait for a session's window, above which it receives no more. */
const UNSENT_BYTES_MAX = 256 * 1024

interface Delivery {
  readonly id: number
  data: readonly Buffer[]
}

/**
 * Replaces the library's ring buffer, which is full when 2048 messages were sent after the oldest
 * unsettled one. It also drops the bytes of a message once they are sent.
 */
export class Unsettled {
  /** Keyed by the id on the wire, which wraps around at 2^32. */
  readonly #deliveries = new Map<number, Delivery>()
  /** Deliveries that the library has looked up, and may have settled. */
  #seen: Delivery[] = []
  #unsentBytes = 0
  readonly #outgoing: { readonly next_pending_delivery: number }
  readonly #count: (moreBytes: number) => void

  /** Calls `count` with each change of the unsent bytes. */
  constructor(
    outgoing: { readonly next_pending_delivery: number },
    count: (moreBytes: number) => void
  ) {
    this.#outgoing = outgoing
    this.#count = count
  }

  available(): number {
    if (this.#unsentBytes >= UNSENT_BYTES_MAX) return 0
    return Math.max(0, UNSETTLED_MAX - this.#deliveries.size)
  }

  push(delivery: Delivery): void {
    this.#deliveries.set(delivery.id >>> 0, delivery)
    this.#add(bytesOf(delivery))
  }

  by_id(id: number): Delivery | undefined {
    const delivery = this.#deliveries.get(id >>> 0)
    if (delivery !== undefined) this.#seen.push(delivery)
    return delivery
  }

  /** Removes the completed deliveries. */
  pop_if(isDone: (delivery: Delivery) => boolean): void {
    for (const delivery of this.#seen) {
      if (delivery.id >= this.#outgoing.next_pending_delivery) continue
      this.#dropData(delivery)
      if (isDone(delivery)) this.#deliveries.delete(delivery.id >>> 0)
    }
    this.#seen = []
  }

  /** Drops the unsent messages of a session that has ended. */
  close(): void {
    for (const delivery of this.#deliveries.values()) this.#dropData(delivery)
  }

  #dropData(delivery: Delivery): void {
    if (delivery.data.length === 0) return
    this.#add(-bytesOf(delivery))
    delivery.data = []
  }

  #add(bytes: number): void {
    this.#unsentBytes += bytes
    this.#count(bytes)
  }
}

function bytesOf({ data }: Delivery): number {
  return data.reduce((sum, { length }) => sum + length, 0)
}
