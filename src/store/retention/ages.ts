/** Determines which parts of the log, and which moved files, are older than a retention. */
import { type Clock, partitionPointIn } from '../../platform/index.ts'
import { ifDamaged, type RaftNode, type SegmentInfo } from '../../raft/index.ts'
import type { Lookups } from '../read/lookups.ts'
import type { Tables } from '../tables/tables.ts'

/**
 * Expiry by wall-clock time requires that no clock has stepped for this long, because a clock may
 * be wrong for a while.
 */
const CLOCK_STABLE_MS = 3_600_000
const STEP_MS = 1_000

export interface AgeSettings {
  /** [fileReservedTime] Default 72 h. */
  fileReservedMs: number
  /** [tieredStoreFileReservedTime] Default: infinite, for no limit. */
  tieredReservedMs: number
}

export interface AgesHost {
  readonly clock: Clock
  readonly tables: Tables
  readonly lookups: Lookups
  node(): RaftNode
}

export class Ages {
  readonly #host: AgesHost
  readonly #settings: AgeSettings
  /**
   * Wall-clock time minus log time, and the monotonic time since which that has been constant, ms.
   */
  #clockOffset: { ms: number; sinceMs: number }

  constructor(host: AgesHost, settings: AgeSettings) {
    this.#host = host
    this.#settings = settings
    this.#clockOffset = { ms: 0, sinceMs: host.clock.monotonicMs() }
  }

  /** Notices steps of the clocks. Call it every second. */
  watchClocks(): void {
    const { clock, node } = this.#host
    const { ms, sinceMs } = this.#clockOffset
    const nextMs = node().wallMs() - node().timeMs()
    const stepped = Math.abs(nextMs - ms) > STEP_MS
    this.#clockOffset = { ms: nextMs, sinceMs: stepped ? clock.monotonicMs() : sinceMs }
  }

  /** The time for which the broker keeps messages that are not owed, ms. */
  get reservedMs(): number {
    const { fileReservedMs, tieredReservedMs } = this.#settings
    return this.#host.tables.tiered.isOn ? tieredReservedMs : fileReservedMs
  }

  /**
   * Whether a whole segment is older than `reservedMs`, by log time, which pauses while all
   * machines are off, or by wall-clock time. The latter counts once it has been steady for an hour,
   * or immediately on an operator's request, since space may have to be freed after days of
   * downtime.
   */
  async #isOlder(
    reservedMs: number,
    lastTimeMs: number,
    storeMs: () => number | Promise<number>,
    manual: boolean
  ): Promise<boolean> {
    const { node } = this.#host
    if (lastTimeMs + reservedMs < node().timeMs()) return true
    if (!manual && !this.areClocksStable) return false
    const storedMs = await storeMs()
    return storedMs >= 0 && storedMs + reservedMs < node().wallMs()
  }

  /** Resolves to the end of the log's segments that are older than fileReservedTime; 0 if none. */
  async expiredInLog(segments: readonly SegmentInfo[], manual: boolean): Promise<number> {
    const { fileReservedMs } = this.#settings
    let end = 0
    for (const [at, { firstIndex, firstPosition }] of segments.slice(1).entries()) {
      const storeMs = (): Promise<number> => this.#host.lookups.storeTimeFrom(firstIndex)
      const { lastTimeMs } = segments[at]!
      if (firstIndex === 0 || !(await this.#isOlder(fileReservedMs, lastTimeMs, storeMs, manual)))
        break
      end = firstPosition
    }
    return end
  }

  /** Resolves to the position before which the broker's retention has passed; 0 if none. */
  async expiredEnd(segments: readonly SegmentInfo[], manual: boolean): Promise<number> {
    const { kept, tiered } = this.#host.tables
    let end = tiered.isOn ? 0 : await this.expiredInLog(segments, manual)
    for (const moved of end > 0 ? [] : [...kept.segments]) {
      if (!(await this.#isOlder(this.reservedMs, moved.lastTimeMs, () => moved.storeMs, manual)))
        break
      end = moved.end
    }
    return end
  }

  get areClocksStable(): boolean {
    return this.#host.clock.monotonicMs() - this.#clockOffset.sinceMs >= CLOCK_STABLE_MS
  }

  /** See `Store.firstYounger`. */
  async firstYounger(ageMs: number): Promise<number> {
    // A clock may have stepped since the last tick.
    this.watchClocks()
    if (this.areClocksStable) return Number.POSITIVE_INFINITY
    const timeMs = this.#host.node().timeMs() - ageMs
    const { log, appliedIndex } = this.#host.node()
    // The log may turn over much faster than its moved messages age.
    const moved = this.#host.tables.kept.segments.findLast(each => each.lastTimeMs <= timeMs)
    let position = moved?.end ?? 0
    await partitionPointIn(log.firstIndex, appliedIndex + 1, async index => {
      const [entry] = await log.readEntries(index, 1).catch((error: unknown) =>
        // A trim that the same pass has decided runs meanwhile.
        index < log.firstIndex ? [] : ifDamaged([])(error)
      )
      if (entry === undefined) return index < log.firstIndex
      if (entry.timeMs > timeMs) return false
      position = entry.position + entry.bytes.length
      return true
    })
    return position
  }
}
