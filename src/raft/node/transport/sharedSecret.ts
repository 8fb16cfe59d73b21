import { createHmac, timingSafeEqual } from 'node:crypto'
import type { Random } from '../../../platform/index.ts'
import type { Hello, HelloReply } from '../../wire/index.ts'

const NONCE_BYTES = 16
const SECRETS_MAX = 2

/** `raftSecret`, and whether members without it are admitted. */
export interface SecretOptions {
  readonly text: string
  /** `raftPreviousSecret`, which is valid too; empty if there is none. */
  readonly previous?: string
  /** `raftSecretRequired`; false while the secret is rolled out to a running group. */
  readonly isRequired: boolean
}

/** The random numbers of one connection: from the side that opened it, and from the other one. */
export interface Nonces {
  readonly opener: string
  readonly acceptor: string
}

/**
 * Proofs that a member knows the group's secret. Both sides choose a nonce for each connection and
 * return an HMAC over both nonces and their own identity, so that the secret is never sent and no
 * proof can be replayed.
 */
export class SharedSecret {
  readonly isRequired: boolean
  readonly #keys: readonly string[]
  readonly #random: Random

  constructor({ text, previous = '', isRequired }: SecretOptions, random: Random) {
    this.#keys = previous === '' ? [text] : [text, previous]
    this.isRequired = isRequired
    this.#random = random
  }

  nonce(): string {
    return this.#random.bytes(NONCE_BYTES).toString('hex')
  }

  /** Returns the proof of the side that opened the connection. */
  proofOfOpener({ nodeId, nodeUid, processId }: Hello, nonces: Nonces): string {
    return this.#sign('opener', nonces, [nodeId, nodeUid, processId])
  }

  proofOfAcceptor(nonces: Nonces): string {
    return this.#sign('acceptor', nonces, [])
  }

  isOpener(hello: Hello, nonces: Nonces): boolean {
    return matches(hello.proof, this.proofOfOpener(hello, nonces))
  }

  isAcceptor({ proof }: HelloReply, nonces: Nonces): boolean {
    return matches(proof, this.proofOfAcceptor(nonces))
  }

  /** Returns a proof for each secret, separated by spaces. */
  #sign(side: string, { opener, acceptor }: Nonces, identity: readonly string[]): string {
    const text = JSON.stringify([side, opener, acceptor, ...identity])
    return this.#keys.map(key => createHmac('sha256', key).update(text).digest('hex')).join(' ')
  }
}

/** Returns whether both sides have a secret in common. */
function matches(actual: string, expected: string): boolean {
  const presented = actual.split(' ', SECRETS_MAX).map(proof => Buffer.from(proof))
  return expected
    .split(' ')
    .some(proof =>
      presented.some(one => one.length === proof.length && timingSafeEqual(one, Buffer.from(proof)))
    )
}
