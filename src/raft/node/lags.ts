import type { Clock } from '../../platform/index.ts'
import type { PeerStatus, Raft } from '../core/index.ts'
import type { RaftLog } from '../log/index.ts'
import type { CatchUpStatus } from '../types.ts'
import { endOf } from './replication.ts'
import type { SnapshotSender } from './snapshots/snapshotSender.ts'

const SAMPLE_MS = 1000
/** Samples over which a speed is averaged. No member that lags longer counts as up. */
const SAMPLES_MAX = 15
const UNKNOWN: CatchUpStatus = {
  percent: 0,
  remainingBytes: null,
  remainingMs: null,
  problem: null
}

interface Sample {
  readonly atMs: number
  readonly value: number
}

interface Lag {
  /** Bytes that the follower lacked, oldest first. */
  readonly samples: Sample[]
  peakBytes: number
}

/** Determines which members could not take part in a commit now, and when they will. */
export class Lags {
  readonly #clock: Clock
  readonly #core: Raft
  readonly #log: RaftLog
  readonly #snapshots: Pick<SnapshotSender, 'positionOf'>
  /** The group's commit indexes, oldest first. */
  readonly #commits: Sample[] = []
  /** By uid. */
  #lags = new Map<string, Lag>()
  #isMeasuring = false

  constructor(
    clock: Clock,
    core: Raft,
    log: RaftLog,
    snapshots: Pick<SnapshotSender, 'positionOf'>
  ) {
    this.#clock = clock
    this.#core = core
    this.#log = log
    this.#snapshots = snapshots
  }

  tick(): void {
    const atMs = this.#clock.monotonicMs()
    if (atMs - (this.#commits.at(-1)?.atMs ?? Number.NEGATIVE_INFINITY) < SAMPLE_MS) return
    const { leaderCommit, lastIndex, commitIndex } = this.#core
    add(this.#commits, { atMs, value: leaderCommit > lastIndex ? leaderCommit : commitIndex })
    if (!this.#isMeasuring) void this.#measure(atMs)
  }

  /** Returns null unless this node follows and lags. Only its leader knows the figures. */
  ofSelf(): CatchUpStatus | null {
    const { lacksState, leaderCommit, lastIndex } = this.#core
    return lacksState || (leaderCommit > lastIndex && lastIndex < this.#dueIndex(0))
      ? UNKNOWN
      : null
  }

  /** Returns null if the follower keeps up, or is not connected. */
  of(peer: PeerStatus): CatchUpStatus | null {
    if (peer.state === 'down' || !this.#isLagging(peer)) return null
    const lag = this.#lags.get(peer.uid)
    if (lag === undefined) return { ...UNKNOWN, problem: peer.snapshotProblem }
    const [first, last] = [lag.samples[0]!, lag.samples.at(-1)!]
    const gainedBytes = first.value - last.value
    return {
      percent: Math.min(99, Math.floor(100 * (1 - last.value / lag.peakBytes))),
      remainingBytes: last.value,
      remainingMs:
        gainedBytes > 0 ? Math.ceil((last.value * (last.atMs - first.atMs)) / gainedBytes) : null,
      problem: gainedBytes > 0 ? null : peer.snapshotProblem
    }
  }

  #isLagging({ state, lacksState, intactIndex, syncMs }: PeerStatus): boolean {
    return state === 'snapshot' || lacksState || intactIndex < this.#dueIndex(syncMs)
  }

  /** Returns the entry that a member has by now if it keeps up. An entry may wait for two syncs. */
  #dueIndex(syncMs: number): number {
    const dueMs = this.#clock.monotonicMs() - this.#core.electionTimeoutMs - 2 * syncMs
    return (this.#commits.findLast(({ atMs }) => atMs <= dueMs) ?? this.#commits[0])?.value ?? 0
  }

  async #measure(atMs: number): Promise<void> {
    this.#isMeasuring = true
    const lags = new Map<string, Lag>()
    for (const peer of this.#core.peerStatuses()) {
      if (!this.#isLagging(peer)) continue
      // A follower reconnects when it switches to a snapshot, which does not restart its progress.
      const known = this.#lags.get(peer.uid)
      if (known !== undefined) lags.set(peer.uid, known)
      if (peer.state === 'down' || (peer.state === 'probe' && peer.matchIndex === 0)) continue
      const position =
        peer.state === 'snapshot'
          ? this.#snapshots.positionOf(peer.id)
          : await endOf(this.#log, peer.intactIndex).catch(() => null)
      const value = this.#log.endPosition - Math.max(position ?? 0, this.#log.startPosition)
      const lag = known ?? { samples: [], peakBytes: 1 }
      add(lag.samples, { atMs, value })
      lag.peakBytes = Math.max(lag.peakBytes, value)
      lags.set(peer.uid, lag)
    }
    this.#lags = lags
    this.#isMeasuring = false
  }
}

function add(samples: Sample[], sample: Sample): void {
  if (samples.push(sample) > SAMPLES_MAX) samples.shift()
}
