/**
 * Plays the seeds that its parent names, one after the other. The program under test is loaded
 * last, because counting the rules must begin before.
 */
import process from 'node:process'
import type { RunOptions } from './plan.ts'
import { RuleCounter } from './rules.ts'
import type { RunResult } from './run.ts'

export type Task =
  | { readonly depth: 'cluster'; readonly seed: number; readonly wanted: RunOptions }
  | { readonly depth: 'core'; readonly seed: number; readonly count: number }
  /** Counts since the previous request of this kind. */
  | { readonly depth: 'rules' }

export type Response =
  | { readonly kind: 'cluster'; readonly result: RunResult }
  | {
      readonly kind: 'core'
      readonly runs: number
      readonly events: number
      readonly counts: Readonly<Record<string, number>>
      readonly failed: readonly { readonly seed: number; readonly violation: string }[]
    }
  | { readonly kind: 'rules'; readonly counts: Readonly<Record<string, number>> }

/** Lines of a failing run that its parent prints. */
const LINES_SHOWN = 200

const rules = process.env['COUNT_RULES'] === undefined ? null : new RuleCounter()
// Clients create errors constantly under faults; a failing seed is replayed with stack traces.
Error.stackTraceLimit = 0
const { runSeed } = await import('./run.ts')
const { runCore, usualCore } = await import('./coreRun.ts')
const { Coverage } = await import('../../raft/core/simulate.ts')

function respond(message: Response): void {
  process.send!(message)
}

function runCores(seed: number, count: number): void {
  const coverage = new Coverage()
  const failed: { seed: number; violation: string }[] = []
  for (let at = seed; at < seed + count; at++) {
    const violation = runCore(at, coverage, usualCore)
    if (violation !== null) failed.push({ seed: at, violation })
  }
  const { events } = coverage
  respond({
    kind: 'core',
    runs: count,
    events,
    counts: Object.fromEntries(coverage.counts),
    failed
  })
}

process.on('message', (task: Task) => {
  switch (task.depth) {
    case 'rules':
      respond({ kind: 'rules', counts: Object.fromEntries(rules?.take() ?? []) })
      return
    case 'core':
      runCores(task.seed, task.count)
      return
    case 'cluster':
      void runSeed(task.seed, undefined, undefined, task.wanted).then(result => {
        // The log of a run that held is nobody's business.
        const lines = result.violations.length === 0 ? [] : result.lines.slice(-LINES_SHOWN)
        respond({ kind: 'cluster', result: { ...result, lines } })
      })
  }
})
