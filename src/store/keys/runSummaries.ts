import { Mutex } from '../../platform/index.ts'
import { BloomFilter } from './bloomFilter.ts'
import type { RunRecord } from './indexRun.ts'
import { RunSummary } from './runSummary.ts'

/** Reading this many records in sequence costs about as much as one search without a summary. */
const SEARCH_RECORDS = 65_536

export interface SummariesHost {
  /** Returns the current runs, oldest first. */
  runs(): readonly RunRecord[]
  /** Passes all records of a run to `visit`, in order. Stops if that throws. */
  scan(run: RunRecord, visit: (records: Uint8Array) => void): Promise<void>
}

/**
 * The summaries of the key index's runs. They are not stored, and an index that nobody searches has
 * none. A run is read to build its summary once its searches have cost as much as that. From then
 * on, new runs get theirs while they are written.
 */
export class RunSummaries {
  /** Whether new runs get a summary. */
  isInUse: boolean = false
  readonly #host: SummariesHost
  readonly #bytesMax: number
  readonly #summaries = new WeakMap<RunRecord, RunSummary>()
  /** Searches without a summary; negative infinity while the run is read. */
  readonly #searches = new WeakMap<RunRecord, number>()
  /** Held while a run is read. */
  readonly #mutex = new Mutex()
  #isClosed: boolean = false

  constructor(host: SummariesHost, bytesMax: number) {
    this.#host = host
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#bytesAfter(-1)
  }

  of(run: RunRecord): RunSummary | undefined {
    return this.#summaries.get(run)
  }

  /**
   * Returns an empty summary for a run that ends at `lastPosition`: as much of one as the newer
   * runs leave space for, or null.
   */
  create(records: number, lastPosition: number): RunSummary | null {
    const free = this.#bytesMax - this.#bytesAfter(lastPosition) - RunSummary.fenceBytes(records)
    if (!this.isInUse || free < 0) return null
    return new RunSummary(records, free >= BloomFilter.bytesFor(records))
  }

  set(run: RunRecord, summary: RunSummary): void {
    this.#summaries.set(run, summary)
  }

  /** Enforces the limit, the oldest filters first. Call it after runs were added. */
  shrink(): void {
    const runs = this.#host.runs()
    for (const run of runs) if (this.bytes > this.#bytesMax) this.of(run)?.dropFilter()
    for (const run of runs) if (this.bytes > this.#bytesMax) this.#summaries.delete(run)
  }

  /**
   * Counts a search that reads the run, and starts to build the summary once that is worthwhile.
   */
  searched(run: RunRecord): void {
    if (this.of(run)?.hasFilter === true) return
    const searches = (this.#searches.get(run) ?? 0) + 1
    this.#searches.set(run, searches)
    if (searches * SEARCH_RECORDS <= Math.max(run.records, SEARCH_RECORDS)) return
    this.isInUse = true
    this.#searches.set(run, Number.NEGATIVE_INFINITY)
    this.#mutex
      .run(() => this.#build(run))
      // The run is gone or unreadable. Searches work without a summary, and report damage.
      .catch(() => {})
      .finally(() => this.#searches.delete(run))
  }

  /** Resolves when the summaries that were started are built. */
  idle(): Promise<void> {
    return this.#mutex.settled()
  }

  close(): Promise<void> {
    this.#isClosed = true
    return this.idle()
  }

  async #build(run: RunRecord): Promise<void> {
    const isNeeded = (): boolean => !this.#isClosed && this.#host.runs().includes(run)
    const summary = isNeeded() ? this.create(run.records, run.lastPosition) : null
    if (summary === null || (!summary.hasFilter && this.#summaries.has(run))) return
    await this.#host.scan(run, records => {
      if (!isNeeded()) throw new Error('the run is no longer in use')
      summary.add(records)
    })
    this.set(run, summary)
    this.shrink()
  }

  #bytesAfter(position: number): number {
    let bytes = 0
    for (const run of this.#host.runs())
      if (run.lastPosition > position) bytes += this.of(run)?.bytes ?? 0
    return bytes
  }
}
