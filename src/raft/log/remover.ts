import { type Clock, type Disk, type Logger, Mutex, pause } from '../../platform/index.ts'

const STEP_BYTES = 16 * 1024 * 1024
/** Pause after each step, as a multiple of its duration. */
const PAUSE_FACTOR = 4
const PAUSE_MS_MAX = 500

/**
 * Deletes files one at a time, each in steps from its end with pauses in between: about 4 s for 1
 * GiB. Deleting a file in one step stalled every write to the disk for up to 0.4 s, and for 1.7 s
 * with three nodes doing so together (ext4 with `discard` on a thin disk).
 */
export class Remover {
  readonly #disk: Disk
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #removals = new Mutex()
  #stopped = false

  constructor(disk: Disk, clock: Clock, logger: Logger) {
    this.#disk = disk
    this.#clock = clock
    this.#logger = logger
  }

  /** Whether files are waiting or being deleted. */
  get isBusy(): boolean {
    return this.#removals.pending > 0
  }

  /** Deletes a file, possibly only at the next start, so nothing may access it any more. */
  remove(path: string): void {
    this.#removals
      .run(() => this.#shrink(path))
      .catch((error: Error) => {
        this.#logger.warn('LMQ1034: Could not delete a file', { path, error: error.message })
      })
  }

  /** Resolves when no file is open. Unfinished ones stay. */
  async stop(): Promise<void> {
    this.#stopped = true
    await this.#removals.settled()
  }

  async #shrink(path: string): Promise<void> {
    if (this.#stopped) return
    const file = await this.#disk.open(path)
    try {
      for (let bytes = await file.size(); bytes > STEP_BYTES; ) {
        const startedMs = this.#clock.monotonicMs()
        bytes -= STEP_BYTES
        await file.truncate(bytes)
        // Otherwise the file system collects the freed blocks and discards them together after all.
        await file.datasync()
        const pauseMs = (this.#clock.monotonicMs() - startedMs) * PAUSE_FACTOR
        await pause(this.#clock, Math.min(Math.max(pauseMs, 1), PAUSE_MS_MAX))
        if (this.#stopped) return
      }
    } finally {
      await file.close()
    }
    await this.#disk.remove(path)
  }
}
