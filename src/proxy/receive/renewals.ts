import type { Lease, LeaseHolder, PopLeases } from '../../client/parts.ts'
import { addToCount, type Logger, type MemoryShare, reasonOf } from '../../platform/index.ts'
import { decodePopHandle, POP_ORDER_REVIVE_QUEUE } from '../../protocol/index.ts'
import type { ProxySettings } from '../settings.ts'
import type { Owner } from './deliveries.ts'
import { pushedAttemptOf, type Receipt, readReceipt, receiptText } from './receipts.ts'

const MINUTE_MS = 60_000
/**
 * Length of the first renewal, the second and so on; the last one repeats (`RenewStrategyPolicy`).
 */
const LENGTHS_MS = [1, 3, 5, 10, 30, 60].map(minutes => minutes * MINUTE_MS)
/** Remaining time at which a message is renewed, ms. */
const RENEW_AHEAD_MS = 10_000
/** Time after which released messages are delivered again, ms. */
export const RELEASED_MS = 1_000
/**
 * Maximum number of messages held by one client, and in total. A client above the limit receives
 * nothing until it has acknowledged some. An account may hold no more than remains free.
 */
const HELD_PER_CLIENT_MAX = 10_000
const HELD_MAX = 200_000
/** Estimated memory of a held message: its receipt in three forms, and its lease. */
const HELD_BYTES = 768
/** Maximum concurrent renewals, and releases, so that they do not saturate the connections. */
const REQUESTS_MAX = 64

export const LEASE_OPTIONS = {
  checkMs: 5_000,
  renewalsMax: REQUESTS_MAX,
  renewalRetryMs: RENEW_AHEAD_MS,
  // A lease that expires during an outage of its broker group still holds at the next leader.
  renewsExpired: true,
  // Clients acknowledge each message with a call of its own, and wait for the response.
  ackDelayMs: 0,
  ackLingerMs: 10,
  // Each call retries until its own deadline.
  ackRetryMs: 0
} as const

/** The response that delivered some messages. */
interface DeliveringResponse {
  /** Whether it may have been lost. */
  isInDoubt: boolean
  /** Its request's attempt id, and date by the client's clock; '' if the client sent none. */
  readonly attemptId: string
  readonly dateTime: string
}

interface Held {
  readonly response: DeliveringResponse
  readonly lease: Lease
  readonly receipt: Receipt
}

interface Consumer {
  /** '' without access control. */
  readonly account: string
  /** Messages by the receipt that the client has. */
  readonly held: Map<string, Held>
}

export interface RenewalsOptions {
  readonly logger: Logger
  readonly leases: PopLeases
  readonly settings: Pick<
    ProxySettings,
    'defaultInvisibleTimeMills' | 'renewMaxTimeMillis' | 'invisibleTimeMillisWhenClear'
  >
  /** The held messages may take half of it. */
  readonly share: MemoryShare
  /** Hides a message for `invisibleMs` from now. */
  readonly hide: (owner: Owner, receipt: Receipt, invisibleMs: number) => Promise<unknown>
  readonly isAlive: (clientId: string) => boolean
}

/**
 * Holds the leases of push consumers, by client. Clients keep the receipt that they got. Brokers of
 * LedgerMQ accept it after renewals too, from any proxy; for those of RocketMQ it is mapped to the
 * current one here.
 */
export class Renewals {
  readonly #options: RenewalsOptions
  readonly #consumers = new Map<string, Consumer>()
  /** Messages that wait for their release, and the number of loops that release them. */
  readonly #releasable: Held[] = []
  readonly #heldMax: number
  #releasers = 0
  #count = 0
  readonly #countByAccount = new Map<string, number>()
  #isClosed = false

