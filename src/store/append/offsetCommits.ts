/**
 * Batches consumer offset commits for the log (R-A2). The last value for a queue wins. One command
 * contains many, and is proposed at most 100 ms after the first. Unchanged values are dropped, as
 * are values that a forwarding broker has held since before the offset was rewound. All state here
 * is discarded when the leadership ends.
 */
import type { Clock, Timer } from '../../platform/index.ts'
import type { CommandResult, ConsumerOffset } from '../state/types.ts'
import type { Command } from '../tables/commands.ts'
import type { StoreTables } from '../tables/tables.ts'
import type { AppendRejection } from './append.ts'
import type { CommandWaiter } from './batch.ts'
import { failureOf } from './failures.ts'

const OFFSETS_PENDING_MAX = 50_000
/** Limit of callers that wait in `awaitApplied`. */
const FLUSH_WAITERS_MAX = 50_000
/** Offsets are proposed at once when this many are collected. */
const OFFSETS_COMMAND_MAX = 5_000
/** Forwarding brokers hold a request for at most 2 s. */
const REWIND_RETENTION_MS = 10_000

type OffsetsCommand = Extract<Command, { type: 'setOffsets' | 'commitOffsets' }>

interface PendingOffset extends ConsumerOffset {
  mayGoBack: boolean
}

/** Offsets of one flush. */
interface InFlightFlush {
  readonly seq: number
  readonly entries: ReadonlyMap<string, PendingOffset>
}

interface OffsetWaiter {
  done(): void
  failed(reason: string): void
}

export interface OffsetCommitsHost {
  readonly clock: Clock
  readonly tables: StoreTables
  /** Whether this node is the leader and accepts writes. */
  isReady(): boolean
  leaderId(): string | null
  propose(command: OffsetsCommand, waiter: CommandWaiter): AppendRejection | null
}

export interface OffsetCommitOptions {
  /**
   * How long a forwarding broker held the offset, ms. It is dropped if the queue's offset was
   * rewound meanwhile.
   */
  ageMs?: number
  /**
   * Whether to accept an offset below the stored one, as for an explicit UPDATE_CONSUMER_OFFSET.
   * Offsets that are sent with pulls only move forward.
   */
  mayGoBack?: boolean
}

export class OffsetCommits {
  readonly #host: OffsetCommitsHost
  readonly #intervalMs: number
  #waiting = new Map<string, PendingOffset>()
  #waiters: OffsetWaiter[] = []
  /** Proposed and not applied yet, newest last. */
  readonly #inFlight: InFlightFlush[] = []
  /** Monotonic time at which a queue's offset was last rewound, ms. */
  readonly #rewoundAtMs = new Map<string, number>()
  #timer: Timer | null = null
  #sentSeq = 0
  /** Each waits until nothing up to `seq` is in flight. */
  #flushWaiters: { seq: number; resolve: () => void }[] = []
  #prunedMs = 0

  constructor(host: OffsetCommitsHost, intervalMs: number) {
    this.#host = host
    this.#intervalMs = intervalMs
  }

  /**
   * Records a consumer's progress. Returns false if it was not accepted: this node is not the ready
   * leader, or too many offsets are pending.
   */
  commit(offset: ConsumerOffset, options: OffsetCommitOptions = {}): boolean {
    return this.#host.isReady() && this.#add(offset, options, null)
  }

