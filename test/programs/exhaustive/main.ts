/**
 * Checks recovery after a power loss in all executions within the bounds of scenarios.ts, and
 * prints TAP. See docs/internals/exhaustive-check.md.
 */
import process from 'node:process'
import { Command } from 'commander'
import { SCENARIOS } from './scenarios.ts'
import { Search } from './search.ts'

const names = SCENARIOS.map(({ name }) => name)
const command = new Command('exhaustive')
  .argument('[scenario...]', `some of ${names.join(', ')}; all by default`)
  .option('--quick', 'only the scenarios that CI runs')
  .option('--verify-keys', 'also check that states with one key behave alike')
  .parse()
const { quick, verifyKeys } = command.opts<{ quick?: true; verifyKeys?: true }>()
const unknown = command.args.find(name => !names.includes(name))
if (unknown !== undefined) command.error(`There is no scenario ${unknown}.`)
const chosen = SCENARIOS.filter(({ name, isQuick }) =>
  command.args.length > 0 ? command.args.includes(name) : isQuick || !quick
)

for (const [at, scenario] of chosen.entries()) {
  const before = process.cpuUsage()
  const search = new Search(scenario)
  const { states, memberStates, depth, waits, violation, trace } = search.run()
  if (verifyKeys) search.verifyKeys()
  const { user, system } = process.cpuUsage(before)
  const figures = [
    `${states} states`,
    `${memberStates} of single members`,
    `depth ${depth}`,
    ...(waits > 0 ? [`${waits} wait for the operator`] : []),
    `${((user + system) / 1e6).toFixed(1)} s of CPU`
  ]
  const verdict = violation === null ? 'ok' : 'not ok'
  console.log(`${verdict} ${at + 1} - ${scenario.name}: ${violation ?? figures.join(', ')}`)
  for (const line of trace) console.log(`# ${line}`)
  if (violation !== null) process.exitCode = 1
}
console.log(`1..${chosen.length}`)
