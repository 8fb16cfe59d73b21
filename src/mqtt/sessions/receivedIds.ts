import type { GatewayStorage } from '../../gateway/index.ts'
import { getOrInsert } from '../../platform/index.ts'
import { IdRanges } from '../packets/packetIds.ts'

/** A QoS 2 message from the client. */
export interface Received {
  /** Broker group that has it. */
  readonly storage: GatewayStorage
  isStored: boolean
}

/**
 * The QoS 2 messages that a client has not released, by packet identifier. Each one stores the list
 * of all identifiers at its broker group, so the lists are kept up to date: building them for each
 * message of a burst would take quadratic time.
 */
export class ReceivedIds {
  readonly #byId = new Map<number, Received>()
  #byStorage: Map<GatewayStorage, IdRanges> | null = null

  get size(): number {
    return this.#byId.size
  }

  get(id: number): Received | undefined {
    return this.#byId.get(id)
  }

  values(): Iterable<Received> {
    return this.#byId.values()
  }

  set(id: number, received: Received): void {
    this.delete(id)
    this.#byId.set(id, received)
    this.#byStorage ??= new Map()
    getOrInsert(this.#byStorage, received.storage, () => new IdRanges()).add(id)
  }

  delete(id: number): void {
    const received = this.#byId.get(id)
    if (received === undefined) return
    this.#byId.delete(id)
    if (this.#byId.size === 0) this.#byStorage = null
    else this.at(received.storage)?.delete(id)
  }

  /** Returns the identifiers of the messages at a broker group, if there have been any. */
  at(storage: GatewayStorage): IdRanges | undefined {
    return this.#byStorage?.get(storage)
  }
}
