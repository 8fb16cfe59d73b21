/**
 * Replaces this member's missing and damaged files of moved messages with those of its peers
 * (R-S6). It also fetches the file of a segment that it cannot move because its log is damaged
 * there: the peers move at the same time, and then no longer have the entries for a repair.
 */
import {
  backoffMs,
  type DiskFile,
  PeriodicTask,
  reasonOf,
  settlesWithin
} from '../../platform/index.ts'
import type { FetchedChunk } from '../../raft/index.ts'
import type { StoreContext } from '../context.ts'
import { rangeAt, type SegmentRange } from '../metadata/moved.ts'
import { MovedDamagedError, MovedFile, movedFileName } from '../moved/movedFile.ts'

const CHECK_MS = 5_000
/** Interval at which the directory is compared with the known files. */
const LIST_MS = 60_000
/** Pauses after a round that has left a file unrepaired. */
const RETRY_FIRST_MS = 250
const RETRY_MAX_MS = 10_000
/** Most repairs take less than this, and are not worth a change of the leader or an alarm. */
const LASTING_MS = 2_000
/** Readers that may wait for repairs at the same time. */
const WAITING_MAX = 4096

export interface MovedRepairHost extends StoreContext {
  /** Called after a file was installed. */
  repaired(): void
}

/** `differs`: the received file is damaged. */
type Outcome = 'repaired' | 'differs' | Extract<FetchedChunk, string>

class TransferEnded extends Error {
  readonly outcome: Outcome

  constructor(outcome: Outcome) {
    super(outcome)
    this.outcome = outcome
  }
}

export class MovedRepair {
  readonly #host: MovedRepairHost
  readonly #task: PeriodicTask
  readonly #waiters = new Set<() => void>()
  /** Monotonic time since which a file is lacking, ms; infinite if none is. */
  #lackingSinceMs = Number.POSITIVE_INFINITY
  #failedRounds = 0
  #hasNewDamage = false
  #listDueMs = 0

