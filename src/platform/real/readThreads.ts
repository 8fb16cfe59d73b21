/**
 * Threads that read and verify spans, so that neither the event loop nor the thread pool with the
 * log's writes does. One reads only the page cache, and so never waits behind the other, which
 * reads the disk. Each starts with its first read.
 *
 * A few cached pages are read at once instead: waking a thread costs the event loop more.
 */
import process from 'node:process'
import { setImmediate } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import type { SpanRead, SpanResult } from '../files/spans.ts'
import type { Logger } from '../logger.ts'
import { reasonOf } from '../logging/reasonOf.ts'
import {
  COMPLETED,
  encodeRequest,
  IS_NOTIFIED,
  REQUEST_CELLS,
  ReadRing,
  RequestCell,
  RING_SLOTS,
  UNCACHED,
  VERIFIED
} from './readRing.ts'
import { SpanReader } from './spanReader.ts'

/** Limit of a read on the main thread, which then takes about 30 µs. */
const INLINE_BYTES_MAX = 60 * 1024
/** A thread creates only short-lived views. */
const YOUNG_HEAP_MIB = 2

interface PendingRead {
  readonly descriptor: number
  readonly read: SpanRead
  resolve(result: SpanResult | null): void
}

class ReadThread {
  readonly #ring = new ReadRing()
  /** In order. The first `RING_SLOTS` are in the ring. */
  readonly #pending: PendingRead[] = []
  #taken = 0
  /** null if it has failed. */
  #worker: Worker | null = null

  constructor(program: URL, isCacheOnly: boolean, logger: Logger) {
    const warn = (error: unknown): void =>
      logger.warn('LMQ7042: A read thread has failed; backlogs are read more slowly', {
        reason: reasonOf(error)
      })
    try {
      this.#worker = new Worker(program, {
        workerData: { memory: this.#ring.memory, isCacheOnly },
        // Preloaded modules, such as a monitoring agent, would run here without an event loop.
        execArgv: [],
        env: { ...process.env, NODE_OPTIONS: '' },
        resourceLimits: { maxYoungGenerationSizeMb: YOUNG_HEAP_MIB }
      })
    } catch (error) {
      warn(error)
      return
    }
    this.#worker.on('message', this.#takeResults).on('error', warn)
    this.#worker.on('exit', () => {
      this.#worker = null
      for (const { resolve } of this.#pending.splice(0)) resolve(null)
    })
  }

  read(descriptor: number, read: SpanRead): Promise<SpanResult | null> {
    return new Promise(resolve => {
      if (this.#worker === null) return resolve(null)
      const count = this.#pending.push({ descriptor, read, resolve })
      if (count === 1) this.#worker.ref()
      if (count <= RING_SLOTS) this.#ring.submit(descriptor, read.spans)
    })
  }

  readonly #takeResults = (): void => {
    const ring = this.#ring
    Atomics.store(ring.counters, IS_NOTIFIED, 0)
    const completed = Atomics.load(ring.counters, COMPLETED)
    for (; this.#taken !== completed; this.#taken = (this.#taken + 1) | 0) {
      const { read, resolve } = this.#pending.shift()!
      const { request, result } = ring.slot(this.#taken)
      const outcome = request[RequestCell.outcome]!
      if (outcome === VERIFIED) {
        const target = read.allocate(read.bytes)
        result.copy(target, 0, 0, read.bytes)
        resolve(target)
      } else resolve(outcome === UNCACHED ? 'uncached' : read.spans[outcome]!)
      const next = this.#pending[RING_SLOTS - 1]
      if (next !== undefined) ring.submit(next.descriptor, next.read.spans)
    }
    if (this.#pending.length === 0) this.#worker?.unref()
  }
}

/** Reads on the main thread, or in one of two others. `program` must call `serveReads`. */
export class ReadThreads {
  readonly #program: URL
  readonly #logger: Logger
  readonly #inline: SpanReader
  readonly #request = new Float64Array(REQUEST_CELLS)
  #cache: ReadThread | undefined
  #disk: ReadThread | undefined
  /**
   * Reads that have missed the page cache. The main thread reads only while there are none: Linux
   * starts to read a missing page, and that blocks once a slow device's queue is full.
   */
  #diskReads = 0

  private constructor(program: URL, logger: Logger, inline: SpanReader) {
    this.#program = program
    this.#logger = logger
    this.#inline = inline
  }

  static async open(program: URL, logger: Logger): Promise<ReadThreads> {
    return new ReadThreads(program, logger, await SpanReader.open('cache'))
  }

  /** Resolves to null if the thread has failed. The descriptor must stay open until then. */
  readSpans(descriptor: number, read: SpanRead): Promise<SpanResult | null> {
    if (!read.isCacheOnly) {
      this.#disk ??= new ReadThread(this.#program, false, this.#logger)
      return this.#fromDisk(this.#disk.read(descriptor, read))
    }
    if (this.#mayReadInline(read.spans.reduce((sum, { length }) => sum + length, 0))) {
      encodeRequest(this.#request, descriptor, read.spans)
      if (this.#inline.serve(this.#request) === VERIFIED) {
        const target = read.allocate(read.bytes)
        this.#inline.copyParts(target)
        return Promise.resolve(target)
      }
    }
    this.#cache ??= new ReadThread(this.#program, true, this.#logger)
    return this.#cache.read(descriptor, read)
  }

  /** Fills a small `target` from the page cache, or else calls `inPool`. Resolves to the count. */
  read(
    descriptor: number,
    target: Buffer,
    position: number,
    inPool: () => Promise<number>
  ): Promise<number> {
    if (!this.#mayReadInline(target.length)) return inPool()
    const isRead = this.#inline.readInto(descriptor, target, position)
    // A loop of reads must still let the event loop run.
    return isRead ? setImmediate(target.length) : this.#fromDisk(inPool())
  }

  #mayReadInline(bytes: number): boolean {
    return this.#diskReads === 0 && bytes <= INLINE_BYTES_MAX
  }

  #fromDisk<T>(read: Promise<T>): Promise<T> {
    this.#diskReads += 1
    return read.finally(() => {
      this.#diskReads -= 1
    })
  }
}