  constructor(options: RenewalsOptions) {
    this.#options = options
    this.#heldMax = Math.min(HELD_MAX, options.share.limitBytes / 2 / HELD_BYTES)
    options.share.track(() => this.#count * HELD_BYTES)
  }

  /** Number of held messages. */
  get count(): number {
    return this.#count
  }

  isFull(clientId: string, account = ''): boolean {
    const held = this.#consumers.get(clientId)?.held.size ?? 0
    const share = account === '' ? 0 : (this.#countByAccount.get(account) ?? 0)
    return held >= HELD_PER_CLIENT_MAX || share + this.#count >= this.#heldMax
  }

  /** Returns whether the client got this receipt here, for this group and topic. */
  holds(clientId: string, { group, topic }: Owner, text: string): boolean {
    const delivery = this.#consumers.get(clientId)?.held.get(text)?.lease.delivery
    return delivery?.group === group && delivery.topic === topic
  }

  holdsAny(clientId: string): boolean {
    return this.#consumers.has(clientId)
  }

  /**
   * Adds a message that was just delivered for `defaultInvisibleTimeMills`. While its response is
   * in doubt, it is not renewed. Nor is it released: the client may be processing it.
   */
  add(
    clientId: string,
    { group, topic, user }: Owner,
    text: string,
    response: DeliveringResponse = { isInDoubt: false, attemptId: '', dateTime: '' }
  ): void {
    const { leases, settings } = this.#options
    // A repeated pop returns the same receipt.
    this.#drop(clientId, text)
    const consumer = this.#consumers.get(clientId) ?? { account: user, held: new Map() }
    this.#consumers.set(clientId, consumer)
    const holder: LeaseHolder = {
      renewalMs: ({ sinceMs, untilMs, renewals }, nowMs) => {
        const isAlive = this.#options.isAlive(clientId)
        if (!isAlive || nowMs - sinceMs >= settings.renewMaxTimeMillis)
          this.release(clientId, [text])
        else if (response.isInDoubt && untilMs <= nowMs) this.#drop(clientId, text)
        else if (untilMs - nowMs <= RENEW_AHEAD_MS && !response.isInDoubt)
          return LENGTHS_MS[renewals] ?? LENGTHS_MS.at(-1)!
        return null
      },
      lost: () => this.#drop(clientId, text)
    }
    const receipt = readReceipt(text, 0)
    const { brokerName, handle, liteTopic } = receipt
    const delivery = { group, topic, user, brokerName, handle, liteTopic }
    consumer.held.set(text, {
      response,
      receipt,
      lease: leases.hold(delivery, settings.defaultInvisibleTimeMills, holder)
    })
    this.#addCount(consumer, 1)
  }

  /**
   * Returns the current receipt and pauses its renewal until `endPause`. Returns the given one if
   * it is unknown.
   */
  async pauseRenewal(clientId: string, text: string): Promise<string> {
    const held = this.#consumers.get(clientId)?.held.get(text)
    if (held === undefined) return text
    const { lease, receipt } = held
    lease.isPaused = true
    await lease.renewing
    if (lease.renewals === 0) return text
    // The mark of a renewed message leaves it to the broker whether an expired receipt is valid.
    const attempt = pushedAttemptOf(text)
    return receiptText(lease.handle, receipt.commitLogOffset, attempt, receipt.liteTopic)
  }

  /** Ends `pauseRenewal`: `isDone` unless the client has to try again. */
  endPause(clientId: string, text: string, isDone: boolean): void {
    const held = this.#consumers.get(clientId)?.held.get(text)
    if (held === undefined) return
    held.lease.isPaused = false
    if (isDone) this.#drop(clientId, text)
  }

  /**
   * Releases messages that a client did not receive or, by default, all that it holds because it
   * has disconnected. Skips those with a pending acknowledgement.
   */
  release(clientId: string, receipts?: readonly string[]): void {
    const all = this.#consumers.get(clientId)?.held
    if (this.#isClosed || all === undefined) return
    for (const text of receipts ?? [...all.keys()]) {
      const held = all.get(text)
      if (held === undefined || held.lease.isPaused) continue
      this.#drop(clientId, text)
      this.#releasable.push(held)
      if (this.#releasers < REQUESTS_MAX) void this.#release()
    }
  }

  /**
   * Releases the messages of responses whose attempt the client has repeated at another proxy,
   * which shows that they were lost. `dates` has the date of the last poll there, by attempt id.
   */
  releaseRepeated(clientId: string, dates: ReadonlyMap<string, string>): void {
    const lost: string[] = []
    for (const [text, { response, receipt }] of this.#consumers.get(clientId)?.held ?? []) {
      // Java also keeps its attempt id after an empty poll, so an earlier poll proves nothing. The
      // client's own clock orders the two, because those of the proxies may differ.
      const isRepeated = (dates.get(response.attemptId) ?? '') > response.dateTime
      if (!isRepeated) continue
      // Brokers return ordered messages to the repeated attempt, so the client may have them now.
      if (decodePopHandle(receipt.handle).reviveQueueId !== POP_ORDER_REVIVE_QUEUE) lost.push(text)
    }
    this.release(clientId, lost)
  }

  /**
   * Stops renewing and releases nothing: clients continue at another proxy with the receipts that
   * they have.
   */
  close(): void {
    this.#options.leases.close()
    this.#isClosed = true
  }

  async #release(): Promise<void> {
    const { hide, logger, settings } = this.#options
    this.#releasers++
    while (this.#releasable.length > 0) {
      const { lease, receipt } = this.#releasable.pop()!
      const { group, topic, user } = lease.delivery
      await lease.renewing
      const current = { ...receipt, handle: lease.handle }
      await hide({ group, topic, user }, current, settings.invisibleTimeMillisWhenClear).catch(
        error =>
          logger.warn(
            'LMQ6008: Releasing a message failed, it is redelivered when its invisible time expires',
            { group, topic, reason: reasonOf(error) }
          )
      )
    }
    this.#releasers--
  }

  #drop(clientId: string, text: string): void {
    const consumer = this.#consumers.get(clientId)
    const held = consumer?.held.get(text)
    if (consumer === undefined || held === undefined) return
    this.#options.leases.end(held.lease)
    consumer.held.delete(text)
    this.#addCount(consumer, -1)
    if (consumer.held.size === 0) this.#consumers.delete(clientId)
  }

  #addCount({ account }: Consumer, change: number): void {
    this.#count += change
    addToCount(this.#countByAccount, account, change)
  }
}
