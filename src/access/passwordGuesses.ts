import { BoundedMap, backoffMs, type Clock, networkOf } from '../platform/index.ts'
import type { Origin } from '../protocol/index.ts'

/** Wrong passwords that cause no pause. */
const FREE_FAILURES = 5
/** The pause doubles with each further failure, in ms. Clients time out after 3 s. */
const PAUSE_MIN_MS = 50
const PAUSE_MAX_MS = 1_000
/** Time after which a waiting request is rejected without a check, ms. */
const WAIT_MAX_MS = 2_000
/** Time without a failure after which earlier ones no longer count, ms. */
const EXPIRY_MS = 600_000
/** Maximum number of records for existing accounts, and again for unknown names. */
const RECORDS_MAX = 20_000
/** Maximum number of authenticated connections to proxies that are remembered. */
const PROXIED_MAX = 100_000
const WAITING_MAX = 10_000
const NAME_CHARACTERS_MAX = 256

interface Waiting {
  readonly name: string
  readonly origin: Origin
  readonly sinceMs: number
  /** Checks the request, or with `false` rejects it without a check. */
  readonly resume: (isChecked: boolean) => void
}

interface Failures {
  count: number
  lastMs: number
  waiting: Waiting[]
}

/**
 * Slows down the guessing of passwords. After a failure, the next check of that account from that
 * network waits, even if its password is right: otherwise the delay itself would reveal the result.
 * Other networks, and connections that have proven the account, never wait, so nobody is locked
 * out.
 */
export class PasswordGuesses {
  readonly #clock: Clock
  /** Separate, so that invented names cannot evict the records of real ones. */
  readonly #accountFailures = new BoundedMap<string, Failures>(RECORDS_MAX)
  readonly #unknownNameFailures = new BoundedMap<string, Failures>(RECORDS_MAX)
  readonly #proven = new WeakMap<Origin, string>()
  /** The same by `connectionKey`. */
  readonly #provenAtProxies = new BoundedMap<string, string>(PROXIED_MAX)
  #waiting = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  succeeded(name: string, origin: Origin): void {
    if (this.#provenBy(origin) === name) return
    if (origin.connectionKey === undefined) this.#proven.set(origin, name)
    else if (origin.guessesFrom !== null) this.#provenAtProxies.set(origin.connectionKey, name)
  }

  failed(name: string, origin: Origin, exists: boolean): void {
    if (origin.guessesFrom === null) return
    if (origin.connectionKey === undefined) this.#proven.delete(origin)
    else this.#provenAtProxies.delete(origin.connectionKey)
    const nowMs = this.#clock.monotonicMs()
    const key = keyOf(name, origin)
    const failures = this.#find(key) ?? { count: 0, lastMs: nowMs, waiting: [] }
    failures.count = nowMs - failures.lastMs > EXPIRY_MS ? 1 : failures.count + 1
    failures.lastMs = nowMs
    const records = exists ? this.#accountFailures : this.#unknownNameFailures
    records.set(key, failures)
  }

  /** Takes back one failure, whose password has turned out to be valid. */
  retract(name: string, origin: Origin): void {
    const failures = this.#find(keyOf(name, origin))
    if (failures !== undefined) failures.count = Math.max(0, failures.count - 1)
    this.succeeded(name, origin)
  }

  /** Returns whether the password may be checked now. */
  allows(name: string, origin: Origin): boolean {
    if (this.#provenBy(origin) === name || origin.guessesFrom === null) return true
    const failures = this.#find(keyOf(name, origin))
    return failures === undefined || (failures.waiting.length === 0 && this.#leftMs(failures) <= 0)
  }

  /** Queues a check that `allows` has not allowed. */
  enqueue(name: string, origin: Origin, resume: Waiting['resume']): void {
    const failures = this.#find(keyOf(name, origin))!
    if (this.#waiting >= WAITING_MAX) {
      resume(false)
      return
    }
    this.#waiting++
    const length = failures.waiting.push({
      name,
      origin,
      sinceMs: this.#clock.monotonicMs(),
      resume
    })
    if (length === 1) this.#schedule(failures)
  }

  /** Returns the account that the connection has proven since its last failure. */
  #provenBy(origin: Origin): string | undefined {
    const key = origin.connectionKey
    return key === undefined ? this.#proven.get(origin) : this.#provenAtProxies.get(key)
  }

  #schedule(failures: Failures): void {
    this.#clock.after(Math.max(0, this.#leftMs(failures)), () => this.#resume(failures))
  }

  /** Checks waiting requests until one fails, which also rejects the others of its connection. */
  #resume(failures: Failures): void {
    const { count, waiting } = failures
    const nowMs = this.#clock.monotonicMs()
    let failed: Origin | null = null
    failures.waiting = []
    for (const each of waiting) {
      // A connection that has just proven its account keeps the order of its requests.
      const isChecked = failed === null || this.#provenBy(each.origin) === each.name
      if (!isChecked && each.origin !== failed && nowMs - each.sinceMs < WAIT_MAX_MS) {
        failures.waiting.push(each)
        continue
      }
      this.#waiting--
      each.resume(isChecked)
      if (failures.count !== count) failed ??= each.origin
    }
    if (failures.waiting.length > 0) this.#schedule(failures)
  }

  #leftMs({ count, lastMs }: Failures): number {
    if (count <= FREE_FAILURES) return 0
    const pauseMs = backoffMs(count - FREE_FAILURES - 1, PAUSE_MIN_MS, PAUSE_MAX_MS)
    return lastMs + pauseMs - this.#clock.monotonicMs()
  }

  #find(key: string): Failures | undefined {
    return this.#accountFailures.get(key) ?? this.#unknownNameFailures.get(key)
  }
}

function keyOf(name: string, { guessesFrom, remoteHost }: Origin): string {
  return `${networkOf(guessesFrom ?? remoteHost)} ${name.slice(0, NAME_CHARACTERS_MAX)}`
}
