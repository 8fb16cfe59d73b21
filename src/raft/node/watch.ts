import type { DiskSpace } from '../../platform/index.ts'
import { type DiskLevel, FREE_PERMILLE_MIN, type PeerStatus } from '../core/index.ts'
import type { RaftLog } from '../log/index.ts'
import type { RaftOptions } from '../types.ts'

type WatchOptions = Pick<RaftOptions, 'platform' | 'directory' | 'diskRejectRatio'>

const DISK_REJECT_RATIO = 0.9
const SPACE_PERIOD_MS = 10_000
/** Free space is also read when the log has grown by this fraction of the disk. */
const SPACE_GROWTH_FRACTION = 0.01
const RESERVE_FRACTION = 0.02
const RESERVE_BYTES_MAX = 256 * 1024 * 1024

/** Returns the space that catching up leaves free, because checkpoints and restarts need some. */
export function reserveBytesOf(diskBytes: number): number {
  return Math.min(RESERVE_BYTES_MAX, diskBytes * RESERVE_FRACTION)
}

export interface WatchHost {
  /** Whether this node follows, and has entries that may still free space (R-S4). */
  mayFreeSpace(): boolean
  /** Whether this node is catching up without a state, and so trims nothing. */
  awaitsState(): boolean
  /** Whether this node follows, and lacks committed entries, or a state that is on its way. */
  isBehind(): boolean
  storageLatency(ms: number): void
  diskPressure(level: DiskLevel, freePermille: number, trimTo: number): void
}

/** Watches the disk with each tick: the duration of its operations, and its free space. */
export class DiskWatch {
  readonly #options: WatchOptions
  readonly #log: RaftLog
  readonly #host: WatchHost
  #latencyMs = 0
  #full = false
  #level: DiskLevel = 'ok'
  #hasSpace = true
  #freePermille = 1000
  /** Whether the last reading exceeded `diskRejectRatio`. */
  #isAboveLimit = false
  #hasReserve = true
  /** Position beyond which the log would use the reserve, by the last reading. */
  #reservePosition = Number.POSITIVE_INFINITY
  /** Size of the last append. The next one is expected to be as large. */
  #appendBytes = 0
  #trimTo = 0
  #nextSpaceMs = 0
  #nextSpacePosition = Number.POSITIVE_INFINITY

  constructor(options: WatchOptions, log: RaftLog, host: WatchHost) {
    this.#options = options
    this.#log = log
    this.#host = host
  }

  get level(): DiskLevel {
    return this.#level
  }

  /** Latency of the disk at the last tick. */
  get latencyMs(): number {
    return this.#latencyMs
  }

  /** Whether this disk and those of a majority had space for messages at the last tick. */
  get hasSpace(): boolean {
    return this.#hasSpace
  }

  /** `others` is what the leader knows of its peers' disks; empty if not leading. */
  tick(others: readonly PeerStatus[]): void {
    let withSpace = 1
    let voters = 1
    for (const peer of others) {
      if (!peer.voter) continue
      voters += 1
      if (peer.freePermille >= FREE_PERMILLE_MIN) withSpace += 1
    }
    this.#hasSpace = this.#level === 'ok' && withSpace * 2 > voters
    const latencyMs = Math.floor(this.#log.latencyMs())
    if (latencyMs !== this.#latencyMs) {
      this.#latencyMs = latencyMs
      this.#host.storageLatency(latencyMs)
    }
    const nowMs = this.#options.platform.clock.monotonicMs()
    if (this.#currentLevel() !== this.#level) this.#evaluate()
    if (nowMs < this.#nextSpaceMs && this.#log.endPosition < this.#nextSpacePosition) return
    this.#nextSpacePosition = Number.POSITIVE_INFINITY
    this.#nextSpaceMs = nowMs + SPACE_PERIOD_MS
    this.#options.platform.disk.space(this.#options.directory).then(
      space => this.updateSpace(space),
      () => {} // Real disk failures are reported by its writes.
    )
  }

  /**
   * `trimTo` is the position to which the log would have to be trimmed to free enough space; 0 if
   * there is enough.
   */
  updateSpace({ totalBytes, freeBytes }: DiskSpace, trimTo = this.#trimTo): void {
    const [trimToBefore, permilleBefore] = [this.#trimTo, this.#freePermille]
    this.#trimTo = trimTo
    // Some file systems do not report their size. Then only a failed write shows that the disk is
    // full.
    if (totalBytes > 0) {
      const rejectRatio = this.#options.diskRejectRatio?.(totalBytes) ?? DISK_REJECT_RATIO
      this.#isAboveLimit = 1 - freeBytes / totalBytes > rejectRatio
      this.#freePermille = Math.floor((freeBytes * 1000) / totalBytes)
      const spareBytes = freeBytes - reserveBytesOf(totalBytes)
      this.#hasReserve = spareBytes >= 0
      this.#reservePosition = this.#log.endPosition - this.#log.queuedBytes + spareBytes
      this.#nextSpacePosition = this.#log.endPosition + totalBytes * SPACE_GROWTH_FRACTION
    }
    this.#evaluate(trimTo !== trimToBefore || this.#freePermille !== permilleBefore)
  }

  /** Updates the level before an append: catching up fills a disk between two readings. */
  beforeAppend(bytes: number): void {
    this.#appendBytes = bytes
    if (this.#currentLevel() !== this.#level) this.#evaluate()
  }

  /** A write of the log found no space, or found some again. */
  full(full: boolean): void {
    this.#full = full
    this.#evaluate()
  }

  #currentLevel(): DiskLevel {
    if (this.#full) return 'full'
    const needsReserve = this.#log.endPosition + this.#appendBytes > this.#reservePosition
    if (needsReserve && this.#hasReserve && this.#host.isBehind())
      return this.#log.queuedBytes > 0 || this.#host.mayFreeSpace() ? 'freeing' : 'full'
    if (!this.#isAboveLimit) return 'ok'
    if (this.#host.mayFreeSpace()) return this.#hasReserve ? 'freeing' : 'full'
    return !this.#hasReserve && this.#host.awaitsState() ? 'full' : 'reject'
  }

  #evaluate(mustNotify = false): void {
    const level = this.#currentLevel()
    if (level === this.#level && level === 'ok' && !mustNotify) return
    this.#level = level
    // Peers compare with a fixed threshold and this node with its configured one, so the reported
    // value is clamped to reflect this node's level.
    const reported =
      level === 'ok'
        ? Math.max(this.#freePermille, FREE_PERMILLE_MIN)
        : Math.min(this.#freePermille, FREE_PERMILLE_MIN - 1)
    this.#host.diskPressure(level, reported, this.#trimTo)
  }
}
