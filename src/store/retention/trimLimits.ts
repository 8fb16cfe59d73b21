/** Determines how far the log may be trimmed, whatever its messages are. */
import type { RaftNode, SegmentInfo } from '../../raft/index.ts'
import type { Tables } from '../tables/tables.ts'
import { logPinsOf } from './logPins.ts'

/**
 * Maximum range that is reported as pinned at once, but at least one segment. The disk must hold
 * the copies in addition to the originals.
 */
const PINNED_BYTES = 16 * 1024 * 1024

export interface LimitsHost {
  readonly tables: Tables
  /** Whether tiered storage is configured on this member. */
  readonly hasBucket: boolean
  node(): RaftNode
  appliedPosition(): number
  /** See `Store.onPinned`. */
  pinned(position: number): void
}

/** The limits at one moment. */
export class TrimLimits {
  /** The segments that the group has not decided to delete. */
  readonly segments: readonly SegmentInfo[]
  /** Those of them with which the log could begin after a trim. */
  readonly starts: readonly SegmentInfo[]
  /** The position beyond which only a full disk justifies a trim: tiered storage lacks the rest. */
  readonly storedUntil: number
  /**
   * The position from which expired segments stay for a pin. A repeated cancellation must find the
   * delayed message that the first one has ended, and that is in no queue which could be moved.
   */
  readonly heldFrom: number
  readonly #host: LimitsHost

  /**
   * `isUrgent`: the disks are full, so no member's convenience counts. Without `mayTrim`, `starts`
   * is empty.
   */
  constructor(host: LimitsHost, isUrgent: boolean, mayTrim = true) {
    const { tables, node, hasBucket } = host
    this.#host = host
    // The trimmer may delete the segments of an earlier decision while this one is made.
    this.segments = node()
      .segments()
      .filter(({ firstPosition }) => firstPosition >= tables.trim.position)
    // Keep what a lagging member still needs, to save it a copy of the whole log.
    const lastIndex = isUrgent ? Number.POSITIVE_INFINITY : firstNeeded(node())
    const floor = isUrgent ? Number.POSITIVE_INFINITY : node().snapshotFloor
    // The queues must have all messages of a segment before its fate is decided.
    const lastPosition = Math.min(floor, host.appliedPosition())
    this.starts = this.segments.filter(
      ({ firstIndex, firstPosition }, at) =>
        mayTrim &&
        this.segments[at - 1]?.sealed === true &&
        firstIndex > 0 &&
        firstIndex <= lastIndex &&
        firstPosition <= lastPosition
    )
    // Tiered storage that is configured but not yet started holds back as much as an empty bucket.
    this.storedUntil = tables.tiered.head?.stored ?? (hasBucket ? 0 : Number.POSITIVE_INFINITY)
    const nowMs = node().timeMs()
    this.heldFrom = logPinsOf(tables)
      .filter(({ isForKeys, untilMs }) => !isForKeys && untilMs > nowMs)
      .reduce((first, { position }) => Math.min(first, position), Number.POSITIVE_INFINITY)
  }

  /** Returns the last of `starts` that is not beyond a position. */
  startBefore(position: number): SegmentInfo | undefined {
    return this.starts.findLast(({ firstPosition }) => firstPosition <= position)
  }

  /**
   * Requests the relocation of the messages that keep the log from starting at `target`. The first
   * of them is at `pinned`.
   */
  requestRelocation(pinned: number, target: number): void {
    const from = (this.startBefore(pinned) ?? this.segments[0]!).firstPosition
    const next = this.starts.find(({ firstPosition }) => firstPosition > from)!
    const last = this.startBefore(Math.min(target, from + PINNED_BYTES))
    this.#host.pinned(Math.max(next.firstPosition, last?.firstPosition ?? 0))
  }
}

/** Returns the lowest entry that a member still has to fetch. */
function firstNeeded(node: RaftNode): number {
  let index = Number.POSITIVE_INFINITY
  // A member that does not respond, is paused, or lags behind the log's start gets a snapshot.
  // Waiting for one with a full disk would fill the other disks too.
  const start = node.segments()[0]?.firstIndex ?? 0
  for (const { active, paused, matchIndex } of node.status().peers)
    if (active && !paused && matchIndex + 1 >= start) index = Math.min(index, matchIndex + 1)
  return index
}
