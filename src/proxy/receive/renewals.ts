import { type Clock, type Logger, reasonOf, type Timer } from '../../platform/index.ts'
import { CallRefusal } from '../status.ts'
import { Code } from '../wire/index.ts'
import type { Owner } from './deliveries.ts'
import { RENEWED_INVISIBLE_MS } from './polling.ts'

const MINUTE_MS = 60_000
/**
 * Length of the first renewal, the second and so on; the last one repeats (`RenewStrategyPolicy`).
 */
const LENGTHS_MS = [1, 3, 5, 10, 30, 60].map(minutes => minutes * MINUTE_MS)
const SCAN_MS = 5_000
/** Remaining time at which a message is renewed, ms. */
const LEFT_MS = 10_000
/** Time after which a message is no longer renewed, so that another consumer gets it, ms. */
const WORK_MS_MAX = 3 * 60 * MINUTE_MS
/** Silence after which a client with its stream at another proxy counts as gone, ms. */
const SILENCE_MS = 120_000
/** Time after which released messages are delivered again, ms. */
export const RELEASED_MS = 1_000
/**
 * Most messages that one client, and all together, may hold. A client above the limit receives
 * nothing until it has acknowledged some.
 */
const HELD_BY_ONE_MAX = 10_000
const HELD_MAX = 200_000
const RENEWALS_AT_ONCE = 64

/** Hides a message for `invisibleMs` from now. Resolves to its new receipt. */
export type Hide = (owner: Owner, receipt: string, invisibleMs: number) => Promise<string>

interface Held {
  readonly owner: Owner
  /** The current receipt. */
  receipt: string
  readonly sinceMs: number
  endMs: number
  renewals: number
  renewing: Promise<void> | null
  /** Whether an acknowledgement is pending. */
  settling: boolean
}

interface Holder {
  seenMs: number
  /** Messages by the receipt that the client has. */
  readonly held: Map<string, Held>
}

export interface RenewalsOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly hide: Hide
  /** As `hide`. Rejects with INVALID_RECEIPT_HANDLE if the message is no longer in flight. */
  readonly renew: Hide
  /**
   * Whether the client lives; null if its stream is at another proxy, so that only its calls can
   * tell.
   */
  readonly isAlive: (clientId: string) => boolean | null
}

/**
 * Keeps messages hidden while push consumers work on them. Clients keep the receipt that they got.
 * Brokers of LedgerMQ accept it after renewals too, from any proxy; for those of RocketMQ it is
 * mapped to the current one here. Times are monotonic ms.
 */
export class Renewals {
  readonly #options: RenewalsOptions
  readonly #holders = new Map<string, Holder>()
  readonly #timer: Timer
  #count = 0
  #isScanning = false
  #isClosed = false

  constructor(options: RenewalsOptions) {
    this.#options = options
    this.#timer = options.clock.every(SCAN_MS, () => void this.#scan())
  }

  /** Number of held messages. */
  get count(): number {
    return this.#count
  }

  isFull(clientId: string): boolean {
    const held = this.#holders.get(clientId)?.held.size ?? 0
    return held >= HELD_BY_ONE_MAX || this.#count >= HELD_MAX
  }

  /** Adds a message that was just delivered for `RENEWED_INVISIBLE_MS`. */
  add(clientId: string, owner: Owner, receipt: string): void {
    const nowMs = this.#options.clock.monotonicMs()
    const holder = this.#holders.get(clientId) ?? { seenMs: nowMs, held: new Map() }
    holder.seenMs = nowMs
    this.#holders.set(clientId, holder)
    if (!holder.held.has(receipt)) this.#count++
    holder.held.set(receipt, {
      owner,
      receipt,
      sinceMs: nowMs,
      endMs: nowMs + RENEWED_INVISIBLE_MS,
      renewals: 0,
      renewing: null,
      settling: false
    })
  }

  /**
   * Returns the current receipt and pauses its renewal until `settled`. Returns the given one if it
   * is unknown.
   */
  async settle(clientId: string, receipt: string): Promise<string> {
    const holder = this.#holders.get(clientId)
    const held = holder?.held.get(receipt)
    if (holder === undefined || held === undefined) return receipt
    holder.seenMs = this.#options.clock.monotonicMs()
    held.settling = true
    await held.renewing
    return held.receipt
  }

