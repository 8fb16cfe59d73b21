import { BoundedMap } from '../platform/index.ts'
import { LEADER_ID, type Member, type Registration } from './routeTypes.ts'

/** Maximum number of broker names tracked; the least recently registered one is evicted. */
const NAMES_MAX = 10_000

/**
 * Tracks which log each broker name belongs to, even after its brokers have stopped. An empty
 * broker with the same name would hide that log's messages from clients.
 */
export class NameHolders {
  readonly #holders = new BoundedMap<string, { logId: string; address: string }>(NAMES_MAX)

  /**
   * Returns the address of the broker whose name this empty one claims, and whether the claim is
   * rejected; null if there is no such conflict. `leader` has id 0 now.
   */
  conflict(
    { brokerName, brokerAddr, logId, empty }: Registration,
    leader: Member | undefined
  ): { address: string; isRejected: boolean } | null {
    const holder = this.#holders.get(brokerName)
    if (holder === undefined || empty === undefined || holder.logId === logId) return null
    const isAlive = leader !== undefined && leader.connection !== null
    // At the same address it is the holder itself with a new disk.
    const isRejected = holder.address !== brokerAddr && (isAlive || empty === 'replica')
    return { address: holder.address, isRejected }
  }

  /** Returns the address of the name's latest leader; undefined if none has registered here. */
  addressOf(brokerName: string): string | undefined {
    return this.#holders.get(brokerName)?.address
  }

  /** Frees the name of a removed group for a new one. */
  release(brokerName: string): void {
    this.#holders.delete(brokerName)
  }

  /** Records an accepted registration. */
  accepted({ brokerName, brokerAddr, brokerId, logId }: Registration): void {
    if (brokerId !== LEADER_ID) return
    this.#holders.delete(brokerName)
    if (logId !== undefined) this.#holders.set(brokerName, { logId, address: brokerAddr })
  }
}
