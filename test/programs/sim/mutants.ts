/**
 * Plants the bugs of mutantList.ts, one at a time, in a copy of the build, and searches for each
 * with its intended simulation: core schedules, the whole cluster, forks, or the golden scripts
 * where a schedule cannot detect it. An undetected bug is a gap in the simulation.
 *
 * A bug counts as found only if a checker reports it and the same seed or test passes without the
 * bug. A crash, a timeout, or an edit that no longer matches the code is reported as such and fails
 * the run.
 *
 *   scripts/suite.sh mutants [--only M10,M12] [--seeds 1..100] [--core-seeds 1..20000] [--workers 2]
 *
 * Ends with a Markdown table: bug, found by, seeds needed, what was broken.
 */
import { spawn } from 'node:child_process'
import { rmSync } from 'node:fs'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { HARMLESS, MUTANTS, type Mutant } from './mutantList.ts'
import { plant } from './plant.ts'
import { batchVerdict, testVerdict, type Verdict } from './verdict.ts'

const COPY = `build-mutant-${process.pid}`
const TEXT_MAX = 110
const GOLDEN = 'raft/core/golden.test.js'
/** tap's own limit of 30 s is too short for a busy machine. */
const ENVIRONMENT = { ...process.env, TZ: 'UTC', TAP_BAIL: '1', TAP_TIMEOUT: '1800' }

const { values } = parseArgs({
  options: {
    only: { type: 'string' },
    seeds: { type: 'string', default: '1..100' },
    'core-seeds': { type: 'string', default: '1..20000' },
    workers: { type: 'string', default: '2' }
  }
})

/** Resolves to the output. */
function execute(command: readonly string[]): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, command, { env: ENVIRONMENT })
    let output = ''
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk: Buffer) => {
        output += chunk.toString()
      })
    }
    child.on('error', reject)
    child.on('close', () => resolve(output))
  })
}

function testOf({ by, test }: Mutant): string | undefined {
  return by === 'golden' ? GOLDEN : test
}

async function hunt(build: string, mutant: Mutant, seeds: string): Promise<Verdict> {
  const test = testOf(mutant)
  if (test !== undefined) return testVerdict(await execute([`${build}/test/${test}`]))
  if (mutant.by === 'exhaustive')
    return testVerdict(
      await execute([`${build}/test/programs/exhaustive/main.js`, ...mutant.with!])
    )
  if (mutant.by === 'forks') {
    const main = `${build}/test/programs/sim/forks/main.js`
    return batchVerdict(await execute([main, seeds, mutant.with!.join(), '--first']))
  }
  const command = [
    `${build}/test/programs/sim/main.js`,
    '--seeds',
    seeds,
    '--workers',
    values.workers
  ]
  if (mutant.by === 'core') command.push('--depth', 'core')
  // A second group would shorten each group's part of a run.
  else if (!mutant.with?.includes('scaling')) command.push('--groups', String(mutant.groups ?? 1))
  if (mutant.with !== undefined) command.push('--with', mutant.with.join())
  if (mutant.flush !== undefined) command.push('--flush', mutant.flush)
  return batchVerdict(await execute([...command, '--first']))
}

/** Test files that have passed without a planted bug. */
const passing = new Set<string>()

async function evaluate(mutant: Mutant, seeds: string): Promise<Verdict> {
  const stale = plant(mutant, COPY)
  if (stale !== null) return { kind: 'broken', report: stale, seed: null }
  const verdict = await hunt(COPY, mutant, seeds)
  const test = testOf(mutant)
  if (verdict.kind !== 'found' || (test !== undefined && passing.has(test))) return verdict
  const control = await hunt('build', mutant, String(verdict.seed))
  if (control.kind !== 'missed')
    return { ...control, kind: 'broken', report: `fails without the bug too: ${control.report}` }
  if (test !== undefined) passing.add(test)
  return verdict
}

function rowOf(mutant: Mutant, seeds: string, { kind, report, seed }: Verdict): string {
  const { id, bug, by } = mutant
  const needed = {
    found: seed === null ? '–' : String(seed - Number.parseInt(seeds, 10) + 1),
    missed: '**not found**',
    broken: '**no verdict**'
  }[kind]
  const source = by === 'golden' ? 'golden script: ' : by === 'test' ? `${mutant.test}: ` : ''
  const text = (source + report.replace(/^Error: /, '')).replaceAll('|', '/').replaceAll('\n', ' ')
  return `| ${id} | ${bug} | ${by} | ${needed} | ${text.slice(0, TEXT_MAX).trim()} |`
}

function shifted(seeds: string, { seedsFrom = 0 }: Mutant): string {
  return seeds.replace(/\d+/g, seed => String(Number(seed) + seedsFrom))
}

const chosen = values.only?.split(',')
const unknown = chosen?.filter(id => !MUTANTS.some(mutant => mutant.id === id)) ?? []
if (unknown.length > 0) throw new Error(`There is no planted bug ${unknown.join(', ')}.`)
const missed: string[] = []
const rows: string[] = []
for (const mutant of MUTANTS) {
  if (chosen !== undefined && !chosen.includes(mutant.id)) continue
  const seeds = mutant.by === 'core' ? values['core-seeds'] : shifted(values.seeds, mutant)
  const verdict = await evaluate(mutant, seeds)
  if (verdict.kind !== 'found') missed.push(mutant.id)
  rows.push(rowOf(mutant, seeds, verdict))
  console.log(rows.at(-1))
}
rmSync(COPY, { recursive: true, force: true })
console.log(
  `\n| bug | planted | found by | seeds needed | reported as |\n|---|---|---|---|---|\n${rows.join('\n')}`
)
for (const [id, why] of Object.entries(HARMLESS)) console.log(`${id}: ${why}`)
if (missed.length > 0) console.log(`missed: ${missed.join(' ')}`)
process.exit(missed.length === 0 ? 0 : 1)
