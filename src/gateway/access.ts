import { type ProtocolPermission, protocolPermissions } from '../access/index.ts'
import { type Backend, TtlCache } from '../client/parts.ts'
import { BoundedMap, type Clock, getOrInsert, PeriodicTask, type Timer } from '../platform/index.ts'
import { AccessQuery, Enforcement, type QuotaLimits } from '../protocol/index.ts'
import { Authorizers } from './authorizers.ts'

/** How long a permission is cached if no change is reported, ms. */
const TTL_MS = 20_000
/** Interval at which each broker group is polled for changed users, ms. */
const POLL_MS = 250
/** Number of clients whose permissions are rechecked concurrently. */
const REVIEWS_MAX = 500
/** Maximum size of a query, bytes. Responses are cached by their query. */
const QUERY_BYTES_MAX = 8 * 1024
/**
 * Maximum number of permissions recorded per client. A client that uses more is disconnected by any
 * change to its user.
 */
const GRANTED_MAX = 10_000

/** Maximum number of users whose quotas are known. */
const QUOTAS_MAX = 1_000_000
const NO_QUOTAS: QuotaLimits = {}

/** A permission kind, with the topic and group that it applies to. */
export interface RequiredPermission {
  readonly kind: ProtocolPermission
  readonly topic?: string | undefined
  readonly group?: string | undefined
}

/** A client of a proxy or gateway, with its proof that it knows the secret key. */
export type ClientCredentials = Omit<AccessQuery, 'code' | 'fields'>

/** Caches access decisions about a user. */
export interface AccessWatcher {
  /** Rechecks the decisions, because the user may have changed. It is retried if it rejects. */
  review(): Promise<void>
}

/**
 * Delegates the authorization of a proxy's or gateway's clients to the brokers. They have the
 * accounts and permissions of both kinds of RocketMQ access control, so the server knows no secret
 * but its own. While no broker responds, earlier decisions remain valid.
 */
export class AccessCheck {
  readonly #brokers: Authorizers
  readonly #clock: Clock
  readonly #demands: Readonly<Record<string, string>>
  readonly #responses: TtlCache<string | null>
  readonly #watchers = new Map<string, Set<AccessWatcher>>()
  readonly #quotas = new BoundedMap<string, QuotaLimits>(QUOTAS_MAX)
  readonly #pendingReviews = new Set<AccessWatcher>()
  #pollTimer: Timer | null = null
  #changes = 0
  #isReviewing: boolean = false
  readonly #reviews: PeriodicTask
  #isClosed: boolean = false

