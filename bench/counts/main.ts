/**
 * Counts what each kind of message costs. Exits with 1 if a count or size exceeds its limit.
 * `--write` makes those of a new version the limits. bench/usage.md describes them.
 *
 *   node build/bench/counts/main.js [--write]
 */
import { readFile, writeFile } from 'node:fs/promises'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { CallCounter } from './calls.ts'
import {
  CALLS,
  COUNTS_HEAD,
  type CountsByKind,
  countsLine,
  excesses,
  only,
  rises,
  VOLUMES
} from './compare.ts'
import { currentSizes, oversizes, RELEASE_FILE, type Release } from './release.ts'

const FILE = 'bench/counts/volumes.json'

const { values } = parseArgs({ options: { write: { type: 'boolean', default: false } } })
const readJson = async (path: string) => JSON.parse(await readFile(path, 'utf8'))
const writeJson = (path: string, value: object) =>
  writeFile(path, `${JSON.stringify(value, null, 2)}\n`)
const release: Release = await readJson(RELEASE_FILE)
const { version } = await readJson('package.json')
if (values.write && version === release.version) {
  console.error(`The limits of ${version} are recorded. --write needs a new version.`)
  process.exit(2)
}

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

const sizes = currentSizes()
const grown = [...excesses(release.counts, counted), ...oversizes(release, sizes)]
const risen = rises(await readJson(FILE), counted)
console.log(['', ...grown, ...risen].join('\n'))
// A new version may trade entries and bytes for latency, but no calls or sizes.
if (values.write && grown.length === 0) {
  await writeJson(FILE, only(VOLUMES, counted))
  await writeJson(RELEASE_FILE, { version, ...sizes, counts: only(CALLS, counted) })
  console.log(`These are now the limits, until the release after ${version}.`)
} else if (grown.length + risen.length > 0) {
  console.log('FAILED. Win that back: only a release replaces the limits.')
  process.exitCode = 1
} else console.log('The counts and sizes are within their limits.')
