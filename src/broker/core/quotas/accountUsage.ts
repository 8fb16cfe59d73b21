import { type Clock, type Logger, type LogThrottle, Rate } from '../../../platform/index.ts'
import {
  type QuotaKind,
  type QuotaLimits,
  type QuotaValues,
  ResponseCode
} from '../../../protocol/index.ts'
import { Backpressure, REJECTION_DELAY_MS } from './backpressure.ts'

/** Longest delay with which a client is slowed down, in ms. Beyond it, requests are rejected. */
export const DELAY_MS_MAX = 1_000
/** Maximum number of an account's reads that are delayed at a time. */
const DEFERRED_MAX = 2_048

/** Commands of an account's consumers that do not count as stored: a rate, and a burst in ms. */
const FREE_BYTES_PER_SECOND = 4_096
const FREE_BURST_MS = 60_000

/** A quota, or the share of the disk that applies without one. */
export type RejectedBy = QuotaKind | 'disk'

export interface QuotaRejection {
  readonly code: number
  readonly remark: string
}

export interface UsageHost {
  readonly clock: Clock
  readonly logger: Logger
  readonly warnings: LogThrottle
}

/** The usage and limits of one account on this member. Get it from `Quotas.of`. */
export class AccountUsage {
  readonly name: string
  limits: QuotaValues
  /** Whether it is a super user, to which only quotas of its own apply. */
  isSuper: boolean = false
  /** The revision of `Quotas` for which `limits` is valid. */
  revision = -1
  readonly sentBytes = new Rate()
  readonly sentMessages = new Rate()
  readonly readBytes = new Rate()
  readonly backpressure: Backpressure
  /** Rejected requests since the start. */
  readonly rejections = new Map<RejectedBy, number>()
  /** Delayed requests since the start. */
  delays = 0
  /** The last topic that it sent to, whose ownership need not be checked again. */
  lastTopic: object | null = null
  readonly #host: UsageHost
  /** Without a limit, a send does not read the clock. */
  #limitsSends: boolean = false
  /** Whether its last send exceeded a rate limit. */
  #isSlowed: boolean = false
  #deferred = 0
  readonly #freeBytes = new Rate()

  constructor(name: string, limits: QuotaValues, host: UsageHost) {
    this.name = name
    this.limits = limits
    this.#host = host
    this.backpressure = new Backpressure(name, host.clock)
    this.#freeBytes.limit(FREE_BYTES_PER_SECOND)
  }

  limit(limits: QuotaValues): void {
    const { sendBytesPerSecond, sendMessagesPerSecond } = limits
    this.limits = limits
    this.sentBytes.limit(sendBytesPerSecond)
    this.sentMessages.limit(sendMessagesPerSecond)
    this.readBytes.limit(limits.readBytesPerSecond)
    this.#limitsSends = Number.isFinite(Math.min(sendBytesPerSecond, sendMessagesPerSecond))
  }

  /** Its limits, without those that are unlimited. */
  get finiteLimits(): QuotaLimits {
    return Object.fromEntries(Object.entries(this.limits).filter(([, max]) => Number.isFinite(max)))
  }

  /** Returns why it may not send now; null if its rates allow it. */
  sendRejection(): QuotaRejection | null {
    if (!this.#isSlowed) return null
    const nowMs = this.#host.clock.monotonicMs()
    if (this.sentBytes.debtMs(nowMs) > DELAY_MS_MAX) return this.reject('sendBytesPerSecond')
    if (this.sentMessages.debtMs(nowMs) > DELAY_MS_MAX) return this.reject('sendMessagesPerSecond')
    this.#isSlowed = false
    return null
  }

  /** Counts accepted messages. Returns how long their response must be delayed, ms. */
  sent(messages: number, bytes: number): number {
    const nowMs = this.#limitsSends ? this.#host.clock.monotonicMs() : 0
    this.sentBytes.use(bytes, nowMs)
    this.sentMessages.use(messages, nowMs)
    const debtMs = Math.max(this.sentBytes.debtMs(nowMs), this.sentMessages.debtMs(nowMs))
    if (debtMs === 0) return 0
    this.#isSlowed = true
    this.delays += 1
    return Math.min(debtMs, DELAY_MS_MAX)
  }

  /** Returns whether a command is within the free allowance, and counts it there if so. */
  writesFreely(bytes: number): boolean {
    const nowMs = this.#host.clock.monotonicMs()
    const debtMs = this.#freeBytes.debtMs(nowMs) + (bytes * 1_000) / FREE_BYTES_PER_SECOND
    if (debtMs <= FREE_BURST_MS) this.#freeBytes.use(bytes, nowMs)
    return debtMs <= FREE_BURST_MS
  }

  /** Counts bytes that it has read. */
  read(bytes: number): void {
    this.readBytes.use(bytes, this.#host.clock.monotonicMs())
  }

  /** Returns the time until it may read again without delay, ms. */
  get readDebtMs(): number {
    if (this.limits.readBytesPerSecond === Number.POSITIVE_INFINITY) return 0
    return this.readBytes.debtMs(this.#host.clock.monotonicMs())
  }

  /**
   * Delays a read while `readDebtMs` is above 0. Then calls `proceed` with null, or with the
   * rejection if the account is too far beyond its rate.
   */
  slowRead(proceed: (rejection: QuotaRejection | null) => void): void {
    const debtMs = this.readDebtMs
    const decide = (): void =>
      proceed(this.readDebtMs > DELAY_MS_MAX ? this.reject('readBytesPerSecond') : null)
    this.delays += 1
    if (!this.#defer(debtMs > DELAY_MS_MAX ? REJECTION_DELAY_MS : debtMs, decide))
      proceed(this.reject('readBytesPerSecond'))
  }

  /** Calls back after a delay. Returns false instead if too many callbacks are waiting. */
  #defer(delayMs: number, callback: () => void): boolean {
    if (this.#deferred >= DEFERRED_MAX) return false
    this.#deferred += 1
    this.#host.clock.after(delayMs, () => {
      this.#deferred -= 1
      callback()
    })
    return true
  }

  /** Counts and logs a rejection, and returns it. `text` replaces the usual explanation. */
  reject(quota: RejectedBy, text?: string): QuotaRejection {
    const { logger, warnings } = this.#host
    const { name: account } = this
    this.rejections.set(quota, (this.rejections.get(quota) ?? 0) + 1)
    const reason = text ?? `has reached its quota ${quota}=${this.limits[quota as QuotaKind]}`
    if (warnings.isDue(`${account} ${quota}`))
      logger.warn('LMQ3560: Requests of an account are rejected: it has reached a quota', {
        account,
        quota,
        reason
      })
    return { code: ResponseCode.FLOW_CONTROL, remark: `the account ${account} ${reason}` }
  }
}
