import type { Random } from '../../../platform/index.ts'
import {
  isSameSecret,
  membershipProof,
  parseIntroduction,
  type RelayedClient,
  type RemotingCommand,
  RequestCode,
  responseTo
} from '../../../protocol/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import { acceptedKeysOf, memberKeyOf } from '../../core/members/keys.ts'
import type { Secrets } from '../../core/secrets/index.ts'

const NONCE_BYTES = 16

/** Authenticates the connections of other members with a challenge-response handshake. */
export class MemberHandshakes {
  readonly #secrets: Secrets
  readonly #random: Random
  readonly #address: string
  /** Outstanding nonces. Each is valid for one proof. */
  readonly #nonces = new WeakMap<Connection, string>()
  /** The key that each member's connection has proven. */
  readonly #members = new WeakMap<Connection, string>()

  /** `address` is that of this broker, as the members know it. */
  constructor(secrets: Secrets, random: Random, address: string) {
    this.#secrets = secrets
    this.#random = random
    this.#address = address
  }

  /** Returns whether the other end of the connection is another member. */
  isMember(connection: Connection): boolean {
    const key = this.#members.get(connection)
    if (key === undefined) return false
    return key === memberKeyOf(this.#secrets) || acceptedKeysOf(this.#secrets).includes(key)
  }

  /** Responds to a CHALLENGE. */
  challenge(connection: Connection): RemotingCommand {
    const nonce = this.#random.bytes(NONCE_BYTES).toString('hex')
    this.#nonces.set(connection, nonce)
    return responseTo(RequestCode.CHALLENGE, { __LMQ_NUMBER: nonce })
  }

  /**
   * Verifies an INTRODUCTION. Returns the client that the connection relays, `member` for a
   * member's own connection, or null if the proof is wrong.
   */
  verify(request: RemotingCommand, connection: Connection): RelayedClient | 'member' | null {
    const nonce = this.#nonces.get(connection)
    this.#nonces.delete(connection)
    if (nonce === undefined) return null
    const { proof, client } = parseIntroduction(request)
    const key = acceptedKeysOf(this.#secrets).find(each =>
      isSameSecret(proof, membershipProof(each, this.#address, nonce, client))
    )
    if (key === undefined) return null
    if (client !== null) return client
    this.#members.set(connection, key)
    return 'member'
  }
}
