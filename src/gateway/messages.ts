import type { PoppedMessage } from '../client/parts.ts'
import type { Timer } from '../platform/index.ts'
import { type GatewayPops, INVISIBLE_MS } from './pops.ts'

/** Interval at which messages are renewed, see `GatewayPops.renew`, ms. */
const RENEW_MS = 20_000
/** Most messages with a longer invisible time that are renewed at once. */
const LONG_RENEWALS_MAX = 10_000

interface Held {
  readonly message: PoppedMessage
  readonly invisibleMs: number
  /** Time since the pop or the last renewal at most, ms. */
  ageMs: number
}

/** Messages that a gateway has popped for a consumer group, and that its clients may keep for long. */
export class GatewayMessages {
  readonly #pops: GatewayPops
  readonly #group: string
  /** Messages whose fate is open, by their handle. */
  readonly #held = new Map<string, Held>()
  readonly #renewing: Timer
  #isClosed: boolean = false

  constructor(pops: GatewayPops, group: string) {
    this.#pops = pops
    this.#group = group
    this.#renewing = pops.clock.every(RENEW_MS, () => this.#renew())
  }

  /** Renews the messages whose invisible time is over by a third. */
  #renew(): void {
    let long = 0
    for (const held of this.#held.values()) {
      const { message, invisibleMs } = held
      held.ageMs += RENEW_MS
      if (3 * held.ageMs < invisibleMs) continue
      if (invisibleMs > INVISIBLE_MS && ++long > LONG_RENEWALS_MAX) continue
      held.ageMs = 0
      this.#pops.renew(this.#group, message, invisibleMs)
    }
  }

  /** Number of messages whose fate is open. */
  get size(): number {
    return this.#held.size
  }

  /** Keeps a popped message from all others until its fate is told. `invisibleMs`: of its pop. */
  take(message: PoppedMessage, invisibleMs = INVISIBLE_MS): void {
    if (this.#held.size === 0) this.#pops.holds(this)
    this.#held.set(message.handle, { message, invisibleMs, ageMs: 0 })
  }

  /** Leaves the message to another gateway, which has taken it. */
  release({ handle }: PoppedMessage): void {
    this.#held.delete(handle)
    if (this.#held.size === 0) this.#pops.holdsNone(this)
    this.#stopIfDone()
  }

  accept(message: PoppedMessage): void {
    this.release(message)
    this.#pops.acknowledge(this.#group, message)
  }

  /** Lets the group have the message again after `againMs`, with so many more failed deliveries. */
  giveBack(message: PoppedMessage, againMs: number, failures = 1): void {
    this.release(message)
    this.#pops.giveBack(this.#group, message, againMs, failures)
  }

  /** Makes the message a dead letter. */
  bury(message: PoppedMessage): void {
    this.release(message)
    this.#pops.bury(this.#group, message)
  }

  /** Ends when the fate of the last message is told: clients may still have some. */
  close(): void {
    this.#isClosed = true
    this.#stopIfDone()
  }

  #stopIfDone(): void {
    if (this.#isClosed && this.#held.size === 0) this.#renewing.cancel()
  }
}
