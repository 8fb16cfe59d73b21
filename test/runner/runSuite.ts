import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { findProgram } from '../helpers/needs.ts'
import { type Counts, countCases, sumOf } from './cases.ts'
import type { Suite } from './suites.ts'

/** Time for the output to end after the suite: a process that it left behind may hold it open, ms. */
const OUTPUT_END_MS = 10_000

/** Needs that are not simply a program on the PATH. */
const IS_PRESENT: Record<string, () => boolean> = {
  root: () =>
    process.getuid?.() === 0 && spawnSync('unshare', ['--net', '--mount', 'true']).status === 0,
  chromium: () => findProgram('chromium', 'chromium-browser', 'google-chrome') !== undefined,
  'nats-server': () => 'NATS_SERVER' in process.env || findProgram('nats-server') !== undefined,
  postgres: () =>
    'PGHOST' in process.env ||
    findProgram('initdb') !== undefined ||
    existsSync('/usr/lib/postgresql')
}

/** Returns the needs of a suite that this machine lacks. */
export function missingFor({ needs = [] }: Suite): string[] {
  return needs.filter(need => !(IS_PRESENT[need]?.() ?? findProgram(need) !== undefined))
}

/** Runs a suite in the caller's terminal. Resolves to its exit status. */
export async function runSuite(suite: Suite, argv: readonly string[]): Promise<number> {
  return (await execute(suite, argv, 'inherit')).status
}

/**
 * Runs a suite and writes its results to the TAP file `report`. A suite that lacks a need, skips a
 * case, or reports no case counts as failed. A tier's own reports go into a folder beside that
 * file, `NAME.reports`. Resolves to whether the suite passed.
 */
export async function runReported(
  suite: Suite,
  argv: readonly string[],
  report: string
): Promise<boolean> {
  const title = [suite.name, ...argv].join(' ')
  const missing = missingFor(suite)
  const problems = missing.length > 0 ? [`${title} needs ${missing.join(', ')}`] : []
  let tap = ''
  let hasPassed = false
  // Test files run as far as they can.
  if (missing.length === 0 || suite.results === 'folder') {
    const { status, results, counts } = await collect(suite, argv, report)
    tap = results ?? `${status === 0 ? 'ok' : 'not ok'} - ${title}\n`
    const { passed, failed, skipped } = counts ?? countCases(tap)
    // Test files declare their needs, and may skip cases that are for other systems.
    if (skipped > 0 && counts === undefined)
      problems.push(`${title} skipped ${skipped} of its cases`)
    if (status !== 0 && failed === 0) problems.push(`${title} ended with ${status}`)
    else if (passed + failed === 0 && problems.length === 0) problems.push(`${title} ran no case`)
    hasPassed = status === 0 && failed === 0
  }
  const lines = problems.map(problem => `not ok - ${problem}\n`).join('')
  process.stdout.write(lines)
  // A line after a broken diagnostics block would be read as part of it.
  writeFileSync(report, lines + tap)
  return hasPassed && problems.length === 0
}

/** Resolves to the exit status, the suite's own TAP, and the counts of reports that are elsewhere. */
async function collect(
  suite: Suite,
  argv: readonly string[],
  report: string
): Promise<{ status: number; results?: string; counts?: Counts }> {
  switch (suite.results) {
    case 'output': {
      const { status, output } = await execute(suite, argv, 'pipe')
      return { status, results: output }
    }
    case 'file': {
      const file = `${report}.own`
      const status = await runSuite(suite, [...argv, '--tap', file])
      const results = existsSync(file) ? readFileSync(file, 'utf8') : ''
      rmSync(file, { force: true })
      return { status, results }
    }
    case 'folder': {
      const folder = report.replace(/(\.tap)?$/, '.reports')
      mkdirSync(folder)
      const { status } = await execute(suite, argv, 'inherit', { TAP_REPORTS: folder })
      const names = readdirSync(folder).filter(name => name.endsWith('.tap'))
      const counts = sumOf(names.map(name => readFileSync(join(folder, name), 'utf8')))
      return { status, results: '', counts }
    }
    default:
      return { status: await runSuite(suite, argv) }
  }
}

async function execute(
  { name, command }: Suite,
  argv: readonly string[],
  stdout: 'inherit' | 'pipe',
  environment: Record<string, string> = {}
): Promise<{ status: number; output: string }> {
  // The last command replaces the shell, so that it receives the signals.
  const script = `${command.replace(/^(.*&& )?/, '$1exec ')} "$@"`
  const child = spawn('sh', ['-c', script, name, ...argv], {
    env: { ...process.env, ...environment },
    stdio: ['inherit', stdout, 'inherit']
  })
  let output = ''
  child.stdout?.setEncoding('utf8').on('data', (text: string) => {
    output += text
    process.stdout.write(text)
  })
  // The terminal sends SIGINT to the suite too, which may have servers to stop.
  const ignore = (): void => {}
  const forward = (): boolean => child.kill('SIGTERM')
  process.on('SIGINT', ignore).on('SIGTERM', forward)
  const closed = once(child, 'close')
  const [status] = (await once(child, 'exit')) as [number | null]
  const limit = setTimeout(() => child.stdout?.destroy(), OUTPUT_END_MS)
  await closed
  clearTimeout(limit)
  process.off('SIGINT', ignore).off('SIGTERM', forward)
  return { status: status ?? 1, output }
}