  constructor(host: MovedRepairHost) {
    this.#host = host
    this.#task = new PeriodicTask(host.clock, () => this.#round())
    host.movedFiles.onDamage = () => {
      this.#hasNewDamage = true
      if (this.#task.isScheduled) this.#task.after(0)
    }
  }

  start(): void {
    this.#listDueMs = this.#host.clock.monotonicMs() + LIST_MS
    this.#task.after(0)
  }

  /** Resolves when no file is written any more. A running fetch ends when the Raft node stops. */
  stop(): Promise<void> {
    const stopped = this.#task.stop()
    this.#wakeReaders()
    return stopped
  }

  /** Returns the listed segments before the log's start whose file is missing or damaged. */
  lacking(): SegmentRange[] {
    const { tables, machine, log } = this.#host
    // An old state lists files that were deleted long ago.
    if (machine.isReplaying) return []
    const { startPosition } = log()
    return tables.kept.segments.filter(each => each.end <= startPosition && this.#lacks(each))
  }

  /** Whether a file has been lacking for more than a moment. It is cheap to poll. */
  get isLasting(): boolean {
    return this.#host.clock.monotonicMs() - this.#lackingSinceMs >= LASTING_MS
  }

  /** Whether, in addition, no peer has provided it. */
  get hasFailed(): boolean {
    return this.#failedRounds > 0 && this.isLasting
  }

  /** As `LogReader.awaitingRepair`, for a read of moved messages. */
  async awaitingRepair<T>(read: () => Promise<T>, timeoutMs: number): Promise<T> {
    const endMs = this.#host.clock.monotonicMs() + timeoutMs
    for (;;) {
      try {
        return await read()
      } catch (error) {
        if (!(error instanceof MovedDamagedError) || !(await this.#untilChange(endMs))) throw error
      }
    }
  }

  /** Call it after a lacking file was replaced. */
  replaced(): void {
    this.#review()
    this.#wakeReaders()
    this.#host.repaired()
  }

  /** Resolves to false after the timeout, or if the reader must not wait. */
  async #untilChange(endMs: number): Promise<boolean> {
    const { clock } = this.#host
    const leftMs = endMs - clock.monotonicMs()
    if (leftMs <= 0 || !this.#task.isScheduled || this.#waiters.size >= WAITING_MAX) return false
    let wake = (): void => {}
    const changed = new Promise<void>(resolve => {
      wake = resolve
    })
    this.#waiters.add(wake)
    const isWoken = await settlesWithin(clock, leftMs, changed)
    this.#waiters.delete(wake)
    return isWoken && this.#task.isScheduled
  }

  #wakeReaders(): void {
    for (const wake of this.#waiters) wake()
  }

  #lacks({ first }: SegmentRange): boolean {
    const { movedFiles } = this.#host
    const file = movedFiles.at(first)
    return file === undefined || movedFiles.isDamaged(file)
  }

  /** Returns the lacking segments, and updates `isLasting`. */
  #review(): SegmentRange[] {
    const lacking = this.lacking()
    const sinceMs = Math.min(this.#lackingSinceMs, this.#host.clock.monotonicMs())
    this.#lackingSinceMs = lacking.length === 0 ? Number.POSITIVE_INFINITY : sinceMs
    return lacking
  }

  /** Returns the segments that are due to be moved, but have damaged entries. */
  #unmovable(): SegmentRange[] {
    const { tables, log } = this.#host
    const damaged = log().lost.faults.flatMap(
      ({ position }) => rangeAt(tables.kept.segments, position) ?? []
    )
    return [...new Set(damaged)].filter(
      each => each.end <= tables.trim.position && this.#lacks(each)
    )
  }

  /** Resolves to the delay until the next round, ms. */
  async #round(): Promise<number> {
    const { clock, logger, movedFiles, tables } = this.#host
    this.#hasNewDamage = false
    let isComplete = tables.kept.segments.length === 0
    try {
      if (!isComplete && clock.monotonicMs() >= this.#listDueMs) {
        this.#listDueMs = clock.monotonicMs() + LIST_MS
        await movedFiles.checkPresence()
      }
      const lacking = this.#review()
      if (!isComplete) isComplete = await this.#repairAll([...this.#unmovable(), ...lacking])
    } catch (error) {
      if (this.#task.isScheduled)
        logger.warn('LMQ2088: Could not repair a file of moved messages; retrying', {
          reason: reasonOf(error)
        })
    }
    this.#failedRounds = isComplete ? 0 : this.#failedRounds + 1
    if (this.#hasNewDamage) return 0
    return isComplete ? CHECK_MS : backoffMs(this.#failedRounds - 1, RETRY_FIRST_MS, RETRY_MAX_MS)
  }

  /** Resolves to whether all of them were repaired. */
  async #repairAll(segments: readonly SegmentRange[]): Promise<boolean> {
    if (segments.length === 0) return true
    const { members, selfId, leaderId } = this.#host.node().status()
    const ids = members
      .filter(({ id, connected }) => connected && id !== selfId)
      .map(({ id }) => id)
    // The leader comes last, because its disk and link also serve the clients.
    const peers = new Set(ids.sort((a, b) => Number(a === leaderId) - Number(b === leaderId)))
    let isComplete = true
    for (const segment of segments) if (!(await this.#repair(segment, peers))) isComplete = false
    return isComplete
  }

  /** Resolves to whether the file is intact. Removes the peers that do not reply. */
  async #repair(segment: SegmentRange, peers: Set<string>): Promise<boolean> {
    for (const peer of peers) {
      if (!this.#task.isScheduled || !this.#lacks(segment)) break
      let outcome = await this.#fetch(segment, peer)
      // The second request makes the peer verify its file, so that it is repaired there too.
      if (outcome === 'differs') outcome = await this.#fetch(segment, peer)
      if (outcome === 'noReply') peers.delete(peer)
      if (outcome !== 'repaired') continue
      this.#host.logger.info('Repaired a file of moved messages', {
        file: movedFileName(segment),
        from: peer
      })
      this.replaced()
    }
    return !this.#lacks(segment)
  }

  /** Rejects with the disk's error. */
  async #fetch(segment: SegmentRange, peer: string): Promise<Outcome> {
    const { node, movedFiles } = this.#host
    const part = { name: movedFileName(segment), length: Number.POSITIVE_INFINITY }
    const chunkAt = async (offset: number) => {
      const chunk = (await node().fetchMoved?.(peer, { ...part, offset })) ?? 'noReply'
      if (typeof chunk === 'string') throw new TransferEnded(chunk)
      return chunk
    }
    try {
      const { bytes: first, fileBytes } = await chunkAt(0)
      await movedFiles.write(segment, async target => {
        await target.write([first], 0)
        for (let at = first.length; at < fileBytes; ) {
          const chunk = await chunkAt(at)
          // The peer has rewritten its file meanwhile.
          if (chunk.fileBytes !== fileBytes) throw new TransferEnded('gone')
          await target.write([chunk.bytes], at)
          at += chunk.bytes.length
        }
        await verify(segment, target, fileBytes)
      })
      return 'repaired'
    } catch (error) {
      if (error instanceof TransferEnded) return error.outcome
      if (error instanceof MovedDamagedError) return 'differs'
      throw error
    }
  }
}

function verify(segment: SegmentRange, file: DiskFile, bytes: number): Promise<void> {
  const read = async (at: number, length: number): Promise<Buffer> => {
    const target = Buffer.allocUnsafe(length)
    return target.subarray(0, await file.read(target, 0, length, at))
  }
  return new MovedFile(segment, bytes, read).verify()
}
