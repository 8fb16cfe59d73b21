/**
 * Verifies everything on disk in the background, because damage in data that is never read would go
 * unnoticed. It checks the state database, the files of moved messages, the log with its index, the
 * consume queues, and the runs of the key index. Damage is repaired as if a reader had found it.
 *
 *   waiting ──▶ log ──▶ queues ──▶ keys ──▶ waiting, until `intervalMs` after the round began
 *
 * It reads at most `bytesPerSecond`, or an eighth of that while the log grows faster. The progress
 * is stored in the state database.
 */
import type { Timer } from '../../platform/index.ts'
import type { StoreContext } from '../context.ts'
import { StateDamagedError } from '../database/keyValueStore.ts'
import { RecordKind, type ScrubRecord } from '../database/tablesCodec.ts'
import { firstEndingAfter } from '../metadata/moved.ts'
import { UNIT_BYTES } from '../queues/consumeQueue.ts'
import type { StateIntegrity } from './stateIntegrity.ts'

const STEP_BYTES = 256 * 1024
/** Leaves the broker time to start. */
const START_DELAY_MS = 60_000
const BUSY_FACTOR = 8
const SAVE_INTERVAL_MS = 60_000
const RETRY_MS = 10_000

export interface ScrubSettings {
  /** 0 disables it. */
  readonly bytesPerSecond: number
  /** Time from the start of one round to the start of the next. */
  readonly intervalMs: number
}

export type ScrubPhase = 'off' | ScrubRecord['phase']

export interface ScrubStatus {
  readonly phase: ScrubPhase
  /** Progress of the phase, 0 to 100. */
  readonly percent: number
  /** Bytes read in the current or last round. */
  readonly bytes: number
  readonly damaged: number
  /** 0 if no round has finished. */
  readonly lastRoundMs: number
}

export interface ScrubberHost extends StoreContext {
  readonly integrity: StateIntegrity
}

const NEW_RECORD: ScrubRecord = {
  phase: 'waiting',
  nextIndex: 1,
  roundStartedMs: 0,
  lastRoundMs: 0,
  bytes: 0,
  damaged: 0
}

class Stopped extends Error {}

export class Scrubber {
  readonly #host: ScrubberHost
  readonly #settings: ScrubSettings
  readonly #record: ScrubRecord
  #percent = 0
  #timer: Timer | null = null
  #wake: (() => void) | null = null
  #running: Promise<void> | null = null
  #stopped = false
  #saveDueMs = 0
  /** End of the log at the last check. */
  #seen = { position: 0, ms: 0 }

  constructor(host: ScrubberHost, settings: ScrubSettings, record: ScrubRecord | null) {
    this.#host = host
    this.#settings = settings
    this.#record = { ...(record ?? NEW_RECORD) }
  }

  get status(): ScrubStatus {
    const { phase, bytes, damaged, lastRoundMs } = this.#record
    const isOff = this.#settings.bytesPerSecond === 0
    return { phase: isOff ? 'off' : phase, percent: this.#percent, bytes, damaged, lastRoundMs }
  }

  start(): void {
    if (this.#settings.bytesPerSecond === 0) return
    this.#running = this.#run().catch((error: unknown) => {
      if (!(error instanceof Stopped))
        this.#host.logger.error('LMQ2029: The disk scrubber has stopped', { error })
    })
  }

