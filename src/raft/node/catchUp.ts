import type { Clock } from '../../platform/index.ts'
import type { Effect } from '../core/index.ts'
import {
  DamagedEntryError,
  type Entry,
  isShortage,
  type RaftLog,
  TrimmedError
} from '../log/index.ts'
import { GrowthCredit } from './growthCredit.ts'

/** Rate limit per follower, in addition to the log's growth. */
const BYTES_PER_SECOND = 100 * 1024 * 1024
/** Fraction of that rate used while commits are slow, so that live traffic has priority. */
const SLOW_FRACTION = 0.5
/** Delay before retrying a read that failed for lack of descriptors or memory. */
const SHORTAGE_PAUSE_MS = 250

export type ReadRequest = Omit<Extract<Effect, { kind: 'readEntries' }>, 'kind'>

export interface CatchUpHost {
  /** `entries` is empty if they could not be read. */
  entriesRead(request: ReadRequest, entries: readonly Entry[]): void
  readFailed(request: ReadRequest, error: Error): void
  /** Whether commits take longer than they should. */
  commitsAreSlow(): boolean
}

/**
 * Reads old entries for followers that are too far behind for the tail cache: one batch at a time
 * for each, at a limited rate. Keeps the last batch until the next is requested.
 */
export class CatchUp {
  readonly #log: RaftLog
  readonly #clock: Clock
  readonly #host: CatchUpHost
  readonly #growth: GrowthCredit
  readonly #batches = new Map<string, Entry[]>()
  /** Earliest time of each peer's next read. */
  readonly #nextMs = new Map<string, number>()
  /** Counts periods of leadership; reads from an earlier one are discarded. */
  #generation = 0
  #stopped = false

  constructor(log: RaftLog, clock: Clock, host: CatchUpHost) {
    this.#log = log
    this.#growth = new GrowthCredit(log)
    this.#clock = clock
    this.#host = host
  }

  stop(): void {
    this.#stopped = true
    this.#batches.clear()
  }

  request(request: ReadRequest): void {
    this.#batches.delete(request.peer)
    const delayMs = (this.#nextMs.get(request.peer) ?? 0) - this.#clock.monotonicMs()
    if (delayMs <= 1) this.#read(request)
    else this.#readAfter(delayMs, request)
  }

  /** Returns the entry as last read for this peer; null if it was not. */
  entryAt(peer: string, index: number): Entry | null {
    const batch = this.#batches.get(peer)
    if (batch === undefined) return null
    return batch[index - batch[0]!.index] ?? null
  }

  /** Drops the batch of a disconnected peer. */
  evict(peer: string): void {
    this.#batches.delete(peer)
  }

  /** Drops all batches when leadership ends, because the log may be truncated from then on. */
  clear(): void {
    this.#generation += 1
    this.#batches.clear()
  }

  #readAfter(delayMs: number, request: ReadRequest): void {
    const generation = this.#generation
    this.#clock.after(delayMs, () => {
      if (this.#generation === generation) this.#read(request)
    })
  }

  #read(request: ReadRequest): void {
    if (this.#stopped) return
    const generation = this.#generation
    this.#log.readEntries(request.firstIndex, request.maxBytes).then(
      entries => {
        if (this.#stopped || this.#generation !== generation) return
        const count = request.lastIndex - request.firstIndex + 1
        if (entries.length > count) entries.length = count
        let bytes = 0
        for (const entry of entries) bytes += entry.bytes.length
        const fraction = this.#host.commitsAreSlow() ? SLOW_FRACTION : 1
        const pauseMs = (this.#growth.uncovered(bytes) * 1000) / (BYTES_PER_SECOND * fraction)
        this.#nextMs.set(request.peer, this.#clock.monotonicMs() + pauseMs)
        if (entries.length > 0) this.#batches.set(request.peer, entries)
        this.#host.entriesRead(request, entries)
      },
      (error: Error) => {
        if (this.#stopped || this.#generation !== generation) return
        // The log reports damage to the core, and the node reports trimming.
        if (error instanceof DamagedEntryError || error instanceof TrimmedError)
          this.#host.entriesRead(request, [])
        else if (isShortage(error)) this.#readAfter(SHORTAGE_PAUSE_MS, request)
        else this.#host.readFailed(request, error)
      }
    )
  }
}
