import type { ChildProcess } from 'node:child_process'
import type { Report } from '../loads/window.ts'
import type { Options } from './options.ts'
import { loadStarts, type System } from './system.ts'

/** One of the systems that are measured alternately. Null means that it has no equivalent. */
export type Measure = () => Promise<Report | null>

/**
 * Returns the order of the systems in a round. Every other round is reversed, so that no system
 * always follows the same one.
 */
export function orderOf(round: number, length: number): number[] {
  return Array.from(
    { length },
    (_, turn) => (round + (round % 2 === 0 ? turn : length - turn)) % length
  )
}

/**
 * Returns each system's reports in round order. A round measures every system once, and each round
 * starts with a different one. Waits for the systems to become idle before each measurement.
 */
export async function alternate(
  rounds: Options['rounds'],
  systems: readonly System[],
  measures: readonly Measure[]
): Promise<Report[][]> {
  const reports = measures.map((): Report[] => [])
  for (let round = 0; round < rounds; round += 1) {
    for (const i of orderOf(round, measures.length)) {
      for (const system of systems) await system.rest?.()
      const report = await measures[i]!()
      if (report !== null) reports[i]!.push(report)
    }
  }
  return reports
}

/** Long beside a round trip, short beside the moods of a shared host, ms. */
const SLICE_MS = 50

/**
 * Measures all within the same seconds: their load programs run one at a time, each for `SLICE_MS`,
 * so each system has the machine to itself and all meet the same noise. Latencies are left out.
 */
export async function inSlices(measures: readonly Measure[]): Promise<(Report | null)[]> {
  const { length } = measures
  const loads: ChildProcess[] = []
  let turn = 0
  const add = (load: ChildProcess): void => {
    loads.push(load)
    load.kill('SIGSTOP')
  }
  loadStarts.on('start', add)
  // A load that has ended keeps its slices, so that the others get no more than their share.
  const timer = setInterval(() => {
    loads[turn % length]?.kill('SIGSTOP')
    loads[++turn % length]?.kill('SIGCONT')
  }, SLICE_MS)
  try {
    const reports = await Promise.all(measures.map(measure => measure()))
    return reports.map(report => {
      if (report === null) return null
      const { messagesPerSecond, p50Ms, p99Ms, p999Ms, maxMs, longestPauseMs, ...rest } = report
      return { ...rest, messagesPerSecond: messagesPerSecond * length }
    })
  } finally {
    clearInterval(timer)
    loadStarts.off('start', add)
    for (const load of loads) load.kill('SIGCONT')
  }
}
