import { ClientError } from '../client/index.ts'
import { type Backend, ITSELF, readBody } from '../client/parts.ts'
import { FairSemaphore, LogThrottle, type MemoryShare, pause, reasonOf } from '../platform/index.ts'
import {
  type BatchAck,
  type CodeOf,
  encodeGatewayStore,
  GATEWAY_CHANGES_MAX,
  GATEWAY_SPACE,
  type GatewayChange,
  GatewayHead,
  type GatewayMessage,
  GatewayQuery,
  GatewayStored,
  GatewayValues,
  RequestCode,
  ResponseCode
} from '../protocol/index.ts'
import { ROUTE_TOPIC } from './brokerGroups.ts'
import { PlannedChanges } from './plannedChanges.ts'
import { FOREIGN, GONE, oversizeRejection, type StoreRejection, TOO_LARGE } from './rejections.ts'

/** Bytes of messages and changes in one request, unless a single one is larger. */
const REQUEST_BYTES = 1024 * 1024
const REQUEST_MESSAGES_MAX = 4_096
/** Largest body that fits into a frame with its header. */
const BODY_BYTES_MAX = 15 * 1024 * 1024
/** Values are small, so one response can contain this many. */
const KEYS_PER_READ = 500
/** Pages that are read at the same time. Each may have a value of the largest size. */
const PAGE_READS_MAX = 4
/** Memory of waiting messages beyond which more would not speed up their storing, bytes. */
const PENDING_BYTES_MAX = 32 * 1024 * 1024
/** Memory of the objects of a waiting message, bytes. */
const PENDING_EXTRA_BYTES = 512
const CALL_TIMEOUT_MS = 5_000
const RETRY_MS = 50
/** Interval between log lines about a broker group that fails to store, ms. */
const LOG_INTERVAL_MS = 10_000

/**
 * Receives the outcome of a message. Implement it with a class rather than a closure per message.
 */
export interface StoreWaiter {
  /** The message is committed. */
  stored(): void
  rejected(rejection: StoreRejection): void
}

/**
 * Controls deduplication by a message's id, which is its KEYS. `new`: the client has not sent it to
 * another gateway. `repeated`: it may have. Null: the message has no id.
 */
export type DedupMode = 'new' | 'repeated' | null

/** A message that goes to another broker group if its topic has left the chosen one. */
export interface LocatedMessage extends GatewayMessage {
  /** The argument of `GatewayStorages.locate`. Default: `spread`. */
  readonly hash?: number
  /** Returns the changes that are stored with it in the other group. */
  readonly relocated?: ((to: GatewayStorage) => readonly GatewayChange[]) | undefined
}

/** Tells a storage where its requests go when broker groups change. */
export interface Placement {
  isGone(brokerName: string): boolean
  locate(topic: string, hash: number): { readonly storage: GatewayStorage; readonly spread: number }
  /** Called before a failed request is repeated. Never rejects. */
  failed(hasMoved: boolean): Promise<void>
}

interface PendingSend {
  readonly message: LocatedMessage | null
  readonly changes: readonly GatewayChange[]
  readonly waiter: StoreWaiter | null
  readonly identity: DedupMode
}

type Rejections = Map<GatewayMessage | undefined, StoreRejection>

/** Messages and acknowledgements that are stored atomically. */
export interface AtomicBatch {
  readonly messages: readonly GatewayMessage[]
  /** Popped messages of this broker group. */
  readonly acks: readonly BatchAck[]
}

interface Transaction extends AtomicBatch {
  resolve(rolledBack: StoreRejection | null): void
}

interface PendingRead {
  readonly space: string
  readonly key: string
  resolve(value: string | undefined): void
}

interface PendingChange {
  readonly change: GatewayChange
  resolve(conflict: { readonly value: string | undefined } | null): void
  reject(error: Error): void
}

/**
 * A gateway's storage in the log of one broker group. Only one request is in flight at a time,
 * containing all messages that arrived meanwhile, so their order survives any failure. Requests
 * wait indefinitely while the group has no leader.
 */
