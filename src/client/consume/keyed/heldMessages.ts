import { settlesWithin } from '../../../platform/index.ts'
import { type Lease, PopLeases } from '../../pop/popLeases.ts'
import { Sleeper } from '../../sleeper.ts'
import type { ConsumerGroup } from '../group.ts'

/**
 * Invisible time of popped messages, ms. After it, those of a dead consumer go to other members.
 */
export const INVISIBLE_MS = 30_000
/** Interval at which leases are renewed, ms. */
const RENEWAL_MS = 5_000
/** How long an acknowledgement or a release waits for a new leader, ms. */
export const ACK_WITHIN_MS = 60_000
/** Time that `close` waits for the brokers after the listeners, ms: longer than an election. */
const CLOSE_WITHIN_MS = 3_000

/** Returns the next invisible time of a lease that is due for renewal, ms; otherwise null. */
export function renewalMs({ untilMs }: Lease, nowMs: number): number | null {
  return untilMs - nowMs <= INVISIBLE_MS - RENEWAL_MS ? INVISIBLE_MS : null
}

/**
 * Base class of the services that process popped messages. An `Item` occupies one of the consumer's
 * `concurrency` handlers from its pop until it is acknowledged or released.
 */
export abstract class HeldMessages<Item> {
  readonly leases: PopLeases
  protected readonly group: ConsumerGroup
  protected readonly items = new Set<Item>()
  /** Capacity that is set aside for pops under way. */
  protected reserved = 0
  protected isStopped: boolean = false
  protected isPaused: boolean = false
  readonly #onCapacity: (() => void)[] = []
  /** Callbacks that wait for the end of the tick, or for the last handler. */
  #onGathered: (() => void)[] = []
  #onIdle = (): void => {}

  /** With `renewsExpired`, work continues during an outage until a broker ends its lease. */
  constructor(group: ConsumerGroup, renewsExpired: boolean) {
    this.group = group
    this.leases = new PopLeases(group.instance, {
      checkMs: RENEWAL_MS,
      // The next message waits for the acknowledgement, or shares its log entry.
      ackDelayMs: 0,
      ackRetryMs: ACK_WITHIN_MS,
      renewsExpired,
      ...(renewsExpired ? { clientId: group.instance.clientId } : {})
    })
  }

  /** Number of further items that can be handled now. */
  get free(): number {
    if (this.isStopped || this.isPaused) return 0
    return Math.max(0, this.group.options.concurrency - this.occupied - this.reserved)
  }

  /** Number of handlers that are busy when the response to the next pop arrives. */
  protected get occupied(): number {
    return this.items.size
  }

  /** Resolves to `free` once that is positive; to 0 after `close`. */
  async capacity(): Promise<number> {
    for (let wasFull = false; !this.isStopped; wasFull = true) {
      // Handlers that end in this tick free capacity for the same pop, and their acknowledgements
      // share its socket write and its log entry.
      if (wasFull && this.occupied === 0) void this.leases.flush()
      else await this.#gathered()
      if (this.isStopped) break
      if (this.free > 0) return this.free
      await new Promise<void>(resolve => this.#onCapacity.push(resolve))
    }
    return 0
  }

  /**
   * Resolves at the end of the tick, or as soon as no handler is left. The pop then leaves with the
   * sends and steps of this tick, and can share their entry too.
   */
  #gathered(): Promise<void> {
    return new Promise(resolve => {
      if (this.#onGathered.push(resolve) === 1)
        this.group.instance.platform.clock.atTickEnd(() => this.#endGathering())
    })
  }

  #endGathering(): void {
    if (this.#onGathered.length === 0) return
    void this.leases.flush()
    for (const resolve of this.#onGathered.splice(0)) resolve()
  }

  pause(): void {
    this.isPaused = true
  }

  resume(): void {
    this.isPaused = false
    this.wake()
  }

  /** Resolves when the brokers have responded to the acknowledgements so far. */
  flush(): Promise<void> {
    return this.leases.flush()
  }

  /**
   * Waits up to `closeTimeoutMs` for listeners, then releases the remaining messages. `popsEnded`
   * resolves when no pop can return more.
   */
  async close(popsEnded: Promise<unknown>): Promise<void> {
    const { instance, options } = this.group
    const { clock } = instance.platform
    this.isStopped = true
    this.wake()
    const sleeper = new Sleeper(clock)
    this.#onIdle = () => sleeper.stop()
    if (this.items.size > 0) await sleeper.sleep(options.closeTimeoutMs)
    this.leases.close()
    for (const item of this.items) this.abandon(item)
    const settled = popsEnded.then(() => this.leases.flush())
    await settlesWithin(clock, CLOSE_WITHIN_MS, settled)
  }

  /** Releases the messages of an unfinished item, and aborts its listener call. */
  protected abstract abandon(item: Item): void

  protected remove(item: Item): void {
    this.items.delete(item)
    if (this.items.size === 0) this.#onIdle()
    this.wake()
  }

  protected wake(): void {
    if (this.occupied === 0) this.#endGathering()
    if (this.#onCapacity.length === 0) return
    for (const wake of this.#onCapacity.splice(0)) wake()
  }
}
