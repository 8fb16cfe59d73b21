/** A group's unresolved dead letters, counted by the reason of their last failure. */
import { html } from 'hono/html'
import { z } from 'zod'
import { compareText } from '../../client/index.ts'
import { DEAD_LETTER_REASON, dlqTopic } from '../../protocol/index.ts'
import { queuesOf, reasonPattern } from '../messages/search.ts'
import type { Html, View } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { numberColumn, reasonCell, table } from '../views/html.ts'
import { unresolvedIn } from './unresolved.ts'

/** Limits of one count: dead letters, and ms. */
const READ_MAX = 5_000
const READ_MS_MAX = 2_000
/** Reasons that are listed. */
const REASONS_MAX = 10

const reasonRow = z.object({
  pattern: z.string().describe('the reason with `#` for each word that has a digit; `-` for none'),
  example: z.string().describe('the reason of the oldest of them'),
  count: z.int()
})

export const reasonsResponse = z.object({
  rows: z.array(reasonRow).describe('the most frequent first'),
  others: z.int().describe('dead letters with other reasons'),
  isComplete: z.boolean().describe('false if only the oldest ones were counted')
})
export type Reasons = z.output<typeof reasonsResponse>

export async function loadReasons(source: ClusterSource, group: string): Promise<Reasons> {
  const { clock } = source
  const found = new Map<string, Reasons['rows'][number]>()
  const untilMs = clock.monotonicMs() + READ_MS_MAX
  const { silent, leaderless } = await source.unhealthy()
  const all = (await queuesOf(source, dlqTopic(group))) ?? []
  // Only a leader knows up to which offset they are resolved.
  const queues = all.filter(({ brokerName }) => ![...silent, ...leaderless].includes(brokerName))
  let isComplete = queues.length === all.length
  let count = 0
  for (const queue of queues)
    for await (const { messages, isLast } of unresolvedIn(source, group, queue)) {
      for (const { properties } of messages) {
        const example = properties.get(DEAD_LETTER_REASON) ?? ''
        const pattern = reasonPattern(example)
        const row = found.get(pattern) ?? { pattern, example, count: 0 }
        found.set(pattern, { ...row, count: row.count + 1 })
      }
      count += messages.length
      if (isLast || (count < READ_MAX && clock.monotonicMs() < untilMs)) continue
      isComplete = false
      break
    }
  const rows = [...found.values()]
    .sort((a, b) => b.count - a.count || compareText(a.pattern, b.pattern))
    .slice(0, REASONS_MAX)
  return { rows, others: rows.reduce((left, row) => left - row.count, count), isComplete }
}

/** Each reason links to its dead letters. */
export function reasonTable(
  { rows, others, isComplete }: Reasons,
  group: string,
  view: View
): Html {
  const { translate, to } = view
  const pathOf = (reason: string): string =>
    to(`/dead-letters/${encodeURIComponent(group)}`, { reason })
  return html`${table(view, { rows, empty: 'No dead letters.' }, [
    {
      title: 'Reason',
      of: ({ pattern, example }) =>
        html`<a href="${pathOf(pattern)}">${example === '' ? translate('Unknown') : reasonCell(example)}</a>`
    },
    numberColumn('Unresolved', ({ count }) => count)
  ])}
${others > 0 ? html`<small>${translate('{0} more have other reasons.', others)}</small>` : ''}
${isComplete ? '' : html`<small>${translate('There may be more: not all could be counted.')}</small>`}`
}
