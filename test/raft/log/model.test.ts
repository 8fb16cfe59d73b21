// tier: fast
/** Compares everything that a log reports, holds and stores with a plain array of its entries. */
import { deepStrictEqual, ok } from 'node:assert'
import t from 'tap'
import { ReusedBlocks } from '../../../src/platform/index.ts'
import {
  BLANK_HEADER_BYTES,
  ENTRY_HEADER_BYTES,
  ENTRY_OVERHEAD_BYTES,
  type Entry,
  entryHeaderCrc,
  type FlushMode,
  type LogError
} from '../../../src/raft/log/index.ts'
import { fileName } from '../../../src/raft/log/names.ts'
import { DiskTrace, idle } from '../../helpers/diskTrace.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { sized } from '../../helpers/needs.ts'
import { DATA, DIRECTORY, INDEX, Process, SEGMENT_BYTES, seededRandom } from './harness.ts'

const STEPS = 40
const CACHE_BYTES = 4000
const UNITS_PER_FILE = 8

const endOf = (entry: Entry): number => entry.position + entry.bytes.length
const sizeOf = (entries: readonly Entry[]): number =>
  entries.reduce((sum, { bytes }) => sum + bytes.length, 0)
const codeOf = (read: Promise<unknown>): Promise<unknown> =>
  read.catch((error: LogError) => error.code)

class Model {
  /** By index - 1, trimmed ones included. */
  readonly entries: Entry[] = []
  readonly #disk = new MemoryDisk()
  readonly #trace = new DiskTrace(DIRECTORY)
  readonly #below: (limit: number) => number
  readonly #flushMode: FlushMode
  #process!: Process
  #first = 1
  #commit = 0
  #released = 0
  #cachedFrom = 1
  #term = 1

  constructor(seed: number, flushMode: FlushMode) {
    this.#below = seededRandom(seed).below
    this.#flushMode = flushMode
  }

