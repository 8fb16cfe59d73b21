import { createHmac, timingSafeEqual } from 'node:crypto'
import type { Random } from '../../platform/index.ts'
import type { Hello, HelloReply } from '../wire/index.ts'

const NONCE_BYTES = 16

/** `raftSecret`, and whether members without it are admitted. */
export interface SecretOptions {
  readonly text: string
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
  readonly #key: string
  readonly #random: Random

  constructor({ text, isRequired }: SecretOptions, random: Random) {
    this.#key = text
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
    return isSame(hello.proof, this.proofOfOpener(hello, nonces))
  }

  isAcceptor({ proof }: HelloReply, nonces: Nonces): boolean {
    return isSame(proof, this.proofOfAcceptor(nonces))
  }

  #sign(side: string, { opener, acceptor }: Nonces, identity: readonly string[]): string {
    const text = JSON.stringify([side, opener, acceptor, ...identity])
    return createHmac('sha256', this.#key).update(text).digest('hex')
  }
}

function isSame(actual: string, expected: string): boolean {
  return (
    actual.length === expected.length && timingSafeEqual(Buffer.from(actual), Buffer.from(expected))
  )
}