  /**
   * As `commit`; resolves when the offset is committed and applied (two-way
   * UPDATE_CONSUMER_OFFSET). Rejects as `WritableStore.execute` does.
   */
  commitAndWait(offset: ConsumerOffset, options: OffsetCommitOptions = {}): Promise<void> {
    return new Promise((resolve, reject) => {
      const failed = (reason: string): void => reject(failureOf(reason, this.#host.leaderId()))
      if (!this.#host.isReady()) failed('notLeader')
      else if (!this.#add(offset, options, { done: resolve, failed })) failed('busy')
    })
  }

  /** Returns false if too many offsets are pending. Dropped values count as accepted. */
  #add(
    offset: ConsumerOffset,
    { ageMs = 0, mayGoBack = false }: OffsetCommitOptions,
    waiter: OffsetWaiter | null
  ): boolean {
    const { group, topic, queueId } = offset
    const key = keyOf(group, topic, queueId)
    if (this.#waiting.size >= OFFSETS_PENDING_MAX && !this.#waiting.has(key)) return false
    if (this.#waiters.length >= OFFSETS_PENDING_MAX) return false
    const nowMs = this.#host.clock.monotonicMs()
    const backMs = this.#rewoundAtMs.get(key)
    if (backMs !== undefined && backMs > nowMs - ageMs) {
      // The offset counts as committed before the reset.
      waiter?.done()
      return true
    }
    if (nowMs - this.#prunedMs > REWIND_RETENTION_MS) this.#prune(nowMs)
    const before = this.#lastValue(key, offset)
    const goesBack = mayGoBack && offset.offset < before
    if (goesBack) this.#rewoundAtMs.set(key, nowMs)
    const changes = goesBack || offset.offset > before
    if (changes) {
      const waiting = this.#waiting.get(key)
      // Spread syntax would cost 3 % of a leader with many consumers.
      if (waiting === undefined)
        this.#waiting.set(key, { group, topic, queueId, offset: offset.offset, mayGoBack })
      else {
        waiting.offset = offset.offset
        waiting.mayGoBack ||= mayGoBack
      }
    }
    const settled = !changes && !this.#waiting.has(key) && !this.#isInFlight(key)
    if (waiter !== null) {
      if (settled) waiter.done()
      else this.#waiters.push(waiter)
    }
    if (this.#waiting.size >= OFFSETS_COMMAND_MAX) this.flush()
    else if (!settled) this.#timer ??= this.#host.clock.after(this.#intervalMs, () => this.flush())
    return true
  }

  /** Proposes the collected offsets. If rejected as busy, they stay for the next flush. */
  flush(): void {
    this.#timer?.cancel()
    this.#timer = null
    if (this.#waiting.size === 0 && this.#waiters.length === 0) return
    const waiting = this.#waiting
    const waiters = this.#waiters
    const forward: ConsumerOffset[] = []
    const overwriting: ConsumerOffset[] = []
    for (const entry of waiting.values()) (entry.mayGoBack ? overwriting : forward).push(entry)
    this.#waiting = new Map()
    this.#waiters = []
    // Even an empty command notifies the waiters when everything in flight before it has been
    // applied.
    const commands: OffsetsCommand[] = []
    if (overwriting.length > 0) commands.push({ type: 'setOffsets', offsets: overwriting })
    if (forward.length > 0 || overwriting.length === 0)
      commands.push({ type: 'commitOffsets', offsets: forward })
    const sent: InFlightFlush = { seq: ++this.#sentSeq, entries: waiting }
    this.#inFlight.push(sent)
    const flight = new FlushWaiter(commands.length, failure =>
      this.#completed(sent, waiters, failure)
    )
    for (const command of commands) {
      const rejection = this.#host.propose(command, flight)
      if (rejection !== null) flight.failed(rejection)
    }
  }

  /**
   * Resolves when all offsets accepted so far are applied, including retries, or lost with the
   * leadership. Later ones are not waited for. With `group`, it resolves at once if that has none
   * pending, so that a monitor causes few entries. Rejects if too many callers wait.
   */
  async awaitApplied(group?: string): Promise<void> {
    if (group !== undefined && !this.#isPending(group)) return
    this.flush()
    const last = this.#inFlight.at(-1)
    if (last === undefined) return
    if (this.#flushWaiters.length >= FLUSH_WAITERS_MAX)
      throw new Error(`${FLUSH_WAITERS_MAX} offset queries are already waiting`)
    await new Promise<void>(resolve => this.#flushWaiters.push({ seq: last.seq, resolve }))
  }

  /** Returns whether an offset of this queue is accepted, but not applied yet. */
  hasPending(group: string, topic: string, queueId: number): boolean {
    const key = keyOf(group, topic, queueId)
    return this.#waiting.has(key) || this.#isInFlight(key)
  }

  /** Discards everything: the leadership is lost. */
  clear(reason: string): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#waiting = new Map()
    this.#rewoundAtMs.clear()
    for (const waiter of this.#waiters.splice(0)) waiter.failed(reason)
    for (const wait of this.#flushWaiters.splice(0)) wait.resolve()
  }

  #completed(sent: InFlightFlush, waiters: OffsetWaiter[], failure: string | null): void {
    this.#inFlight.splice(this.#inFlight.indexOf(sent), 1)
    for (const waiter of waiters) {
      if (failure === null) waiter.done()
      else waiter.failed(failure)
    }
    // These were accepted from a client but are not in the log, so retry while this node is the
    // leader.
    if ((failure === 'busy' || failure === 'timeout') && this.#retry(sent))
      // Callers that wait for these offsets now wait for the flush that retries them.
      for (const wait of this.#flushWaiters)
        if (wait.seq >= sent.seq) wait.seq = Math.max(wait.seq, this.#sentSeq + 1)
    if (this.#flushWaiters.length === 0) return
    const nextSeq = this.#waiting.size > 0 ? this.#sentSeq + 1 : Number.POSITIVE_INFINITY
    const oldestSeq = this.#inFlight[0]?.seq ?? nextSeq
    const settled = this.#flushWaiters.filter(wait => wait.seq < oldestSeq)
    this.#flushWaiters = this.#flushWaiters.filter(wait => wait.seq >= oldestSeq)
    for (const wait of settled) wait.resolve()
  }

  /**
   * Requeues offsets for the next flush, unless they would rewind a newer value. Returns whether
   * any were requeued.
   */
  #retry({ seq, entries }: InFlightFlush): boolean {
    let any = false
    for (const [key, entry] of entries) {
      if (this.#waiting.has(key)) continue
      const isOld = this.#inFlight.some(other => other.seq > seq && other.entries.has(key))
      if (isOld) continue
      this.#waiting.set(key, entry)
      any = true
    }
    this.#timer ??= this.#host.clock.after(this.#intervalMs, () => this.flush())
    return any
  }

  #lastValue(key: string, offset: ConsumerOffset): number {
    const waiting = this.#waiting.get(key)
    if (waiting !== undefined) return waiting.offset
    for (let i = this.#inFlight.length - 1; i >= 0; i--) {
      const entry = this.#inFlight[i]!.entries.get(key)
      if (entry !== undefined) return entry.offset
    }
    return this.#host.tables.consumerOffset(offset.group, offset.topic, offset.queueId)
  }

  #isPending(group: string): boolean {
    for (const entries of [this.#waiting, ...this.#inFlight.map(sent => sent.entries)])
      for (const entry of entries.values()) if (entry.group === group) return true
    return false
  }

  #isInFlight(key: string): boolean {
    return this.#inFlight.some(sent => sent.entries.has(key))
  }

  #prune(nowMs: number): void {
    this.#prunedMs = nowMs
    for (const [key, backMs] of this.#rewoundAtMs) {
      if (nowMs - backMs > REWIND_RETENTION_MS) this.#rewoundAtMs.delete(key)
    }
  }
}

function keyOf(group: string, topic: string, queueId: number): string {
  return `${topic}@${group}@${queueId}`
}

/** One or two commands of a flush. Reports once, when both have ended. */
class FlushWaiter implements CommandWaiter {
  #left: number
  #failure: string | null = null
  readonly #completed: (failure: string | null) => void

  constructor(commands: number, completed: (failure: string | null) => void) {
    this.#left = commands
    this.#completed = completed
  }

  applied(_result: CommandResult): void {
    this.#countDown()
  }

  failed(reason: string): void {
    this.#failure = reason
    this.#countDown()
  }

  #countDown(): void {
    this.#left -= 1
    if (this.#left === 0) this.#completed(this.#failure)
  }
}
