/** The list of seeds that once failed, which regressions.test.ts replays. */
import { appendFileSync, readFileSync } from 'node:fs'
import process from 'node:process'
import type { Cut } from './targets.ts'

/** One JSON object per line. The variable is for the tests of the search itself. */
export const LIST = process.env['REGRESSION_SEEDS'] ?? 'test/programs/search/regressions.jsonl'

export interface Regression extends Cut {
  readonly target: string
  readonly seed: number
  /** The expected behaviour. */
  readonly title: string
  /** Faults that the run must still contain: a change of the simulation may give it others. */
  readonly reaches?: readonly string[]
}

export function readRegressions(): Regression[] {
  const lines = readFileSync(LIST, 'utf8').split('\n')
  return lines.filter(line => line !== '').map(line => JSON.parse(line) as Regression)
}

export function addRegression(regression: Regression): void {
  appendFileSync(LIST, `${JSON.stringify(regression)}\n`)
}
