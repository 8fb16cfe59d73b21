import type { Clock, Timer } from '../../../platform/index.ts'
import type { HardStateFile, StoredState } from './hardState.ts'

/** Periodically saves how far the log is synced and committed, if that has changed (R-D3). */
export class WatermarkSaver {
  readonly #clock: Clock
  readonly #hardState: HardStateFile
  readonly #intervalMs: number
  #timer: Timer | null = null
  #stopped = false
  #syncedIndex = 0
  #commitIndex = 0

  constructor(clock: Clock, hardState: HardStateFile, intervalMs: number) {
    this.#clock = clock
    this.#hardState = hardState
    this.#intervalMs = intervalMs
  }

  moved(syncedIndex: number, commitIndex: number): void {
    this.#syncedIndex = syncedIndex
    this.#commitIndex = commitIndex
    if (this.#timer !== null || this.#stopped) return
    this.#timer = this.#clock.after(this.#intervalMs, () => {
      this.#timer = null
      this.#save()
    })
  }

  /**
   * Lowers the saved watermark before entries from `fromIndex` on are truncated. With
   * `dropsUnverified` one of them may have been acknowledged, so the node enters recovery (R-D6).
   */
  async beforeTruncate(fromIndex: number, dropsUnverified: boolean): Promise<void> {
    // The timer may fire before the truncation is complete.
    this.#syncedIndex = Math.min(this.#syncedIndex, fromIndex - 1)
    const { watermark } = this.#hardState.state as StoredState
    if (watermark < fromIndex && !dropsUnverified) return
    await this.#hardState.update({
      watermark: Math.min(watermark, fromIndex - 1),
      ...(dropsUnverified ? { recovering: true, bootId: '' } : {})
    })
  }

  #save(): void {
    const saved = this.#hardState.state
    if (this.#stopped || saved === null) return
    const watermark = Math.max(saved.watermark, this.#syncedIndex)
    const commit = Math.max(saved.commit, this.#commitIndex)
    if (watermark === saved.watermark && commit === saved.commit) return
    this.#hardState.update({ watermark, commit }).catch(() => {}) // `onFailure` reports it.
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
    this.#timer = null
  }
}
