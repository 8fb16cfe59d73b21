/** Lists the suites, or runs one: see scripts/suite.sh. */
import process from 'node:process'
import { buildFor, missingFor, runReported, runSuite } from './runSuite.ts'
import { minutesOf } from './stepQueue.ts'
import { needsOf, SCHEDULES, type Suite, stepsOf } from './steps.ts'
import { suitesBySection } from './suites.ts'

const argv = process.argv.slice(2)
const [, report] = argv[0] === '--report' ? argv.splice(0, 2) : []
const [name = '--list', ...rest] = argv
const sections = suitesBySection()
const suite = Object.values(sections)
  .flat()
  .find(each => each.name === name)

if (name === '--list') list(rest[0] ?? '')
else if (suite === undefined) {
  console.error(`There is no suite ${name}: scripts/suite.sh lists them.`)
  process.exitCode = 2
} else if (!buildFor([suite])) {
  process.exitCode = 1
} else if (report !== undefined) {
  process.exitCode = (await runReported(suite, rest, report)) ? 0 : 1
} else {
  const missing = missingFor(suite)
  if (missing.length > 0)
    console.error(`Parts of ${name} cannot run without ${missing.join(', ')}.`)
  process.exitCode = await runSuite(suite, rest)
}

/** Prints the suites whose description contains the word. */
function list(word: string): void {
  console.log('scripts/suite.sh NAME [ARGUMENT ...] runs a suite; --list WORD narrows this list.')
  for (const [section, suites] of Object.entries(sections)) {
    const entries = suites.map(describe).filter(entry => entry.includes(word))
    if (entries.length > 0) console.log(`\n${section}\n${entries.join('\n')}`)
  }
}

function describe(suite: Suite): string {
  const missing = missingFor({ ...suite, needs: needsOf(suite) })
  const needs = needsOf(suite).map(need => (missing.includes(need) ? `${need} (missing)` : need))
  const runs = SCHEDULES.flatMap(schedule => {
    const minutes = Math.ceil(minutesOf(stepsOf([suite], schedule)))
    return minutes > 0 ? `each ${schedule} ${minutes} min` : []
  })
  const details = `${runs.join(', ')}; after: ${suite.after}${needs.length > 0 ? `; needs: ${needs.join(', ')}` : ''}`
  return `  ${suite.name.padEnd(18)}${suite.checks}\n${' '.repeat(20)}${details}`
}
