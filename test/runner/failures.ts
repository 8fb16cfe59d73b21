import { existsSync } from 'node:fs'
import { basename } from 'node:path'
import { parse } from 'yaml'
import { plain } from './cases.ts'

/** Longest reason, characters. */
const REASON_MAX = 300
/** Indent of a subtest in a report. */
const INDENT = 4

/** A failed top-level test, with its first failure. */
export interface Failure {
  /** The test's file, or else the name of the report. */
  readonly where: string
  /** Titles from the outermost test to the innermost. */
  readonly titles: readonly string[]
  readonly reason: string
  /** Runs this test alone; null if that is unknown. */
  readonly command: string | null
}

/** Finds the failures in the text of the TAP report at `path`. */
export function failuresOf(path: string, report: string): Failure[] {
  const name = basename(path, '.tap')
  const lines = report.split('\n')
  const failures: Failure[] = []
  let file = fileNamed(name)
  let titles: string[] = []
  let isReported = false
  for (let at = 0; at < lines.length; at++) {
    const [, indent = '', text = ''] = /^( *)(.*)/.exec(lines[at]!) ?? []
    const depth = Math.floor(indent.length / INDENT)
    if (indent === '' && text.startsWith('# file:')) file = sourceOf(text)
    if (text.startsWith('# Subtest: ')) titles = [...titles.slice(0, depth), plain(text.slice(11))]
    const [, not, title = ''] = /^(not )?ok\b *\d* *(?:- )?(.*)/.exec(text) ?? []
    if (!/^(not )?ok\b/.test(text)) continue
    const end = lines[at + 1]?.trim() === '---' ? lines.indexOf(`${indent}  ...`, at) : -1
    if (not !== undefined && !isReported && !/# (SKIP|TODO)\b/i.test(title)) {
      const details = end < 0 ? [] : lines.slice(at + 2, end)
      const around = titles.slice(0, depth)
      failures.push(failureOf(name, file, around, plain(title), detailsOf(details)))
      isReported = true
    }
    if (depth === 0) isReported = false
    at = Math.max(at, end)
  }
  return failures
}

/** Returns the lines that describe a failure. */
export function linesOf({ where, titles, reason, command }: Failure): string[] {
  return [
    `FAILED ${[where, ...titles].join(' > ')}`,
    `  why:   ${reason}`,
    ...(command === null ? [] : [`  alone: ${command}`])
  ]
}

/** The most informative fields of tap's diagnostics. */
interface Details {
  readonly diff?: string
  readonly stack?: string
  readonly at?: { readonly fileName?: string; readonly lineNumber?: number }
}

function failureOf(
  report: string,
  known: string | null,
  titles: readonly string[],
  title: string,
  { diff, stack, at }: Details
): Failure {
  // `runTests.ts` names the file of a process that ended early.
  const file = known ?? sourceOf(title) ?? fileNamed(title.split(' ')[0]!)
  const changes = String(diff ?? '')
    .split('\n')
    .filter(line => /^[-+](?!-- |\+\+ )/.test(line))
    .map(line => `${line[0] === '-' ? 'expected' : 'found'} ${line.slice(1).trim()}`)
  const inFile = String(stack ?? '').match(/\btest\/[\w/]+\.test\.ts:\d+/)?.[0]
  const position = inFile ?? (at?.fileName === undefined ? null : `${at.fileName}:${at.lineNumber}`)
  const what = [title, ...changes].join('; ').slice(0, REASON_MAX)
  // Later subtests may need the earlier ones, so the whole test of the top level runs.
  const grep = titles[0]?.replace(/[^\w ,:;-]/g, '.')
  const only = grep === undefined ? '' : `TAP_GREP='^${grep}$' `
  const other = report === 'lint' ? 'npm run check' : null
  return {
    where: file ?? report,
    titles,
    reason: position === null ? what : `${what} (${position})`,
    command: file === null ? other : `${only}scripts/test-one.sh ${file}`
  }
}

function detailsOf(lines: readonly string[]): Details {
  try {
    return parse(lines.join('\n'), { logLevel: 'silent' }) ?? {}
  } catch {
    return {}
  }
}

/** Returns the source of the compiled test that a text ends with; null if there is none. */
function sourceOf(text: string): string | null {
  const path = /([\w/]+\.test)\.js$/.exec(text.replace(/.*\/build\/test\//, ''))?.[1]
  return path !== undefined && existsSync(`test/${path}.ts`) ? `test/${path}.ts` : null
}

/** Returns the test file of a report such as `broker-pop`; null if there is none. */
function fileNamed(report: string): string | null {
  const file = `test/${report.replaceAll('-', '/')}.test.ts`
  return existsSync(file) ? file : null
}
