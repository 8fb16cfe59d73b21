/**
 * Counts what each kind of message costs. Exits with 1 if the calls or sizes exceed those of the
 * last release, or if the volumes differ from the recorded ones. `--write` records the volumes, and
 * for a new version the rest too. bench/usage.md describes them.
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
  deviations,
  excesses,
  only,
  VOLUMES
} from './compare.ts'
import { currentSizes, oversizes, RELEASE_FILE, type Release } from './release.ts'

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

const readJson = async (path: string) => JSON.parse(await readFile(path, 'utf8'))
const writeJson = (path: string, value: object) =>
  writeFile(path, `${JSON.stringify(value, null, 2)}\n`)
const release: Release = await readJson(RELEASE_FILE)
const { version } = await readJson('package.json')
const sizes = currentSizes()

if (values.write) await writeJson(FILE, only(VOLUMES, counted))
// A change may add lines that a later one deletes, so their limit stops only a new version.
const limited = version === release.version ? { ...sizes, sourceLines: 0 } : sizes
const grown = [...excesses(release.counts, counted), ...oversizes(release, limited)]
const changed = deviations(await readJson(FILE), counted)
console.log(`\nsrc has ${sizes.sourceLines} lines; ${release.version} has ${release.sourceLines}.`)
console.log([...grown, ...changed].join('\n'))
if (grown.length > 0) console.log(`FAILED. Win that back: the limits of ${release.version} stay.`)
else if (changed.length > 0)
  console.log(`FAILED. If this is intended, run it with --write, and commit ${FILE}.`)
else console.log(`The counts and sizes are within those of ${release.version}, and match ${FILE}.`)
process.exitCode = grown.length + changed.length === 0 ? 0 : 1
if (values.write && grown.length === 0 && version !== release.version)
  await writeJson(RELEASE_FILE, { version, ...sizes, counts: only(CALLS, counted) })