  async start(): Promise<void> {
    this.#process = await Process.start(this.#disk, {
      disk: this.#trace.wrap(this.#disk.mount()),
      flushMode: this.#flushMode,
      tailCacheBytes: CACHE_BYTES,
      readCacheBytes: 128 * 1024,
      unitsPerIndexFile: UNITS_PER_FILE,
      // A view that is used after its release no longer matches its entry.
      blocks: new ReusedBlocks(SEGMENT_BYTES, memory => memory.fill(0))
    })
    const { faults, recovering, cutFrom, commit } = this.#process.log.recovery
    deepStrictEqual([faults, recovering, cutFrom, commit], [[], null, 0, this.#commit])
    this.#cachedFrom = this.entries.length + 1
    this.#released = this.#first - 1
  }

  async stop(): Promise<void> {
    await this.#process.stop()
    deepStrictEqual([this.#trace.openFiles.size, this.#process.clock.timers], [0, 0])
  }

  async step(): Promise<void> {
    const { log } = this.#process
    const last = this.entries.length
    const choice = this.#below(10)
    if (choice < 4) this.#append()
    else if (choice < 6) {
      // The truncation finds written, pending and queued entries.
      for (let round = this.#below(2); round >= 0; round--) {
        this.#append()
        this.#truncate()
      }
      this.#append()
    } else if (choice < 8) {
      this.#commit += this.#below(last - this.#commit + 1)
      this.#released = this.#commit
      log.commitTo(this.#commit)
      log.release(this.#commit)
    } else if (choice < 9) await this.#trim()
    else {
      if (this.#below(2) === 0) await this.stop()
      this.#disk.kill()
      this.#trace.openFiles.clear()
      await this.start()
    }
    this.#checkEnd()
    do {
      await idle(this.#disk)
      this.#process.clock.advance(100)
      await idle(this.#disk)
    } while (this.#process.clock.timers > 0)
    this.#checkEnd()
    this.#checkSettled()
    await this.#checkReads()
  }

  /** Appends entries, of which some just fit into the segment, or just do not. */
  #append(): void {
    for (let count = this.#below(4); count >= 0; count--) {
      const used = this.#process.log.endPosition % SEGMENT_BYTES
      const fitting = SEGMENT_BYTES - used - BLANK_HEADER_BYTES - ENTRY_HEADER_BYTES
      const atLimit = fitting + [0, 1, -ENTRY_HEADER_BYTES][this.#below(3)]!
      const isAtLimit = used > 0 && atLimit >= 0 && this.#below(5) === 0
      const bytes = isAtLimit ? atLimit : this.#below(3) * this.#below(700)
      this.entries.push(this.#process.append(bytes, { term: this.#term }))
    }
  }

  #truncate(): void {
    const from = Math.max(this.#commit + 1, this.entries.length - this.#below(8))
    this.#process.cut(from)
    this.entries.length = from - 1
    this.#cachedFrom = Math.min(this.#cachedFrom, from)
    this.#term += 1
    const { writtenIndex, syncedIndex } = this.#process.log
    ok(writtenIndex < from && syncedIndex < from, 'truncated entries stop counting at once')
  }

  async #trim(): Promise<void> {
    const start = this.#starts().findLast(({ index }) => index <= this.#released)
    if (start === undefined) return
    await this.#process.wait(this.#process.log.trimPrefix(start.index, start.position))
    this.#first = start.index
    this.#cachedFrom = Math.max(this.#cachedFrom, start.index)
  }

  /** Returns the first entry of each segment. */
  #starts(): Entry[] {
    return this.entries.slice(this.#first - 1).filter(e => e.position % SEGMENT_BYTES === 0)
  }

  #checkEnd(): void {
    const { log } = this.#process
    const last = this.entries.at(-1)
    const committed = this.entries[this.#commit - 1]
    deepStrictEqual(
      [log.firstIndex, log.lastIndex, log.lastTerm, log.lastHeaderCrc, log.endPosition],
      last === undefined
        ? [1, 0, 0, 0, 0]
        : [this.#first, last.index, last.term, entryHeaderCrc(last.bytes), endOf(last)]
    )
    deepStrictEqual(log.lastTimeMs, last?.timeMs ?? 0)
    deepStrictEqual(log.committedPosition, committed === undefined ? 0 : endOf(committed))
  }

  #checkSettled(): void {
    const { log, told } = this.#process
    const last = this.entries.length
    const { watermark, commit } = log.hardState
    deepStrictEqual(
      [log.writtenIndex, log.syncedIndex, watermark, commit, log.queuedBytes, log.isFreeing],
      [last, last, last, this.#commit, 0, false]
    )
    deepStrictEqual([told.failures, told.damaged, told.full], [[], [], []])
    const cached = this.entries.slice(this.#cachedFrom - 1)
    const isOver = (): boolean =>
      sizeOf(cached) + cached.length * ENTRY_OVERHEAD_BYTES > CACHE_BYTES
    for (; this.#cachedFrom <= this.#released && isOver(); this.#cachedFrom++) cached.shift()
    const { cachedEntries, cachedBytes } = log.statistics()
    deepStrictEqual([cachedEntries, cachedBytes], [cached.length, sizeOf(cached)])
    if (last === 0) return
    const segments = this.#starts().map(({ index, position }, at, starts) => {
      const end = this.entries[(starts[at + 1]?.index ?? last + 1) - 2]!
      const sealed = end.index < last
      const bytes = sealed ? SEGMENT_BYTES : endOf(end) - position
      return { firstPosition: position, bytes, firstIndex: index, lastTimeMs: end.timeMs, sealed }
    })
    // A segment may keep the time of a truncated entry, which only postpones its expiry.
    const found = log.segments().map((info, at) => ({
      ...info,
      lastTimeMs: Math.min(info.lastTimeMs, segments[at]?.lastTimeMs ?? 0)
    }))
    deepStrictEqual(found, segments)
    const paths = this.#disk.paths()
    ok(paths.includes(`${DATA}/spare`), 'a spare that was used is replaced')
    deepStrictEqual(
      paths.filter(path => path.startsWith(`${DATA}/0`)),
      segments.map(({ firstPosition }) => `${DATA}/${fileName(firstPosition)}`)
    )
    deepStrictEqual(
      paths.find(path => path.startsWith(INDEX)),
      `${INDEX}/${fileName((this.#first - (this.#first % UNITS_PER_FILE)) * 32)}`
    )
  }

  async #checkReads(): Promise<void> {
    const { log } = this.#process
    const { entries } = this
    const first = this.#first
    const last = entries.length
    if (last === 0) return
    for (const index of [first - 2, first - 1, first, last, last + 1].filter(at => at > 0)) {
      const entry = index < first - 1 ? undefined : entries[index - 1]
      deepStrictEqual(
        [log.termAt(index), await log.headerCrcAt(index)],
        entry === undefined ? [0, null] : [entry.term, entryHeaderCrc(entry.bytes)]
      )
    }
    deepStrictEqual(await log.readEntries(last + 1, 1), [])
    deepStrictEqual(await codeOf(log.indexAt(log.endPosition)), 'LMQ_LOG_NOT_THERE')
    if (first > 1)
      for (const read of [log.read(log.startPosition - 1, 1), log.readEntries(first - 1, 1)].map(
        codeOf
      ))
        deepStrictEqual(await read, 'LMQ_LOG_TRIMMED')
    const lent: [Buffer, Buffer][] = []
    for (let count = 0; count < 4; count++) {
      const entry = entries[first - 1 + this.#below(last - first + 1)]!
      const { index, position, bytes } = entry
      const isCached = index >= this.#cachedFrom
      deepStrictEqual(log.entryAt(index), isCached ? entry : null)
      for (const at of [position, endOf(entry) - 1]) deepStrictEqual(await log.indexAt(at), index)
      lent.push([await log.read(position, bytes.length), bytes])
      const { readBytes } = this.#trace
      deepStrictEqual(log.peek(endOf(entry) - 1, 1), bytes.subarray(-1))
      deepStrictEqual(await log.read(position + 1, 5), bytes.subarray(1, 6))
      deepStrictEqual(await codeOf(log.read(position + 1, bytes.length)), 'LMQ_LOG_NOT_THERE')
      deepStrictEqual(this.#trace.readBytes, readBytes, 'a second read needs no disk')
      const next = entries[index]
      if (next?.position !== endOf(entry)) {
        deepStrictEqual(log.peek(endOf(entry), 1), null)
        deepStrictEqual(await codeOf(log.indexAt(endOf(entry))), 'LMQ_LOG_NOT_THERE')
        continue
      }
      deepStrictEqual(await log.readEntries(index, sizeOf([entry, next])), [entry, next])
      deepStrictEqual(await log.readEntries(index, sizeOf([entry, next]) - 1), [entry])
    }
    for (const [read, bytes] of lent) deepStrictEqual(read, bytes)
    const visited: Entry[] = []
    const kept = entries.slice(first - 1)
    deepStrictEqual(await log.verify(0, 1e9, some => visited.push(...some)), {
      nextIndex: last + 1,
      bytes: sizeOf(kept),
      damagedEntries: 0,
      repairedUnits: 0
    })
    deepStrictEqual(visited, kept)
    deepStrictEqual((await log.verify(first, kept[0]!.bytes.length)).nextIndex, first + 1)
  }
}

for (let seed = 1; seed <= sized(2, 12); seed++) {
  const flushMode = seed % 2 === 0 ? 'async' : 'sync'
  t.test(`a log agrees with its model after every step (${flushMode}, seed ${seed})`, async t => {
    const model = new Model(seed, flushMode)
    await model.start()
    for (let step = 0; step < STEPS; step++) await model.step()
    await model.stop()
    t.ok(model.entries.at(-1)!.position > 2 * SEGMENT_BYTES, 'the log had several segments')
  })
}
