import { Rate } from '../platform/index.ts'
import { type RateSources, SendThrottle } from './sendThrottle.ts'

/** Maximum interval between checks of a read limit, ms. */
const RECHECK_MS = 1_000
/** A producer may have this much of its account's rate in flight, in seconds. */
const WINDOW_SECONDS = 0.5

/** A client's connection to a gateway or proxy. */
export interface ClientConnection {
  destroy(): void
  /** Called when its account may read again. */
  onReadable?(): void
}

/**
 * The quotas of one account at a gateway. Brokers count its sends, and notify the gateway when to
 * throttle it. The gateway counts its reads, because it reads for all its clients at once.
 */
export class ClientQuota {
  readonly account: string
  readonly connections = new Set<ClientConnection>()
  /** Whether the account has read more than its rate allows, and must receive no messages now. */
  isReadBlocked: boolean = false
  readonly sends: SendThrottle
  readonly #sources: RateSources
  readonly #reads = new Rate()

  constructor(account: string, sources: RateSources) {
    this.sends = new SendThrottle(sources)
    this.account = account
    this.#sources = sources
  }

  /**
   * Returns how many messages of this size a producer may have in flight without a long wait; at
   * least 1. `messageBytes` is infinite if it is unknown.
   */
  sendWindow(max: number, messageBytes: number): number {
    const { sendMessagesPerSecond = Number.POSITIVE_INFINITY, sendBytesPerSecond } =
      this.#sources.limits()
    const byBytes =
      sendBytesPerSecond === undefined
        ? Number.POSITIVE_INFINITY
        : sendBytesPerSecond / messageBytes
    const messages = Math.floor(Math.min(sendMessagesPerSecond, byBytes) * WINDOW_SECONDS)
    return Math.max(1, Math.min(max, messages))
  }

  /** Counts bytes of messages that a client receives. */
  read(bytes: number): void {
    if (this.#sources.limits().readBytesPerSecond === undefined) return
    const debtMs = this.#charge(bytes)
    if (debtMs > 0 && !this.isReadBlocked) this.#block(debtMs)
  }

  #charge(bytes: number): number {
    const nowMs = this.#sources.clock.monotonicMs()
    this.#reads.limit(this.#sources.limits().readBytesPerSecond ?? Number.POSITIVE_INFINITY)
    this.#reads.use(bytes, nowMs)
    return this.#reads.debtMs(nowMs)
  }

  #block(debtMs: number): void {
    this.isReadBlocked = true
    this.#sources.clock.after(Math.min(debtMs, RECHECK_MS), () => this.#unblock())
  }

  #unblock(): void {
    const debtMs = this.#charge(0)
    if (debtMs > 0 && this.connections.size > 0) {
      this.#block(debtMs)
      return
    }
    this.isReadBlocked = false
    for (const connection of [...this.connections]) {
      if (this.isReadBlocked) return
      // Round robin: the next round begins with the connections that were not served.
      if (this.connections.delete(connection)) this.connections.add(connection)
      connection.onReadable?.()
    }
  }
}
