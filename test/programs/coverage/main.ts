/**
 * Lists the lines of `src/raft` and `src/store` that no test reaches, by V8's block counts
 * (docs/internals/coverage.md). The arguments replace the default test files.
 *
 *   scripts/suite.sh coverage [--branches] [--workers 2] [test/store/ test/broker/consume/pop …]
 */
import { parseArgs } from 'node:util'
import { modulesIn } from './compiled.ts'
import { MEASURED, measure, TESTS } from './measure.ts'
import { linesOf } from './ranges.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { branches: { type: 'boolean' }, workers: { type: 'string', default: '2' } }
})
const modules = modulesIn(MEASURED)
const prefixes = positionals.length > 0 ? positionals : TESTS
const reports = await measure(modules, prefixes, Number(values.workers))
const totals = new Map<string, { yes: number; partly: number; no: number }>()

for (const { source, text, lineOf } of modules) {
  const lines = linesOf(
    text,
    reports.map(({ reached }) => reached[source] ?? [])
  )
  const listed = lines.filter(
    ({ reached }) => reached === 'no' || (reached === 'partly' && values.branches)
  )
  const numbers = new Set(listed.map(({ offset }) => lineOf(offset)))
  if (numbers.size > 0) console.log(`${source}: ${[...numbers].join(' ')}`)
  const folder = /^src\/(?:raft\/(?:core|log|node|wire)|\w+)/.exec(source)![0]
  const total = totals.get(folder) ?? { yes: 0, partly: 0, no: 0 }
  for (const { reached } of lines) total[reached] += 1
  totals.set(folder, total)
}

const files = new Set(reports.map(({ file }) => file)).size
console.log(`\n${reports.length - files} cases of ${files} files\n`)
console.log('| folder | compiled lines | reached | not reached | with a branch not taken |')
console.log('|---|---|---|---|---|')
for (const [folder, { yes, partly, no }] of totals) {
  const all = yes + partly + no
  const percent = (Math.floor((1000 * (all - no)) / all) / 10).toFixed(1)
  console.log(`| \`${folder}\` | ${all} | ${percent} % | ${no} | ${partly} |`)
}
