import type { Random } from '../../../platform/index.ts'
import {
  challenge,
  introduced,
  isSameSecret,
  membershipProof,
  type RelayedClient,
  type RemotingCommand,
  ResponseCode,
  response
} from '../../../protocol/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import type { Store } from '../../../store/index.ts'
import { memberKeyOf } from '../../core/members/keys.ts'

const NONCE_BYTES = 16

/** Authenticates the connections of other members with a challenge-response handshake. */
export class MemberHandshakes {
  readonly #store: Store
  readonly #random: Random
  readonly #address: string
  /** Outstanding nonces. Each is valid for one proof. */
  readonly #nonces = new WeakMap<Connection, string>()
  readonly #members = new WeakSet<Connection>()

  /** `address` is that of this broker, as the members know it. */
  constructor(store: Store, random: Random, address: string) {
    this.#store = store
    this.#random = random
    this.#address = address
  }

  /** Returns whether the other end of the connection is another member. */
  isMember(connection: Connection): boolean {
    return this.#members.has(connection)
  }

  /** Responds to a CHALLENGE. */
  challenge(connection: Connection): RemotingCommand {
    const nonce = this.#random.bytes(NONCE_BYTES).toString('hex')
    this.#nonces.set(connection, nonce)
    return response(ResponseCode.SUCCESS, null, challenge(nonce))
  }

  /**
   * Verifies an INTRODUCTION. Returns the client that the connection relays, `member` for a
   * member's own connection, or null if the proof is wrong.
   */
  verify(request: RemotingCommand, connection: Connection): RelayedClient | 'member' | null {
    const nonce = this.#nonces.get(connection)
    this.#nonces.delete(connection)
    const key = memberKeyOf(this.#store)
    if (nonce === undefined || key === '') return null
    const { proof, client } = introduced(request)
    if (!isSameSecret(proof, membershipProof(key, this.#address, nonce, client))) return null
    if (client !== null) return client
    this.#members.add(connection)
    return 'member'
  }
}
