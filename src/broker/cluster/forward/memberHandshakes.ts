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
import { acceptedKeysOf, knownKeysOf, memberKeyOf } from '../../core/members/keys.ts'
import type { ClusterContext } from '../context.ts'

type Needs = Pick<ClusterContext, 'address' | 'config' | 'gate' | 'platform' | 'secrets'>

const NONCE_BYTES = 16

/** Authenticates the connections of other members with a challenge-response handshake. */
export class MemberHandshakes {
  readonly #broker: Needs
  /** Outstanding nonces. Each is valid for one proof. */
  readonly #nonces = new WeakMap<Connection, string>()
  /** The key that each member's connection has proven. */
  readonly #members = new WeakMap<Connection, string>()

  constructor(broker: Needs) {
    this.#broker = broker
  }

  /** Returns whether the other end of the connection is another member. */
  isMember(connection: Connection): boolean {
    const key = this.#members.get(connection)
    if (key === undefined) return false
    const { secrets } = this.#broker
    return key === memberKeyOf(secrets) || acceptedKeysOf(secrets).includes(key)
  }

  /** Responds to a CHALLENGE. */
  challenge(connection: Connection): RemotingCommand {
    const nonce = this.#broker.platform.random.bytes(NONCE_BYTES).toString('hex')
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
    const { proof, relayProof, client } = parseIntroduction(request)
    const { address, secrets } = this.#broker
    const proven = (keys: string[], text: string): string | undefined =>
      keys.find(each => isSameSecret(text, membershipProof(each, address, nonce, client)))
    const key = proven(acceptedKeysOf(secrets), proof)
    if (key === undefined) return proven(relayKeysOf(this.#broker), relayProof) ? client : null
    if (client !== null) return client
    this.#members.set(connection, key)
    return 'member'
  }
}

/**
 * Returns the keys with which a supervisor may relay clients, the current one first. It learns of
 * no renewal while its broker is away, so retired keys count. Those may have leaked with the log,
 * so each is combined with a secret from the members' files. With access control and no such
 * secret, there are none.
 */
export function relayKeysOf({ secrets, config, gate }: Needs): string[] {
  const { raftSecret, raftPreviousSecret } = config.values
  const fromFiles = [...secrets.fileKeys, raftSecret, raftPreviousSecret].filter(
    secret => secret !== '' || !gate.isOn
  )
  return knownKeysOf(secrets)
    .filter(key => key !== '')
    .flatMap(key => fromFiles.map(secret => membershipProof(secret, 'relay', key, null)))
}
