import { Level } from 'level'
import { type Logger, reasonOf } from '../../platform/index.ts'
import { type Metric, partsOfSeries, type Subject } from './series.ts'

/** Values of one series at equal intervals. Unknown values are null. */
export type Values = readonly (number | null)[]

export interface TimeSeries {
  /** Time of the first value, ms since 1970. */
  readonly fromMs: number
  /** Interval between values, ms. */
  readonly stepMs: number
  readonly series: readonly Values[]
}

export interface Top {
  readonly name: string
  /** Mean of what was measured in the 24 hours before the end. */
  readonly mean: number
}

/** A source of time series for charts. */
export interface TimeSeriesSource {
  /** Returns the values of some series from one time to another, ms since 1970. */
  read(names: readonly string[], fromMs: number, toMs: number, nowMs: number): Promise<TimeSeries>
  /** Returns the objects with the largest means in the 24 hours before a time, largest first. */
  top(subject: Subject, figure: Metric, toMs: number, count: number): Promise<Top[]>
}

interface Resolution {
  /** Key prefix. */
  readonly name: string
  /** Interval between values, ms. */
  readonly stepMs: number
  /** Values in a stored part. */
  readonly length: number
  /** Age at which parts are removed, ms. */
  readonly keptMs: number
}

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

/** A day at 10 s. */
const FINE: Resolution = { name: 'fine', stepMs: 10_000, length: 360, keptMs: DAY_MS + HOUR_MS }
/** 30 days at 10 min. */
const COARSE: Resolution = { name: 'coarse', stepMs: 600_000, length: 144, keptMs: 31 * DAY_MS }
const RESOLUTIONS = [FINE, COARSE]

/** Maximum number of series per sample; the largest values are kept. About 100 MB on disk. */
const SERIES_MAX = 2_000
/** Interval between writes to disk, ms. */
const FLUSH_MS = 60_000
/**
 * How long a value is carried forward if no sample follows, ms. Large clusters are sampled less
 * often.
 */
const FILL_FORWARD_MS = 180_000
/** A series that records 1 for each sample. Any series without a value at that time was 0. */
const SAMPLED = ''

/** A part of a series in memory. */
interface Part {
  readonly values: Float32Array
  isChanged: boolean
}

/** The newest step of a resolution. Its values are the means of its samples. */
interface Step {
  readonly number: number
  samples: number
  /** Series that were not 0 in one of them. */
  readonly names: Set<string>
}

/** The console's own time series store: one day at 10 s resolution, 30 days at 10 min. */
export class History implements TimeSeriesSource {
  readonly #level: Level<string, Buffer> | null
  readonly #parts = new Map<string, Part>()
  readonly #steps = new Map<Resolution, Step>()
  #flushedMs = 0

  private constructor(level: Level<string, Buffer> | null) {
    this.#level = level
  }

  /**
   * Opens the history of a directory. Without one, or if it is in use, nothing outlives the
   * process.
   */
  static async open(directory: string | null, logger: Logger): Promise<History> {
    if (directory === null) return new History(null)
    const level = new Level<string, Buffer>(directory, { valueEncoding: 'buffer' })
    try {
      await level.open()
      return new History(level)
    } catch (error) {
      const { cause } = error as Error
      logger.warn('LMQ8103: Chart history is not stored on disk', {
        directory,
        reason: reasonOf(cause ?? error)
      })
      return new History(null)
    }
  }

