/**
 * Runs test cases of several files in this process: `worker.js NAME`, with a `Job` on standard
 * input. Reports on descriptor 3, one `Report` for each line. A case is a top-level `t.test`.
 */
import { readFileSync, writeSync } from 'node:fs'
import { Session } from 'node:inspector'
import process from 'node:process'
import type { Test } from 'tap'
import { type Ranges, rangesOf } from './ranges.ts'

export interface Job {
  /** Without `title`, all cases of the file. */
  readonly cases: readonly { readonly file: string; readonly title?: string }[]
  /** Folders of the repository whose coverage is reported. */
  readonly measured: readonly string[]
}

export interface Report {
  readonly file: string
  /** Empty for the loading of the file. */
  readonly title: string
  readonly hasPassed: boolean
  readonly ms: number
  /** By source path. */
  readonly reached: Readonly<Record<string, Ranges>>
}

const BUILD = new URL('../../../', import.meta.url).href
const job = JSON.parse(readFileSync(0, 'utf8')) as Job
const session = new Session()
session.connect()
const { default: t } = await import('tap')
if (job.measured.length > 0) {
  session.post('Profiler.enable')
  session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
}

/** Returns what was reached since the last call. */
function takeCoverage(): Report['reached'] {
  const reached: Record<string, Ranges> = {}
  if (job.measured.length === 0) return reached
  // The session responds before `post` returns.
  session.post('Profiler.takePreciseCoverage', (error, response) => {
    if (error !== null) throw error
    for (const { url, functions } of response.result) {
      const source = url.replace(BUILD, '').replace(/\.js$/, '.ts')
      if (job.measured.some(folder => source.startsWith(`${folder}/`)))
        reached[source] = rangesOf(functions)
    }
  })
  return reached
}

async function measure(file: string, title: string, work: () => Promise<unknown>): Promise<void> {
  const startedMs = performance.now()
  const failures = t.counts.fail
  await work()
  while (!t.idle) await new Promise(resolve => t.once('idle', resolve))
  const ms = Math.round(performance.now() - startedMs)
  const hasPassed = t.counts.fail === failures
  const report: Report = { file, title, hasPassed, ms, reached: takeCoverage() }
  const line = Buffer.from(`${JSON.stringify(report)}\n`)
  for (let at = 0; at < line.length; ) at += writeSync(3, line, at)
}

type Declaration = [title: string, ...rest: unknown[]]
const runCase = t.test.bind(t) as (...declaration: Declaration) => Promise<unknown>
const declared = new Map<string, Declaration[]>()
/** Teardowns outside of cases. */
const teardowns: (() => unknown)[] = []
t.teardown = t.after = teardown => void teardowns.push(teardown)
// A file's timeout would also expire in the later files. `runCases` limits each case.
t.setTimeout = () => {}

for (const { file, title } of job.cases) {
  if (!declared.has(file)) {
    const cases: Declaration[] = []
    declared.set(file, cases)
    t.test = (async (...declaration: Declaration) =>
      cases.push(declaration)) as unknown as Test['test']
    await measure(file, '', () => import(`${BUILD}${file.replace(/\.ts$/, '.js')}`))
  }
  for (const declaration of declared.get(file)!)
    if ((title ?? declaration[0]) === declaration[0])
      await measure(file, declaration[0], () => runCase(...declaration))
  if (title === undefined) for (const teardown of teardowns.splice(0).reverse()) await teardown()
}
process.exit(0)