  /** Ends `settle`: `isDone` unless the client has to try again. */
  settled(clientId: string, receipt: string, isDone: boolean): void {
    const held = this.#holders.get(clientId)?.held.get(receipt)
    if (held === undefined) return
    held.settling = false
    if (isDone) this.#drop(clientId, receipt)
  }

  /**
   * Releases messages that a client did not get, by default all that it holds, because it is gone.
   * Skips those with a pending acknowledgement. Resolves when the brokers know.
   */
  async forget(clientId: string, receipts?: readonly string[]): Promise<void> {
    const all = this.#holders.get(clientId)?.held
    if (this.#isClosed || all === undefined) return
    const held: Held[] = []
    for (const receipt of receipts ?? [...all.keys()]) {
      const each = all.get(receipt)
      if (each === undefined || each.settling) continue
      this.#drop(clientId, receipt)
      held.push(each)
    }
    await inParallel(held, each => this.#release(each))
  }

  /**
   * Stops renewing and releases nothing: clients continue at another proxy with the receipts that
   * they have.
   */
  close(): void {
    this.#timer.cancel()
    this.#isClosed = true
  }

  async #scan(): Promise<void> {
    if (this.#isScanning) return
    this.#isScanning = true
    const nowMs = this.#options.clock.monotonicMs()
    const due: (() => Promise<void>)[] = []
    for (const [clientId, { seenMs, held }] of this.#holders) {
      const isAlive = this.#options.isAlive(clientId) ?? nowMs - seenMs <= SILENCE_MS
      for (const [receipt, each] of held) {
        if (each.settling) continue
        // Its time is over, so it was delivered again.
        if (nowMs >= each.endMs) this.#drop(clientId, receipt)
        else if (!isAlive || nowMs - each.sinceMs >= WORK_MS_MAX) {
          this.#drop(clientId, receipt)
          due.push(() => this.#release(each))
        } else if (each.endMs - nowMs <= LEFT_MS) due.push(() => this.#renew(each))
      }
    }
    await inParallel(due, run => run())
    this.#isScanning = false
  }

  /** Renews a message. After a failure the next scan tries again, until its time is over. */
  #renew(held: Held): Promise<void> {
    if (held.settling) return Promise.resolve()
    const { clock, renew } = this.#options
    const lengthMs = LENGTHS_MS[Math.min(held.renewals, LENGTHS_MS.length - 1)]!
    const startMs = clock.monotonicMs()
    held.renewing = renew(held.owner, held.receipt, lengthMs).then(
      receipt => {
        held.receipt = receipt
        held.endMs = startMs + lengthMs
        held.renewals++
        held.renewing = null
      },
      (error: unknown) => {
        held.renewing = null
        // Another proxy acknowledged it. The next scan drops it.
        if (error instanceof CallRefusal && error.code === Code.INVALID_RECEIPT_HANDLE)
          held.endMs = 0
        else this.#failed('Renewing the invisible time of a message failed', held, error)
      }
    )
    return held.renewing
  }

  async #release(held: Held): Promise<void> {
    await held.renewing
    await this.#options
      .hide(held.owner, held.receipt, RELEASED_MS)
      .catch(error =>
        this.#failed(
          'Releasing a message failed, it reappears when its invisible time is over',
          held,
          error
        )
      )
  }

  #failed(text: string, { owner }: Held, error: unknown): void {
    this.#options.logger.warn(text, { ...owner, reason: reasonOf(error) })
  }

  #drop(clientId: string, receipt: string): void {
    const holder = this.#holders.get(clientId)
    if (holder?.held.delete(receipt) !== true) return
    this.#count--
    if (holder.held.size === 0) this.#holders.delete(clientId)
  }
}

/**
 * Runs the calls with limited concurrency, so that a client's end does not fill the connections.
 */
async function inParallel<T>(items: readonly T[], run: (item: T) => Promise<void>): Promise<void> {
  let next = 0
  const work = async (): Promise<void> => {
    while (next < items.length) await run(items[next++]!)
  }
  await Promise.all(Array.from({ length: Math.min(items.length, RENEWALS_AT_ONCE) }, work))
}
