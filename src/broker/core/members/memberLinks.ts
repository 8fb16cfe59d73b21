import {
  challengeOf,
  declarations,
  decodeHost,
  hostText,
  introductionRequest,
  membershipProof,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  requestOf
} from '../../../protocol/index.ts'
import type { Connection, RemotingClient } from '../../../remoting/index.ts'
import type { Secrets } from '../secrets/index.ts'
import { memberKeyOf } from './keys.ts'
import { wrapForwarded } from './mark.ts'

/** Timeout for each of the two handshake requests that open a link, in ms. */
const OPEN_TIMEOUT_MS = 1_000

/** An open, authenticated connection to another member. */
export interface MemberLink {
  readonly connection: Connection
  /** The group's key when the link was opened. */
  readonly key: string
}

/** Connections of this node to the other members of its group, for requests between brokers. */
export class MemberLinks {
  readonly #secrets: Secrets
  readonly #client: RemotingClient
  readonly #address: string
  readonly #links = new Map<string, MemberLink>()
  readonly #opening = new Map<string, Promise<MemberLink>>()
  /** Called after a link that `find` lacked was opened. */
  onOpen: () => void = () => {}

  constructor(o: { secrets: Secrets; client: RemotingClient; storeHost: Buffer }) {
    this.#secrets = o.secrets
    this.#client = o.client
    // The receiver needs a numeric address, and `brokerIP1` may be a name.
    this.#address = hostText(decodeHost(o.storeHost))
  }

  /** Returns the link to the member at `host:port`; null while it is being opened or renewed. */
  find(address: string): MemberLink | null {
    const link = this.#links.get(address)
    const isOpen = link !== undefined && !link.connection.closed
    if (isOpen && link.key === memberKeyOf(this.#secrets)) return link
    if (!this.#opening.has(address))
      // A new key is proven on the same connection, so that its requests in flight continue.
      this.#open(address, isOpen ? link.connection : null).then(
        () => this.onOpen(),
        () => {}
      )
    return null
  }

  /**
   * Sends a request on this broker's own behalf. Resolves to the response; rejects if there is
   * none, or if the request lacks the trait `sentByMembers`. `timeoutMs` starts when the link is
   * open, which takes 2 s at most.
   */
  async invoke(
    address: string,
    command: RemotingCommand,
    timeoutMs: number
  ): Promise<RemotingCommand> {
    // The receiver would deny it only with access control, which most tests lack.
    if (declarations.get(command.code)?.sentByMembers !== true)
      throw new Error(`request ${command.code} lacks the trait sentByMembers`)
    const link = this.find(address) ?? (await this.#opening.get(address)!)
    const mark = { address: this.#address, heldMs: 0 }
    return link.connection.invoke(wrapForwarded(command, mark), timeoutMs)
  }

  #open(address: string, connection: Connection | null): Promise<MemberLink> {
    const opening = this.#authenticate(address, connection)
      .then(link => {
        this.#links.set(address, link)
        return link
      })
      .finally(() => this.#opening.delete(address))
    this.#opening.set(address, opening)
    return opening
  }

  async #authenticate(address: string, open: Connection | null): Promise<MemberLink> {
    const connection = open ?? this.#client.open(address)
    try {
      const challengeResponse = await connection.invoke(
        requestOf(RequestCode.CHALLENGE),
        OPEN_TIMEOUT_MS
      )
      const key = memberKeyOf(this.#secrets)
      const proof = membershipProof(key, address, challengeOf(challengeResponse), null)
      const { code, remark } = await connection.invoke(
        introductionRequest(proof, null),
        OPEN_TIMEOUT_MS
      )
      if (code !== ResponseCode.SUCCESS)
        throw new Error(`${address} rejects this member: ${remark}`)
      return { connection, key }
    } catch (error) {
      connection.close('not accepted as a member')
      throw error
    }
  }
}