  /** `demands` contains fields of `Demand`, for checks that the brokers do not make by default. */
  constructor(
    backend: Backend,
    hasAccount: boolean,
    demands: Readonly<Record<string, string>> = {}
  ) {
    const { clock } = backend.platform
    this.#brokers = new Authorizers(
      backend,
      hasAccount,
      users => this.#invalidate(users),
      () => this.#pendingReviews.size === 0 && !this.#isReviewing
    )
    this.#clock = clock
    this.#demands = demands
    this.#reviews = new PeriodicTask(clock, () => this.#review())
    this.#responses = new TtlCache(clock, TTL_MS, query => this.#decide(query))
  }

  /**
   * Resolves to the reason for a rejection, or null if the operation is allowed. Rejects with a
   * ClientError if no broker responds.
   */
  rejection(
    claimant: ClientCredentials,
    { kind, topic, group }: RequiredPermission
  ): Promise<string | null> {
    const fields = {
      ...(topic === undefined ? {} : { topic }),
      ...(group === undefined ? {} : { consumerGroup: group })
    }
    return this.rejectionOfRequest(claimant, protocolPermissions[kind].code, fields)
  }

  /** Like `rejection`, for a request code that brokers have an access rule for. */
  rejectionOfRequest(
    claimant: ClientCredentials,
    code: number,
    requestFields: Readonly<Record<string, string>>
  ): Promise<string | null> {
    const fields = new Map(Object.entries({ ...requestFields, ...this.#demands }))
    const query = AccessQuery.encode({ ...claimant, code, fields })
    if (query.length > QUERY_BYTES_MAX)
      return Promise.resolve('the name of the account, topic or group is too long')
    return this.#responses.get(String(query))
  }

  /** Returns the quotas of a user, as of the last decision about it. */
  quotasOf(user: string): QuotaLimits {
    return this.#quotas.get(user) ?? NO_QUOTAS
  }

  /** Whether the decisions so far did not depend on any signature. */
  get ignoresSignatures(): boolean {
    return this.#brokers.ignoreSignatures && !(Enforcement.AUTHENTICATION in this.#demands)
  }

  /** Counts how often decisions were invalidated. */
  get changes(): number {
    return this.#changes
  }

  /**
   * Makes the watcher review its decisions after each change to the user or its policies. `since`
   * is the value of `changes` before its first decision.
   */
  watch(user: string, watcher: AccessWatcher, since: number = this.#changes): void {
    if (since !== this.#changes) this.#pendingReviews.add(watcher)
    getOrInsert(this.#watchers, user, () => new Set()).add(watcher)
  }

  unwatch(user: string, watcher: AccessWatcher): void {
    const watchers = this.#watchers.get(user)
    if (watchers?.delete(watcher) === true && watchers.size === 0) this.#watchers.delete(user)
    this.#pendingReviews.delete(watcher)
  }

  close(): void {
    this.#isClosed = true
    this.#pollTimer?.cancel()
  }

  async #decide(query: string): Promise<string | null> {
    if (!this.#isClosed) this.#pollTimer ??= this.#clock.every(POLL_MS, () => this.#onPollTimer())
    const body = Buffer.from(query)
    const { accessKey, code, fields } = AccessQuery.decode(body)
    // A gateway reads a queue once for all subscribers, so no later request names this user.
    const isShared = code === protocolPermissions.read.code && !fields.has('consumerGroup')
    const verdict = await this.#brokers.decide(body, fields.get('topic') ?? '', isShared)
    const { refusal = null, quotas } = verdict
    // Do not cache rejections, because brokers report no changes for a user that did not exist.
    if (refusal !== null) this.#responses.evict(query)
    if (quotas === '{}') this.#quotas.delete(accessKey)
    else if (quotas !== undefined) this.#quotas.set(accessKey, JSON.parse(quotas) as QuotaLimits)
    return refusal
  }

  /** Invalidates the decisions about these users, or about all if null. */
  #invalidate(users: readonly string[] | null): void {
    this.#responses.clear()
    this.#changes += 1
    for (const user of users ?? this.#watchers.keys())
      for (const watcher of this.#watchers.get(user) ?? []) this.#pendingReviews.add(watcher)
    if (this.#pendingReviews.size > 0) void this.#reviews.run()
  }

  #onPollTimer(): void {
    if (this.#pendingReviews.size > 0) void this.#reviews.run()
    this.#brokers.poll()
  }

  async #review(): Promise<void> {
    let hasFailed = false
    this.#isReviewing = true
    while (this.#pendingReviews.size > 0 && !hasFailed && !this.#isClosed) {
      const some: AccessWatcher[] = []
      for (const watcher of this.#pendingReviews) if (some.push(watcher) === REVIEWS_MAX) break
      await Promise.all(
        some.map(watcher => {
          this.#pendingReviews.delete(watcher)
          return watcher.review().catch(() => {
            hasFailed = true
            this.#pendingReviews.add(watcher)
          })
        })
      )
    }
    this.#isReviewing = false
  }
}

/** The permissions that a connection or stream has used. It is closed when it loses one of them. */
export class GrantedPermissions implements AccessWatcher {
  readonly #check: AccessCheck
  readonly #claimant: ClientCredentials
  readonly #onPermissionLost: (reason: string) => void
  readonly #granted = new Map<string, RequiredPermission>()
  #isClosed: boolean = false

  /** `lost` is called once at most. Call `close` when the connection ends. */
  constructor(check: AccessCheck, claimant: ClientCredentials, lost: (reason: string) => void) {
    this.#check = check
    this.#claimant = claimant
    this.#onPermissionLost = lost
    check.watch(claimant.accessKey, this)
  }

  get user(): string {
    return this.#claimant.accessKey
  }

  /** Like `AccessCheck.rejection`, but also records a granted permission. */
  async rejection(permission: RequiredPermission): Promise<string | null> {
    const reason = await this.#check.rejection(this.#claimant, permission)
    if (reason === null && this.#granted.size <= GRANTED_MAX)
      this.#granted.set(`${permission.kind} ${permission.topic} ${permission.group}`, permission)
    return reason
  }

  async review(): Promise<void> {
    // Wait, so that a decision that arrived together with the update is recorded first.
    const claimant = { ...this.#claimant, isRecheck: true }
    await this.#check.rejection(claimant, { kind: 'know' })
    const reasons =
      this.#granted.size > GRANTED_MAX
        ? ['the user has changed']
        : await Promise.all(
            Array.from(this.#granted.values(), each => this.#check.rejection(claimant, each))
          )
    const reason = reasons.find(each => each !== null)
    if (reason === undefined || this.#isClosed) return
    this.close()
    this.#onPermissionLost(reason)
  }

  close(): void {
    this.#isClosed = true
    this.#check.unwatch(this.user, this)
  }
}