export class GatewayStorage {
  /** Changes only for `GatewayStorages.home`. */
  brokerName: string
  placement: Placement | null = null
  /** Called when the log has forked, so that it may lack values that were read or written. */
  onFenced: () => void = () => {}
  /** The epoch in which `change` writes; undefined until the group has named one. */
  logEpoch: string | undefined
  readonly #gateway: string
  readonly #backend: Backend
  #sending: (PendingSend | Transaction)[] = []
  #changing: PendingChange[] = []
  #reading: PendingRead[] = []
  readonly #pageReads = new FairSemaphore(PAGE_READS_MAX)
  #sequence = 0
  /** Maximum number of sends in the next request. */
  #partMax = REQUEST_MESSAGES_MAX
  /**
   * Number of sends that were queued while a request timed out. Their clients may have retried them
   * through another gateway, so the broker checks for duplicates.
   */
  #possibleDuplicates = 0
  #isSending: boolean = false
  #isChanging: boolean = false
  readonly #warnings: LogThrottle
  #closed: boolean = false
  /** Keys of values that are being removed, by namespace and key. */
  readonly #removing = new Set<string>()
  readonly #planned: PlannedChanges
  #isForeign: boolean = false
  /** Bytes of messages that are not stored yet. */
  #pendingBytes = 0
  /** Free space for sessions and subscriptions as of the last change, bytes. */
  freeLength = Number.POSITIVE_INFINITY
  onSlowed: (account: string, topic: string, ms: number) => void = () => {}
  /** Called whenever messages were stored. */
  readonly #onStored: () => void

