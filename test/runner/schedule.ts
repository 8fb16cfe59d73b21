/** Runs a schedule of suites.ts: `scripts/suite.sh --schedule --help` shows the options. */
import { spawnSync } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { resolve } from 'node:path'
import process from 'node:process'
import { Argument, Command } from 'commander'
import { removeResults, runSchedule } from './runSchedule.ts'
import { buildFor, missingFor } from './runSuite.ts'
import { minutesOf, partsOf } from './stepQueue.ts'
import { SCHEDULES, type Schedule, type SuiteStep, stepsOf } from './steps.ts'
import { allSuites } from './suites.ts'
import { printTotals } from './totals.ts'

const command = new Command('scripts/suite.sh --schedule')
  .addArgument(new Argument('[name]').choices(SCHEDULES).default('commit'))
  .option('--resume', 'keep the steps that have passed on this commit')
  .option('--only <suites>', 'run the steps of these, with commas')
  .option('--part <number/count>', "run one machine's share", '1/1')
  .option('--list', 'only print the steps')
  .option('--missing', 'only print the needs that this machine lacks')
  .parse()
const options = command.opts<{
  resume?: true
  only?: string
  part: string
  list?: true
  missing?: true
}>()
const [schedule] = command.processedArgs as [Schedule]
const steps = selectedSteps()
const suites = [...new Set(steps.map(({ suite }) => suite))]

if (options.missing) console.log([...new Set(suites.flatMap(missingFor))].join(' '))
else if (options.list) {
  console.log('minutes\tcores\tstep')
  for (const { minutes, cores, title } of steps) console.log(`${minutes}\t${cores}\t${title}`)
  console.log(`${Math.round(minutesOf(steps))}\t\tall in a row`)
} else process.exitCode = buildFor(suites) ? await run() : 1

function selectedSteps(): SuiteStep[] {
  const all = stepsOf(allSuites(), schedule)
  const only = options.only?.split(',')
  for (const name of only ?? [])
    if (!all.some(({ suite }) => suite.name === name))
      command.error(`The schedule ${schedule} has no suite ${name}: --list prints its steps.`)
  const named = all.filter(({ suite }) => only?.includes(suite.name) ?? true)
  const [, number = 0, count = 1] = /^(\d+)\/([1-9]\d?)$/.exec(options.part) ?? []
  const part = partsOf(named, Number(count))[Number(number) - 1] ?? []
  if (part.length === 0)
    command.error(`--part ${options.part} selects no step: write, for example, 1/2.`)
  return named.filter(step => part.includes(step))
}

/** Resolves to the exit status. */
async function run(): Promise<number> {
  const folder = resolve('.tap/schedules', schedule)
  if (!options.resume) removeResults(steps, folder)
  const interruption = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
    process.on(signal, () => interruption.abort())
  const reports = await runSchedule(steps, {
    folder,
    commit: spawnSync('git', ['rev-parse', 'HEAD'], { encoding: 'utf8' }).stdout?.trim() ?? '',
    cores: availableParallelism(),
    signal: interruption.signal,
    print: console.log
  })
  console.log(
    `# ${Math.round(process.uptime())} s: all steps. --resume repeats those that have not passed.`
  )
  return printTotals(reports) ? 0 : 1
}
