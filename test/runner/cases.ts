/** Indent of a subtest in a report. */
const INDENT = 4

export interface Counts {
  passed: number
  failed: number
  skipped: number
}

/**
 * Counts the test cases of a TAP report. A case is a test without subtests, however many assertions
 * it has, or a result outside of any test. A test with subtests counts only if it fails by itself.
 */
export function countCases(report: string): Counts {
  const counts: Counts = { passed: 0, failed: 0, skipped: 0 }
  /** The tests that have begun and not ended, by depth. */
  const open: { hasSubtests: boolean; failedBefore: number }[] = []
  let detailsEnd: string | null = null
  let isAfterResult = false
  for (const line of report.split('\n')) {
    const text = line.trimStart()
    const indent = line.length - text.length
    if (detailsEnd !== null) {
      if (line === detailsEnd) detailsEnd = null
      continue
    }
    if (isAfterResult && text === '---') detailsEnd = `${' '.repeat(indent)}...`
    isAfterResult = /^(not )?ok\b/.test(text)
    if (indent % INDENT !== 0) continue
    const depth = indent / INDENT
    if (text.startsWith('# Subtest')) {
      for (const parent of open) parent.hasSubtests = true
      open.splice(depth, open.length, { hasSubtests: false, failedBefore: counts.failed })
    }
    if (!isAfterResult) continue
    const [ended] = open.splice(depth)
    if (ended === undefined && depth > 0) continue
    if (/(?<!\\)# (SKIP|TODO)\b/i.test(text)) counts.skipped += 1
    else if (text.startsWith('ok')) counts.passed += ended?.hasSubtests ? 0 : 1
    else if (ended === undefined || ended.failedBefore === counts.failed) counts.failed += 1
  }
  // The process ended inside a test.
  if (open[0]?.failedBefore === counts.failed) counts.failed += 1
  return counts
}

/** Counts the test cases of several reports. */
export function sumOf(reports: readonly string[]): Counts {
  const counts = reports.map(countCases)
  const sum = (key: keyof Counts): number => counts.reduce((total, each) => total + each[key], 0)
  return { passed: sum('passed'), failed: sum('failed'), skipped: sum('skipped') }
}
