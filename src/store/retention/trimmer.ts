/**
 * Executes a trim decided in the log, identically on every replica. First it raises the queues' min
 * offsets, so that no client requests trimmed messages. Then it writes a synced checkpoint, because
 * the state could not be rebuilt from a log without its start. Then it deletes the log's segments,
 * each after its kept messages are moved (mover.ts), and finally the derived files below them. A
 * queue's start among the moved messages advances in the same way. Each step is idempotent.
 *
 * With tiered storage, queues and key index follow its start instead of the local log's.
 */
import { endOfTick } from '../../platform/index.ts'
import type { SavedState } from '../../raft/index.ts'
import type { Checkpoints } from '../checkpoint/checkpoint.ts'
import { LocalSnapshot } from '../checkpoint/localSnapshot.ts'
import type { StoreContext } from '../context.ts'
import { StateDamagedError } from '../database/keyValueStore.ts'
import { KeptMessages, rangeAt } from '../metadata/moved.ts'
import type { MovedKeys } from '../moved/movedKeys.ts'
import type { PageIndex } from '../pages/pageIndex.ts'
import type { ConsumeQueue } from '../queues/consumeQueue.ts'
import type { Lookups } from '../read/lookups.ts'
import type { Mover } from './mover.ts'

/** Light message queues that are checked per event loop tick, about a millisecond. */
const LIGHT_PER_TICK = 10_000

export interface TrimmerHost extends StoreContext {
  readonly pages: PageIndex
  readonly lookups: Lookups
  readonly checkpoints: Checkpoints
  readonly mover: Mover
  readonly movedKeys: MovedKeys
  /** Dumps the last checkpoint; null if the state has no files that could be damaged. */
  readonly saveState: ((path: string) => Promise<SavedState>) | null
  /** Whether the disk is so full that even a snapshot transfer must not delay the trim. */
  mustTrim(): boolean
  /** Reports that the trimmer has no more work, so the free space shows its effect. */
  trimmed(): void
}

export class Trimmer {
  readonly #host: TrimmerHost
  /** Queues whose min offset has moved, until their files are trimmed. A retry needs them too. */
  readonly #advanced = new Set<ConsumeQueue>()
  /** The decision and the start that the queues follow. */
  #followed = new KeptMessages()
  #followedStart = -1
  #running: Promise<void> | null = null
  #stopped = false
  /**
   * The start of tiered storage to which queues and key index were trimmed; null without tiered
   * storage.
   */
  #tieredStart: number | null = null

  constructor(host: TrimmerHost) {
    this.#host = host
  }

