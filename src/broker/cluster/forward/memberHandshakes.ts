import type { Timer } from '../../../platform/index.ts'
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

type Needs = Pick<
  ClusterContext,
  'address' | 'internalAddress' | 'config' | 'gate' | 'platform' | 'secrets' | 'server'
>

const NONCE_BYTES = 16
const RELAY_CHECK_MS = 1_000

/** Authenticates the connections of other members with a challenge-response handshake. */
export class MemberHandshakes {
  readonly #broker: Needs
  /** Outstanding nonces. Each is valid for one proof. */
  readonly #nonces = new WeakMap<Connection, string>()
  /** The key that each member's connection has proven. */
  readonly #members = new WeakMap<Connection, string>()
  /** Each relayed connection has a test of whether its proofs hold, given the accepted keys. */
  readonly #relays = new Map<Connection, (accepted: string[]) => boolean>()
  #timer: Timer | null = null

  constructor(broker: Needs) {
    this.#broker = broker
    broker.server.onClose(connection => {
      if (this.#relays.delete(connection) && this.#relays.size === 0) this.#timer?.cancel()
    })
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
    const { address, config } = this.#broker
    const advertised = `${address} ${config.settings.leaderAddress ?? ''}`.trim()
    return responseTo(RequestCode.CHALLENGE, { __LMQ_NUMBER: nonce, __LMQ_ADVERTISED: advertised })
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
    const { address, internalAddress, secrets } = this.#broker
    const proven = (keys: string[], text: string): string =>
      keys.find(each =>
        [address, internalAddress].some(own =>
          isSameSecret(text, membershipProof(each, own, nonce, client))
        )
      ) ?? ''
    const key = proven(acceptedKeysOf(secrets), proof)
    if (client === null) {
      if (key === '') return null
      this.#members.set(connection, key)
      return 'member'
    }
    // A retired key is deleted when its broker is back, while requests may still be relayed.
    const known = knownKeysOf(secrets)
    const relayKey = proven(relayKeysOf(this.#broker, known), relayProof)
    if (key === '' && relayKey === '') return null
    this.#watch(
      connection,
      accepted => accepted.includes(key) || relayKeysOf(this.#broker, known).includes(relayKey)
    )
    return client
  }

  /** Closes a relay when its keys are revoked, because policies trust its claimed address. */
  #watch(connection: Connection, isProven: (accepted: string[]) => boolean): void {
    const { platform, secrets } = this.#broker
    if (connection.closed) return
    if (this.#relays.size === 0)
      this.#timer = platform.clock.every(RELAY_CHECK_MS, () => {
        const accepted = acceptedKeysOf(secrets)
        for (const [relay, holds] of this.#relays)
          if (!holds(accepted)) relay.close('its key was revoked')
      })
    this.#relays.set(connection, isProven)
  }
}

/**
 * Returns the keys with which a supervisor may relay clients, the current one first. It learns of
 * no renewal while its broker is away, so retired keys count. Those may have leaked with the log,
 * so each is combined with a secret from the members' files. With access control and no such
 * secret, there are none.
 */
export function relayKeysOf(
  { secrets, config, gate }: Needs,
  memberKeys: readonly string[] = knownKeysOf(secrets)
): string[] {
  const { raftSecret, raftPreviousSecret } = config.values
  const fromFiles = [...secrets.fileKeys, raftSecret, raftPreviousSecret].filter(
    secret => secret !== '' || !gate.isOn
  )
  return memberKeys
    .filter(key => key !== '')
    .flatMap(key => fromFiles.map(secret => membershipProof(secret, 'relay', key, null)))
}
