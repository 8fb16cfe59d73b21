import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { constants } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { findProgram } from '../helpers/needs.ts'
import { sumOf } from './cases.ts'
import type { Suite } from './steps.ts'

/** Time for the output to end after the suite: a process that it left behind may hold it open, ms. */
const OUTPUT_END_MS = 10_000

/** Needs that are not simply a program on the PATH. */
const IS_PRESENT: Record<string, () => boolean> = {
  root: () =>
    process.getuid?.() === 0 && spawnSync('unshare', ['--net', '--mount', 'true']).status === 0,
  chromium: () => findProgram('chromium', 'chromium-browser', 'google-chrome') !== undefined,
  java8: () => 'JAVA8_HOME' in process.env,
  'nats-server': () => 'NATS_SERVER' in process.env || findProgram('nats-server') !== undefined,
  postgres: () =>
    'PGHOST' in process.env ||
    findProgram('initdb') !== undefined ||
    existsSync('/usr/lib/postgresql'),
  // Virtual environments need this module, which Debian packages separately.
  python3: () => spawnSync('python3', ['-c', 'import ensurepip']).status === 0
}

/** Returns the needs of a suite that this machine lacks. */
export function missingFor({ needs = [] }: Suite): string[] {
  return needs.filter(need => !(IS_PRESENT[need]?.() ?? findProgram(need) !== undefined))
}

/** Completes the build for these suites, and keeps them from building. Returns whether it succeeded. */
export function buildFor(suites: readonly Suite[]): boolean {
  const isBuilt =
    !suites.some(({ readsTypes }) => readsTypes) ||
    spawnSync('scripts/build.sh', ['--all'], { stdio: 'inherit' }).status === 0
  process.env['LEDGERMQ_BUILT'] = process.cwd()
  return isBuilt
}

export interface RunOptions {
  readonly maySkip?: boolean
  readonly env?: Readonly<Record<string, string>>
  /** Without this, the suite runs in the caller's terminal. */
  readonly background?: {
    /** Descriptor of the file that gets its output. */
    readonly log: number
    /** The command that runs it. */
    readonly wrapper: readonly string[]
    readonly signal: AbortSignal
  }
}

/** Runs a suite in the caller's terminal. Resolves to its exit status. */
export async function runSuite(suite: Suite, argv: readonly string[]): Promise<number> {
  return (await execute(suite, argv, {})).status
}

/**
 * Runs a suite and writes its results to the TAP file `report`. A suite that lacks a need, skips a
 * case or reports no case counts as failed. A tier's own reports go into a folder beside that file,
 * `NAME.reports`. Resolves to whether the suite passed.
 */
export async function runReported(
  suite: Suite,
  argv: readonly string[],
  report: string,
  options: RunOptions = {}
): Promise<boolean> {
  const title = [suite.name, ...argv].join(' ')
  const missing = missingFor(suite)
  const problems = missing.length > 0 ? [`needs ${missing.join(', ')}`] : []
  const reports = new Map<string, string>()
  // Test files run as far as they can.
  if (missing.length === 0 || suite.results === 'folder') {
    const { status, texts } = await collect(suite, argv, report, options)
    // Test files declare their needs, and may skip cases that are for other systems.
    const maySkip = options.maySkip || suite.results === 'folder'
    problems.push(...problemsOf(status, Object.values(texts), maySkip))
    for (const [path, text] of Object.entries(texts)) reports.set(path, text)
  }
  const lines = problems.map(problem => `not ok - ${title} ${problem}\n`).join('')
  show(lines, options)
  // A line after a broken diagnostics block would be read as part of it.
  reports.set(report, lines + (reports.get(report) ?? ''))
  for (const [path, text] of reports) writeFileSync(path, text)
  return sumOf([...reports.values()]).failed === 0
}

/** Returns the paths of the TAP reports in a folder and its subfolders. */
export function reportsIn(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter(name => name.endsWith('.tap'))
    .map(name => join(folder, name))
}

/** Returns what is wrong with a run, besides its failed cases. */
function problemsOf(status: number, reports: readonly string[], maySkip: boolean): string[] {
  const problems: string[] = []
  const { passed, failed, skipped } = sumOf(reports)
  if (skipped > 0 && !maySkip) problems.push(`skipped ${skipped} of its cases`)
  if (status !== 0 && failed === 0) problems.push(`ended with ${status}`)
  else if (passed + failed === 0 && problems.length === 0) problems.push('ran no case')
  return problems
}

/** Runs a suite. Resolves to its exit status, and to its TAP by the path of each report. */
async function collect(
  suite: Suite,
  argv: readonly string[],
  report: string,
  options: RunOptions
): Promise<{ status: number; texts: Record<string, string> }> {
  switch (suite.results) {
    case 'output': {
      const { status, output } = await execute(suite, argv, options, 'pipe')
      return { status, texts: { [report]: output } }
    }
    case 'file': {
      const file = `${report}.own`
      const { status } = await execute(suite, [...argv, '--tap', file], options)
      const text = existsSync(file) ? readFileSync(file, 'utf8') : ''
      rmSync(file, { force: true })
      return { status, texts: { [report]: text } }
    }
    case 'folder': {
      const folder = report.replace(/(\.tap)?$/, '.reports')
      mkdirSync(folder)
      const env = { ...options.env, TAP_REPORTS: folder }
      const { status } = await execute(suite, argv, { ...options, env })
      const texts = reportsIn(folder).map(path => [path, readFileSync(path, 'utf8')])
      return { status, texts: Object.fromEntries(texts) }
    }
    default: {
      const { status } = await execute(suite, argv, options)
      const text = `${status === 0 ? 'ok' : 'not ok'} - ${[suite.name, ...argv].join(' ')}\n`
      return { status, texts: { [report]: text } }
    }
  }
}

async function execute(
  { name, command }: Suite,
  argv: readonly string[],
  options: RunOptions,
  stdout?: 'pipe'
): Promise<{ status: number; output: string }> {
  const { background } = options
  // The last command replaces the shell, so that it receives the signals.
  const script = `${command.replace(/^(.*&& )?/, '$1exec ')} "$@"`
  const [program, ...rest] = [...(background?.wrapper ?? []), 'sh', '-c', script, name, ...argv]
  const log = background?.log ?? 'inherit'
  const child = spawn(program!, rest, {
    env: { ...process.env, ...options.env },
    stdio: [background === undefined ? 'inherit' : 'ignore', stdout ?? log, log]
  })
  let output = ''
  child.stdout?.setEncoding('utf8').on('data', (text: string) => {
    output += text
    show(text, options)
  })
  // The terminal sends SIGINT to the suite too, which may have servers to stop.
  const ignore = (): void => {}
  const forward = (): boolean => child.kill('SIGTERM')
  if (background === undefined) process.on('SIGINT', ignore).on('SIGTERM', forward)
  else background.signal.addEventListener('abort', forward)
  const closed = once(child, 'close')
  const [status, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals]
  const limit = setTimeout(() => child.stdout?.destroy(), OUTPUT_END_MS)
  await closed
  clearTimeout(limit)
  process.off('SIGINT', ignore).off('SIGTERM', forward)
  background?.signal.removeEventListener('abort', forward)
  return { status: status ?? 128 + constants.signals[signal], output }
}

function show(text: string, { background }: RunOptions): void {
  if (background === undefined) process.stdout.write(text)
  else writeFileSync(background.log, text)
}
