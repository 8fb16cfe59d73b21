import {
  BoundedMap,
  type Clock,
  extended,
  type Logger,
  type Platform,
  reasonOf
} from '../../platform/index.ts'
import {
  type AuditEvent,
  operators,
  type RemotingCommand,
  type Rule
} from '../../protocol/index.ts'
import type { Denial } from '../gateOptions.ts'
import type { Rules } from '../rules.ts'
import { Denials } from './denials.ts'
import {
  type Attempt,
  attemptOf,
  auditingOf,
  detailsOf,
  outcomeOf,
  REASON_MAX,
  shortened
} from './describe.ts'

/**
 * Events are kept in separate streams, so that a flood in one displaces nothing in another:
 * changes of the cluster, other events within their account's budget, and those beyond it.
 */
export const AUDIT_STREAMS = ['cluster', 'resources', 'bulk'] as const
export type AuditStream = (typeof AUDIT_STREAMS)[number]

/** Appends a line to one of a server's audit files. The suffix of the main file is empty. */
export type AuditFiles = (suffix: '' | '-bulk' | '-denied', line: string) => void

/** Keeps copies of events on other machines. */
export interface AuditCopies {
  /** Returns the account whose budget an event uses: a server's user, rather than the server. */
  payerOf(event: AuditEvent): string
  /** Called before the request has any effect. */
  begun(event: AuditEvent, stream: AuditStream): void
  /** Called for each event that has begun. `isKept` is false if it turned out to be a denial. */
  ended(event: AuditEvent, stream: AuditStream, isKept: boolean): void
}

export interface AuditTrailOptions {
  readonly platform: Pick<Platform, 'clock' | 'random'>
  readonly logger: Logger
  readonly rules: Rules
  /** Empty for a server that belongs to no cluster. */
  readonly cluster: string
  /** Name of this server in its events. */
  readonly server: string
  /** Without files, only the logger receives events. */
  readonly files?: AuditFiles | undefined
  readonly copies?: AuditCopies
}

/** An account's budget: its size, and the characters that it regains per ms. */
const BUDGET_CHARACTERS = 500_000
const REFILL_PER_MS = 0.1
/** Characters of an event apart from its resource and details. */
const EVENT_CHARACTERS = 250
/** Maximum number of budgets, and of remembered requests whose rule says `audit: 'once'`. */
const CACHE_ENTRIES_MAX = 10_000
/** Time after which such a request is recorded again, ms. */
const ONCE_MS = 3_600_000
/** Number of denials that stay in memory for tools. */
const RECENT_DENIALS_MAX = 2_000

export type HandlerResult = RemotingCommand | null | Promise<RemotingCommand | null>

/** Records who changed what, who read secrets, and who was denied (docs/operating/audit.md). */
export class AuditTrail {
  readonly #o: AuditTrailOptions
  readonly #clock: Clock
  readonly #denials: Denials
  readonly #recentDenials = new BoundedMap<string, AuditEvent>(RECENT_DENIALS_MAX)
  /** Monotonic time at which each account's budget is full again, ms. */
  readonly #fullAtMs = new BoundedMap<string, number>(CACHE_ENTRIES_MAX)
  readonly #recordedAtMs = new BoundedMap<string, number>(CACHE_ENTRIES_MAX)
  /** The gate's rejections, which it has reported already. */
  readonly #reported = new WeakSet<RemotingCommand>()
  #idPrefix = ''
  #events = 0

