import { createHmac, timingSafeEqual } from 'node:crypto'
import { BoundedMap, type Clock } from '../platform/index.ts'

/** Largest difference between a notice's time and this gateway's clock, ms. */
const AGE_MAX_MS = 60_000
/** Maximum number of gateways whose last notice is remembered. */
const SENDERS_MAX = 10_000

/** Fields that are added to every notice. */
interface Sent {
  /** Client id of the sending gateway. */
  readonly from: string
  /** Send time, ms since 1970. It strictly increases for each gateway. */
  readonly sentMs: number
}

export interface GatewayNoticesOptions {
  /** Client id of this gateway. */
  readonly id: string
  /** Topic of the notices, which are valid nowhere else. */
  readonly topic: string
  /** Known to gateways only; empty without access control. */
  readonly secret: string
  /** Signs and verifies too, while the secret is being changed. */
  readonly previousSecret?: string | undefined
  readonly clock: Clock
  /** Stores a signed notice in the topic. */
  store(signed: string): void
}

/**
 * Signs the notices that gateways exchange through a topic that other clients may read and write.
 * Replays are rejected, because the notices of one gateway arrive in order with increasing
 * timestamps.
 */
export class GatewayNotices<Notice extends object> {
  readonly #options: GatewayNoticesOptions
  #lastMs = 0
  /** Time of each gateway's last notice, most recent last. */
  readonly #lastSeen = new BoundedMap<string, number>(SENDERS_MAX)

  constructor(options: GatewayNoticesOptions) {
    this.#options = options
  }

  /** Sends a notice to all gateways that read the topic. */
  send(notice: Notice): void {
    this.#options.store(this.sign(notice))
  }

  /** Returns the notice as it is stored. */
  sign(notice: Notice): string {
    const nowMs = Math.round(this.#options.clock.wallMs())
    // After the clock was corrected, others would reject timestamps that continue from the wrong
    // time.
    this.#lastMs = this.#lastMs - nowMs >= AGE_MAX_MS ? nowMs : Math.max(this.#lastMs + 1, nowMs)
    const text = JSON.stringify({ ...notice, from: this.#options.id, sentMs: this.#lastMs })
    const signatures = this.#signaturesOf(text).map(proof => proof.toString('hex'))
    return `${signatures.join(',')} ${text}`
  }

  /**
   * Returns the notice of another gateway, or null for this gateway's own. Throws an Error if it is
   * not from a gateway with the same account, is too old, or is a replay.
   */
  read(signed: string): (Notice & Sent) | null {
    const end = signed.indexOf(' ')
    const text = signed.slice(end + 1)
    const received = signed
      .slice(0, Math.max(end, 0))
      .split(',', 2)
      .map(hex => Buffer.from(hex, 'hex'))
    const isReceived = (proof: Buffer): boolean =>
      received.some(one => one.length === proof.length && timingSafeEqual(one, proof))
    if (!this.#signaturesOf(text).some(isReceived))
      throw new Error('a notice is not from a gateway with the same account')
    const notice = JSON.parse(text) as Notice & Sent
    const { from, sentMs } = notice
    if (from === this.#options.id) return null
    const ageMs = Math.round(this.#options.clock.wallMs()) - sentMs
    if (!(Math.abs(ageMs) <= AGE_MAX_MS))
      throw new Error(`a notice is ${ageMs} ms old: it is a copy, or the gateways' clocks differ`)
    const lastSeenMs = this.#lastSeen.get(from) ?? 0
    // A recorded time that is too far ahead to be accepted now came from a wrong clock.
    const isMisdated = lastSeenMs - (sentMs + ageMs) > AGE_MAX_MS
    if (sentMs <= lastSeenMs && !isMisdated) throw new Error('a notice was stored again')
    this.#lastSeen.set(from, sentMs)
    return notice
  }

  #signaturesOf(text: string): Buffer[] {
    const { secret, previousSecret, topic } = this.#options
    const secrets = previousSecret ? [previousSecret, secret] : [secret]
    return secrets.map(key => createHmac('sha256', key).update(`${topic}\n${text}`).digest())
  }
}
