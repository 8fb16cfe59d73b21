/**
 * Fuzzes our parsers, one target after the other; docs/internals/testing.md describes the options.
 * The exit status is 1 if a parser has crashed or stalled.
 */
import process from 'node:process'
import { parseArgs } from 'node:util'
import { runCapped } from './parsers/capped.ts'
import { TARGET_NAMES } from './parsers/targets.ts'

const { values } = parseArgs({
  options: {
    only: { type: 'string', default: TARGET_NAMES.join() },
    parser: { type: 'string', default: '' },
    seconds: { type: 'string', default: '10' },
    seed: { type: 'string', default: String(Date.now() % 2 ** 31) },
    inputs: { type: 'string', default: String(Number.MAX_SAFE_INTEGER) }
  }
})
const targets = values.only.split(',')
const limits = {
  seed: Number(values.seed),
  seconds: Number(values.seconds),
  inputs: Number(values.inputs)
}
const areKnown = targets.every(target => TARGET_NAMES.includes(target))
if (!areKnown || !Object.values(limits).every(n => Number.isSafeInteger(n) && n >= 0)) {
  console.error(
    `Usage: fuzzParsers.js [--only ${TARGET_NAMES}] [--parser NAME] [--seconds N] [--seed S] [--inputs N]`
  )
  process.exit(2)
}
for (const target of targets) {
  const module = new URL(`./parsers/targets/${target}.js`, import.meta.url).href
  const job = { ...limits, target, module, parser: values.parser }
  if (!(await runCapped(job, console.log))) process.exitCode = 1
}
