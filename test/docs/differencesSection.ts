/** Generates the section of docs/reference/compatibility.md that lists the differential test's results. */
import { readFileSync } from 'node:fs'
import { DIFFERENCES_BY_AREA } from '../programs/differential/differences/index.ts'
import { table } from './markdown.ts'

export const COMPATIBILITY_PAGE = 'docs/reference/compatibility.md'
const START =
  '<!-- Generated from test/programs/differential/differences by "npm run docs:reference". Do not edit. -->'
const END = '<!-- End of the generated part. -->'

export function compatibilityPage(): string {
  const page = readFileSync(COMPATIBILITY_PAGE, 'utf8')
  const [start, end] = [page.indexOf(START), page.indexOf(END)]
  if (start < 0 || end < start) throw new Error(`${COMPATIBILITY_PAGE} lacks the generated part`)
  const blocks = Object.entries(DIFFERENCES_BY_AREA).flatMap(([area, differences]) => [
    `### ${area}`,
    table(
      ['', 'RocketMQ', 'LedgerMQ', 'reason'],
      differences.map(({ subject, rocketmq, ledgermq, reason, rules }) => [
        rules.length === 0 ? `${subject} †` : subject,
        rocketmq,
        ledgermq,
        reason
      ])
    )
  ])
  return [page.slice(0, start) + START, ...blocks, page.slice(end)].join('\n\n')
}
