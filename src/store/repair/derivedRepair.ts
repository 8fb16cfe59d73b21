/**
 * Rebuilds damaged derived files from the log: blocks of consume queues and runs of the key index.
 * Readers report damage, and can wait for the rebuild. If the log itself is damaged there, the
 * peers repair it meanwhile. Failed rebuilds are retried later, and do not block the others.
 */
import { backoffMs, getOrInsert, pause, type Timer } from '../../platform/index.ts'
import { topicSeed } from '../keyHash.ts'
import type { RunRecord } from '../keys/indexRun.ts'
import { addKeys } from '../keys/keySink.ts'
import type { MovedKeys } from '../moved/movedKeys.ts'
import type { ConsumeQueue } from '../queues/consumeQueue.ts'
import type { StoredMessageView } from '../storedMessageView.ts'
import { type ScanVisitor, scanMessages } from './logScan.ts'
import { QueueRepair, type QueueRepairHost } from './queueRepair.ts'

/** A lost segment is repaired entry by entry, as each read reports the next damaged one. */
const READ_RETRY_MS = 100
const READ_RETRIES_MAX = 100
const RETRY_MIN_MS = 1_000
const RETRY_MAX_MS = 60_000
/** Limit of readers that wait for damaged blocks. */
const WAITING_MAX = 4096

export interface DerivedRepairHost extends Omit<QueueRepairHost, 'isDamaged' | 'done' | 'failed'> {
  readonly movedKeys: MovedKeys
}

export interface DerivedDamage {
  /** Blocks waiting to be rebuilt. */
  readonly queueBlocks: number
  readonly indexRuns: number
  /** Blocks rebuilt since the start. */
  readonly rebuiltBlocks: number
  readonly rebuiltRuns: number
}

/** Blocks and runs that a pass could not rebuild. */
interface Failures {
  readonly blocks: Map<ConsumeQueue, Set<number>>
  readonly runs: Set<RunRecord>
  error: unknown
}

interface Waiter {
  readonly queue: ConsumeQueue
  readonly first: number
  readonly timer: Timer
  resolve(isRebuilt: boolean): void
}

export class DerivedRepair {
  readonly #host: DerivedRepairHost
  readonly #queues: QueueRepair
  readonly #blocks = new Map<ConsumeQueue, Set<number>>()
  readonly #runs = new Set<RunRecord>()
  readonly #waiters = new Set<Waiter>()
  #blockCount = 0
  #rebuiltBlocks = 0
  #rebuiltRuns = 0
  /** Failures of the current pass. */
  #failures: Failures = noFailures()
  #running: Promise<void> | null = null
  #timer: Timer | null = null
  #retries = 0
  /** Monotonic time from which a reader may trigger the next pass after a failure, ms. */
  #expediteFromMs = 0
  #started = false
  #stopped = false

