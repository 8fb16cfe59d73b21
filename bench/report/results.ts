import { writeFile } from 'node:fs/promises'
import type { Load, Options } from '../harness/options.ts'
import type { WarmUp } from '../harness/warmUp.ts'
import type { Report } from '../loads/window.ts'
import type { Start } from '../rows/start.ts'
import type { Case } from './cases.ts'
import { medianOf, type Series } from './figures.ts'
import type { KindSeries } from './kindFigures.ts'
import type { ServiceSeries } from './serviceFigures.ts'

/** All systems under one load. */
export interface Row {
  load: Load
  series: Series[]
}

/** Results of a run so far. */
export interface Result {
  machine: string
  /** Load average of the whole machine before the start. */
  loadAverage: number
  options: Options
  rows: Row[]
  cases: Case[]
  starts: Start[]
  services?: ServiceSeries[]
  kinds?: KindSeries[]
  warmUps: (WarmUp & { load: string; system: string })[]
}

/** The same in the file of `--json`. */
export interface Saved extends Omit<Result, 'rows' | 'cases'> {
  rows: { load: Load; systems: SavedSystem[] }[]
  /** `base` is the name of the case of the same row that it is compared with. */
  cases: (Omit<Case, 'base'> & { base: string | null })[]
}

export interface SavedSystem {
  system: string
  /** Median of the rounds. */
  messagesPerSecond: number
  reports: Report[]
}

/** The file of `scenarios/jobs.ts --json`. `tookMs` has one time for each round. */
export interface SavedJobs {
  machine: string
  jobs: number
  concurrency: number
  series: { system: string; isBulk: boolean; tookMs: number[] }[]
}

/** The p99 from producer to consumer at 200 messages a second (`quietMs`), and at 1 000. */
export interface BacklogDay {
  quietMs: number
  aloneMs: number
  /** While ten services catch up, at `catchUpRate` messages a second. */
  besideMs: number
  catchUpRate: number
}

/** The file of `scenarios/backlog.ts --json`. `rates` are by reader, a second. */
export interface SavedBacklog {
  machine: string
  messages: number
  runs: { system: string; rates: Record<string, number>; failedSends: number; day: BacklogDay }[]
}

export function saved({ rows, cases, ...rest }: Result): Saved {
  return {
    ...rest,
    rows: rows.map(({ load, series }) => ({
      load,
      systems: series.map(({ system, reports }) => ({
        system,
        messagesPerSecond: medianOf(reports, report => report.messagesPerSecond),
        reports
      }))
    })),
    cases: cases.map(({ base, ...each }) => ({ ...each, base: base?.name ?? null }))
  }
}

/** Writes the file of `--json` anew, after each part of a run: what was measured is not lost with what fails later. */
export async function save(result: Result): Promise<void> {
  const { jsonFile } = result.options
  if (jsonFile === null) return
  // The files are checked in, and must name no path of this machine.
  const options = { ...result.options, jsonFile: null }
  await writeFile(jsonFile, `${JSON.stringify(saved({ ...result, options }), null, 1)}\n`)
}