  /** Starts a trim if one was decided and is not done. One at a time. */
  check(): void {
    if (this.#host.tables.tiered.isOn) this.#tieredStart ??= -1
    if (this.#stopped || this.#running !== null) return
    if (!this.#isDue() && !this.#hasTieredStartMoved() && !this.#hasMoverWork()) return
    const { position } = this.#host.tables.trim
    this.#running = this.#run().then(
      () => {
        this.#running = null
        // Another trim may have been decided meanwhile.
        const hasAdvanced = this.#host.tables.trim.position > position
        if (hasAdvanced || this.#hasTieredStartMoved() || this.#hasMoverWork()) this.check()
        if (this.#running === null && !this.#stopped) this.#host.trimmed()
      },
      (error: unknown) => {
        this.#running = null
        if (!this.#stopped) {
          this.#host.logger.error('LMQ2038: Could not trim the log; retrying', { error })
        }
      }
    )
  }

  /** Whether a trim is running, or is about to. */
  get isPending(): boolean {
    return this.#running !== null || this.#isDue() || this.#hasMoverWork()
  }

  async stop(): Promise<void> {
    this.#stopped = true
    this.#host.mover.stop()
    await this.#running
  }

  #isDue(): boolean {
    const { tables, node, machine } = this.#host
    const { position } = tables.trim
    if (position <= node().log.startPosition || machine.isReplaying) return false
    return position <= node().snapshotFloor || this.#host.mustTrim()
  }

  #hasTieredStartMoved(): boolean {
    const { tables, machine } = this.#host
    const trimmed = this.#tieredStart
    return trimmed !== null && trimmed < tables.keptFrom(0) && !machine.isReplaying
  }

  #hasMoverWork(): boolean {
    const { mover, machine } = this.#host
    if (machine.isReplaying) return false
    return mover.needsReview || (this.#mayReclaim() && mover.canReclaim)
  }

  /** The receiver of a snapshot copies the files of moved messages as they were. */
  #mayReclaim(): boolean {
    return !Number.isFinite(this.#host.node().snapshotFloor) || this.#host.mustTrim()
  }

  async #run(): Promise<void> {
    const { tables, files, index, checkpoints, logger, node, mover } = this.#host
    const { index: firstIndex, position } = tables.trim
    const kept = new KeptMessages(tables.kept)
    const isDue = this.#isDue()
    const isTiered = tables.tiered.isOn
    const start = tables.keptFrom(0)
    // Below the new min offsets, pulls find last messages of keys in the state database only.
    if (tables.compacted.unwritten > 0) await checkpoints.sync()
    await this.#advanceQueues(kept, start, position)
    if (this.#stopped) return
    const durable = (): Promise<number> => checkpoints.sync().then(() => node().durableIndex)
    if (isDue && isTiered) await index.saveBefore(firstIndex, position, durable)
    else await checkpoints.sync()
    if (isDue && this.#host.saveState !== null)
      await this.#renewSnapshot(firstIndex, this.#host.saveState)
    await mover.review(kept, position)
    // On a full disk, the moves need the space that this frees.
    if (this.#mayReclaim()) await mover.reclaim(kept, position)
    if (isDue) await this.#moveListed(kept, position)
    if (this.#stopped) return
    if (isDue) await node().trimPrefix(firstIndex, position)
    const count = this.#advanced.size
    for (const queue of this.#advanced) {
      if (this.#stopped) return
      if (!queue.removed) await files.trim(queue, queue.minOffset)
      this.#advanced.delete(queue)
    }
    // A trim that waits for a snapshot's receiver has not moved its messages yet.
    await index.trim(isTiered ? start : Math.min(start, node().log.startPosition))
    this.#host.movedKeys.check()
    await this.#host.pages.trim()
    this.#tieredStart = isTiered ? start : null
    if (isDue) logger.info('Log trimmed', { firstIndex, position, queues: count })
  }

  /** `start`: that of the log, or of tiered storage. `logStart`: that of the log. */
  async #advanceQueues(kept: KeptMessages, start: number, logStart: number): Promise<void> {
    const { tables, queues } = this.#host
    const followed = this.#followed
    const isSameStart = start === this.#followedStart
    for (const queue of [...queues.all()]) {
      if (this.#stopped) return
      const { topic, queueId } = queue
      // A compacted topic does not use tiered storage: its readers need the last values, which are
      // relocated.
      const isCompacted = tables.compacted.has(topic)
      const isSame = isSameStart && followed.starts.get(topic) === kept.starts.get(topic)
      if (isSame && !isCompacted) continue
      const position = isCompacted ? logStart : Math.min(start, kept.startOf(topic, queueId))
      if (await this.#moveMin(queue, position)) this.#advanced.add(queue)
    }
    if (!isSameStart || followed.version !== kept.version) await this.#advanceLightQueues()
    this.#followed = kept
    this.#followedStart = start
  }

  /**
   * Moves the kept messages of the listed segments before a position. Each segment is deleted
   * before the next one is moved, so the disk needs space for only one.
   */
  async #moveListed(kept: KeptMessages, position: number): Promise<void> {
    const { node, mover } = this.#host
    for (const { firstIndex, firstPosition } of [...node().segments()]) {
      if (firstPosition >= position || this.#stopped) return
      const listed = rangeAt(kept.segments, firstPosition)
      if (listed === undefined) continue
      if (firstPosition > node().log.startPosition)
        await node().trimPrefix(firstIndex, firstPosition)
      await mover.move(listed, kept)
      await this.#indexMoved(firstPosition)
    }
  }

  /** Indexes the keys of a new file before searches stop using the runs of its segment. */
  async #indexMoved(position: number): Promise<void> {
    const { movedFiles, movedKeys, mustTrim } = this.#host
    const file = movedFiles.at(position)
    try {
      if (file !== undefined) await movedKeys.add(file)
    } catch (error) {
      // On a full disk, only the trim frees the space for the run. It is written afterwards.
      if (!mustTrim()) throw error
    }
    // A trim of many segments takes long, and their runs should be merged meanwhile.
    movedKeys.check()
  }

  /** Keeps a single broker able to rebuild its state. Tiered storage has restore points instead. */
  async #renewSnapshot(
    firstIndex: number,
    save: (path: string) => Promise<SavedState>
  ): Promise<void> {
    const { disk, directory, tables, logger, node, mustTrim } = this.#host
    const snapshot = new LocalSnapshot(disk, directory, node().log)
    try {
      if (node().status().members.length > 1 || tables.tiered.isOn) await snapshot.remove()
      else await snapshot.renew(firstIndex, save)
    } catch (error) {
      // The repair of a damaged state needs the entries after the old snapshot.
      if (error instanceof StateDamagedError && !mustTrim()) throw error
      logger.warn('LMQ2084: Could not save a snapshot of the state before a trim', { error })
    }
  }

  /**
   * Frees the units of trimmed messages in light message queues. Reads also do so for the queue
   * that they read.
   */
  async #advanceLightQueues(): Promise<void> {
    const { tables, clock } = this.#host
    let checked = 0
    for (const queue of tables.light.all()) {
      tables.light.advanceStart(queue)
      if (++checked % LIGHT_PER_TICK !== 0) continue
      await endOfTick(clock)
      if (this.#stopped) return
    }
  }

  /**
   * Moves the min offset to the first unit whose message is not below the position. Returns whether
   * it changed.
   */
  async #moveMin(queue: ConsumeQueue, position: number): Promise<boolean> {
    const { lookups, machine } = this.#host
    const first = queue.minOffset
    const low = await lookups.offsetAt(queue, position)
    if (low === first || queue.removed) return false
    queue.minOffset = low
    machine.markDirty(queue)
    return true
  }
}
