/** The progress of a broker group's drain, from the status that `drainBrokerGroup` reads. */
import { html } from 'hono/html'
import { z } from 'zod'
import { totalsOf } from '../../admin/index.ts'
import { reasonOf } from '../../platform/index.ts'
import type { GroupState } from '../../protocol/index.ts'
import type { Html, View } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import {
  type Column,
  number,
  numberColumn,
  table,
  UNKNOWN,
  withCommands,
  wrapping
} from '../views/html.ts'

/** Number of items on the page. The API has all that the broker lists. */
const ITEMS_SHOWN = 10
/** The subject under which a broker sums the items that it does not list. */
const SUMMED = /^\((\d+) more\)$/

const itemRow = z.object({
  kind: z.string(),
  subject: z.string().describe('a topic, topic@group, or empty'),
  count: z.int(),
  action: z.enum(['move', 'wait', 'refuse']),
  reason: z.string()
})
type PendingItem = z.output<typeof itemRow>

export const drainResponse = z.object({
  state: z.enum(['read-only', 'draining', 'drained']),
  left: z.int().nullable().describe('sum of the pending items; null if the group has not counted'),
  moved: z.int().nullable().describe('taken over by other groups, in all drains of this one'),
  pending: z.array(itemRow).describe('those that need an operator first, then the largest'),
  problems: z.array(z.string())
})
type Drain = z.output<typeof drainResponse>

/** Resolves to null unless the group's record, with this `state`, says that it is read-only. */
export async function loadDrain(
  source: ClusterSource,
  broker: string,
  state: GroupState = 'active'
): Promise<Drain | null> {
  if (state === 'active' || state === 'removed') return null
  const sum = (counts: ReadonlyMap<string, number>): number =>
    [...counts.values()].reduce((total, count) => total + count, 0)
  const urgency = ({ action }: PendingItem): number => Number(action === 'refuse')
  try {
    const status = await source.drainStatus(await source.leaderOf(broker))
    const pending = status.pending.toSorted((a, b) => urgency(b) - urgency(a) || b.count - a.count)
    return {
      // The record lags behind a write that has revoked the end of the drain.
      state: state === 'drained' && status.state !== 'drained' ? 'draining' : state,
      left: sum(totalsOf(pending)),
      moved: sum(status.moved),
      pending,
      problems: status.problems
    }
  } catch (error) {
    return { state, left: null, moved: null, pending: [], problems: [reasonOf(error)] }
  }
}

const STEPS = {
  'read-only': 'Drain, step 1 of 3: producers switch to the other groups.',
  draining: 'Drain, step 2 of 3: the group rejects sends, and moves its remaining data.',
  drained:
    'Drain, step 3 of 3: the group is drained. Stop it, and run mqadmin removeBrokerGroup -b {0}.'
} as const
const ACTIONS = { move: 'To be moved', wait: 'Waiting' } as const

export function drainSection(broker: string, drain: Drain, view: View): Html {
  const { state, left, moved, pending, problems } = drain
  const { translate } = view
  const shown = pending.filter(({ subject }) => !SUMMED.test(subject)).slice(0, ITEMS_SHOWN)
  const total = pending.reduce(
    (sum, { subject }) => sum + Number(SUMMED.exec(subject)?.[1] ?? 1),
    0
  )
  const columns: Column<PendingItem>[] = [
    { title: 'Kind', of: ({ kind }) => kind },
    { title: 'Item', of: ({ subject }) => wrapping(subject) || UNKNOWN },
    numberColumn('Left', ({ count }) => count),
    {
      title: 'State',
      of: ({ action }) =>
        action === 'refuse'
          ? html`<strong class="bad">${translate('Needs attention')}</strong>`
          : translate(ACTIONS[action])
    },
    { title: 'Reason', of: ({ reason }) => reason || UNKNOWN }
  ]
  return html`<p class="notice held"><strong>${withCommands(translate(STEPS[state], broker))}</strong> ${translate('{0} moved, {1} left.', number(moved), number(left))}
${state === 'drained' ? '' : html`<br>${withCommands(translate('The drain advances only while mqadmin drainBrokerGroup -b {0} runs. That command also counts static topics and the state of gateways.', broker))}`}</p>
${problems.map(problem => html`<p class="bad">${problem}</p>`)}
${pending.length === 0 ? '' : table(view, { rows: shown, empty: 'Nothing matches.' }, columns)}
${total > shown.length ? html`<p>${translate('and {0} more', total - shown.length)}</p>` : ''}`
}