  async stop(): Promise<void> {
    this.#stopped = true
    this.#timer?.cancel()
    this.#wake?.()
    await this.#running
    // If the save fails, the next round starts a little further back.
    if (this.#running !== null) await this.#save().catch(() => {})
  }

  /**
   * Verifies queues and key index immediately, without throttling. Use it only while the scrubber
   * is not running.
   */
  async verifyDerived(): Promise<void> {
    await this.#queues()
    await this.#keys()
  }

  async #run(): Promise<void> {
    await this.#sleep(START_DELAY_MS)
    for (;;) {
      try {
        await this.#round()
      } catch (error) {
        if (error instanceof Stopped) throw error
        this.#host.logger.warn('LMQ2030: The disk scrubber failed; retrying', {
          error
        })
        await this.#sleep(RETRY_MS)
      }
    }
  }

  async #round(): Promise<void> {
    const record = this.#record
    const { clock, logger } = this.#host
    if (record.phase === 'waiting') {
      // A wall clock that was set back must not delay the next round forever.
      const sinceMs = Math.abs(clock.wallMs() - record.roundStartedMs)
      if (sinceMs < this.#settings.intervalMs) {
        await this.#sleep(Math.min(this.#settings.intervalMs - sinceMs, SAVE_INTERVAL_MS))
        return
      }
      record.roundStartedMs = clock.wallMs()
      record.nextIndex = 1
      record.nextMoved = 0
      record.bytes = 0
      record.damaged = 0
      await this.#enter('log')
    }
    if (record.phase === 'log') {
      await this.#state()
      await this.#moved()
      await this.#log()
      await this.#enter('queues')
    }
    if (record.phase === 'queues') {
      await this.#queues()
      await this.#enter('keys')
    }
    await this.#keys()
    record.lastRoundMs = clock.wallMs()
    await this.#enter('waiting')
    const { bytes, damaged } = record
    const text = 'Disk scrub completed'
    const fields = { bytes, damaged, tookMs: record.lastRoundMs - record.roundStartedMs }
    if (damaged > 0) logger.warn(`LMQ2031: ${text} and found damage`, fields)
    else logger.info(text, fields)
  }

  async #state(): Promise<void> {
    try {
      await this.#host.integrity.verify(bytes => this.#pause(bytes))
    } catch (error) {
      if (!(error instanceof StateDamagedError)) throw error
      this.#record.damaged += 1
    }
  }

  /** Runs in the log's phase, because older versions and their tools know no other. */
  async #moved(): Promise<void> {
    const record = this.#record
    const { movedFiles } = this.#host
    for (;;) {
      const at = firstEndingAfter(movedFiles.all, record.nextMoved ?? 0)
      const file = movedFiles.all[at]
      if (file === undefined) return
      const isIntact = await movedFiles.verify(file, bytes => this.#pause(bytes))
      // The file may have been deleted meanwhile.
      if (!isIntact && movedFiles.at(file.first) !== undefined) record.damaged += 1
      record.nextMoved = file.end
      this.#progress(at + 1, movedFiles.all.length)
    }
  }

  async #log(): Promise<void> {
    const record = this.#record
    const node = this.#host.node()
    while (record.nextIndex <= node.durableIndex) {
      const found = await node.verify(record.nextIndex, STEP_BYTES)
      record.damaged += found.damagedEntries + found.repairedUnits
      if (found.nextIndex <= record.nextIndex) return
      record.nextIndex = found.nextIndex
      const first = node.log.firstIndex
      this.#progress(record.nextIndex - first, node.durableIndex - first + 1)
      await this.#pause(found.bytes)
    }
  }

  async #queues(): Promise<void> {
    const { queues, files } = this.#host
    const { geometry } = files.checks
    const all = [...queues.all()]
    for (const [at, queue] of all.entries()) {
      let first = geometry.blockFirst(queue.minOffset)
      while (!queue.removed && first < queue.flushedOffset) {
        const end = geometry.blockEnd(first)
        const block = await files.readBlock(queue, first)
        if (block === null && !queue.removed && geometry.isNeeded(queue, first)) {
          this.#record.damaged += 1
          files.onDamage(queue, first)
        }
        await this.#pause((end - first) * UNIT_BYTES)
        first = Math.max(end, geometry.blockFirst(queue.minOffset))
      }
      this.#progress(at + 1, all.length)
    }
  }

  async #keys(): Promise<void> {
    const { index } = this.#host
    const all = [...index.runs]
    for (const [at, run] of all.entries()) {
      if (!(await index.verify(run, bytes => this.#pause(bytes)))) this.#record.damaged += 1
      this.#progress(at + 1, all.length)
    }
  }

  #progress(done: number, all: number): void {
    this.#percent = all <= 0 ? 100 : Math.min(100, Math.max(0, Math.floor((done * 100) / all)))
  }

  async #enter(phase: ScrubRecord['phase']): Promise<void> {
    this.#record.phase = phase
    this.#percent = 0
    await this.#save()
  }

  async #pause(bytes: number): Promise<void> {
    this.#record.bytes += bytes
    if (this.#running === null) return
    const { clock } = this.#host
    if (clock.monotonicMs() >= this.#saveDueMs) await this.#save()
    const ms = (bytes * 1000) / this.#settings.bytesPerSecond
    await this.#sleep(this.#isBusy() ? ms * BUSY_FACTOR : ms)
  }

  /** Whether this node is under heavy write load, as leader or follower. */
  #isBusy(): boolean {
    const position = this.#host.node().log.committedPosition
    const ms = this.#host.clock.monotonicMs()
    const bytesPerSecond = ((position - this.#seen.position) * 1000) / (ms - this.#seen.ms)
    this.#seen = { position, ms }
    return bytesPerSecond > this.#settings.bytesPerSecond / BUSY_FACTOR
  }

  async #save(): Promise<void> {
    this.#saveDueMs = this.#host.clock.monotonicMs() + SAVE_INTERVAL_MS
    const value = Buffer.from(JSON.stringify(this.#record))
    const change = { key: Buffer.from(RecordKind.scrub), value }
    await this.#host.state.write([change], { sync: false })
  }

  async #sleep(ms: number): Promise<void> {
    if (!this.#stopped && ms > 0) {
      await new Promise<void>(resolve => {
        this.#wake = resolve
        this.#timer = this.#host.clock.after(ms, resolve)
      })
    }
    if (this.#stopped) throw new Stopped()
  }
}
