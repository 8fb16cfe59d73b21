import type { Peers } from '../../gateway/index.ts'
import { PeriodicTask, reasonOf, settlesWithin } from '../../platform/index.ts'
import type { SessionsHost } from './host.ts'
import { NEVER_SECONDS } from './session.ts'
import type { SessionLog } from './sessionLog.ts'
import { LargestOwners } from './sessionQuota.ts'

/** Interval at which expired sessions and due wills are processed, ms. */
export const SWEEP_MS = 500
/** Size of the stored sessions that are processed together, bytes. */
const BATCH_BYTES = 256 * 1024
/** Time after which the next batch starts although wills wait for a broker group, ms. */
const WILLS_WITHIN_MS = 10_000
/** The pause after reading all sessions is this many times its duration, up to the maximum. */
const PAUSE_FACTOR = 20
const PAUSE_MAX_MS = 300_000
/** Memory of a deadline without its client id, bytes. */
const DEADLINE_BYTES = 140

/** A session or its record. */
interface Timed {
  readonly leftMs: number | null
  readonly expirySeconds: number
  readonly will: { readonly delaySeconds: number } | null
}

export interface ReleasedHost extends SessionsHost {
  readonly log: SessionLog
  readonly gateways: Pick<Peers, 'expiryMaxSeconds'>
  /** Publishes a due will, and ends or releases the session, if it still has this owner. */
  settle(clientId: string, owner: string): Promise<void>
}

/**
 * Watches the offline sessions that no gateway owns, and that are only in the log. It keeps their
 * nearest deadlines, and reads all sessions again when those have passed. Several gateways may
 * watch the same session; the first one that changes its version handles it.
 */
export class ReleasedSessions {
  /** Memory of the deadlines. */
  bytes = 0
  readonly #host: ReleasedHost
  readonly #deadlines = new Map<string, { readonly dueMs: number; readonly length: number }>()
  /** Lower bounds of the deadlines that are kept, and of all others; ms since 1970. */
  #nextMs = Number.POSITIVE_INFINITY
  #horizonMs = 0
  /** Monotonic time before which the sessions are not read again, ms. */
  #pauseEndMs = 0
  /** The highest limit with which a deadline was computed since the last scan began. */
  #limitSeconds = 0
  readonly #tasks: readonly PeriodicTask[]
  #isClosed: boolean = false

  constructor(host: ReleasedHost) {
    this.#host = host
    const { platform, logger } = host.backend
    const failed = (error: unknown): void => {
      this.#horizonMs = 0
      if (this.#isClosed) return
      logger.warn('LMQ6102: The state of the gateways is unknown', { reason: reasonOf(error) })
    }
    this.#tasks = [() => this.#settleDue(), () => this.#scanIfDue()].map(
      work => new PeriodicTask(platform.clock, () => work().catch(failed))
    )
  }

