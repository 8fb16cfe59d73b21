/** Indent of a subtest in a report. */
const INDENT = 4
const DIRECTIVE = /(?<!\\)# (SKIP|TODO)\b/i

export interface Counts {
  passed: number
  failed: number
  skipped: number
}

export interface Case {
  readonly title: string
  readonly result: keyof Counts
  /** Index of the line with its result. */
  readonly last: number
}

/**
 * Returns the test cases of a TAP report. A case is a test without subtests, however many assertions
 * it has, or a result outside of any test. A test with subtests counts only if it fails by itself.
 */
export function casesOf(report: string): Case[] {
  const cases: Case[] = []
  const hasFailedSince = (line: number): boolean =>
    cases.some(({ result, last }) => result === 'failed' && last > line)
  /** The tests that have begun and not ended, by depth. */
  const open: { hasSubtests: boolean; first: number }[] = []
  for (const { at, depth, text } of structureOf(report)) {
    if (text.startsWith('# Subtest')) {
      for (const parent of open) parent.hasSubtests = true
      open.splice(depth, open.length, { hasSubtests: false, first: at })
      continue
    }
    const [ended] = open.splice(depth)
    if (ended === undefined && depth > 0) continue
    const title = plain(text.replace(/^(not )?ok\b *\d* *(- )?/, ''))
    const own = { title, last: at }
    if (DIRECTIVE.test(text)) cases.push({ ...own, result: 'skipped' })
    else if (text.startsWith('not')) {
      if (!hasFailedSince(ended?.first ?? at)) cases.push({ ...own, result: 'failed' })
    } else if (!ended?.hasSubtests) cases.push({ ...own, result: 'passed' })
  }
  // The process ended inside a test.
  const first = open[0]?.first
  if (first !== undefined && !hasFailedSince(first))
    cases.push({ title: '', result: 'failed', last: first })
  return cases
}

/** Yields the lines that begin a test or give a result, except within diagnostics. */
function* structureOf(report: string): Generator<{ at: number; depth: number; text: string }> {
  let detailsEnd: string | null = null
  let isResult = false
  for (const [at, line] of report.split('\n').entries()) {
    const text = line.trimStart()
    const indent = line.length - text.length
    if (detailsEnd !== null) {
      if (line === detailsEnd) detailsEnd = null
      continue
    }
    if (isResult && text === '---') detailsEnd = `${' '.repeat(indent)}...`
    isResult = /^(not )?ok\b/.test(text)
    if (indent % INDENT === 0 && (isResult || text.startsWith('# Subtest')))
      yield { at, depth: indent / INDENT, text }
  }
}

/** Removes the time and the escapes of TAP from a title. */
export function plain(title: string): string {
  return title.replace(/ # time=.*/, '').replace(/\\([\\#])/g, '$1')
}

/** Counts the test cases of a TAP report. */
export function countCases(report: string): Counts {
  const counts: Counts = { passed: 0, failed: 0, skipped: 0 }
  for (const { result } of casesOf(report)) counts[result] += 1
  return counts
}

/** Counts the test cases of several reports. */
export function sumOf(reports: readonly string[]): Counts {
  const counts = reports.map(countCases)
  const sum = (key: keyof Counts): number => counts.reduce((total, each) => total + each[key], 0)
  return { passed: sum('passed'), failed: sum('failed'), skipped: sum('skipped') }
}
