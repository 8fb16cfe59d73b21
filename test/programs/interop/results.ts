/**
 * What the suites saw of other people's programs. Each suite has a file in `results`, from which
 * its part of docs/reference/integrations.md is generated.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { table } from '../../docs/markdown.ts'

export const INTEGRATIONS_PAGE = 'docs/reference/integrations.md'
const GENERATED = /(<!-- generated: ([\w-]+) -->\n).*?(<!-- end -->)/gs

/** `fault`: the scenario fails, or passes only in part, through the program's own fault. */
export type Result = 'pass' | 'fail' | 'unsupported' | { readonly fault: string }

export interface ProgramResults {
  readonly name: string
  readonly version: string
  /** By scenario, in the order of the table's rows. */
  readonly results: Readonly<Record<string, Result>>
  /** Further faults of the program that its users should know, as sentences. */
  readonly faults: readonly string[]
}

const fileOf = (suite: string): string => `test/programs/interop/results/${suite}.json`

function resultsOf(suite: string): ProgramResults[] {
  return existsSync(fileOf(suite)) ? JSON.parse(readFileSync(fileOf(suite), 'utf8')) : []
}

/** Stores the results of a run, and rewrites the page. Others of the same version are kept. */
export function recordResults(suite: string, programs: readonly ProgramResults[]): void {
  const all = new Map(resultsOf(suite).map(program => [program.name, program]))
  for (const program of programs) {
    const before = all.get(program.name)
    const kept = before?.version === program.version ? before.results : {}
    all.set(program.name, { ...program, results: { ...kept, ...program.results } })
  }
  mkdirSync(dirname(fileOf(suite)), { recursive: true })
  writeFileSync(fileOf(suite), `${JSON.stringify([...all.values()], null, 2)}\n`)
  writeFileSync(INTEGRATIONS_PAGE, integrationsPage())
}

export function integrationsPage(): string {
  return generatedPage(INTEGRATIONS_PAGE, suite => sectionOf(resultsOf(suite)))
}

/** Returns the page with new text in its generated sections. */
export function generatedPage(path: string, section: (suite: string) => string): string {
  return readFileSync(path, 'utf8').replace(
    GENERATED,
    (_, start: string, suite: string, end: string) => `${start}\n${section(suite)}\n\n${end}`
  )
}

function sectionOf(programs: readonly ProgramResults[]): string {
  const scenarios = [...new Set(programs.flatMap(({ results }) => Object.keys(results)))]
  const rows = scenarios.map(name => [name, ...programs.map(each => cellOf(each.results[name]))])
  const faults = programs.flatMap(({ name, results, faults }) => {
    const seen = Object.values(results).flatMap(one => (typeof one === 'string' ? [] : one.fault))
    return [...new Set([...seen, ...faults])].map(fault => `- **${name}:** ${fault}`)
  })
  const head = ['scenario', ...programs.map(({ name, version }) => `${name} ${version}`)]
  return [table(head, rows), faults.join('\n')].filter(block => block !== '').join('\n\n')
}

function cellOf(result: Result | undefined): string {
  if (result === undefined) return 'not run'
  if (typeof result !== 'string') return 'own fault, see below'
  return { pass: 'passes', fail: '**fails**', unsupported: 'not in this program' }[result]
}
