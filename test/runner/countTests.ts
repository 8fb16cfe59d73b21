import { readFileSync } from 'node:fs'
import process from 'node:process'
import { type Failure, failuresOf, linesOf } from './failures.ts'

/** Most failures that are listed. */
const LISTED_MAX = 25

/**
 * Sums TAP reports and prints how many tests passed and failed, in two forms: `# tests N, pass N,
 * fail N` and `N passed, N failed`. A report from tap ends with its own total, which includes files
 * that ended early; in other reports, the unindented lines are counted. Failed tests are listed
 * right before the totals, below their details, because CI keeps only the end of a long output.
 */
let passed = 0
let failed = 0
const failures: Failure[] = []
for (const file of process.argv.slice(2)) {
  const report = readFileSync(file, 'utf8')
  for (const line of details(report)) console.log(line)
  failures.push(...failuresOf(file, report))
  const counts = countReport(report)
  passed += counts.passed
  failed += counts.failed
}
if (failures.length > LISTED_MAX) console.log(`\nThe first ${LISTED_MAX} of ${failures.length}:`)
else if (failures.length > 0) console.log()
for (const line of failures.slice(0, LISTED_MAX).flatMap(linesOf)) console.log(line)
console.log(`# tests ${passed + failed}, pass ${passed}, fail ${failed}`)
console.log(`${passed} passed, ${failed} failed`)
process.exitCode = failed === 0 && passed > 0 ? 0 : 1

/**
 * Returns the lines of each failed test and of the tests around it, and up to 40 lines of details
 * for the innermost.
 */
function details(report: string): string[] {
  const lines = report.split('\n')
  const reported: string[] = []
  for (let i = 0; i < lines.length; i++) {
    if (!/^ *not ok\b/.test(lines[i] ?? '')) continue
    reported.push(lines[i] ?? '')
    const end = lines.findIndex((line, at) => at > i && /^ *\.\.\. *$/.test(line))
    if (lines[i + 1]?.trim() === '---' && end > 0)
      reported.push(...lines.slice(i + 1, Math.min(end + 1, i + 41)))
  }
  return reported
}

function countReport(report: string): { passed: number; failed: number } {
  const sum = /^# \{ total: .*\}$/gm.exec(report)?.[0]
  if (sum !== undefined) {
    return {
      passed: Number(/pass: (\d+)/.exec(sum)?.[1] ?? 0),
      failed: Number(/fail: (\d+)/.exec(sum)?.[1] ?? 0)
    }
  }
  const results = report
    .split('\n')
    .filter(line => /^(not )?ok\b/.test(line) && !/# (SKIP|TODO)\b/i.test(line))
  const wrong = results.filter(line => line.startsWith('not ')).length
  return { passed: results.length - wrong, failed: wrong }
}
