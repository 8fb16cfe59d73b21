/** The long runs, which check that nothing grows. See docs/internals/coverage.md. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { isInside, missingNamespaces } from '../chaos/isolation.ts'
import { PLAIN_HELP, runOnCluster } from '../production/environment.ts'
import { openSamples, problemsOf, readRun } from './samples.ts'

const USAGE = `Usage: scripts/suite.sh soak hours|year|quiet|report [options]
  hours    real processes with trims and faults (Linux)
    --minutes 120        its length
    --round-seconds 10   the time from one round of the load to the next
    --disk-mb 40         each member's disk; 24 with --plain
    --plain              ${PLAIN_HELP}
  year     one process with a moved clock, and one round each day
    --days 365           its length
  quiet    a group of three with a moved clock, and a message every five minutes
    --days 30            its length
  report   judges and plots the samples of a run, even while it lasts
  --per-kind 6           messages of each kind in a round
  --commit HASH          the commit to name in the report, for a copy without Git
  --out build/soak       the folder for samples.jsonl, plot.svg, summary.txt and logs`
/** Shorter runs have not filled their caches and disks by their middle third. */
const JUDGED_FROM = { minutes: 90, days: 180, quiet: 21 }

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    minutes: { type: 'string', default: '120' },
    'round-seconds': { type: 'string', default: '10' },
    'disk-mb': { type: 'string', default: process.argv.includes('--plain') ? '24' : '40' },
    plain: { type: 'boolean' },
    days: { type: 'string', default: process.argv.includes('quiet') ? '30' : '365' },
    'per-kind': { type: 'string', default: '6' },
    out: { type: 'string', default: 'build/soak' },
    commit: { type: 'string' }
  }
})
const directory = resolve(values.out!)
const file = join(directory, 'samples.jsonl')

function fail(text: string): never {
  console.error(text)
  process.exit(2)
}

function positive(name: Exclude<keyof typeof values, 'out' | 'commit' | 'plain'>): number {
  const value = Number(values[name])
  return value > 0 ? value : fail(`--${name} must be a positive number.`)
}

function open(title: string, unit: 'minutes' | 'days'): ReturnType<typeof openSamples> {
  mkdirSync(directory, { recursive: true })
  const git = ['describe', '--always', '--dirty', '--abbrev=8', '--exclude=*']
  const commit = values.commit ?? spawnSync('git', git, { encoding: 'utf8' }).stdout?.trim()
  return openSamples(file, {
    title,
    unit,
    length: positive(unit),
    commit: commit || 'unknown',
    isQuiet: mode === 'quiet'
  })
}

const [mode] = positionals
const perKind = positive('per-kind')
if (mode === 'hours') {
  if (!isInside()) {
    const missing = await missingNamespaces()
    process.exit(missing === null ? await runOnCluster(values) : fail(missing))
  }
  const options = {
    minutes: positive('minutes'),
    roundSeconds: positive('round-seconds'),
    diskMb: positive('disk-mb'),
    isJudged: positive('minutes') >= JUDGED_FROM.minutes
  }
  const { runHours } = await import('./hours.ts')
  await runHours({ ...options, perKind, directory }, open('Real processes with faults', 'minutes'))
} else if (mode === 'year') {
  const { runYear } = await import('./year.ts')
  await runYear({ days: positive('days'), perKind }, open('Days with a moved clock', 'days'))
} else if (mode === 'quiet') {
  const { runQuiet } = await import('./quiet.ts')
  await runQuiet(positive('days'), open('Quiet days with a moved clock', 'days'))
} else if (mode !== 'report') fail(USAGE)

// Loaded late, so that the chart library is not part of the measured heap.
const { plotOf, summaryOf } = await import('./report.ts')
const run = readRun(file)
const isJudged =
  (run.samples.at(-1)?.at ?? 0) >= JUDGED_FROM[run.isQuiet === true ? 'quiet' : run.unit]
const problems = problemsOf(run, isJudged)
const summary = summaryOf(run)
writeFileSync(join(directory, 'plot.svg'), plotOf(run))
writeFileSync(join(directory, 'summary.txt'), `${summary}\n`)
console.log(`${summary}\n\nPlot: ${join(directory, 'plot.svg')}`)
if (!isJudged) console.log('The run is too short to judge growth.')
console.log(problems.length === 0 ? 'Passed.' : `FAILED:\n${problems.join('\n')}`)
process.exit(problems.length === 0 ? 0 : 1)
