import { spawn } from 'node:child_process'
import { existsSync, readdirSync, rmSync } from 'node:fs'
import process from 'node:process'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import type { Job, Report } from './worker.ts'

/** Parent of tap's test directories. */
const FIXTURES = '.tap/fixtures'
/** Characters kept of a worker's output. */
const OUTPUT_MAX = 20_000
const ENVIRONMENT = {
  ...process.env,
  TZ: 'UTC',
  TAP_TIMEOUT: '3600',
  TAP_SAVE_FIXTURE: '1',
  // Node.js 20 parses these at each start, for 75 ms.
  NODE_EXTRA_CA_CERTS: undefined
}
let workers = 0

export interface RunOptions {
  /** Folder of the compiled sources and tests. */
  readonly build: string
  /** Returns the time that the next case may take, ms. */
  limitMs(reports: readonly Report[]): number
}

export interface Run {
  /** `failed` includes a crash. The run ends with its first failure. */
  readonly outcome: 'passed' | 'failed' | 'timeout'
  /** Reports of the cases that passed. */
  readonly reports: readonly Report[]
  /** The end of the worker's output. */
  readonly output: string
}

/** Runs cases in a new process, in the order of the job. */
export async function runCases(job: Job, { build, limitMs }: RunOptions): Promise<Run> {
  const name = `worker-${process.pid}-${++workers}-`
  const preload = `./${build}/test/runner/withoutDomains.js`
  const program = `${build}/test/programs/coverage/worker.js`
  const child = spawn(
    process.execPath,
    ['--single-threaded-gc', '--min-semi-space-size=16', '--import', preload, program, name],
    { env: ENVIRONMENT, stdio: ['pipe', 'pipe', 'pipe', 'pipe'] }
  )
  const reports: Report[] = []
  let outcome: Run['outcome'] | undefined
  let output = ''
  const stop = (reason: Run['outcome']): void => {
    outcome ??= reason
    child.kill('SIGKILL')
  }
  let timer = setTimeout(stop, limitMs(reports), 'timeout')
  child.stdin.end(JSON.stringify(job))
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', chunk => {
      output = (output + chunk).slice(-OUTPUT_MAX)
      // A failed case may never end, because it leaves its servers running.
      if (job.measured.length === 0 && /^ *not ok \d/m.test(output)) stop('failed')
    })
  createInterface(child.stdio[3] as Readable).on('line', line => {
    if (outcome !== undefined) return
    const report = JSON.parse(line) as Report
    if (!report.hasPassed) return stop('failed')
    reports.push(report)
    clearTimeout(timer)
    timer = setTimeout(stop, limitMs(reports), 'timeout')
  })
  const status = await new Promise(resolve => child.once('close', resolve))
  clearTimeout(timer)
  for (const fixture of existsSync(FIXTURES) ? readdirSync(FIXTURES) : [])
    if (fixture.includes(name)) rmSync(`${FIXTURES}/${fixture}`, { recursive: true, force: true })
  return { outcome: outcome ?? (status === 0 ? 'passed' : 'failed'), reports, output }
}
