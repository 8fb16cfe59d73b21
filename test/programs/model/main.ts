/**
 * Runs random scenarios of all features against the reference model (model.ts), and exits with
 * status 1 if one fails. `scripts/suite.sh model --help` shows the options.
 */
import process from 'node:process'
import { Command } from 'commander'
import { compareText } from '../../../src/protocol/index.ts'
import { run, type Scenario, scenarioOf, shrink } from './run.ts'

const options = new Command('model')
  .option('--seeds <first..last>', 'run these, and list those that fail', '1..100')
  .option('--first', 'stop at the first seed that fails')
  .option('--seed <number,…>', 'run these, and print their logs')
  .option('--shrink', 'with --seed: find the smallest scenario that still fails')
  .option('--scenario <json>', 'run a scenario that --seed has printed, and print its log')
  .option('--lines <number>', 'lines of the log', '60')
  .parse()
  .opts<{
    seeds: string
    first?: true
    shrink?: true
    seed?: string
    scenario?: string
    lines: string
  }>()

async function runOne(scenario: Scenario): Promise<boolean> {
  const { violation, lines } = await run(scenario)
  console.log(lines.slice(-Number(options.lines)).join('\n'))
  console.log(`--scenario '${JSON.stringify(scenario)}'\n${violation ?? 'passed'}`)
  return violation === null
}

async function runMany(range: string): Promise<boolean> {
  const [first = 1, last = first] = range.split('..').map(Number)
  const reached = new Map<string, number>()
  let failed = 0
  for (let seed = first; seed <= last; seed++) {
    const { violation, counts } = await run(scenarioOf(seed))
    for (const [name, count] of counts) reached.set(name, (reached.get(name) ?? 0) + count)
    if (seed % 100 === 0) console.log(`at seed ${seed}, ${failed} failed`)
    if (violation === null) continue
    failed += 1
    console.log(`scripts/suite.sh model --seed ${seed} # ${violation}`)
    if (options.first) return false
  }
  for (const [name, count] of [...reached].sort(([a], [b]) => compareText(a, b)))
    console.log(`${count}\t${name}`)
  console.log(`seeds ${first} to ${last}: ${failed} failed`)
  return failed === 0
}

async function main({ scenario, seed, seeds }: typeof options): Promise<boolean> {
  if (scenario !== undefined) return runOne(JSON.parse(scenario))
  if (seed === undefined) return runMany(seeds)
  const numbers = seed.split(',').map(Number)
  let passed = true
  for (const each of numbers)
    if (!(await runOne(options.shrink ? await shrink(each) : scenarioOf(each)))) passed = false
  return passed
}

process.exit((await main(options)) ? 0 : 1)
