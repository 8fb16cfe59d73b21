import {
  CHALLENGE,
  challengeOf,
  introduce,
  membershipProof,
  type RemotingCommand,
  ResponseCode,
  request
} from '../../../protocol/index.ts'
import type { Connection, RemotingClient } from '../../../remoting/index.ts'
import type { Store } from '../../../store/index.ts'
import { memberKeyOf, oldKeyOf } from './keys.ts'
import { wrapForwarded } from './mark.ts'

/** Timeout for each of the two handshake requests that open a link, in ms. */
const OPEN_TIMEOUT_MS = 1_000

/** An open, authenticated connection to another member. */
export interface MemberLink {
  readonly connection: Connection
  /** Key for each request to a member of an old version; null for others. */
  readonly oldKey: string | null
}

/** Connections of this node to the other members of its group, for requests between brokers. */
export class MemberLinks {
  readonly #store: Store
  readonly #client: RemotingClient
  readonly #address: string
  readonly #links = new Map<string, MemberLink>()
  readonly #opening = new Map<string, Promise<MemberLink>>()
  /** Called after a link that `find` lacked was opened. */
  onOpen: () => void = () => {}

  /** `address` is `brokerIP1:port` of this broker. */
  constructor(o: { store: Store; client: RemotingClient; address: string }) {
    this.#store = o.store
    this.#client = o.client
    this.#address = o.address
  }

  /** Returns the link to the member at `host:port`; null while it is being opened. */
  find(address: string): MemberLink | null {
    const link = this.#links.get(address)
    if (link !== undefined && !link.connection.closed) return link
    if (!this.#opening.has(address))
      this.#open(address).then(
        () => this.onOpen(),
        () => {}
      )
    return null
  }

  /**
   * Sends a request on this broker's own behalf. Resolves to the response; rejects if there is
   * none. `timeoutMs` starts when the link is open, which takes 2 s at most.
   */
  async invoke(
    address: string,
    command: RemotingCommand,
    timeoutMs: number
  ): Promise<RemotingCommand> {
    const link = this.find(address) ?? (await this.#opening.get(address)!)
    const mark = { oldKey: link.oldKey, address: this.#address, heldMs: 0 }
    return link.connection.invoke(wrapForwarded(command, mark), timeoutMs)
  }

  #open(address: string): Promise<MemberLink> {
    const opening = this.#prove(address)
      .then(link => {
        this.#links.set(address, link)
        return link
      })
      .finally(() => this.#opening.delete(address))
    this.#opening.set(address, opening)
    return opening
  }

  async #prove(address: string): Promise<MemberLink> {
    const connection = this.#client.open(address)
    try {
      const challengeResponse = await connection.invoke(request(CHALLENGE), OPEN_TIMEOUT_MS)
      if (challengeResponse.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
        return { connection, oldKey: oldKeyOf(this.#store) ?? '' }
      const proof = membershipProof(
        memberKeyOf(this.#store),
        address,
        challengeOf(challengeResponse),
        null
      )
      const { code, remark } = await connection.invoke(introduce(proof, null), OPEN_TIMEOUT_MS)
      if (code !== ResponseCode.SUCCESS)
        throw new Error(`${address} rejects this member: ${remark}`)
      return { connection, oldKey: null }
    } catch (error) {
      connection.close('not accepted as a member')
      throw error
    }
  }
}
