/**
 * Finds messages by key. It has one record for UNIQ_KEY and one for each word of KEYS, like
 * RocketMQ's `IndexFile`.
 *
 *   apply → chunk (memory, unsorted) → sealed chunks → run on disk → merged runs of higher levels
 *                                    ^ four at a time, when their entries are durable here (R-D5)
 *
 * Summaries in memory (runSummaries.ts) let a search skip the runs that lack its key.
 * After a restart, everything after the last run is reindexed from the log.
 * Messages that outlive their segments have runs of their own (moved/movedKeys.ts).
 */
import { join } from 'node:path'
import { type Disk, type DiskFile, type Logger, Mutex } from '../../platform/index.ts'
import { putUint48 } from '../../protocol/index.ts'
import type { KeyValueChange, KeyValueStore } from '../database/keyValueStore.ts'
import { encodeNumber, RecordKind } from '../database/tablesCodec.ts'
import { FileCache } from '../queues/fileCache.ts'
import { CHUNK_RECORDS, IndexChunk, type KeySearch, type SealedChunk } from './indexChunk.ts'
import {
  type IndexedFile,
  mergeRuns,
  RecordStream,
  RunDamagedError,
  type RunRecord,
  runBytes,
  runFileName,
  scanRun,
  searchRun
} from './indexRun.ts'
import type { KeySink } from './keySink.ts'
import { RunSummaries } from './runSummaries.ts'

const RUN_CHUNKS = 4
/** Number of runs of a level that are merged into one of the next. */
const LEVEL_RUNS = 4
/**
 * Runs of this level are not merged. They are deleted as a whole when the log is trimmed. They have
 * 16 million records.
 */
const LEVEL_MAX = 3
/**
 * A run is written once its messages span this much of the log, which limits the reindexing at
 * startup.
 */
const RUN_LOG_BYTES = 256 * 1024 * 1024
/** Above this limit the disk is too slow, and sends are rejected. */
const SEALED_CHUNKS_MAX = 64
/** Memory of a record in an `IndexChunk`. */
const CHUNK_RECORD_BYTES = 28
const OPEN_RUNS_MAX = 32
/** Pages that are read at once to build a summary: 1 MiB, or 2 ms of work. */
const SUMMARY_READ_PAGES = 256

type FillKeys<T = void> = (sink: KeySink, awaitCapacity: () => Promise<void>) => Promise<T>

export class KeyIndex implements KeySink {
  /** Called for each damaged run that a read finds. */
  onDamage: (run: RunRecord) => void = () => {}
  readonly #disk: Disk
  readonly #directory: string
  readonly #state: KeyValueStore
  readonly #logger: Logger
  readonly #files: FileCache
  readonly #summaries: RunSummaries
  readonly #chunkRecords: number
  readonly #sealedMax: number
  #chunk: IndexChunk
  #sealed: SealedChunk[] = []
  /** Oldest first. */
  #runs: RunRecord[] = []
  /** The same for moved messages. The list is replaced when it changes. */
  #movedRuns: readonly RunRecord[] = []
  /** Runs whose files were missing or truncated when the index was opened. */
  readonly #lost = new Set<RunRecord>()
  #nextSequence = 1
  #startPosition = 0
  /** Held while runs are written or merged. */
  readonly #mutex = new Mutex()
  #currentIndex = 0
  lastTimestamp = 0
  lastPosition = 0