  constructor(host: DerivedRepairHost) {
    this.#host = host
    this.#queues = new QueueRepair({
      ...host,
      isDamaged: (queue, first) => this.#isDamaged(queue, first),
      done: (queue, first, rebuilt) => this.#done(queue, first, rebuilt),
      failed: (queue, first, error) => {
        addTo(this.#failures.blocks, queue, first)
        this.#failures.error ??= error
      }
    })
    host.files.onDamage = (queue, first) => this.queueDamaged(queue, first)
    host.index.onDamage = run => this.runDamaged(run)
    for (const run of host.index.lost) this.runDamaged(run)
  }

  get damage(): DerivedDamage {
    return {
      queueBlocks: this.#blockCount,
      indexRuns: this.#runs.size,
      rebuiltBlocks: this.#rebuiltBlocks,
      rebuiltRuns: this.#rebuiltRuns
    }
  }

  queueDamaged(queue: ConsumeQueue, first: number): void {
    if (this.#isDamaged(queue, first)) {
      this.#expedite()
      return
    }
    const blocks = addTo(this.#blocks, queue, first)
    this.#blockCount += 1
    this.#host.files.evictBlock(queue, first)
    // Log one line per queue: a lost file has many blocks.
    if (blocks.size === 1) {
      const { topic, queueId } = queue
      this.#host.logger.error('LMQ2025: Consume queue damaged; rebuilding it from the log', {
        topic,
        queueId,
        firstUnit: first
      })
    }
    this.#wake()
  }

  runDamaged(run: RunRecord): void {
    if (this.#runs.has(run)) {
      this.#expedite()
      return
    }
    this.#runs.add(run)
    this.#host.logger.error('LMQ2026: Key index damaged; rebuilding it from the log', {
      run: run.sequence,
      records: run.records
    })
    this.#wake()
  }

  /**
   * Resolves to true when the block is rebuilt or no longer needed. Resolves to false after
   * `timeoutMs`, or if too many readers are waiting.
   */
  whenRebuilt(queue: ConsumeQueue, first: number, timeoutMs: number): Promise<boolean> {
    if (!this.#isDamaged(queue, first)) return Promise.resolve(true)
    if (this.#stopped || timeoutMs <= 0 || this.#waiters.size >= WAITING_MAX)
      return Promise.resolve(false)
    return new Promise(resolve => {
      const timer = this.#host.clock.after(timeoutMs, () => this.#release(waiter, false))
      const waiter: Waiter = { queue, first, timer, resolve }
      this.#waiters.add(waiter)
    })
  }

  #release(waiter: Waiter, isRebuilt: boolean): void {
    this.#waiters.delete(waiter)
    waiter.timer.cancel()
    waiter.resolve(isRebuilt)
  }

  /** Called when the log can be read. */
  start(): void {
    this.#started = true
    this.#wake()
  }

  async stop(): Promise<void> {
    this.#stopped = true
    this.#timer?.cancel()
    this.#timer = null
    for (const waiter of this.#waiters) this.#release(waiter, false)
    await this.#running
  }

  /** Resolves when everything is rebuilt, or a pass has failed. */
  async idle(): Promise<void> {
    while (this.#running !== null) await this.#running
  }

  /**
   * Called when a reader needs a damaged block: shortens the pause after a failure, which can be a
   * minute.
   */
  #expedite(): void {
    if (this.#timer === null || this.#host.clock.monotonicMs() < this.#expediteFromMs) return
    this.#timer.cancel()
    this.#timer = null
    this.#wake()
  }

  #wake(delayMs = 0): void {
    if (!this.#started || this.#stopped || this.#running !== null || this.#timer !== null) return
    if (this.#blockCount + this.#runs.size === 0) return
    if (delayMs > 0) {
      this.#timer = this.#host.clock.after(delayMs, () => {
        this.#timer = null
        this.#wake()
      })
      return
    }
    const { clock } = this.#host
    const beganMs = clock.monotonicMs()
    this.#running = this.#pass().then(
      () => {
        this.#retries = 0
        this.#ended(0)
      },
      (error: unknown) => {
        if (!this.#stopped) {
          this.#host.logger.warn('LMQ2027: Could not rebuild damaged files yet; retrying', {
            queueBlocks: this.#blockCount,
            indexRuns: this.#runs.size,
            error
          })
        }
        const nowMs = clock.monotonicMs()
        // Passes that fail late read much of the log: limit them to half of the time.
        this.#expediteFromMs = nowMs + Math.max(RETRY_MIN_MS, nowMs - beganMs)
        this.#ended(backoffMs(this.#retries++, RETRY_MIN_MS, RETRY_MAX_MS))
      }
    )
  }

  #ended(delayMs: number): void {
    this.#running = null
    this.#wake(delayMs)
  }

  /** Tries to rebuild everything once. Rejects at the end if something failed. */
  async #pass(): Promise<void> {
    const failures = noFailures()
    this.#failures = failures
    for (;;) {
      this.#throwIfStopped()
      const jobs = await this.#queues.jobs(this.#untried())
      if (jobs.length > 0) {
        const before = this.#rebuiltBlocks
        await this.#queues.rebuild(jobs, message => this.#visitor(message))
        const blocks = this.#rebuiltBlocks - before
        const left = this.#blockCount
        if (blocks > 0) this.#host.logger.info('Consume queues rebuilt', { blocks, left })
        continue
      }
      const run = [...this.#runs].find(damaged => !failures.runs.has(damaged))
      if (run === undefined) break
      await this.#rebuildRun(run).catch((error: unknown) => {
        failures.runs.add(run)
        failures.error ??= error
      })
    }
    if (failures.error !== null) throw failures.error
  }

  /** Returns the blocks that this pass has not tried, ascending for each queue. */
  *#untried(): Generator<readonly [ConsumeQueue, readonly number[]]> {
    for (const [queue, blocks] of [...this.#blocks]) {
      const failed = this.#failures.blocks.get(queue)
      const firsts = [...blocks].filter(first => failed?.has(first) !== true)
      if (firsts.length > 0) yield [queue, firsts.sort((a, b) => a - b)]
    }
  }

  async #rebuildRun(run: RunRecord): Promise<void> {
    const { movedKeys, logger } = this.#host
    await (run.moved === undefined ? this.#rebuildFromLog(run) : movedKeys.rebuild(run))
    this.#runs.delete(run)
    this.#rebuiltRuns += 1
    logger.info('Key index rebuilt', { run: run.sequence })
  }

  async #rebuildFromLog(run: RunRecord): Promise<void> {
    const { index, log, whole } = this.#host
    await index.replace(run, async (sink, awaitCapacity) => {
      const range = {
        fromPosition: Math.max(run.firstPosition, whole.indexedPosition),
        endPosition: run.lastPosition + 1
      }
      const message = (view: StoredMessageView, entryIndex: number): void => {
        if (view.physicalOffset < run.firstPosition) return
        view.scanProperties()
        const topic = view.bytes.subarray(view.topicStart, view.topicEnd)
        addKeys(sink, view, topicSeed(topic), entryIndex)
      }
      await scanMessages(log(), whole, range, this.#visitor(message, awaitCapacity))
    })
  }

  #visitor(message: ScanVisitor['message'], awaitCapacity?: () => Promise<void>): ScanVisitor {
    this.#throwIfStopped()
    let failures = 0
    return {
      message,
      chunkDone: async () => {
        failures = 0
        this.#throwIfStopped()
        await awaitCapacity?.()
        return true
      },
      readFailed: async error => {
        this.#throwIfStopped()
        failures += 1
        if (failures > READ_RETRIES_MAX) throw error
        await pause(this.#host.clock, READ_RETRY_MS)
        this.#throwIfStopped()
      }
    }
  }

  #throwIfStopped(): void {
    if (this.#stopped) throw new Error('the store is shutting down')
  }

  #isDamaged(queue: ConsumeQueue, first: number): boolean {
    return this.#blocks.get(queue)?.has(first) === true
  }

  #done(queue: ConsumeQueue, first: number, rebuilt: boolean): void {
    const blocks = this.#blocks.get(queue)
    if (blocks?.delete(first) !== true) return
    this.#blockCount -= 1
    if (rebuilt) this.#rebuiltBlocks += 1
    if (blocks.size === 0) this.#blocks.delete(queue)
    for (const waiter of this.#waiters) {
      if (waiter.queue === queue && waiter.first === first) this.#release(waiter, true)
    }
  }
}

function noFailures(): Failures {
  return { blocks: new Map(), runs: new Set(), error: null }
}

function addTo(
  blocks: Map<ConsumeQueue, Set<number>>,
  queue: ConsumeQueue,
  first: number
): Set<number> {
  return getOrInsert(blocks, queue, () => new Set<number>()).add(first)
}
