import { pause } from '../../platform/index.ts'
import {
  type CodeOf,
  compareText,
  type FieldsOf,
  MessageProperty,
  orderKeyOf,
  PermitKeys,
  RETRY_PREFIX,
  RequestCode,
  ResponseCode,
  WORKER_BATCH_MAX
} from '../../protocol/index.ts'
import type { ResponseOf } from '../cluster/caller.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import { leaderAddress, withoutReplaced } from '../cluster/route.ts'
import { ClientError, isRejection } from '../errors.ts'
import type { ReceivedMessage } from '../message/received.ts'
import type { ResolvedConsumerOptions } from './consumerOptions.ts'
import { GroupSlots, type SlotFields } from './groupSlots.ts'

type Code = CodeOf<'TAKE_PERMITS' | 'TAKE_SLOTS'>
type Fields = SlotFields | Omit<FieldsOf<CodeOf<'TAKE_PERMITS'>>, 'consumerGroup'>
type Granted = Pick<ResponseOf<CodeOf<'TAKE_PERMITS'>>, 'header'>

/** Lifetime of an unused permit, ms. Older ones would add up to a burst. */
const PERMIT_TTL_MS = 250
/**
 * Age at which the route is refreshed, ms. Members with different routes would be counted
 * separately.
 */
const ROUTE_MAX_AGE_MS = 2_000
/**
 * How long the broker group that tracks the limit may be leaderless, ms. Longer than an election.
 */
const ELECTION_MS = 10_000
/** Backoff after a transient failure, and after any other failure, ms. */
const PAUSE_MS = 200
const REJECTED_PAUSE_MS = 1_000
const REQUEST_TIMEOUT_MS = 5_000
/** Request fields that only probe whether a leader tracks the limit. */
const NO_PERMITS = { rate: 1, count: 0 }

type Options = Pick<
  ResolvedConsumerOptions,
  'group' | 'ratePerSecond' | 'rateByKey' | 'globalConcurrency' | 'liteTopics'
>

/** Ends a wait with the granted number, which may be 0. */
type Waiter = (count: number) => void

/**
 * The client side of a group's rate and concurrency limits. A permit covers both. All members
 * request permits from the same leader: that of the topic's first broker group by name. No listener
 * is called without its response.
 */
export class RateLimit {
  readonly #instance: ClientInstance
  readonly #options: Options
  readonly #topics: () => Iterable<string>
  /** Calls of `permits` that long-poll for slots and for rate permits, oldest first. */
  readonly #slotWaiters = new Set<Waiter>()
  readonly #rateWaiters = new Set<Waiter>()
  /** Monotonic time since which each broker group has had no leader, ms, by name. */
  readonly #leaderless = new Map<string, number>()
  /** Null without `globalConcurrency`. */
  readonly #slots: GroupSlots | null
  #spare = 0
  /** Monotonic times, ms; null while there is no such state. */
  #spareUntilMs = 0
  #routeRefreshedMs = Number.NEGATIVE_INFINITY
  #waitingSinceMs: number | null = null