  /** Adds one sample of all series. Missing ones count as 0. */
  async add(atMs: number, metrics: ReadonlyMap<string, number>): Promise<void> {
    const kept = [...metrics].filter(([, value]) => value !== 0)
    if (kept.length > SERIES_MAX) kept.sort(([, a], [, b]) => b - a).splice(SERIES_MAX)
    const sample = new Map([[SAMPLED, 1], ...kept])
    for (const resolution of RESOLUTIONS) {
      const number = Math.floor(atMs / resolution.stepMs)
      let step = this.#steps.get(resolution)
      if (step?.number !== number) step = { number, samples: 0, names: new Set() }
      this.#steps.set(resolution, step)
      step.samples += 1
      for (const name of new Set([...step.names, ...sample.keys()])) {
        const part = await this.#part(resolution, name, atMs)
        const before = step.names.has(name) ? part.values[number % resolution.length]! : 0
        part.values[number % resolution.length] =
          before + ((sample.get(name) ?? 0) - before) / step.samples
        part.isChanged = true
        step.names.add(name)
      }
    }
    if (atMs - this.#flushedMs >= FLUSH_MS) await this.#flush(atMs)
  }

  async read(
    names: readonly string[],
    fromMs: number,
    toMs: number,
    nowMs: number
  ): Promise<TimeSeries> {
    const isRecent = fromMs >= nowMs - DAY_MS && toMs - fromMs <= DAY_MS
    const resolution = isRecent ? FINE : COARSE
    const { stepMs } = resolution
    const first = Math.floor(fromMs / stepMs)
    const count = Math.max(0, Math.floor(toMs / stepMs) - first + 1)
    const [sampled, ...series] = await Promise.all(
      [SAMPLED, ...names].map(name => this.#values(resolution, name, first, count))
    )
    return { fromMs: first * stepMs, stepMs, series: series.map(complete) }

    function complete(values: Values): Values {
      let last = -Infinity
      return values.map((_, i) => {
        if (sampled![i] !== null) last = i
        return (i - last) * stepMs > FILL_FORWARD_MS ? null : (values[last] ?? 0)
      })
    }
  }

  async top(subject: Subject, figure: Metric, toMs: number, count: number): Promise<Top[]> {
    const sums = new Map<string, number>()
    const firstIndex = Math.floor((toMs - DAY_MS) / COARSE.stepMs) + 1
    let measured = 0
    for (const dayMs of [toMs - DAY_MS, toMs]) {
      const prefix = keyOf(COARSE, '', dayMs)
      const start = Math.floor(dayMs / DAY_MS) * COARSE.length
      for (const [name, values] of await this.#all(prefix)) {
        const parts = partsOfSeries(name)
        const isMatch = parts.subject === subject && parts.figure === figure && parts.object !== ''
        if (!isMatch && name !== SAMPLED) continue
        const sum = values
          .subarray(Math.max(0, firstIndex - start), firstIndex + COARSE.length - start)
          .reduce((total, value) => total + (value || 0), 0)
        if (name === SAMPLED) measured += sum
        else if (sum > 0) sums.set(parts.object, (sums.get(parts.object) ?? 0) + sum)
      }
    }
    return Array.from(sums, ([name, sum]) => ({ name, mean: sum / measured }))
      .sort((a, b) => b.mean - a.mean)
      .slice(0, count)
  }

  async close(): Promise<void> {
    await this.#flush(null)
    await this.#level?.close()
  }

  async #values(
    resolution: Resolution,
    name: string,
    first: number,
    count: number
  ): Promise<(number | null)[]> {
    const found: (number | null)[] = []
    while (found.length < count) {
      const at = first + found.length
      const values = await this.#load(keyOf(resolution, name, at * resolution.stepMs))
      const from = at % resolution.length
      const end = Math.min(resolution.length, from + count - found.length)
      for (let i = from; i < end; i++) {
        const value = values?.[i] ?? Number.NaN
        found.push(Number.isNaN(value) ? null : value)
      }
    }
    return found
  }

  /** Returns the parts whose keys begin with a prefix, by series. */
  async #all(prefix: string): Promise<Map<string, Float32Array>> {
    const found = new Map<string, Float32Array>()
    const stored = this.#level?.iterator({ gte: prefix, lt: `${prefix}\uffff` }) ?? []
    for await (const [key, bytes] of stored) found.set(key.slice(prefix.length), floatsOf(bytes))
    for (const [key, { values }] of this.#parts)
      if (key.startsWith(prefix)) found.set(key.slice(prefix.length), values)
    return found
  }

  /** Returns the part for a time, from the disk after a restart. */
  async #part(resolution: Resolution, name: string, atMs: number): Promise<Part> {
    const key = keyOf(resolution, name, atMs)
    let part = this.#parts.get(key)
    if (part === undefined) {
      const values = (await this.#load(key)) ?? new Float32Array(resolution.length).fill(Number.NaN)
      part = { values, isChanged: false }
      this.#parts.set(key, part)
    }
    return part
  }

  async #load(key: string): Promise<Float32Array | null> {
    const known = this.#parts.get(key)
    if (known !== undefined) return known.values
    const bytes = await this.#level?.get(key)
    return bytes === undefined ? null : floatsOf(bytes)
  }

  /** Writes changed parts and removes expired ones. A null time means shutdown. */
  async #flush(nowMs: number | null): Promise<void> {
    this.#flushedMs = nowMs ?? 0
    const changed = [...this.#parts].filter(([, part]) => part.isChanged)
    await this.#level?.batch(
      changed.map(([key, { values }]) => ({
        type: 'put',
        key,
        value: Buffer.from(values.buffer, values.byteOffset, values.byteLength)
      }))
    )
    for (const [, part] of changed) part.isChanged = false
    if (nowMs === null) return
    for (const resolution of RESOLUTIONS) {
      const oldest = keyOf(resolution, '', nowMs - resolution.keptMs)
      await this.#level?.clear({ gte: resolution.name, lt: oldest })
      // Without a disk, keep everything in memory.
      const needed =
        this.#level === null
          ? oldest
          : keyOf(resolution, '', nowMs - resolution.stepMs * resolution.length)
      for (const key of this.#parts.keys())
        if (key.startsWith(resolution.name) && key < needed) this.#parts.delete(key)
    }
  }
}

/** Returns the key of a part; keys are ordered by time. */
function keyOf({ name, stepMs, length }: Resolution, series: string, atMs: number): string {
  const number = Math.floor(atMs / (stepMs * length))
  return `${name} ${String(number).padStart(8, '0')} ${series}`
}

function floatsOf(bytes: Buffer): Float32Array {
  // Copy the buffer, because it may not be aligned.
  return new Float32Array(Uint8Array.from(bytes).buffer)
}
