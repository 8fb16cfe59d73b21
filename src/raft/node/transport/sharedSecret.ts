import { createHmac, timingSafeEqual } from 'node:crypto'
import type { Random } from '../../../platform/index.ts'
import type { PeerGuard, RaftOptions } from '../../types.ts'
import type { Hello, HelloReply } from '../../wire/index.ts'

const NONCE_BYTES = 16
/** Further keys are neither proved nor checked. The proofs must fit into one string of a Hello. */
const SECRETS_MAX = 48

/** The random numbers of one connection: from the side that opened it, and from the other one. */
export interface Nonces {
  readonly opener: string
  readonly acceptor: string
}

/**
 * Proofs that a member knows a secret of the group: `raftSecret`, or a key of the guard. Both sides
 * choose a nonce for each connection and return an HMAC over both nonces and their own identity, so
 * that no secret is sent and no proof can be replayed. `address` is the peer's IP address.
 */
export class SharedSecret {
  /** Whether members without `raftSecret` are rejected. */
  readonly isRequired: boolean
  /** `raftSecret` and `raftPreviousSecret`, as far as they are set. */
  readonly #configured: readonly string[]
  readonly #guard: PeerGuard | undefined
  readonly #random: Random

  constructor({ secret, guard }: Pick<RaftOptions, 'secret' | 'guard'>, random: Random) {
    this.#configured = [secret?.text, secret?.previous].flatMap(text => text || [])
    this.isRequired = secret?.isRequired ?? false
    this.#guard = guard
    this.#random = random
  }

  /** Returns '' if this node has no secret to prove to any peer. */
  nonce(): string {
    if (this.#keysFor(null).length === 0) return ''
    return this.#random.bytes(NONCE_BYTES).toString('hex')
  }

  /**
   * Returns the proof in a challenge, which anybody can ask for. The guard's keys are left out:
   * they may derive from passwords, and a proof lets its receiver test guesses offline.
   */
  proofOfChallenge(nonces: Nonces): string {
    return sign(this.#configured, 'acceptor', nonces, [])
  }

  /** Returns whether a challenge shows that the peer has another `raftSecret`, or lacks it. */
  isOtherGroup({ proof }: HelloReply, nonces: Nonces): boolean {
    if (this.#configured.length === 0 || (proof === '' && !this.isRequired)) return false
    return !matches(proof, this.proofOfChallenge(nonces))
  }

  /** Returns the proof of the side that opened the connection. */
  proofOfOpener({ nodeId, nodeUid, processId }: Hello, nonces: Nonces, address: string): string {
    return sign(this.#keysFor(address), 'opener', nonces, [nodeId, nodeUid, processId])
  }

  /** Returns the proof for an opener that has proved itself. */
  proofOfAcceptor(nonces: Nonces, address: string): string {
    return sign(this.#keysFor(address), 'acceptor', nonces, [])
  }

  isOpener(hello: Hello, nonces: Nonces, address: string): boolean {
    return matches(hello.proof, this.proofOfOpener(hello, nonces, address))
  }

  isAcceptor({ proof }: HelloReply, nonces: Nonces, address: string): boolean {
    return matches(proof, this.proofOfAcceptor(nonces, address))
  }

  /** Returns the guard's reason to reject a peer; null if it has none. */
  rejection({ nodeId, nodeUid }: Hello, address: string, isProven: boolean): string | null {
    return this.#guard?.rejection({ id: nodeId, uid: nodeUid, address, isProven }) ?? null
  }

  #keysFor(address: string | null): readonly string[] {
    if (this.isRequired || this.#guard === undefined) return this.#configured
    return [...this.#configured, ...this.#guard.keys(address)].slice(0, SECRETS_MAX)
  }
}

/** Returns a proof for each key, separated by spaces. */
function sign(
  keys: readonly string[],
  side: string,
  { opener, acceptor }: Nonces,
  identity: readonly string[]
): string {
  const text = JSON.stringify([side, opener, acceptor, ...identity])
  return keys.map(key => createHmac('sha256', key).update(text).digest('hex')).join(' ')
}

/** Returns whether both sides have a secret in common. */
function matches(actual: string, expected: string): boolean {
  // Two empty proofs are equal, and prove nothing.
  if (expected === '') return false
  const presented = actual.split(' ', SECRETS_MAX).map(proof => Buffer.from(proof))
  return expected
    .split(' ')
    .some(proof =>
      presented.some(one => one.length === proof.length && timingSafeEqual(one, Buffer.from(proof)))
    )
}
