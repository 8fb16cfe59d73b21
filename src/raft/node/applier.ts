import type { Clock } from '../../platform/index.ts'
import {
  assertOwnHeader,
  DamagedEntryError,
  type Entry,
  entryHeaderCrc,
  entryPrevCrc,
  isPlaceholder,
  isShortage,
  locationOf,
  locationOfFault,
  placeholderFor,
  type RaftLog
} from '../log/index.ts'

/** Bytes applied in one call, and read from disk in one read. */
const BATCH_BYTES = 4 * 1024 * 1024
/** Bytes applied before yielding to the event loop. */
const TICK_BYTES = 32 * 1024 * 1024
/** Delay before polling a busy state machine again. */
const WAIT_MS = 20

export interface ApplierHost {
  /** See `RaftOptions`. */
  readonly stateIndex?: number | undefined
  apply(entries: readonly Entry[]): void
  /** Entries up to `index` were applied; `lagBytes` of committed entries still wait. */
  applied(index: number, lagBytes: number): void
  /** Whether the state machine is applying backpressure. */
  mustWait(): boolean
  /** Reading committed entries failed permanently. */
  failed(error: Error): void
}

/**
 * Passes committed entries to the state machine, exactly once and in order: directly from memory
 * or, after startup, in batches from disk. Never goes beyond the commit index.
 */
export class Applier {
  readonly #log: RaftLog
  readonly #clock: Clock
  readonly #host: ApplierHost
  #appliedIndex: number
  #targetIndex = 0
  /** End of the last applied entry; -1 if unknown, before the first one. */
  #appliedEndPosition = -1
  /** Header CRC of the last applied entry; null before the first one. */
  #appliedCrc: number | null = null
  /** Whether a read or a pause is pending, after which applying continues. */
  #busy = false
  #stopped = false
  /** The entry that is skipped if it is damaged. */
  #skipIndex = 0

  constructor(log: RaftLog, clock: Clock, appliedIndex: number, host: ApplierHost) {
    this.#log = log
    this.#clock = clock
    this.#host = host
    this.#appliedIndex = appliedIndex
  }

  get appliedIndex(): number {
    return this.#appliedIndex
  }

  stop(): void {
    this.#stopped = true
  }

  /** Applies everything up to `index`, which is committed. */
  commitTo(index: number): void {
    // Entries that the state lacks are trimmed. A snapshot will replace the state, so nothing is
    // kept for this one.
    if (this.#appliedIndex < this.#log.firstIndex - 1) {
      this.#log.release(index)
      return
    }
    this.#targetIndex = Math.max(this.#targetIndex, index)
    this.pump()
  }

  /** Continues where it stopped. Also called when a damaged entry was repaired. */
  pump(): void {
    if (this.#busy || this.#stopped) return
    let tickBytes = 0
    while (this.#appliedIndex < this.#targetIndex) {
      if (this.#host.mustWait()) {
        this.#wait()
        return
      }
      if (tickBytes >= TICK_BYTES) {
        this.#pause()
        return
      }
      const entries = this.#log.recentEntries(this.#appliedIndex + 1, BATCH_BYTES)
      if (entries === null || entries.length === 0) {
        this.#readNext()
        return
      }
      tickBytes += this.#applyBatch(entries, this.#targetIndex)
      if (this.#stopped) return
    }
  }

  /** R-D14: continues the replay without the next entry, and the damaged ones that follow it. */
  skipNext(): void {
    this.#skipIndex = this.#appliedIndex + 1
    this.pump()
  }

  async #read(index: number): Promise<Entry[]> {
    const log = this.#log
    try {
      const entries = await log.readEntries(index, BATCH_BYTES)
      const { stateIndex = 0 } = this.#host
      const end = entries.findIndex(entry => isPlaceholder(entry) && entry.index > stateIndex)
      if (end !== 0) return end < 0 ? entries : entries.slice(0, end)
      // The state lacks the effects of a written-off entry, which only a snapshot can bring.
      const fault = locationOf(entries[0]!)
      log.lost.markWrittenOff(fault.index)
      log.damaged(fault)
      throw new DamagedEntryError(fault)
    } catch (error) {
      const isSkipped = index === this.#skipIndex && index <= log.faults.appliedIndex
      const lost = isSkipped ? locationOfFault(log.faults.get(index)) : null
      if (lost === null) throw error
      this.#skipIndex += 1
      return [placeholderFor(lost, this.#appliedCrc ?? 0, 0)]
    }
  }

  #pause(): void {
    this.#busy = true
    this.#clock.atTickEnd(this.#resume)
  }

  #wait(): void {
    this.#busy = true
    this.#clock.after(WAIT_MS, this.#resume)
  }

  readonly #resume = (): void => {
    this.#busy = false
    this.pump()
  }

  #readNext(): void {
    this.#busy = true
    // Entries committed now never change. Later ones may be truncated and replaced during the read.
    const limit = this.#targetIndex
    this.#read(this.#appliedIndex + 1).then(
      entries => {
        if (this.#stopped) return
        if (entries.length === 0) {
          this.#host.failed(
            new Error(`committed entry ${this.#appliedIndex + 1} is not in the log`)
          )
          return
        }
        this.#applyBatch(entries, limit)
        // Let the event loop run before the next batch.
        this.#pause()
      },
      (error: Error) => {
        this.#busy = false
        if (this.#stopped) return
        if (isShortage(error)) this.#wait()
        // The log has reported the fault, and `pump` is called after the repair.
        else if (!(error instanceof DamagedEntryError)) this.#host.failed(error)
      }
    )
  }

  /** Applies entries up to `lastIndex`. Returns their bytes. */
  #applyBatch(entries: Entry[], lastIndex: number): number {
    const count = lastIndex - this.#appliedIndex
    if (entries.length > count) entries.length = count
    const last = entries.at(-1)
    if (last === undefined) return 0
    const first = entries[0]!
    try {
      this.#assertChained(entries)
    } catch (error) {
      this.stop()
      this.#host.failed(error as Error)
      return 0
    }
    this.#host.apply(entries)
    if (this.#stopped) return 0
    this.#appliedIndex = last.index
    this.#appliedEndPosition = last.position + last.bytes.length
    this.#log.release(last.index)
    const lagBytes = Math.max(0, this.#log.committedPosition - this.#appliedEndPosition)
    this.#host.applied(last.index, lagBytes)
    return this.#appliedEndPosition - first.position
  }

  /**
   * Throws unless each entry continues the one applied before it. The log checks the chain within
   * one append or read only, and a truncated entry is valid by itself.
   */
  #assertChained(entries: readonly Entry[]): void {
    for (const entry of entries) {
      assertOwnHeader(entry)
      if (this.#appliedCrc !== null && entryPrevCrc(entry.bytes) !== this.#appliedCrc)
        throw new Error(`invariant violated: entry ${entry.index} continues the applied entries`)
      this.#appliedCrc = entryHeaderCrc(entry.bytes)
    }
  }
}
