import { BoundedMap, type Random } from '../platform/index.ts'

/** Confirmations that are remembered, whether open or answered. */
const CONFIRMATIONS_MAX = 1_000
const TOKEN_BYTES = 16

/**
 * Makes each confirmation take effect once, although a double click or a reload posts it again.
 * `T` is the result of a confirmation.
 */
export class Confirmations<T> {
  readonly #random: Random
  /** The result for each token; null until it is confirmed. */
  readonly #results = new BoundedMap<string, Promise<T> | null>(CONFIRMATIONS_MAX)

  constructor(random: Random) {
    this.#random = random
  }

  /** Returns the token for a new confirmation form. */
  issue(): string {
    const token = this.#random.bytes(TOKEN_BYTES).toString('hex')
    this.#results.set(token, null)
    return token
  }

  /**
   * Calls `confirm` for the first use of a token, and returns that result for all later ones.
   * Returns null for a token that is unknown, such as after a restart, or whose call has rejected.
   */
  use(
    token: string,
    confirm: () => Promise<T>
  ): { result: Promise<T>; isRepeated: boolean } | null {
    const known = this.#results.get(token)
    if (known === undefined) return null
    if (known !== null) return { result: known, isRepeated: true }
    const result = confirm()
    this.#results.set(token, result)
    result.catch(() => this.#results.delete(token))
    return { result, isRepeated: false }
  }
}