  constructor(options: AuditTrailOptions) {
    this.#o = options
    this.#clock = options.platform.clock
    this.#denials = new Denials(this.#clock, event => {
      this.#recentDenials.set(event.id, event)
      options.files?.('-denied', JSON.stringify(event))
    })
  }

  /** The latest denials at this server, oldest first. */
  get recentDenials(): readonly AuditEvent[] {
    return [...this.#recentDenials.values()]
  }

  /** Returns whether requests with this code may be recorded. */
  covers(code: number): boolean {
    return auditingOf(this.#o.rules.get(code) ?? operators) !== 'never'
  }

  /** Runs the handler of an admitted request, and records the request if its rule requires it. */
  watch(request: RemotingCommand, address: string, handle: () => HandlerResult): HandlerResult {
    const { rules, cluster } = this.#o
    const rule: Rule = rules.get(request.code) ?? operators
    const auditing = auditingOf(rule)
    if (auditing === 'never' || (typeof auditing === 'function' && !auditing(request)))
      return handle()
    const attempt = attemptOf(request, address, rules, cluster)
    if (auditing === 'once' && this.#isRepeated(attempt)) return handle()
    const event = this.#eventOf(extended(attempt, { details: detailsOf(request) }), 'unknown')
    const isClusterChange = rule.all === 'Cluster' && rule.audit === undefined
    const stream = isClusterChange ? 'cluster' : this.#charge(event)
    this.#o.copies?.begun(event, stream)
    const responded = (response: RemotingCommand | null): RemotingCommand | null => {
      const isReported = response !== null && this.#reported.has(response)
      if (isReported) this.#o.copies?.ended(event, stream, false)
      else this.#end(extended(event, outcomeOf(request.code, response, event.details)), stream)
      return response
    }
    const failed = (error: unknown): never => this.#failed(event, stream, error)
    let result: HandlerResult
    try {
      result = handle()
    } catch (error) {
      return failed(error)
    }
    return result instanceof Promise ? result.then(responded, failed) : responded(result)
  }

  /**
   * Makes a change that has no request of its own, and records it. Its event is replicated first,
   * so that no failover keeps the change without it. Settles like `change`.
   */
  async recordChange<T>(attempt: Attempt, change: () => Promise<T>): Promise<T> {
    const event = this.#eventOf(attempt, 'unknown')
    const stream = this.#charge(event)
    this.#o.copies?.begun(event, stream)
    const result = await change().catch((error: unknown) => this.#failed(event, stream, error))
    this.#end({ ...event, outcome: 'done' }, stream)
    return result
  }

  /** Records something that has been done without a request of its own. */
  record(attempt: Attempt): void {
    const event = this.#eventOf(attempt, 'done')
    this.#end(event, attempt.account === '' ? 'cluster' : this.#charge(event))
  }

  /** Records a change that the server has made by itself. */
  recordOwn(action: string, resource: string, details?: string): void {
    this.record({ account: '', address: '', action, resource, details })
  }

  /** Records that a change which the server was making by itself has failed. */
  recordOwnFailure(action: string, resource: string, reason: string): void {
    const event = this.#eventOf({ account: '', address: '', action, resource }, 'failed')
    this.#end({ ...event, reason: shortened(reason, REASON_MAX) }, 'cluster')
  }

  /** Records a rejection by the gate. */
  readonly denied = (denial: Denial): void => {
    const { request, origin, resource, reason, isAuthenticated, response } = denial
    this.#reported.add(response)
    // The body of a rejected request is not worth decoding.
    const header = { ...request, body: null }
    const attempt = attemptOf(header, origin.remoteAddress, this.#o.rules, this.#o.cluster)
    this.deny({ ...attempt, resource: resource ?? attempt.resource }, reason, isAuthenticated)
  }

  /** Records a denial. */
  deny(attempt: Attempt, reason: string, isAuthenticated: boolean): void {
    const event = this.#eventOf(attempt, isAuthenticated ? 'denied' : 'unauthenticated')
    this.#addDenial({ ...event, reason: shortened(reason, REASON_MAX) })
  }

  /** Writes an event of another member to this server's files. */
  copy(event: AuditEvent, stream: AuditStream): void {
    if (this.#idPrefix === '' || !event.id.startsWith(this.#idPrefix)) this.#write(event, stream)
  }

  /** Writes the denials that were only counted so far. */
  stop(): void {
    this.#denials.flush()
  }

  /** Records the error as the outcome, and throws it. */
  #failed(event: AuditEvent, stream: AuditStream, error: unknown): never {
    // After a timeout of the store, the entry may still be committed.
    const isUncertain = error instanceof Error && error.name === 'StoreError'
    const reason = shortened(reasonOf(error), REASON_MAX)
    this.#end({ ...event, outcome: isUncertain ? 'unknown' : 'failed', reason }, stream)
    throw error
  }

  #end(event: AuditEvent, stream: AuditStream): void {
    const isDenial = event.outcome === 'denied'
    this.#o.copies?.ended(event, stream, !isDenial)
    if (isDenial) {
      this.#addDenial(event)
      return
    }
    this.#write(event, stream)
    if (stream === 'bulk') return
    const { account, action, resource, outcome, address } = event
    this.#o.logger.info('Audit', { account, action, resource, outcome, address })
  }

  #write(event: AuditEvent, stream: AuditStream): void {
    this.#o.files?.(stream === 'bulk' ? '-bulk' : '', JSON.stringify(event))
  }

  #addDenial(event: AuditEvent): void {
    const { resource, details, address } = event
    const host = address.replace(/^(?:\[(.*)\]|([^:]*)):\d+$/, '$1$2')
    const brief = details === undefined ? undefined : shortened(details, REASON_MAX)
    this.#denials.add({ ...event, resource: shortened(resource), details: brief }, host)
  }

  #eventOf(attempt: Attempt, outcome: AuditEvent['outcome']): AuditEvent {
    const { platform, server } = this.#o
    this.#idPrefix ||= `${platform.random.bytes(6).toString('hex')}-`
    const time = new Date(this.#clock.wallMs()).toISOString()
    return { time, ...attempt, outcome, server, id: this.#idPrefix + ++this.#events }
  }

  /** Takes an event from its account's budget. Returns its stream. */
  #charge(event: AuditEvent): AuditStream {
    const { resource, details = '' } = event
    const account = this.#o.copies?.payerOf(event) ?? event.account
    const nowMs = this.#clock.monotonicMs()
    const costMs = (EVENT_CHARACTERS + resource.length + details.length) / REFILL_PER_MS
    const fullAtMs = Math.max(nowMs, this.#fullAtMs.get(account) ?? nowMs) + costMs
    if (fullAtMs - nowMs > BUDGET_CHARACTERS / REFILL_PER_MS) return 'bulk'
    this.#fullAtMs.set(account, fullAtMs)
    return 'resources'
  }

  #isRepeated({ account, onBehalfOf, address, action, resource }: Attempt): boolean {
    const key = [account, onBehalfOf, address, action, shortened(resource)].join('\n')
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - (this.#recordedAtMs.get(key) ?? Number.NEGATIVE_INFINITY) < ONCE_MS) return true
    this.#recordedAtMs.evictWhile(atMs => nowMs - atMs >= ONCE_MS)
    this.#recordedAtMs.set(key, nowMs)
    return false
  }
}
