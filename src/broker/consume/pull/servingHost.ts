import {
  encodeHost,
  getPhysicalOffset,
  parseHostText,
  withStoreHost
} from '../../../protocol/index.ts'
import type { ConsumeContext } from '../context.ts'

type Needs = Pick<ConsumeContext, 'platform' | 'store' | 'storeHost' | 'term'>

/**
 * Gives pulled messages the leader as their store host, because the broker that stored them may be
 * down or retired. A member that does not know the leader's address names itself, and forwards.
 */
export class ServingHost {
  readonly #broker: Needs
  /** Log position from which this member has stored all messages, while it leads. */
  #termPosition = Number.POSITIVE_INFINITY
  /** The store host of the messages from that position on. */
  #termHost: Buffer | null = null
  #leader: { readonly address: string | null; host: Buffer } | null = null

  constructor(broker: Needs) {
    this.#broker = broker
  }

  /** Forgets the leader: its name may have another IP address after a restart. */
  roleChanged(): void {
    this.#leader = null
  }

  lead(): void {
    this.#termPosition = this.#broker.store.lookups.endPosition
    this.#termHost = this.#broker.storeHost
  }

  /** Returns a copy of a pull's messages with that store host; null if they have it. */
  rewrite(chunks: readonly Buffer[]): Buffer | null {
    const { term, storeHost } = this.#broker
    if (!term.isActive) return withStoreHost(chunks, this.#leaderHost())
    if (storeHost !== this.#termHost) this.lead()
    const isOfTerm = getPhysicalOffset(chunks[0]!, 0) >= this.#termPosition
    return isOfTerm ? null : withStoreHost(chunks, storeHost)
  }

  #leaderHost(): Buffer {
    const { platform, store, storeHost } = this.#broker
    const address = store.raft.leaderBrokerAddress
    if (this.#leader?.address === address) return this.#leader.host
    const leader = { address, host: storeHost }
    this.#leader = leader
    const named = parseHostText(address ?? '')
    if (named === null) return storeHost
    try {
      leader.host = encodeHost(named.address, named.port)
    } catch {
      platform.network
        .addressOf(named.address)
        .then(ip => {
          leader.host = encodeHost(ip, named.port)
        })
        .catch(() => {})
    }
    return leader.host
  }
}
