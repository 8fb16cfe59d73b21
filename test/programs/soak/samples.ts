/** The file of a long run, with one line of JSON for each sample, and the verdict on it. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import type { Counts } from './deliveryChecker.ts'

/**
 * A series has levelled off if its median in the last third of the run exceeds that of the middle
 * third by no more than `ratio` of it, or than `slack`. Wall-clock times depend on the host's other
 * work, so they have no limit.
 */
export const MEASURES = {
  heap: { title: 'Heap after garbage collection, MB', ratio: 0.04, slack: 0.5 },
  buffers: { title: 'Buffers outside the heap, MB', ratio: 0.2, slack: 4 },
  // The steps of pools and rings would hide a leak of some KB in each round.
  smallBuffers: { title: 'Buffers without large blocks and caches, MB', ratio: 0, slack: 1 },
  rss: { title: 'Resident memory without the young generation, MB', ratio: 0.15, slack: 8 },
  descriptors: { title: 'Open descriptors', ratio: 0.1, slack: 5 },
  state: { title: 'State, KB', ratio: 0.1, slack: 4 },
  disk: { title: 'Store on disk, MB', ratio: 0.2, slack: 4 },
  files: { title: 'Files and folders in the store', ratio: 0.1, slack: 10 },
  restart: { title: 'Restart, ms of CPU time', ratio: 0.3, slack: 20 },
  restartWall: { title: 'Restart, ms by the clock', ratio: Number.POSITIVE_INFINITY, slack: 0 },
  cpu: { title: 'CPU time per message, µs', ratio: 0.3, slack: 50 },
  deletedTopics: {
    title: 'Records of deleted topics (at most 10 000)',
    ratio: Number.POSITIVE_INFINITY,
    slack: 0
  }
} as const
export type Measure = keyof typeof MEASURES
/** By measure, then by series. */
export type Values = { [Name in Measure]?: Record<string, number> }

export interface Header {
  readonly title: string
  /** The unit of `at` and `length`. */
  readonly unit: 'minutes' | 'days'
  readonly length: number
  readonly commit: string
  /** Whether it writes too little for a trim. */
  readonly isQuiet?: boolean
}

export interface Sample {
  readonly at: number
  readonly values?: Values
  /** The totals so far, by kind of message. */
  readonly counts?: Record<string, Counts>
  readonly fault?: string
  /** Log position before which everything was trimmed. */
  readonly trimmedBytes?: number
  /** A failure of the run. */
  readonly problem?: string
  readonly isLast?: boolean
}

export interface Run extends Header {
  readonly samples: readonly Sample[]
}

export interface Trend {
  readonly measure: Measure
  readonly series: string
  /** Medians of the three thirds of the run; NaN without a sample. */
  readonly thirds: readonly [number, number, number]
  readonly isGrowing: boolean
}

/** Starts the file anew. Returns a function that adds a sample. */
export function openSamples(path: string, header: Header): (sample: Sample) => void {
  writeFileSync(path, `${JSON.stringify(header)}\n`)
  return sample => appendFileSync(path, `${JSON.stringify(sample)}\n`)
}

/** Reads the file, which may still be written. */
export function readRun(path: string): Run {
  const lines = readFileSync(path, 'utf8').split('\n').slice(0, -1)
  const [header, ...samples] = lines.map(line => JSON.parse(line))
  return { ...header, samples }
}

/** Returns the points of a measure by series. */
export function pointsOf({ samples }: Run, measure: Measure): Map<string, [number, number][]> {
  const points = new Map<string, [number, number][]>()
  for (const { at, values } of samples)
    for (const [series, value] of Object.entries(values?.[measure] ?? {}))
      points.set(series, [...(points.get(series) ?? []), [at, value]])
  return points
}

export function trendsOf(run: Run): Trend[] {
  const end = run.samples.at(-1)?.at ?? 0
  return (Object.keys(MEASURES) as Measure[]).flatMap(measure =>
    [...pointsOf(run, measure)].map(([series, points]) => {
      const third = (n: number): number =>
        median(
          points.flatMap(([at, y]) => (Math.min(2, Math.floor((3 * at) / end)) === n ? y : []))
        )
      const thirds = [third(0), third(1), third(2)] as const
      const { ratio, slack } = MEASURES[measure]
      const isGrowing = thirds[2] - thirds[1] > Math.max(ratio * thirds[1], slack)
      return { measure, series, thirds, isGrowing }
    })
  )
}

/** Returns the totals by kind of message, as of the last sample up to `at`. */
export function countsOf({ samples }: Run, at = Number.POSITIVE_INFINITY): Record<string, Counts> {
  return samples.findLast(sample => sample.counts !== undefined && sample.at <= at)?.counts ?? {}
}

/** Returns the failures of a run. `judgesGrowth` is false for one that is too short to level off. */
export function problemsOf(run: Run, judgesGrowth: boolean): string[] {
  const { samples } = run
  const problems = samples.flatMap(({ problem }) => problem ?? [])
  const last = samples.at(-1)
  if (last?.isLast !== true) problems.push('the run has not ended')
  const before = countsOf(run, ((last?.at ?? 0) * 2) / 3)
  for (const [kind, { acknowledged, lost }] of Object.entries(countsOf(run))) {
    if (lost > 0) problems.push(`${lost} acknowledged messages were lost: ${kind}`)
    if (acknowledged === (before[kind]?.acknowledged ?? 0))
      problems.push(`nothing was acknowledged in the last third: ${kind}`)
  }
  if (!judgesGrowth) return problems
  if (run.isQuiet !== true && !samples.some(({ trimmedBytes = 0 }) => trimmedBytes > 0))
    problems.push('nothing was trimmed')
  for (const { measure, series, thirds, isGrowing } of trendsOf(run))
    if (isGrowing)
      problems.push(
        `${MEASURES[measure].title}: ${series} grew from ${figure(thirds[1])} to ${figure(thirds[2])}`
      )
  return problems
}

export function figure(value: number): string {
  if (Number.isNaN(value)) return '–'
  return value.toFixed(value >= 100 || Number.isInteger(value) ? 0 : 1)
}

function median(values: number[]): number {
  return values.sort((a, b) => a - b)[values.length >> 1] ?? Number.NaN
}