  constructor(backend: Backend, brokerName: string, gateway: string, onStored: () => void) {
    this.#backend = backend
    this.brokerName = brokerName
    this.#warnings = new LogThrottle(backend.platform.clock, LOG_INTERVAL_MS)
    this.#gateway = gateway
    this.#onStored = onStored
    this.#planned = new PlannedChanges(backend.platform.clock, (account, plannedLength) =>
      this.change({ space: GATEWAY_SPACE, key: '', account, plannedLength }).then(
        () => true,
        () => false
      )
    )
  }

  /**
   * Whether the group consists of RocketMQ brokers, which store nothing for gateways. False until
   * one of them has responded.
   */
  get isForeign(): boolean {
    return this.#isForeign
  }

  /** Determines whether the group is foreign. Resolves when its leader has responded. */
  async probe(): Promise<void> {
    await this.#readPart({ space: GATEWAY_SPACE, keys: [''] })
  }

  /** Whether publishers should wait. */
  get isFull(): boolean {
    const bytes = this.#pendingBytes
    return bytes > PENDING_BYTES_MAX || (bytes > 0 && !this.#input.admits(bytes))
  }

  get #input(): MemoryShare {
    return this.#backend.platform.memory.shares.input
  }

  #release(sending: PendingSend | Transaction): void {
    const bytes = sizeOf(sending) + PENDING_EXTRA_BYTES
    this.#pendingBytes -= bytes
    this.#input.release(bytes)
  }

  /**
   * Stores a message together with changes, which are not applied if it is rejected. Pass a null
   * message for changes that must stay in order with those of messages.
   */
  send(
    message: LocatedMessage | null,
    changes: readonly GatewayChange[],
    waiter: StoreWaiter | null,
    identity: DedupMode = null
  ): void {
    this.#add({ message, changes, waiter, identity })
  }

  /**
   * Stores a transaction as one entry of the log. Resolves to null, or to the reason why nothing of
   * it was stored.
   */
  transact(together: AtomicBatch): Promise<StoreRejection | null> {
    return new Promise(resolve => this.#add({ ...together, resolve }))
  }

  #add(sending: PendingSend | Transaction): void {
    this.#sending.push(sending)
    const bytes = sizeOf(sending) + PENDING_EXTRA_BYTES
    this.#pendingBytes += bytes
    this.#input.forceAcquire(bytes)
    if (this.#isSending) return
    this.#isSending = true
    this.#begin(() => this.#sendAll())
  }

  /** Resolves when everything that was sent before is stored. */
  flushed(): Promise<void> {
    return new Promise(resolve =>
      this.send(null, [], { stored: () => resolve(), rejected: () => resolve() })
    )
  }

  /**
   * Changes a value. Resolves to null, or to the current value if its version differs; after a
   * fork, to no value. Rejects with a RangeError if the value is too large for the log.
   */
  change(change: GatewayChange): Promise<{ readonly value: string | undefined } | null> {
    return new Promise((resolve, reject) => {
      this.#changing.push({ change, resolve, reject })
      if (this.#isChanging) return
      this.#isChanging = true
      this.#begin(() => this.#changeAll())
    })
  }

  /**
   * Resolves to whether an account's quota allows a change of this many bytes. Call it before
   * anything that a client can repeat at will, because changes are counted but never rejected.
   */
  admits(account: string, plannedLength: number): Promise<boolean> {
    return this.#planned.admits(account, plannedLength)
  }

  /** Removes a value if its version is below `before`. Repeated calls cost nothing. */
  remove(space: string, key: string, account: string, before: number): void {
    const fullKey = `${space}\0${key}`
    if (this.#removing.has(fullKey)) return
    this.#removing.add(fullKey)
    void this.change({ space, key, before, account }).then(() => this.#removing.delete(fullKey))
  }

  /** Resolves to a value; undefined if there is none. */
  read(space: string, key: string): Promise<string | undefined> {
    return new Promise(resolve => {
      // A read stays in the list until it is resolved, so any other one has begun the loop.
      if (this.#reading.push({ space, key, resolve }) === 1) this.#begin(() => this.#readWaiting())
    })
  }

  /** Visits all values of a namespace, some more than once if the leader changes. */
  async readAll(space: string, visit: (key: string, value: string) => void): Promise<void> {
    for await (const values of this.pages(space))
      for (const { key, value } of values) visit(key, value)
  }

  /** Yields the pages of `readAll`, for a caller that needs time for each. */
  async *pages(space: string, pageBytes?: number): AsyncGenerator<GatewayValues['values']> {
    let after: string | undefined
    let begunIn = 0
    for (;;) {
      const { values, more, term } = await this.#readPart({ space, after, pageBytes })
      if (after === undefined) begunIn = term
      else if (term !== begunIn) {
        after = undefined
        continue
      }
      yield values
      if (!more) return
      after = values.at(-1)?.key
    }
  }

  /** Reads one page. Owners are served round-robin. `last` is undefined for the last page. */
  async readPage(
    owner: string,
    query: Pick<GatewayQuery, 'space' | 'after' | 'filter' | 'pageBytes'>
  ): Promise<Pick<GatewayValues, 'values' | 'last'>> {
    const { values, more, last } = await this.#pageReads.run(owner, () => this.#readPart(query))
    return { values, last: more ? (last ?? values.at(-1)?.key) : undefined }
  }

  /** Resolves to the client ids of those gateways that the group's leader considers dead. */
  async dead(gateways: readonly string[]): Promise<readonly string[]> {
    if (gateways.length === 0) return []
    return (await this.#readPart({ space: GATEWAY_SPACE, gateways: [...gateways] })).dead
  }

  close(): void {
    this.#closed = true
  }

  #begin(run: () => Promise<void>): void {
    this.#backend.platform.clock.atTickEnd(() => {
      run().catch((error: unknown) => {
        if (!this.#closed) this.#failed(error)
      })
    })
  }

  async #readWaiting(): Promise<void> {
    while (this.#reading.length > 0 && !this.#closed) {
      const space = this.#reading[0]!.space
      const part = this.#reading.filter(each => each.space === space).slice(0, KEYS_PER_READ)
      const keys = [...new Set(part.map(({ key }) => key))]
      const { values, more } = await this.#readPart({ space, keys })
      const found = new Map(values.map(({ key, value }) => [key, value]))
      // A truncated response ends with a value.
      const unread = new Set(more ? keys.slice(keys.findLastIndex(key => found.has(key)) + 1) : [])
      const resolved = new Set(part.filter(({ key }) => !unread.has(key)))
      this.#reading = this.#reading.filter(each => !resolved.has(each))
      for (const { key, resolve } of resolved) resolve(found.get(key))
    }
  }

  async #readPart(query: Partial<GatewayQuery>): Promise<GatewayValues> {
    const body = GatewayQuery.encode(GatewayQuery.of(query))
    const response = await this.#request(RequestCode.GATEWAY_READ, () => body)
    if (response !== null && 'reason' in response) return GatewayValues.of()
    return readBody(GatewayValues, response, this.brokerName)
  }

  async #sendAll(): Promise<void> {
    while (this.#sending.length > 0 && !this.#closed) {
      const first = this.#sending[0]!
      if ('acks' in first) {
        this.#sending.shift()
        this.#possibleDuplicates = Math.max(0, this.#possibleDuplicates - 1)
        await this.#transact(first)
        this.#release(first)
      } else await this.#sendPart(this.#takePart())
      this.#onStored()
    }
    this.#isSending = false
  }

  async #transact({ messages, acks, resolve }: Transaction): Promise<void> {
    for (const message of messages) {
      const rejection = oversizeRejection(message)
      if (rejection !== null) return resolve(rejection)
    }
    this.#sequence += 1
    const head = { gateway: this.#gateway, sequence: this.#sequence, acks, isTransaction: true }
    const body = encodeGatewayStore(GatewayHead.of({ ...head, acks: [...acks] }), messages)
    if (body.length > BODY_BYTES_MAX)
      return resolve({ ...TOO_LARGE, reason: 'the transaction is too large' })
    const { rolledBack: reason, refused } = await this.#store(() => body, messages.length)
    const code = refused[0]?.code ?? ResponseCode.SYSTEM_ERROR
    resolve(reason === undefined ? null : { code, reason })
  }

  /**
   * Stores a part in one request. Resolves to the rejections of its messages, or to null if the
   * request was rejected as a whole and it is unknown which message is at fault.
   */
  async #storePart(part: readonly PendingSend[]): Promise<Rejections | null> {
    const rejections: Rejections = new Map()
    const { messages, changes, repeated, identified } = contentsOf(part, rejections)
    this.#sequence += 1
    const wasLate = this.#possibleDuplicates > 0
    this.#possibleDuplicates = Math.max(0, this.#possibleDuplicates - part.length)
    if (messages.length === 0 && changes.length === 0) return rejections
    const head = GatewayHead.of({ gateway: this.#gateway, sequence: this.#sequence, changes })
    const encode = (isLate: boolean): Buffer =>
      encodeGatewayStore({ ...head, repeated: isLate ? identified : repeated }, messages)
    const body = encode(wasLate)
    const { refused, rolledBack } =
      body.length > BODY_BYTES_MAX
        ? rejectedWhole(TOO_LARGE, messages.length)
        : await this.#store(isLate => (isLate ? encode(true) : body), messages.length)
    if (rolledBack !== undefined && refused[0]?.code === TOO_LARGE.code && part.length > 1)
      return null
    for (const rejection of refused) rejections.set(messages[rejection.at], rejection)
    return rejections
  }

  /** Stores a part, and tells its waiters in their order: MQTT requires that of its PUBACKs. */
  async #sendPart(part: readonly PendingSend[]): Promise<void> {
    const rejections = await this.#storePart(part)
    // Halving the request isolates the message at fault, so that the others are stored.
    this.#partMax = rejections === null ? Math.ceil(part.length / 2) : REQUEST_MESSAGES_MAX
    if (rejections === null) {
      this.#sending.unshift(...part)
      this.#possibleDuplicates += part.length
      return
    }
    const moved: PendingSend[] = []
    for (const sending of part) {
      const { message, waiter } = sending
      const rejection = message === null ? undefined : rejections.get(message)
      if (rejection?.code === GONE.code && this.placement !== null) {
        moved.push(sending)
        continue
      }
      this.#release(sending)
      if (rejection !== undefined) this.#logRejection(message!.topic, rejection.reason)
      try {
        if (rejection === undefined) waiter?.stored()
        else waiter?.rejected(rejection)
      } catch (error) {
        // One waiter must not block the messages of all others.
        const { logger } = this.#backend
        logger.error('LMQ6109: A client could not be notified of the outcome of its message', {
          error
        })
      }
    }
    if (moved.length > 0) await this.#relocate(moved, this.placement!)
  }

  /** Passes rejected messages to their topics' present groups, and the later ones behind them. */
  async #relocate(rejected: readonly PendingSend[], placement: Placement): Promise<void> {
    const { routes, platform } = this.#backend
    const topics = new Set(rejected.map(({ message }) => message!.topic))
    this.#sending.unshift(...rejected)
    await Promise.allSettled(
      Array.from(topics, topic =>
        routes.refresh(topic).finally(() => this.#passOn(topic, placement))
      )
    )
    if (!rejected.some(each => each === this.#sending[0])) return
    this.#failed('its queues have moved, and no other broker group has the topic')
    await pause(platform.clock, RETRY_MS)
    // A new topic is created at the home, whose move an idle gateway has not noticed.
    await placement.failed(true)
  }

  #passOn(topic: string, placement: Placement): void {
    const kept = this.#sending.splice(0).filter(sending => {
      if ('acks' in sending || sending.message?.topic !== topic) return true
      const { message } = sending
      const { storage, spread } = placement.locate(topic, message.hash ?? message.spread)
      if (storage === this) return true
      this.#release(sending)
      const changes = message.relocated?.(storage) ?? sending.changes
      storage.#add({ ...sending, message: { ...message, spread }, changes })
      return false
    })
    // `relocated` may have added changes, which are newer.
    this.#sending = kept.concat(this.#sending)
  }

  #takePart(): PendingSend[] {
    const part: PendingSend[] = []
    let bytes = 0
    let changes = 0
    for (const sending of this.#sending) {
      if ('acks' in sending) break
      bytes += sizeOf(sending)
      changes += sending.changes.length
      const isFull =
        bytes > REQUEST_BYTES || changes > GATEWAY_CHANGES_MAX || part.length >= this.#partMax
      if (isFull && part.length > 0) break
      part.push(sending)
    }
    this.#sending = this.#sending.slice(part.length)
    return part
  }

  async #changeAll(): Promise<void> {
    while (this.#changing.length > 0 && !this.#closed) {
      const part = this.#takeChanges()
      const changes = part.map(({ change }) => change)
      const head = GatewayHead.of({ gateway: this.#gateway, changes })
      const encode = (): Buffer => encodeGatewayStore({ ...head, logEpoch: this.logEpoch }, [])
      const body = encode()
      // Only a single change can be that large.
      const { conflicts, refused, left, overQuota, logEpoch } =
        body.length > BODY_BYTES_MAX
          ? rejectedWhole(TOO_LARGE, 1)
          : await this.#store(isLate => (isLate ? encode() : body), 0, changes.length)
      this.#changing.unshift(...part.splice(part.length - left))
      this.logEpoch ??= logEpoch
      if (logEpoch !== undefined && logEpoch !== this.logEpoch) this.#fence(logEpoch)
      const full = new Set(overQuota)
      for (const { account, value = '' } of changes.slice(0, part.length))
        this.#planned.responded(account, Buffer.byteLength(value), full.has(account))
      for (const { at } of refused) part[at]?.reject(new RangeError('it is too large for the log'))
      const byIndex = new Map(conflicts.map(({ at, value }) => [at, { value }]))
      for (const [at, { resolve }] of part.entries()) resolve(byIndex.get(at) ?? null)
    }
    this.#isChanging = false
  }

  /** Fails the changes that rely on a version in the old log. The others are sent again. */
  #fence(logEpoch: string): void {
    this.logEpoch = logEpoch
    for (const pending of this.#changing.splice(0))
      if (pending.change.version === undefined) this.#changing.push(pending)
      else pending.resolve({ value: undefined })
    this.onFenced()
  }

  #takeChanges(): PendingChange[] {
    let length = 0
    const end = this.#changing.findIndex(({ change }, at) => {
      length += lengthOf(change)
      return at > 0 && (length > REQUEST_BYTES || at >= GATEWAY_CHANGES_MAX)
    })
    return this.#changing.splice(0, end < 0 ? this.#changing.length : end)
  }

  /** `changes` is the number of changes in a request without messages. */
  async #store(
    bodyOf: (isLate: boolean) => Buffer,
    messages: number,
    changes = 0
  ): Promise<GatewayStored> {
    const response = await this.#request(RequestCode.GATEWAY_STORE, bodyOf)
    if (response !== null && 'reason' in response)
      return rejectedWhole(
        response,
        response.code === TOO_LARGE.code ? messages + changes : messages
      )
    const stored = readBody(GatewayStored, response, this.brokerName)
    this.freeLength = stored.free
    for (const { account, topic, ms } of stored.slowed) this.onSlowed(account, topic, ms)
    return stored
  }

  /**
   * Retries a request until the group's leader has executed it, or resolves to the reason why it
   * never will. `bodyOf` returns the body for the first attempt or a later one.
   */
  async #request(
    code: CodeOf<'GATEWAY_READ' | 'GATEWAY_STORE'>,
    bodyOf: (isLate: boolean) => Buffer
  ): Promise<Buffer | null | StoreRejection> {
    // Each message and change names its own user.
    const { caller, routes, platform } = this.#backend.actingFor(ITSELF)
    for (let isLate = false; ; isLate = true) {
      if (this.placement?.isGone(this.brokerName)) return GONE
      try {
        const address = await this.#backend.leader(ROUTE_TOPIC, this.brokerName)
        const call = { body: bodyOf(isLate), timeoutMs: CALL_TIMEOUT_MS }
        const response = await caller.request(address, code, { bname: this.brokerName }, call)
        this.#isForeign = false
        if (isLate) this.#possibleDuplicates = this.#sending.length
        return response.body
      } catch (error) {
        if (this.#closed) throw error
        const { responseCode = null } = error instanceof ClientError ? error : {}
        if (responseCode === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) {
          this.#isForeign = true
          return FOREIGN
        }
        // The broker cannot read the request. Repeating it would block all later ones forever.
        if (responseCode === ResponseCode.MESSAGE_ILLEGAL && code === RequestCode.GATEWAY_STORE)
          return { code: responseCode, reason: reasonOf(error) }
        this.#failed(error)
        await pause(platform.clock, RETRY_MS)
        await routes.refresh(ROUTE_TOPIC).catch(() => null)
        await this.placement?.failed(responseCode === GONE.code)
      }
    }
  }

  /**
   * Logs rejections at a limited rate, because a client that expects no response never learns of
   * them.
   */
  #logRejection(topic: string, reason: string): void {
    if (!this.#warnings.isDue('rejected')) return
    this.#backend.logger.warn('LMQ6110: Brokers reject messages', { topic, reason })
  }

  #failed(error: unknown): void {
    const { logger } = this.#backend
    if (!this.#warnings.isDue('failed')) return
    const fields = { brokerName: this.brokerName, reason: reasonOf(error) }
    logger.warn('LMQ6111: Storing on a broker group fails, retrying', fields)
  }
}

