/**
 * Indexes the keys of moved messages. The ordinary runs of the key index go with the log, because
 * they have the keys of all messages. Each file therefore gets a run of its own, which is derived
 * from the file, whether this member has written or received it. Small runs are merged, so that a
 * search visits few, and a run is built anew when half of its files' bytes are gone.
 */
import { type Clock, endOfTick, getOrInsert, type Logger, Mutex } from '../../platform/index.ts'
import { topicSeed } from '../keyHash.ts'
import type { IndexedFile, RunRecord } from '../keys/indexRun.ts'
import type { KeyIndex } from '../keys/keyIndex.ts'
import { addKeys } from '../keys/keySink.ts'
import { type KeptMessages, type MovedSegment, rangeAt } from '../metadata/moved.ts'
import { RetryingTask } from '../retryingTask.ts'
import type { StoredMessageView } from '../storedMessageView.ts'
import { MovedDamagedError, type MovedFile } from './movedFile.ts'
import type { MovedFiles } from './movedFiles.ts'
import { scanSegment } from './movedScan.ts'

/** Number of runs with about as many files that are merged into one. */
const MERGED_RUNS = 4
/** A run with this many files, or records, is not merged, which limits a rebuild's cost. */
const MERGED_FILES_MAX = 64
const MERGED_RECORDS_MAX = 4 * 1024 * 1024
const NO_SEGMENTS: readonly MovedSegment[] = []

export interface MovedKeysHost {
  readonly clock: Clock
  readonly logger: Logger
  readonly index: KeyIndex
  readonly movedFiles: MovedFiles
  readonly tables: { readonly kept: KeptMessages }
  log(): { readonly startPosition: number }
}

export class MovedKeys {
  readonly #host: MovedKeysHost
  readonly #task: RetryingTask
  /** Held while a new file is indexed. A trim waits for that, but not for `#changing`. */
  readonly #adding = new Mutex()
  readonly #changing = new Mutex()
  /** The result of `lacking`, and what it depends on. */
  #lacking = { runs: [] as readonly RunRecord[], version: -1, start: -1, segments: NO_SEGMENTS }
  #isStopped = false

  constructor(host: MovedKeysHost) {
    this.#host = host
    this.#task = new RetryingTask(host, 'Indexing of moved keys', () => this.#step())
  }

  /** The segments before the log's start whose keys no search finds yet, in log order. */
  get lacking(): readonly MovedSegment[] {
    const { index, tables, log } = this.#host
    const { version, segments: listed } = tables.kept
    if (listed.length === 0) return NO_SEGMENTS
    const [runs, start, known] = [index.movedRuns, log().startPosition, this.#lacking]
    if (known.runs === runs && known.version === version && known.start === start)
      return known.segments
    const indexed = new Set(runs.flatMap(run => run.moved!.map(([first]) => first)))
    const segments = listed.filter(({ first, end }) => end <= start && !indexed.has(first))
    this.#lacking = { runs, version, start, segments }
    return segments
  }

  /** Starts the background work. Call it again when the files or their list have changed. */
  check(): void {
    const { index, tables } = this.#host
    if (!this.#isStopped && tables.kept.segments.length + index.movedRuns.length > 0)
      this.#task.start()
  }

  /** Resolves when all readable files are indexed, or that has failed. For offline tools. */
  run(): Promise<void> {
    return this.#task.drain()
  }

  /** Makes the work in progress reject, and resolves when the background work has ended. */
  stop(): Promise<void> {
    this.#isStopped = true
    return this.#task.stop()
  }

  /** Indexes a file, unless that is done or the file is damaged. Rejects with the disk's error. */
  add(file: MovedFile): Promise<void> {
    return this.#adding.run(async () => {
      const hasFile = (run: RunRecord): boolean => run.moved!.some(([at]) => at === file.first)
      if (!this.#host.index.movedRuns.some(hasFile)) await this.#index([file], [])
    })
  }

  /** Builds a run anew. Files that are missing or damaged are indexed after their repair. */
  rebuild(run: RunRecord): Promise<void> {
    return this.#changing.run(async () => {
      if (!this.#host.index.movedRuns.includes(run)) return
      await this.#index(
        this.#listedOf(run).flatMap(([first]) => this.#intactFile(first) ?? []),
        [run]
      )
      this.check()
    })
  }

  /** Resolves as the step of a `RetryingTask`. */
  async #step(): Promise<boolean | null> {
    const { index } = this.#host
    const lacking = this.lacking.findLast(({ first }) => this.#intactFile(first) !== undefined)
    const obsolete = lacking ? undefined : index.movedRuns.find(run => this.#isObsolete(run))
    if (lacking !== undefined) await this.add(this.#intactFile(lacking.first)!)
    else if (obsolete !== undefined) await this.rebuild(obsolete)
    else if (!(await this.#changing.run(() => this.#merge())))
      return this.lacking.length > 0 ? false : null
    return true
  }

  /** Whether half of a run is of messages that are gone, and the others are readable. */
  #isObsolete(run: RunRecord): boolean {
    const files = this.#listedOf(run).map(([first]) => this.#intactFile(first))
    const bytes = files.reduce((sum, file) => sum + (file?.bytes ?? Number.POSITIVE_INFINITY), 0)
    return 2 * bytes <= run.moved!.reduce((sum, [, indexedBytes]) => sum + indexedBytes, 0)
  }

  /** Resolves to whether there were runs to merge. */
  async #merge(): Promise<boolean> {
    const { index } = this.#host
    const levels = new Map<number, RunRecord[]>()
    for (const run of index.movedRuns) {
      const { length } = run.moved!
      if (length >= MERGED_FILES_MAX || run.records >= MERGED_RECORDS_MAX) continue
      const level = Math.floor(Math.log2(length) / Math.log2(MERGED_RUNS))
      const runs = getOrInsert(levels, level, (): RunRecord[] => [])
      if (runs.push(run) < MERGED_RUNS) continue
      await index.mergeMoved(runs)
      return true
    }
    return false
  }

  #listedOf(run: RunRecord): IndexedFile[] {
    const { segments } = this.#host.tables.kept
    return run.moved!.filter(([first]) => rangeAt(segments, first) !== undefined)
  }

  #intactFile(position: number): MovedFile | undefined {
    const { movedFiles } = this.#host
    const file = movedFiles.at(position)
    return file === undefined || movedFiles.isDamaged(file) ? undefined : file
  }

  #index(files: readonly MovedFile[], replaced: readonly RunRecord[]): Promise<void> {
    const { clock, index, movedFiles } = this.#host
    return index.putMoved(replaced, async (sink, awaitCapacity) => {
      const message = (view: StoredMessageView): void => {
        view.scanProperties()
        addKeys(sink, view, topicSeed(view.bytes.subarray(view.topicStart, view.topicEnd)), 0)
      }
      const pause = async (): Promise<void> => {
        if (this.#isStopped) throw new Error('the store is shutting down')
        await awaitCapacity()
        await endOfTick(clock)
      }
      const indexed: IndexedFile[] = []
      for (const file of files) {
        try {
          await scanSegment(movedFiles, file, { message, pause })
          indexed.push([file.first, file.bytes])
        } catch (error) {
          if (!(error instanceof MovedDamagedError)) throw error
        }
      }
      return indexed
    })
  }
}
