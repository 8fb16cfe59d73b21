import type { Faults } from '../../core/index.ts'
import { getUnit, type IndexFile, putUnit, UNIT_BYTES, type Unit } from '../indexFile.ts'
import { ignoreShortage } from '../shortage.ts'

export const UNITS_PER_READ = 4096

/**
 * Index units during a scan of the log: read ahead, and rewritten in runs where they were wrong.
 */
export class ScannedUnits {
  readonly #index: IndexFile
  #first = 0
  #bytes: Buffer = Buffer.alloc(0)
  #lastIndex: number | null = null
  #rewriteFirst = 0
  #rewriteCount = 0
  readonly #rewrite = Buffer.alloc(UNITS_PER_READ * UNIT_BYTES)
  readonly #deferred: { index: number; unit: Unit }[] = []

  constructor(index: IndexFile) {
    this.#index = index
  }

  /** Returns a unit that is in memory; null if it is not, or is damaged. */
  peek(index: number): Unit | null {
    const at = (index - this.#first) * UNIT_BYTES
    return at < 0 || at >= this.#bytes.length ? null : getUnit(this.#bytes, at, index)
  }

  async at(index: number): Promise<Unit | null> {
    if (index < this.#first || (index - this.#first) * UNIT_BYTES >= this.#bytes.length) {
      this.#first = index
      this.#bytes = await this.#index.readRaw(index, UNITS_PER_READ)
    }
    return this.peek(index)
  }

  /** Returns the highest index that has a unit, 0 if there is none from `fromIndex` on. */
  async lastIndex(fromIndex: number): Promise<number> {
    if (this.#lastIndex !== null) return this.#lastIndex
    let to = await this.#index.endIndex()
    while (to > fromIndex) {
      const from = Math.max(fromIndex, to - UNITS_PER_READ)
      const raw = await this.#index.readRaw(from, to - from)
      for (let index = to - 1; index >= from; index--) {
        if (getUnit(raw, (index - from) * UNIT_BYTES, index) === null) continue
        this.#lastIndex = index
        return index
      }
      to = from
    }
    this.#lastIndex = 0
    return 0
  }

  async rewrite(index: number, unit: Unit): Promise<void> {
    const isNext = index === this.#rewriteFirst + this.#rewriteCount
    if (!isNext || this.#rewriteCount === UNITS_PER_READ) await this.flush()
    if (this.#rewriteCount === 0) this.#rewriteFirst = index
    putUnit(this.#rewrite, this.#rewriteCount * UNIT_BYTES, index, unit)
    this.#rewriteCount += 1
  }

  /** Keeps a unit until `writeDeferred`. */
  deferRewrite(index: number, unit: Unit): void {
    this.#deferred.push({ index, unit })
  }

  /** Writes the units that were kept, except those of damaged entries. */
  async writeDeferred(faults: Faults): Promise<void> {
    for (const { index, unit } of this.#deferred)
      if (!faults.has(index)) await this.rewrite(index, unit)
    await this.flush()
  }

  async flush(): Promise<void> {
    if (this.#rewriteCount === 0) return
    const units = this.#rewrite.subarray(0, this.#rewriteCount * UNIT_BYTES)
    // On a full disk, readers correct them when they are needed.
    await this.#index.writeRaw(this.#rewriteFirst, units).catch(ignoreShortage)
    this.#rewriteCount = 0
  }
}