  constructor(instance: ClientInstance, options: Options, topics: () => Iterable<string>) {
    this.#instance = instance
    this.#options = options
    this.#topics = topics
    const limit = options.globalConcurrency
    const request = async (fields: SlotFields) =>
      permitsIn(await this.#request(fields, null, RequestCode.TAKE_SLOTS))
    this.#slots = limit === null ? null : new GroupSlots(instance, limit, request)
  }

  /**
   * Rejects with REFUSED if the broker does not support rate limits. Other failures are ignored
   * because they may be transient.
   */
  async check(): Promise<void> {
    await this.#call(NO_PERMITS, null).catch((error: unknown) => {
      if (isUnsupported(error)) throw unsupported(error)
    })
  }

  /**
   * Resolves to the number of calls, up to `desired`, that the group's limit allows now. With
   * `waits`, it long-polls for the first permit. Each permit must end in `returnUnused` or `ended`.
   * Never rejects.
   */
  async permits(desired: number, waits: boolean): Promise<number> {
    const count = Math.min(desired, WORKER_BATCH_MAX)
    const slots = this.#slots
    if (slots === null) return this.#ratePermits(count, waits)
    const acquired = slots.acquire(count, waits)
    const held = await (waits
      ? interruptible(acquired, this.#slotWaiters, late => slots.returnUnused(late))
      : acquired)
    const permits = held === 0 ? 0 : await this.#ratePermits(held, waits)
    slots.returnUnused(held - permits)
    return permits
  }

  /** Reports that the call of a permit has ended. */
  ended(): void {
    this.#slots?.release()
  }

  async close(): Promise<void> {
    await this.#slots?.close()
  }

  async #ratePermits(count: number, waits: boolean): Promise<number> {
    const { ratePerSecond: rate } = this.#options
    if (rate === null) return count
    const spare = this.#takeSpare(count)
    if (spare > 0) return spare
    const nowMs = this.#nowMs()
    if (waits) this.#waitingSinceMs ??= nowMs
    const waitedMs = waits ? Math.round(nowMs - this.#waitingSinceMs!) : null
    const granted = this.#request({ rate, count, waitedMs }, null).then(response => {
      const permits = permitsIn(response)
      if (permits > 0) this.#waitingSinceMs = null
      return permits
    })
    if (!waits) return granted
    const permits = await interruptible(granted, this.#rateWaiters, late => this.#passOn(late))
    this.#keepRate(permits - count)
    return Math.min(permits, count)
  }

  /**
   * Passes the permits of an interrupted wait to the oldest current one. As spares they would
   * expire, while that call waits for another interval.
   */
  #passOn(permits: number): void {
    const [next] = this.#rateWaiters
    if (next !== undefined && permits > 0) next(permits)
    else this.#keepRate(permits)
  }

  /** Keeps unused permits for the next call of `permits`, if it comes soon. */
  returnUnused(permits: number): void {
    this.#slots?.returnUnused(permits)
    this.#keepRate(permits)
  }

  #keepRate(permits: number): void {
    if (permits <= 0) return
    this.#spare = this.#takeSpare(Number.POSITIVE_INFINITY) + permits
    this.#spareUntilMs = this.#nowMs() + PERMIT_TTL_MS
  }

  /** Makes all long-polling calls of `permits` resolve to 0. */
  interrupt(): void {
    for (const waiter of [...this.#slotWaiters, ...this.#rateWaiters]) waiter(0)
  }

  /**
   * Resolves to a number for each message: 0 if its key's limit allows a call now, else the ms to
   * wait before retrying. Resolves to null if the broker did not respond. For `inLine`, see
   * TAKE_PERMITS.
   */
  async keyDelaysMs(
    messages: readonly ReceivedMessage[],
    inLine: boolean
  ): Promise<number[] | null> {
    const { rateByKey: rate } = this.#options
    const keyOfEach = messages.map(message => (rate === null ? undefined : this.#keyOf(message)))
    const keys = keyOfEach.filter(key => key !== undefined)
    if (keys.length === 0) return messages.map(() => 0)
    const response = await this.#request({ rate, inLine }, PermitKeys.encode({ keys }))
    const waits = response?.header.waits?.split(',').map(Number)
    if (waits?.length !== keys.length) return null
    return keyOfEach.map(key => (key === undefined ? 0 : waits.shift()!))
  }

  #keyOf({ properties }: ReceivedMessage): string | undefined {
    if (this.#options.liteTopics !== null) return properties.get(MessageProperty.LITE_TOPIC)
    return orderKeyOf(name => properties.get(name))
  }

  #takeSpare(desired: number): number {
    if (this.#nowMs() > this.#spareUntilMs) this.#spare = 0
    const taken = Math.min(desired, this.#spare)
    this.#spare -= taken
    return taken
  }

  /** Resolves to null, after a pause, if it failed. */
  async #request(
    fields: Fields,
    body: Buffer | null,
    code: Code = RequestCode.TAKE_PERMITS
  ): Promise<Granted | null> {
    const { outages, platform } = this.#instance
    try {
      const response = await this.#call(fields, body, this.#coordinator(), code)
      outages.ended(this)
      return response
    } catch (error) {
      if (this.#instance.closed) return null
      const isTransient = error instanceof ClientError && error.retryable
      const text = 'LMQ5014: Consumption is paused: no broker grants rate limit permits'
      const reason = isUnsupported(error) ? unsupported(error) : error
      outages.failed(this, text, reason, { group: this.#options.group })
      this.#routeRefreshedMs = Number.NEGATIVE_INFINITY
      await pause(platform.clock, isTransient ? PAUSE_MS : REJECTED_PAUSE_MS)
      return null
    }
  }

  async #call(
    fields: Fields,
    body: Buffer | null,
    name = this.#coordinator(),
    code: Code = RequestCode.TAKE_PERMITS
  ): Promise<Granted> {
    const { routes, caller } = this.#instance
    const address = leaderAddress(routes.broker(name))
    const all = { ...fields, consumerGroup: this.#options.group, bname: name }
    const options = { body, timeoutMs: REQUEST_TIMEOUT_MS }
    try {
      if (address === null) throw new ClientError('NO_LEADER', `${name} has no leader`)
      const response = await caller.request<Code, FieldsOf<Code>>(address, code, all, options)
      this.#leaderless.delete(name)
      return response as Granted
    } catch (error) {
      // Routes list proxies, acting masters, and dead leaders that a follower had registered.
      // A timeout does not count, because other members may still reach that leader.
      const isLeaderless =
        address === null ||
        isRejection(error, ResponseCode.SERVICE_NOT_AVAILABLE) ||
        isPortClosed(error)
      if (isLeaderless && !this.#leaderless.has(name)) this.#leaderless.set(name, this.#nowMs())
      throw error
    }
  }

  /** Returns the name of the broker group that tracks the limit. Throws NO_ROUTE. */
  #coordinator(): string {
    const { routes } = this.#instance
    const nowMs = this.#nowMs()
    const rank = (topic: string): number => Number(topic.startsWith(RETRY_PREFIX))
    const [topic] = [...this.#topics()]
      .filter(each => routes.known(each) !== null)
      .sort((a, b) => rank(a) - rank(b) || compareText(a, b))
    const groups = topic === undefined ? [] : withoutReplaced(routes.known(topic)!.brokers)
    const names = groups.map(({ brokerName }) => brokerName).sort(compareText)
    if (names.length === 0) throw new ClientError('NO_ROUTE', 'the topic does not exist')
    const unavailable = names.filter(
      name => nowMs - (this.#leaderless.get(name) ?? nowMs) >= ELECTION_MS
    )
    if (nowMs - this.#routeRefreshedMs >= ROUTE_MAX_AGE_MS) {
      this.#routeRefreshedMs = nowMs
      const probe = () => Promise.all(unavailable.map(name => this.#call(NO_PERMITS, null, name)))
      routes
        .refresh(topic!)
        .then(probe)
        .catch(() => {})
    }
    return names.find(name => !unavailable.includes(name)) ?? names[0]!
  }

  #nowMs(): number {
    return this.#instance.platform.clock.monotonicMs()
  }
}

/**
 * Resolves like `granted`, unless its entry in `waiters` is called first. `onLate` then receives
 * the grant.
 */
function interruptible(
  granted: Promise<number>,
  waiters: Set<Waiter>,
  onLate: (count: number) => void
): Promise<number> {
  return new Promise(resolve => {
    const waiter: Waiter = count => {
      waiters.delete(waiter)
      resolve(count)
    }
    waiters.add(waiter)
    void granted.then(count => (waiters.has(waiter) ? waiter(count) : onLate(count)))
  })
}

function permitsIn(response: Granted | null): number {
  return response?.header.permits ?? 0
}

function isPortClosed(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  return ('code' in error && error.code === 'ECONNREFUSED') || isPortClosed(error.cause)
}

function isUnsupported(error: unknown): error is ClientError {
  return isRejection(error, ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
}

function unsupported(cause: ClientError): ClientError {
  return new ClientError(
    'REFUSED',
    `${cause.address} does not support rate limits: globalConcurrency, ratePerSecond and rateByKey need LedgerMQ brokers`,
    { responseCode: ResponseCode.REQUEST_CODE_NOT_SUPPORTED, cause }
  )
}