  constructor(
    disk: Disk,
    directory: string,
    state: KeyValueStore,
    logger: Logger,
    chunkRecords = CHUNK_RECORDS,
    summaryBytesMax = Number.POSITIVE_INFINITY,
    sealedBytesMax = Number.POSITIVE_INFINITY
  ) {
    this.#disk = disk
    this.#directory = directory
    this.#state = state
    this.#logger = logger
    this.#chunkRecords = chunkRecords
    this.#sealedMax = Math.min(
      SEALED_CHUNKS_MAX,
      sealedBytesMax / (chunkRecords * CHUNK_RECORD_BYTES)
    )
    this.#chunk = new IndexChunk(chunkRecords)
    this.#files = new FileCache(disk, OPEN_RUNS_MAX)
    this.#summaries = new RunSummaries(
      {
        runs: () => this.runs,
        scan: (run, visit) => this.#use(run, file => scanRun(file, run, visit, SUMMARY_READ_PAGES))
      },
      summaryBytesMax
    )
  }

  /**
   * Opens the index with the runs from the state database. Deletes other files: an interrupted
   * write left them.
   */
  async open(runs: readonly RunRecord[]): Promise<void> {
    await this.#disk.makeDirectory(this.#directory)
    this.inspect(runs)
    const known = new Map(runs.map(run => [runFileName(run.sequence), run]))
    for (const info of await this.#disk.list(this.#directory)) {
      const run = known.get(info.name)
      if (run === undefined) await this.#disk.remove(join(this.#directory, info.name))
      else if (info.bytes === runBytes(run)) known.delete(info.name)
    }
    for (const run of known.values()) this.#lost.add(run)
    for (const run of runs) {
      this.#nextSequence = Math.max(this.#nextSequence, run.sequence + 1)
      this.lastTimestamp = Math.max(this.lastTimestamp, run.endTime)
      this.lastPosition = Math.max(this.lastPosition, run.lastPosition)
    }
  }

  /** Memory of the summaries and the unwritten records. */
  get memoryBytes(): number {
    return this.summaryBytes + (this.#sealed.length + 1) * this.#chunkRecords * CHUNK_RECORD_BYTES
  }

  /** Returns the damaged runs that `open` found. */
  get lost(): readonly RunRecord[] {
    return [...this.#lost]
  }

  /** All runs, oldest first. */
  get runs(): readonly RunRecord[] {
    return this.#movedRuns.length === 0 ? this.#runs : [...this.#movedRuns, ...this.#runs]
  }

  get movedRuns(): readonly RunRecord[] {
    return this.#movedRuns
  }

  /** Sets the runs without checking or deleting files, as offline tools need it. */
  inspect(runs: readonly RunRecord[]): void {
    const sorted = runs.toSorted((a, b) => a.firstPosition - b.firstPosition)
    this.#runs = sorted.filter(run => run.moved === undefined)
    this.#movedRuns = sorted.filter(run => run.moved !== undefined)
  }

  /** Memory that the filters and fences of the runs take, in bytes. */
  get summaryBytes(): number {
    return this.#summaries.bytes
  }

  /** Whether `maintain` is needed soon, to keep unwritten chunks below their limit. */
  get isUrgent(): boolean {
    return this.#sealed.length >= this.#sealedMax / 4
  }

  /** Whether the backlog of unwritten chunks exceeds its limit. */
  get isBehind(): boolean {
    return this.#sealed.length >= this.#sealedMax
  }

  /**
   * Returns the last entry up to which all keys are in runs; `appliedIndex` if none are in memory
   * only.
   */
  completeIndex(appliedIndex: number): number {
    if (this.#sealed.length === 0 && this.#chunk.records === 0) return appliedIndex
    return this.#runs.reduce((max, run) => Math.max(max, run.completeIndex), 0)
  }

  add(hash: number, position: number, time: number, entryIndex: number): void {
    if (this.#chunk.isFull) this.#seal(entryIndex - 1)
    this.#currentIndex = entryIndex
    this.#chunk.add(hash, position, time)
    this.lastPosition = position
    this.lastTimestamp = time
  }

  /** Writes a run or merges runs in the background when there is enough for it. One at a time. */
  maintain(durableIndex: number): void {
    if (this.#mutex.pending > 0) return
    const chunk = this.#chunk
    if (chunk.records > 0 && chunk.range.lastPosition - chunk.range.firstPosition > RUN_LOG_BYTES) {
      this.#seal(this.#currentIndex)
    }
    this.#mutex
      .run(() => this.#maintain(durableIndex))
      .catch((error: unknown) => {
        this.#logger.error('LMQ2014: Could not write the key index; retrying', {
          directory: this.#directory,
          error
        })
      })
  }

  /** Resolves when the work that `maintain` and searches started is done. */
  async idle(): Promise<void> {
    await this.#mutex.settled()
    await this.#summaries.idle()
  }

  /** Writes all keys in memory to the disk. Call it only if their entries are durable. */
  async flush(): Promise<void> {
    await this.#mutex.settled()
    if (this.#chunk.records > 0) this.#seal(this.#currentIndex)
    while (this.#sealed.length > 0) await this.#writeRun(Math.min(RUN_CHUNKS, this.#sealed.length))
  }

  /**
   * Like `flush`, for shutdown. Returns false if it failed; the next start then reindexes the keys.
   */
  async tryFlush(): Promise<boolean> {
    try {
      await this.flush()
      return true
    } catch (error) {
      this.#logger.error('LMQ2015: Could not write the key index before shutdown', { error })
      return false
    }
  }

  /**
   * Saves the keys of all entries before `firstIndex`, which starts at `position`, because they
   * could not be reindexed after a trim. `durable` resolves to the last durable entry, once that
   * includes all that were applied when it was called.
   */
  async saveBefore(
    firstIndex: number,
    position: number,
    durable: () => Promise<number>
  ): Promise<void> {
    if (this.#chunk.range.firstPosition < position) this.#seal(this.#currentIndex)
    const durableIndex = await durable()
    await this.#mutex.run(async () => {
      while ((this.#sealed[0]?.range.firstPosition ?? position) < position) {
        const ready = this.#sealed.filter(({ lastIndex }) => lastIndex <= durableIndex).length
        if (ready === 0) throw new Error(`entry ${this.#sealed[0]!.lastIndex} is not durable yet`)
        await this.#writeRun(Math.min(RUN_CHUNKS, ready))
      }
      const saved = encodeNumber('keysSaved', firstIndex - 1)
      await this.#state.write([...this.#runs.map(runChange), saved], { sync: true })
    })
  }

  /**
   * Returns false if `search` would find nothing at or after this time and position. Reads nothing
   * from the disk, so true only means that a search is needed.
   */
  mayContain(hash: number, beginTime: number, fromPosition: number): boolean {
    this.#summaries.isInUse = true
    if (this.#searchMemory(hash, beginTime, Number.MAX_SAFE_INTEGER, 1).length > 0) return true
    for (const run of this.#runs) if (this.#mayBeIn(run, hash, beginTime, fromPosition)) return true
    return false
  }

  /** As `mayContain`, for `searchMoved`. */
  mayContainMoved(hash: number, beginTime: number, fromPosition: number): boolean {
    for (const run of this.#movedRuns)
      if (this.#mayBeIn(run, hash, beginTime, fromPosition)) return true
    return false
  }

  #mayBeIn(run: RunRecord, hash: number, beginTime: number, fromPosition: number): boolean {
    if (run.endTime < beginTime || run.lastPosition < fromPosition) return false
    return this.#summaries.of(run)?.mayContain(hash) ?? true
  }

  #searchMemory(
    hash: number,
    beginTime: number,
    endTime: number,
    max: number,
    belowPosition?: number
  ): number[] {
    const found: number[] = []
    this.#chunk.search(hash, beginTime, endTime, max, found, belowPosition)
    for (const { chunk } of this.#sealed)
      chunk.search(hash, beginTime, endTime, max, found, belowPosition)
    return found
  }

  /**
   * Returns positions that may have the key, newest in the log first, without duplicates. Those
   * before `fromPosition` may be left out.
   */
  async search(
    hash: number,
    beginTime: number,
    endTime: number,
    max: number,
    belowPosition: number,
    fromPosition = 0
  ): Promise<number[]> {
    const search = { hash, beginTime, endTime, belowPosition }
    for (;;) {
      const found = this.#searchMemory(hash, beginTime, endTime, max, belowPosition)
      if (await this.#searchRuns(this.#runs, search, max, fromPosition, found))
        return newestFirst(found)
    }
  }

  /** As `search`, among moved messages. */
  async searchMoved(search: KeySearch, max: number, fromPosition: number): Promise<number[]> {
    for (;;) {
      const found: number[] = []
      if (await this.#searchRuns(this.#movedRuns, search, max, fromPosition, found))
        return newestFirst(found)
    }
  }

  /** Resolves to false if the search must be repeated. */
  async #searchRuns(
    runs: readonly RunRecord[],
    search: KeySearch,
    max: number,
    fromPosition: number,
    found: number[]
  ): Promise<boolean> {
    const { hash, beginTime, endTime, belowPosition = Number.POSITIVE_INFINITY } = search
    for (const run of runs.toReversed()) {
      if (run.beginTime > endTime || run.firstPosition >= belowPosition) continue
      if (!this.#mayBeIn(run, hash, beginTime, fromPosition)) continue
      this.#summaries.searched(run)
      try {
        await this.#use(run, file =>
          searchRun(file, run, this.#summaries.of(run), search, max, found)
        )
      } catch (error) {
        // A run that was merged meanwhile has its records in another. Report any other error.
        if (this.runs.includes(run)) throw this.#damageOf(run, error)
        return false
      }
    }
    return true
  }

  /**
   * Reads and verifies a run. Returns false if it is damaged (after `onDamage`), true even if it
   * was removed meanwhile.
   */
  async verify(run: RunRecord, throttle: (bytes: number) => Promise<void>): Promise<boolean> {
    try {
      await this.#use(run, file => scanRun(file, run, records => throttle(records.length)))
      return true
    } catch (error) {
      if (!this.runs.includes(run)) return true
      const damage = this.#damageOf(run, error)
      if (damage instanceof RunDamagedError) return false
      throw damage
    }
  }

  /**
   * Replaces a damaged run. `fill` adds the keys of all messages between its positions again, and
   * may wait. It periodically awaits `awaitCapacity`, which writes full chunks. New runs are
   * written and merged meanwhile.
   */
  async replace(damaged: RunRecord, fill: FillKeys): Promise<void> {
    if (!this.#runs.includes(damaged)) return
    // Merges ignore it from now on.
    this.#lost.add(damaged)
    await this.#rebuild(damaged, fill)
  }

  /** Adds the keys of messages that are older than the log. `fill`: as for `replace`. */
  addOlder(fill: FillKeys): Promise<void> {
    return this.#rebuild(null, fill)
  }

  /**
   * Replaces runs for moved messages, if any, with one. `fill`: as for `replace`; it resolves to
   * the files whose keys it has added. Without any, there is no new run.
   */
  putMoved(replaced: readonly RunRecord[], fill: FillKeys<IndexedFile[]>): Promise<void> {
    return this.#replaceRuns(replaced, async written => {
      const files = await this.#fill(written, fill, { completeIndex: 0, startPosition: 0 })
      if (files.length === 0) return []
      if (written.length !== 1) written.push(await this.#mergeFiles(written, 0, 0))
      return [Object.assign(written.at(-1)!, { moved: files })]
    })
  }

  /** Merges runs for moved messages. Rejects with RunDamagedError, after `onDamage`. */
  mergeMoved(runs: readonly RunRecord[]): Promise<void> {
    return this.#replaceRuns(runs, async written => {
      written.push(await this.#mergeFiles(runs, 0, 0))
      return [Object.assign(written[0]!, { moved: runs.flatMap(run => run.moved!) })]
    })
  }

  #rebuild(damaged: RunRecord | null, fill: FillKeys): Promise<void> {
    return this.#replaceRuns(damaged === null ? [] : [damaged], async written => {
      const completeIndex = damaged?.completeIndex ?? 0
      await this.#fill(written, fill, { completeIndex, startPosition: this.#startPosition })
      // Write at least one run: its record specifies how far the index is complete.
      if (written.length === 0 && damaged !== null)
        written.push(await this.#write([], 0, completeIndex))
      return written
    })
  }

  /** `write` lists each run that it writes, and resolves to those that replace the old ones. */
  async #replaceRuns(
    old: readonly RunRecord[],
    write: (written: RunRecord[]) => Promise<readonly RunRecord[]>
  ): Promise<void> {
    const written: RunRecord[] = []
    try {
      const runs = await write(written)
      await this.#mutex.run(() => this.#put(old, runs))
    } finally {
      // The next start deletes what cannot be deleted now.
      await this.#removeFiles(written.filter(run => !this.runs.includes(run))).catch(() => {})
    }
  }

  async #fill<T>(
    runs: RunRecord[],
    fill: FillKeys<T>,
    { completeIndex, startPosition }: { completeIndex: number; startPosition: number }
  ): Promise<T> {
    let sealed: IndexChunk[] = []
    let chunk = new IndexChunk(this.#chunkRecords)
    const seal = (): void => {
      if (chunk.records > 0) sealed.push(chunk)
      chunk = new IndexChunk(this.#chunkRecords)
    }
    const write = async (): Promise<void> => {
      const streams = sealed.map(RecordStream.ofMemory)
      sealed = []
      runs.push(await this.#write(streams, 0, completeIndex, startPosition))
    }
    const sink: KeySink = {
      add: (hash, position, time) => {
        if (chunk.isFull) seal()
        chunk.add(hash, position, time)
      }
    }
    const result = await fill(sink, async () => {
      if (sealed.length >= RUN_CHUNKS) await write()
    })
    seal()
    if (sealed.length > 0) await write()
    return result
  }

  async #put(old: readonly RunRecord[], runs: readonly RunRecord[]): Promise<void> {
    // Log trimmed meanwhile.
    if (!old.every(run => this.runs.includes(run))) return
    const changes: KeyValueChange[] = runs.map(runChange)
    for (const run of old) changes.push({ key: runKey(run.sequence), value: null })
    await this.#state.write(changes, { sync: false })
    this.inspect([...this.runs.filter(run => !old.includes(run)), ...runs])
    this.#summaries.shrink()
    for (const run of old) this.#lost.delete(run)
    await this.#removeFiles(old)
  }

  #damageOf(run: RunRecord, error: unknown): unknown {
    const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT'
    if (!isMissing && !(error instanceof RunDamagedError)) return error
    this.onDamage(run)
    return isMissing ? new RunDamagedError(run.sequence, 'is missing') : error
  }

  /** Deletes runs that are entirely below the log's new start. */
  async trim(position: number): Promise<void> {
    this.#startPosition = position
    await this.#mutex.settled()
    const expired = this.#runs.filter(run => run.lastPosition < position)
    // Keep the last run: its record specifies how far the index is complete.
    if (expired.length > 0 && expired.length === this.#runs.length) expired.pop()
    if (expired.length === 0) return
    await this.#state.write(
      expired.map(run => ({ key: runKey(run.sequence), value: null })),
      { sync: false }
    )
    this.#runs = this.#runs.filter(run => !expired.includes(run))
    await this.#removeFiles(expired)
  }

  async close(): Promise<void> {
    await this.#mutex.settled()
    await this.#summaries.close()
    await this.#files.closeAll()
  }

  #seal(completeIndex: number): void {
    const chunk = this.#chunk
    this.#sealed.push({ chunk, range: chunk.range, completeIndex, lastIndex: this.#currentIndex })
    this.#chunk = new IndexChunk(this.#chunkRecords)
  }

  async #maintain(durableIndex: number): Promise<void> {
    const ready = this.#sealed.filter(chunk => chunk.lastIndex <= durableIndex)
    const spanBytes =
      ready.length === 0 ? 0 : ready.at(-1)!.range.lastPosition - ready[0]!.range.firstPosition
    if (ready.length >= RUN_CHUNKS || spanBytes >= RUN_LOG_BYTES) {
      await this.#writeRun(Math.min(RUN_CHUNKS, ready.length))
    }
    for (let level = 0; level < LEVEL_MAX; level++) {
      const runs = this.#runs.filter(run => run.level === level && !this.#lost.has(run))
      if (runs.length >= LEVEL_RUNS) await this.#merge(runs.slice(0, LEVEL_RUNS), level + 1)
    }
    // Each search visits all chunks, so a backlog must not wait for further checkpoints.
    if (ready.length >= 2 * RUN_CHUNKS) await this.#maintain(durableIndex)
  }

  async #writeRun(count: number): Promise<void> {
    const chunks = this.#sealed.slice(0, count)
    const streams = chunks.map(({ chunk }) => RecordStream.ofMemory(chunk))
    const run = await this.#write(streams, 0, chunks.at(-1)!.completeIndex)
    await this.#state.write([runChange(run)], { sync: false })
    this.#sealed = this.#sealed.slice(count)
    this.#runs.push(run)
    this.#summaries.shrink()
  }

  /** Writes the records of runs into a new one. Rejects with RunDamagedError, after `onDamage`. */
  async #mergeFiles(
    runs: readonly RunRecord[],
    level: number,
    startPosition: number
  ): Promise<RunRecord> {
    const files: { close(): Promise<void> }[] = []
    try {
      const streams: RecordStream[] = []
      for (const run of runs) {
        const file = await this.#openRun(run)
        files.push(file)
        streams.push(RecordStream.ofFile(file, run))
      }
      const completeIndex = Math.max(0, ...runs.map(run => run.completeIndex))
      return await this.#write(streams, level, completeIndex, startPosition)
    } catch (error) {
      const isDamaged = (run: RunRecord): boolean =>
        error instanceof RunDamagedError && run.sequence === error.sequence
      for (const damaged of this.runs.filter(isDamaged)) {
        this.#lost.add(damaged)
        this.onDamage(damaged)
      }
      throw error
    } finally {
      for (const file of files) await file.close()
    }
  }

  async #merge(runs: readonly RunRecord[], level: number): Promise<void> {
    let merged: RunRecord
    try {
      merged = await this.#mergeFiles(runs, level, this.#startPosition)
    } catch (error) {
      if (error instanceof RunDamagedError) return
      throw error
    }
    const changes: KeyValueChange[] = [runChange(merged)]
    for (const run of runs) changes.push({ key: runKey(run.sequence), value: null })
    await this.#state.write(changes, { sync: false })
    const at = this.#runs.indexOf(runs[0]!)
    this.#runs = this.#runs.filter(run => !runs.includes(run))
    this.#runs.splice(Math.max(at, 0), 0, merged)
    this.#summaries.shrink()
    await this.#removeFiles(runs)
  }

  #use(run: RunRecord, task: (file: DiskFile) => Promise<void>): Promise<void> {
    return this.#files.use(join(this.#directory, runFileName(run.sequence)), false, task)
  }

  async #openRun(run: RunRecord): Promise<DiskFile> {
    const path = join(this.#directory, runFileName(run.sequence))
    if (!(await this.#disk.exists(path))) throw new RunDamagedError(run.sequence, 'is missing')
    return await this.#disk.open(path)
  }

  async #write(
    streams: RecordStream[],
    level: number,
    completeIndex: number,
    start = this.#startPosition
  ): Promise<RunRecord> {
    const sequence = this.#nextSequence++
    const path = join(this.#directory, runFileName(sequence))
    const recordsMax = streams.reduce((sum, stream) => sum + stream.records, 0)
    const summary = this.#summaries.create(recordsMax, Number.POSITIVE_INFINITY)
    const merged = await mergeRuns(this.#disk, streams, path, sequence, start, summary)
    await this.#disk.syncDirectory(this.#directory)
    const { records, range } = merged
    const run = { sequence, level, records, completeIndex, ...range }
    if (summary !== null) this.#summaries.set(run, summary)
    return run
  }

  async #removeFiles(runs: readonly RunRecord[]): Promise<void> {
    for (const run of runs) {
      const path = join(this.#directory, runFileName(run.sequence))
      await this.#files.drop(path)
      await this.#disk.remove(path)
    }
  }
}

function newestFirst(positions: number[]): number[] {
  return positions.length < 2 ? positions : [...new Set(positions)].sort((a, b) => b - a)
}

function runKey(sequence: number): Buffer {
  const key = Buffer.from(`${RecordKind.run}......`)
  putUint48(key, 1, sequence)
  return key
}

function runChange(run: RunRecord): KeyValueChange {
  return { key: runKey(run.sequence), value: Buffer.from(JSON.stringify(run)) }
}