  start(): void {
    for (const task of this.#tasks) task.every(SWEEP_MS)
  }

  close(): void {
    this.#isClosed = true
    for (const task of this.#tasks) task.cancel()
  }

  /** Returns whether a session has ended, or ends with its connection. */
  isExpired({ leftMs, expirySeconds }: Timed): boolean {
    return expirySeconds === 0 || this.isDue({ leftMs, expirySeconds, will: null })
  }

  /** Returns whether an offline session has expired, or its will must be published. */
  isDue(session: Timed): boolean {
    return this.#dueMs(session) <= this.#nowMs()
  }

  /** Watches a session that is stored with `length` bytes. */
  watch(clientId: string, session: Timed, length: number): void {
    this.unwatch(clientId)
    this.#limitSeconds = Math.max(this.#limitSeconds, this.#host.gateways.expiryMaxSeconds)
    const dueMs = this.#dueMs(session)
    if (dueMs === Number.POSITIVE_INFINITY) return
    this.#deadlines.set(clientId, { dueMs, length })
    this.#nextMs = Math.min(this.#nextMs, dueMs)
    this.bytes += DEADLINE_BYTES + 2 * clientId.length
    if (this.bytes <= this.#host.backend.platform.memory.shares.state.limitBytes / 16) return
    const sorted = [...this.#deadlines].sort(([, a], [, b]) => a.dueMs - b.dueMs)
    const later = sorted.slice(sorted.length >>> 1)
    this.#horizonMs = Math.min(this.#horizonMs, later[0]![1].dueMs)
    for (const [each] of later) this.unwatch(each)
  }

  unwatch(clientId: string): void {
    if (this.#deadlines.delete(clientId)) this.bytes -= DEADLINE_BYTES + 2 * clientId.length
  }

  /** Reads all sessions. Settles those that are due, and those of a dead gateway. */
  async scan(dead: string | null): Promise<void> {
    const { log } = this.#host
    const usage = new LargestOwners()
    for await (const page of log.pages(BATCH_BYTES)) {
      if (this.#isClosed && dead === null) return
      const settling: Promise<void>[] = []
      for (const [clientId, { record, length }] of page) {
        const { owner } = record
        if (owner !== '' && owner !== dead) continue
        if (!this.isExpired(record)) usage.add(record, length)
        if (owner === dead || this.isDue(record)) settling.push(this.#host.settle(clientId, owner))
        else this.watch(clientId, record, length)
      }
      await this.#finish(
        settling,
        page.some(([, { record }]) => record.will !== null)
      )
    }
    log.quota.released = usage
  }

  async #scanIfDue(): Promise<void> {
    const { clock } = this.#host.backend.platform
    const { quota } = this.#host.log
    const startMs = clock.monotonicMs()
    if (startMs < this.#pauseEndMs) return
    const isLowered = this.#host.gateways.expiryMaxSeconds < this.#limitSeconds
    if (this.#nowMs() < this.#horizonMs && !quota.needsRecount && !isLowered) return
    this.#limitSeconds = 0
    this.#horizonMs = Number.POSITIVE_INFINITY
    quota.needsRecount = false
    await this.scan(null).finally(() => {
      const endMs = clock.monotonicMs()
      this.#pauseEndMs = endMs + Math.min(PAUSE_FACTOR * (endMs - startMs), PAUSE_MAX_MS)
    })
  }

  async #settleDue(): Promise<void> {
    const nowMs = this.#nowMs()
    if (nowMs < this.#nextMs) return
    this.#nextMs = Number.POSITIVE_INFINITY
    const settling: Promise<void>[] = []
    let bytes = 0
    for (const [clientId, { dueMs, length }] of this.#deadlines) {
      if (this.#isClosed) break
      if (dueMs > nowMs) {
        this.#nextMs = Math.min(this.#nextMs, dueMs)
        continue
      }
      this.unwatch(clientId)
      settling.push(this.#host.settle(clientId, ''))
      bytes += length
      if (bytes < BATCH_BYTES) continue
      await this.#finish(settling.splice(0), true)
      bytes = 0
    }
    await Promise.all(settling)
  }

  /** Waits for a batch, and for its wills, which would otherwise accumulate in memory. */
  async #finish(settling: readonly Promise<void>[], hasWills: boolean): Promise<void> {
    await Promise.all(settling)
    const { backend, storages } = this.#host
    if (hasWills && [...storages.all()].some(({ isFull }) => isFull))
      await settlesWithin(backend.platform.clock, WILLS_WITHIN_MS, storages.flushed())
  }

  #dueMs({ leftMs, expirySeconds, will }: Timed): number {
    // The limit may have been lowered to free up space.
    const { expiryMaxSeconds } = this.#host.gateways
    const seconds = Math.min(expirySeconds, expiryMaxSeconds, will?.delaySeconds ?? NEVER_SECONDS)
    return leftMs === null || seconds === NEVER_SECONDS
      ? Number.POSITIVE_INFINITY
      : leftMs + seconds * 1_000
  }

  #nowMs(): number {
    return Math.round(this.#host.backend.platform.clock.wallMs())
  }
}
