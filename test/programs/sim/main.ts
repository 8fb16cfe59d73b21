/**
 * Runs the simulations: the whole cluster in one thread, with simulated time, randomness, disks and
 * network, and the bare cores, which cover far more schedules.
 *
 * `npm run sim -- --help` shows the options.
 *
 * For many seeds, it prints a progress line, faults by kind and role, how often each rule was
 * decisive, and the replay command for each failing seed. For one seed, it prints the plan, the log
 * and the result; the trace hash is deterministic. `--minimize` removes what is not needed for the
 * failure and prints the command for the rest (--steps, --only-steps; --until, --only-faults,
 * --only-senders). Exits with status 1 if a check fails, or a long batch has incomplete coverage.
 */
import process from 'node:process'
import { Command, InvalidArgumentError, Option } from 'commander'
import { replayCore, usualCore } from './coreRun.ts'
import { CLUSTER_EXPECTED, CORE_EXPECTED } from './expected.ts'
import { replayCluster } from './minimize.ts'
import { type FaultKind, isFaultKind, type RunOptions } from './plan.ts'
import type { RunCut } from './run.ts'
import { type Depth, SeedBatch } from './seedBatch.ts'
import { parseRanges } from './shrink.ts'

interface Options {
  depth: Depth
  seed?: number
  seeds: string
  workers: number
  minutes?: number
  lines: number
  first?: true
  minimize?: true
  with?: FaultKind[]
  flush?: 'sync' | 'async'
  groups?: string
  steps?: number
  until?: number
  onlyFaults?: ReadonlySet<string>
  onlySenders?: ReadonlySet<string>
  onlySteps?: readonly number[]
}

const values = new Command('sim')
  .description(
    'Plays schedules of faults: whole clusters, or bare cores, on simulated time, disks and wires.'
  )
  .addOption(
    new Option('--depth <depth>', 'what is run').choices(['cluster', 'core']).default('cluster')
  )
  .option('--seeds <first..last>', 'these, one after the other', '1..100')
  .option('--workers <number>', 'processes that share them', wholeNumber, 1)
  .option('--minutes <number>', 'at most', wholeNumber)
  .option('--first', 'end with the first seed that fails')
  .option('--with <faults>', 'these faults in every run, with commas', faultKinds)
  .addOption(
    new Option('--flush <mode>', 'this flush mode in every run').choices(['sync', 'async'])
  )
  .addOption(
    new Option('--groups <number>', 'this many groups in every run').choices(['1', '2', '3'])
  )
  .option('--seed <number>', 'one, with its log', wholeNumber)
  .option('--lines <number>', 'of its log', wholeNumber, 100)
  .option(
    '--minimize',
    'leave out what it does not need to fail, and print the command for the rest'
  )
  .option('--steps <number>', 'core: no more than these', wholeNumber)
  .option('--only-steps <ranges>', 'core: these alone', parseRanges)
  .option('--until <ms>', 'cluster: disturbed no longer', wholeNumber)
  .option('--only-faults <names>', 'cluster: these of its faults', names)
  .option('--only-senders <names>', 'cluster: these of its clients', names)
  .parse()
  .opts<Options>()
const { depth } = values
const expected: RunOptions = {
  faults: values.with ?? [],
  flush: values.flush ?? null,
  groups: values.groups === undefined ? undefined : Number(values.groups)
}
const print = (text: string): void => console.log(text)

function wholeNumber(text: string): number {
  const number = Number(text)
  if (!Number.isSafeInteger(number) || number < 0)
    throw new InvalidArgumentError('Use a whole number.')
  return number
}

function faultKinds(text: string): FaultKind[] {
  return text.split(',').map(name => {
    if (!isFaultKind(name)) throw new InvalidArgumentError(`There is no fault ${name}.`)
    return name
  })
}

function names(text: string): ReadonlySet<string> {
  return new Set(text.split(',').filter(name => name !== ''))
}

async function runOne(seed: number): Promise<boolean> {
  const minimize = values.minimize === true
  if (depth === 'core') {
    const { steps = usualCore.steps, onlySteps: only = null } = values
    return replayCore(seed, { steps, only }, minimize, print)
  }
  const cut: RunCut = {
    untilMs: values.until ?? null,
    faults: values.onlyFaults ?? null,
    senders: values.onlySenders ?? null
  }
  return replayCluster(seed, cut, expected, minimize, values.lines, print)
}

async function runMany(range: string): Promise<boolean> {
  const [first = '', last = first] = range.split('..')
  const batch = new SeedBatch({
    depth,
    expected: depth === 'core' ? CORE_EXPECTED : CLUSTER_EXPECTED,
    firstSeed: wholeNumber(first),
    lastSeed: wholeNumber(last),
    workers: Math.max(1, values.workers),
    timeMs: values.minutes === undefined ? null : values.minutes * 60_000,
    first: values.first === true,
    wanted: expected,
    print
  })
  return batch.run()
}

const whole = values.seed === undefined ? await runMany(values.seeds) : await runOne(values.seed)
process.exit(whole ? 0 : 1)
