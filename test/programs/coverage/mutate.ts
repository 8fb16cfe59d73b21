/**
 * Runs a seeded sample of the mutations of the log and of the store's append, recovery and
 * retention (docs/internals/coverage.md). Each runs the test cases that reach it, fastest first,
 * until one fails. Exits with 1 if one survives for which that document has no reason.
 *
 *   scripts/suite.sh mutation [--seed 1] [--sample 1..100] [--only ID,ID] [--seconds 60]
 *
 * `--seconds` limits the cases of one mutation, by the time that they took without it. By default,
 * only a mutation with a reason has a limit: on a slow machine, a limit omits the case that kills.
 */
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { compiledPath, hashOf, type Module, modulesIn } from './compiled.ts'
import { MEASURED, MUTATED, measure, TESTS } from './measure.ts'
import { type Mutation, mutated, mutationsOf } from './mutations.ts'
import { includes } from './ranges.ts'
import { runCases } from './runCases.ts'
import type { Report } from './worker.ts'

const COPY = `build-mutant-${process.pid}`
const REASONS = readFileSync('docs/internals/coverage.md', 'utf8')
/** A case has hung if it takes this long, plus a multiple of its usual time, ms. */
const HUNG_MS = 30_000
const HUNG_FACTOR = 3
/** Default of `--seconds` for a mutation that is expected to survive. */
const EXPLAINED_S = 60
/** More characters than any module has. */
const FAR = 1_000_000

type Verdict = 'killed' | 'timeout' | 'survived' | 'not reached'

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    sample: { type: 'string', default: '1..100' },
    only: { type: 'string' },
    seconds: { type: 'string' }
  }
})
const modules = modulesIn(MEASURED)
const reports = (await measure(modules, TESTS, 2)).sort((a, b) => a.ms - b.ms)
/** Cases that have killed a mutation, and passed without it. They run first. */
const killers = new Map<Report, { source: string; offset: number }[]>()

function hasReason({ id }: Mutation): boolean {
  return REASONS.includes(`\`${id}\``)
}

/** Returns a rank, lowest for the case that has killed the nearest mutation of the same source. */
function rankOf(report: Report, source: string, offset: number): number {
  const kills = killers.get(report)
  if (kills === undefined) return 2 * FAR
  return Math.min(...kills.map(at => (at.source === source ? Math.abs(at.offset - offset) : FAR)))
}

/** Resolves to the case that did not pass, and why; null if all did. */
async function firstFailure(cases: readonly Report[]): Promise<[Report, Verdict] | null> {
  const next = (done: readonly Report[]): Report | undefined =>
    cases[done.filter(({ title }) => title !== '').length]
  const { outcome, reports: done } = await runCases(
    { cases: cases.map(({ file, title }) => ({ file, title })), measured: [] },
    { build: COPY, limitMs: done => HUNG_MS + HUNG_FACTOR * (next(done)?.ms ?? 0) }
  )
  if (outcome === 'passed') return null
  return [next(done) ?? cases.at(-1)!, outcome === 'failed' ? 'killed' : 'timeout']
}

async function evaluate({ source, text }: Module, mutation: Mutation): Promise<[Verdict, string]> {
  const reaching = reports.filter(
    ({ title, reached }) => title !== '' && includes(reached[source], mutation.offset)
  )
  if (reaching.length === 0) return ['not reached', '']
  const seconds = values.seconds ?? (hasReason(mutation) ? EXPLAINED_S : Number.POSITIVE_INFINITY)
  let leftMs = Number(seconds) * 1000
  const cases = reaching.filter(({ ms }, at) => {
    leftMs -= ms
    return at === 0 || leftMs >= 0
  })
  const count = `${cases.length} of ${reaching.length} cases`
  // Each further file takes time to load, and a failure of the first case needs no second process.
  cases.sort((a, b) => rankOf(a, source, mutation.offset) - rankOf(b, source, mutation.offset))
  while (cases.length > 0) {
    writeFileSync(compiledPath(source, COPY), mutated(text, mutation))
    const failure = await firstFailure(cases)
    // A case may also fail because of an earlier one in its process, so it must fail alone too.
    const confirmed =
      failure === null || failure[0] === cases[0] ? failure : await firstFailure([failure[0]])
    writeFileSync(compiledPath(source, COPY), text)
    if (failure === null) break
    const [killer] = failure
    if (confirmed !== null && (killers.has(killer) || (await firstFailure([killer])) === null)) {
      killers.set(killer, [...(killers.get(killer) ?? []), { source, offset: mutation.offset }])
      return [confirmed[1], `${killer.file}: ${killer.title}`]
    }
    // Its result does not depend on the mutation.
    reports.splice(reports.indexOf(killer), 1)
    cases.splice(0, cases.indexOf(killer) + 1)
  }
  return ['survived', count]
}

const all = modules
  .filter(({ source }) => MUTATED.some(prefix => source.startsWith(prefix)))
  .flatMap(module =>
    mutationsOf(module.source, module.text).map(mutation => ({ module, mutation }))
  )
  .map(mutant => ({ ...mutant, rank: hashOf(values.seed, mutant.mutation.id) }))
  .sort((a, b) => (a.rank < b.rank ? -1 : 1))
const [first = 1, last = first] = values.sample.split('..').map(Number)
const sample =
  values.only?.split(',').map(id => {
    const mutant = all.find(({ mutation }) => mutation.id === id)
    if (mutant === undefined) throw new Error(`There is no mutation ${id}.`)
    return mutant
  }) ?? all.slice(first - 1, last)

const counts: Record<Verdict, number> = { killed: 0, timeout: 0, survived: 0, 'not reached': 0 }
const unexplained: string[] = []
const oneLine = (text: string): string => text.replace(/\s+/g, ' ').trim().slice(0, 70)
for (const folder of ['src', 'test'])
  cpSync(`build/${folder}`, `${COPY}/${folder}`, {
    recursive: true,
    filter: path => !/\.(?:map|d\.ts)$/.test(path)
  })
try {
  for (const { module, mutation } of sample) {
    const { id, offset, from, to } = mutation
    const [verdict, detail] = await evaluate(module, mutation)
    counts[verdict] += 1
    const isDetected = verdict === 'killed' || verdict === 'timeout'
    if (!isDetected && !hasReason(mutation)) unexplained.push(id)
    const change = `"${oneLine(from)}" to "${oneLine(to)}"`
    console.log(`${id} ${verdict}: ${module.source}:${module.lineOf(offset)} ${change}; ${detail}`)
  }
} finally {
  rmSync(COPY, { recursive: true, force: true })
}
const summary = Object.entries(counts).map(([verdict, count]) => `${count} ${verdict}`)
console.log(`\n${sample.length} of ${all.length} mutations: ${summary.join(', ')}`)
if (unexplained.length > 0) console.log(`Add a test or a reason for: --only ${unexplained.join()}`)
process.exitCode = unexplained.length > 0 ? 1 : 0
