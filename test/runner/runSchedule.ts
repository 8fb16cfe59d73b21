import { createHash } from 'node:crypto'
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync
} from 'node:fs'
import { join } from 'node:path'
import { reportsIn, runReported } from './runSuite.ts'
import { StepQueue } from './stepQueue.ts'
import type { SuiteStep } from './steps.ts'

/** A step that takes this much longer than twice its duration hangs, and is stopped. */
const SLACK_MINUTES = 20
/** Time from SIGTERM to SIGKILL, s. */
const STOP_S = 30

export interface ScheduleOptions {
  /** Gets a folder for each step. A step that has passed there on this commit is not repeated. */
  readonly folder: string
  readonly commit: string
  readonly cores: number
  /** Stops the running steps, and starts no more. */
  readonly signal: AbortSignal
  readonly print: (text: string) => void
}

/** The file `result.json` of a step, on one line. */
export interface StepResult {
  readonly title: string
  readonly hasPassed: boolean
  readonly seconds: number
  readonly commit: string
}

/**
 * Runs steps, and prints their output and times. Resolves to the paths of all TAP reports, in which
 * a step that did not finish is a failure.
 */
export async function runSchedule(
  steps: readonly SuiteStep[],
  options: ScheduleOptions
): Promise<string[]> {
  const { folder, commit, cores, signal, print } = options
  const open = steps.filter(step => {
    const result = resultOf(step, folder)
    return !result?.hasPassed || result.commit !== commit
  })
  removeResults(open, folder)
  for (const step of open) mkdirSync(folderOf(step, folder), { recursive: true })
  const queue = new StepQueue(open, cores)
  const runNext = async (): Promise<void> => {
    if (signal.aborted) return
    await Promise.all(
      queue.take().map(async step => {
        await runStep(step, options)
        queue.finish(step)
        await runNext()
      })
    )
  }
  await runNext()

  const problems: string[] = []
  print('# Steps:')
  for (const step of steps) {
    const result = resultOf(step, folder)
    if (result === null) problems.push(`${step.title} did not finish`)
    else print(`${lineOf(step, result)}${open.includes(step) ? '' : ' (in an earlier run)'}`)
  }
  const own = join(folder, 'schedule.tap')
  writeFileSync(own, problems.map(problem => `not ok - ${problem}\n`).join(''))
  return [own, ...steps.flatMap(step => reportsIn(folderOf(step, folder)))]
}

/** Removes the results of these steps from a schedule's folder, so that they run again. */
export function removeResults(steps: readonly SuiteStep[], folder: string): void {
  for (const step of steps) rmSync(folderOf(step, folder), { recursive: true, force: true })
}

async function runStep(step: SuiteStep, options: ScheduleOptions): Promise<void> {
  const { commit, signal, print } = options
  const path = (name: string): string => join(folderOf(step, options.folder), name)
  print(`# Started ${step.title}: ${path('output.log')}`)
  // timeout signals the step's whole process group. A detached child would also have a session of
  // its own, and Linux shares the cores evenly among sessions, whatever their priority.
  const wrapper = ['timeout', `-k${STOP_S}`, `${2 * step.minutes + SLACK_MINUTES}m`]
  if (step.cores === 'spare') wrapper.push('nice', '-n19')
  const log = openSync(path('output.log'), 'a')
  const beganMs = performance.now()
  const hasPassed = await runReported(step.suite, step.argv, path(`${step.suite.name}.tap`), {
    maySkip: step.maySkip ?? false,
    env: step.env ?? {},
    background: { log, wrapper, signal }
  }).finally(() => closeSync(log))
  // Some suites end early and successfully on SIGTERM.
  if (signal.aborted) return
  const seconds = Math.round((performance.now() - beganMs) / 1000)
  const result = { title: step.title, hasPassed, commit, seconds }
  writeFileSync(path('result.new'), `${JSON.stringify(result)}\n`)
  renameSync(path('result.new'), path('result.json'))
  print(`${readFileSync(path('output.log'), 'utf8').trimEnd()}\n${lineOf(step, result)}`)
}

function folderOf({ suite, argv, env }: SuiteStep, parent: string): string {
  const hash = createHash('sha256').update(JSON.stringify([argv, env]))
  return join(parent, `${suite.name}-${hash.digest('hex').slice(0, 8)}`)
}

/** Returns null if the step has not finished. */
function resultOf(step: SuiteStep, parent: string): StepResult | null {
  const path = join(folderOf(step, parent), 'result.json')
  return existsSync(path) ? (JSON.parse(readFileSync(path, 'utf8')) as StepResult) : null
}

function lineOf({ title, minutes }: SuiteStep, { seconds, hasPassed }: StepResult): string {
  return `# ${seconds} s (usually ${Math.round(minutes * 60)}): ${title}${hasPassed ? '' : ' FAILED'}`
}
