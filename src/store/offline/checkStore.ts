/** Verifies all files of a stopped node, without changing anything. */
import { join } from 'node:path'
import { type Platform, reasonOf, silentLogger } from '../../platform/index.ts'
import { inspectLog, type LogInspection } from '../../raft/index.ts'
import { restore } from '../checkpoint/restore.ts'
import { StateOpenError } from '../database/keyValueStore.ts'
import { checkLevel, type LevelReport } from '../database/levelCheck.ts'
import { openLevelStore } from '../database/levelStore.ts'
import type { RunRecord } from '../keys/indexRun.ts'
import { KeyIndex } from '../keys/keyIndex.ts'
import type { SegmentRange } from '../metadata/moved.ts'
import { UNIT_BYTES } from '../queues/consumeQueue.ts'
import { BlockGeometry, QueueChecksums } from '../queues/queueChecks.ts'
import { QueueFiles } from '../queues/queueFiles.ts'
import { QueueTable } from '../queues/queueTable.ts'
import { percentOf } from '../repair/percent.ts'
import { lockStore } from '../storeLock.ts'
import { createTables } from '../tables/tables.ts'
import { checkMoved, type MovedReport } from './checkMoved.ts'

const QUEUE_FILE_UNITS = 300_000

export type CheckPart = 'log' | 'state' | 'queues' | 'keys' | 'moved messages'

export interface CheckOptions {
  readonly platform: Platform
  /** [storePathRootDir] */
  readonly directory: string
  /** Whether the other members are lost for good. */
  readonly isLastMember?: boolean
  /** Reports progress of a part, 0 to 100. */
  progress?(part: CheckPart, percent: number): void
}

export interface QueueReport {
  readonly topic: string
  readonly queueId: number
  readonly minOffset: number
  readonly maxOffset: number
  readonly blocks: number
  /** First units of the damaged blocks. */
  readonly damagedBlocks: readonly number[]
}

export interface StoreReport {
  /** null if there is a `logProblem`. */
  readonly log: LogInspection | null
  /** The reason why startup would reject the log; null if it would not. */
  readonly logProblem: string | null
  readonly state: LevelReport
  /** null if the state database is damaged: it is rebuilt together with these files. */
  readonly derived: {
    readonly appliedIndex: number
    readonly queues: readonly QueueReport[]
    readonly runs: readonly { readonly run: RunRecord; readonly isWhole: boolean }[]
    /** The segments whose kept messages are moved, or will be before their trim. */
    readonly movedSegments: readonly SegmentRange[]
  } | null
  readonly moved: MovedReport
  readonly isWhole: boolean
}

/**
 * Rejects with StateOpenError if a broker is running on the store, or if the directory is not a
 * store.
 */
export async function checkStore(options: CheckOptions): Promise<StoreReport> {
  const { platform, directory, progress } = options
  const { disk } = platform
  await assertIsStore(platform, directory)
  const lock = await lockStore(disk, directory)
  try {
    const { log, logProblem } = await checkLog(options)
    progress?.('state', 0)
    const state = await checkLevel(disk, join(directory, 'state'))
    const hasState = !state.isEmpty && state.faults.length === 0 && state.cut === null
    const derived = hasState ? await checkDerived(options) : null
    const moved = await checkMoved({
      disk,
      directory,
      needed: neededSegments(log, derived),
      progress: percent => progress?.('moved messages', percent)
    })
    const isIntact = isWhole(log, state, derived) && moved.problems.length === 0
    return { log, logProblem, state, derived, moved, isWhole: isIntact }
  } finally {
    await lock.release()
  }
}

export async function assertIsStore({ disk }: Platform, directory: string): Promise<void> {
  if (await disk.exists(join(directory, 'raft'))) return
  throw new StateOpenError(
    `${directory} is not a store: it lacks the directory raft. Specify the storePathRootDir from the broker's configuration`
  )
}

async function checkLog({
  platform,
  isLastMember,
  directory,
  progress
}: CheckOptions): Promise<Pick<StoreReport, 'log' | 'logProblem'>> {
  try {
    const log = await inspectLog({
      disk: platform.disk,
      clock: platform.clock,
      random: platform.random,
      directory: join(directory, 'raft'),
      bootId: await platform.host.bootId(),
      isLastMember,
      progress: (done, all) => progress?.('log', percentOf(done, all))
    })
    return { log, logProblem: null }
  } catch (error) {
    return { log: null, logProblem: reasonOf(error) }
  }
}

async function checkDerived({
  platform,
  directory,
  progress
}: CheckOptions): Promise<StoreReport['derived']> {
  const { disk } = platform
  const state = await openLevelStore(join(directory, 'state'), platform, silentLogger)
  try {
    const queues = new QueueTable()
    const bootId = await platform.host.bootId()
    const tables = createTables()
    const restored = await restore(state, tables, queues, bootId, silentLogger)
    const fileUnits = restored.queueFileUnits ?? QUEUE_FILE_UNITS
    const checks = new QueueChecksums(state, new BlockGeometry(fileUnits * UNIT_BYTES))
    const files = new QueueFiles(platform, join(directory, 'consumequeue'), checks)
    const index = new KeyIndex(disk, join(directory, 'index'), state, silentLogger)
    const queueReports: QueueReport[] = []
    const all = [...queues.all()]
    for (const [i, queue] of all.entries()) {
      const damagedBlocks: number[] = []
      let blocks = 0
      let first = checks.geometry.blockFirst(queue.minOffset)
      for (; first < queue.flushedOffset; first = checks.geometry.blockEnd(first)) {
        if (!checks.geometry.isNeeded(queue, first)) continue
        blocks += 1
        if ((await files.readBlock(queue, first)) === null) damagedBlocks.push(first)
      }
      const { topic, queueId, minOffset, maxOffset } = queue
      queueReports.push({ topic, queueId, minOffset, maxOffset, blocks, damagedBlocks })
      progress?.('queues', percentOf(i + 1, all.length))
    }
    await files.close()
    const runs: { run: RunRecord; isWhole: boolean }[] = []
    index.inspect(restored.runs)
    for (const [i, run] of restored.runs.entries()) {
      runs.push({ run, isWhole: await index.verify(run, async () => {}) })
      progress?.('keys', percentOf(i + 1, restored.runs.length))
    }
    await index.close()
    const movedSegments = tables.kept.segments
    return { appliedIndex: restored.appliedIndex, queues: queueReports, runs, movedSegments }
  } finally {
    await state.close()
  }
}

/** Returns the segments of which only a file of moved messages is left; null if that is unknown. */
function neededSegments(
  log: LogInspection | null,
  derived: StoreReport['derived']
): SegmentRange[] | null {
  const hardState = log?.hardState
  // An unfinished switch to a snapshot replaces the state.
  if (derived === null || !hardState || hardState.install !== '') return null
  return derived.movedSegments.filter(({ end }) => end <= hardState.start.position)
}

function isWhole(
  log: LogInspection | null,
  state: LevelReport,
  derived: StoreReport['derived']
): boolean {
  if (log === null || log.badUnits > 0 || log.recovery.cutFrom > 0) return false
  if (log.segments.some(segment => segment.faults.length > 0)) return false
  if (state.faults.length > 0 || state.cut !== null) return false
  if (derived === null) return state.isEmpty
  if (derived.appliedIndex > log.lastIndex) return false
  return (
    derived.queues.every(queue => queue.damagedBlocks.length === 0) &&
    derived.runs.every(run => run.isWhole)
  )
}