/** What a request carries. `repeated` and `identified` are indexes of messages; see `DedupMode`. */
interface Contents {
  readonly messages: GatewayMessage[]
  readonly changes: GatewayChange[]
  readonly repeated: number[]
  readonly identified: number[]
}

/** Collects a part for a request. An oversize message goes to `rejections`, without its changes. */
function contentsOf(part: readonly PendingSend[], rejections: Rejections): Contents {
  const contents: Contents = { messages: [], changes: [], repeated: [], identified: [] }
  for (const { message, changes, identity } of part) {
    let at: number | undefined
    if (message !== null) {
      const rejection = oversizeRejection(message)
      if (rejection !== null) {
        rejections.set(message, rejection)
        continue
      }
      at = contents.messages.push(message) - 1
      if (identity !== null) contents.identified.push(at)
      if (identity === 'repeated') contents.repeated.push(at)
    }
    for (const change of changes) contents.changes.push({ ...change, message: at })
  }
  return contents
}

/** Returns the result of a request of which none of the `count` messages or changes is stored. */
function rejectedWhole(rejection: StoreRejection, count: number): GatewayStored {
  const refused = Array.from({ length: count }, (_, at) => ({ at, ...rejection }))
  return GatewayStored.of({ refused, rolledBack: rejection.reason })
}

function sizeOf(sending: PendingSend | Transaction): number {
  const messages = 'acks' in sending ? sending.messages : [sending.message]
  let bytes = 0
  for (const message of messages)
    if (message !== null) bytes += 64 + message.properties.length + message.body.length
  if ('changes' in sending) for (const change of sending.changes) bytes += lengthOf(change)
  return bytes
}

/** Returns the characters of a change. In JSON, each takes six bytes at most. */
function lengthOf({ space, key, value = '' }: GatewayChange): number {
  return 64 + space.length + key.length + value.length
}
