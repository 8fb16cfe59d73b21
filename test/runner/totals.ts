import { readFileSync } from 'node:fs'
import { sumOf } from './cases.ts'
import { failuresOf, linesOf } from './failures.ts'

/** Most failures that are listed. */
const LISTED_MAX = 25

/**
 * Sums TAP reports and prints how many test cases passed and failed, in two forms: `# tests N,
 * pass N, fail N` and `N passed, N failed`. Failed tests are listed right before the totals, below
 * their details, because CI keeps only the end of a long output. Returns whether all passed.
 */
export function printTotals(files: readonly string[]): boolean {
  const reports = files.map(file => ({ file, text: readFileSync(file, 'utf8') }))
  for (const { text } of reports) for (const line of details(text)) console.log(line)
  const failures = reports.flatMap(({ file, text }) => failuresOf(file, text))
  const { passed, failed } = sumOf(reports.map(({ text }) => text))
  if (failures.length > LISTED_MAX) console.log(`\nThe first ${LISTED_MAX} of ${failures.length}:`)
  else if (failures.length > 0) console.log()
  for (const line of failures.slice(0, LISTED_MAX).flatMap(linesOf)) console.log(line)
  console.log(`# tests ${passed + failed}, pass ${passed}, fail ${failed}`)
  console.log(`${passed} passed, ${failed} failed`)
  return failed === 0 && passed > 0
}

/**
 * Returns the lines of each failed test and of the tests around it, and up to 40 lines of details
 * for the innermost.
 */
function details(report: string): string[] {
  const lines = report.split('\n')
  const reported: string[] = []
  for (let i = 0; i < lines.length; i++) {
    if (!/^ *not ok\b(?!.* # TODO)/.test(lines[i] ?? '')) continue
    reported.push(lines[i] ?? '')
    const end = lines.findIndex((line, at) => at > i && /^ *\.\.\. *$/.test(line))
    if (lines[i + 1]?.trim() === '---' && end > 0)
      reported.push(...lines.slice(i + 1, Math.min(end + 1, i + 41)))
  }
  return reported
}
