/**
 * Counts what each kind of message costs, and exits with 1 if that differs from the recorded
 * counts. `--write` records them instead. bench/usage.md describes them.
 *
 *   node build/bench/counts/main.js [--write]
 */
import { readFile, writeFile } from 'node:fs/promises'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { CallCounter } from './calls.ts'
import { COUNTS_HEAD, type CountsByKind, countsLine, deviations } from './compare.ts'

const FILE = 'bench/counts/expected.json'

const { values } = parseArgs({ options: { write: { type: 'boolean', default: false } } })
const calls = new CallCounter()
const { count } = await import('./simulation.ts')
const { WORKLOADS } = await import('./workloads.ts')

const counted: CountsByKind = {}
console.log(COUNTS_HEAD.join('\n'))
for (const workload of WORKLOADS) {
  for (const [kind, counts] of Object.entries(await count(workload, calls))) {
    counted[kind] = counts
    console.log(countsLine(kind, counts))
  }
}

if (values.write) {
  await writeFile(FILE, `${JSON.stringify(counted, null, 2)}\n`)
  console.log(`\nWrote ${FILE}.`)
} else {
  const found = deviations(JSON.parse(await readFile(FILE, 'utf8')) as CountsByKind, counted)
  const verdict =
    found.length === 0
      ? `The counts match ${FILE}.`
      : `FAILED. If this is intended, run "node build/bench/counts/main.js --write" and commit ${FILE}.`
  console.log(['', ...found, verdict].join('\n'))
  process.exitCode = found.length === 0 ? 0 : 1
}
