import { z } from 'zod'
import { resentMsOf } from '../../admin/index.ts'
import { compareText } from '../../client/index.ts'
import { DLQ_PREFIX, dlqTopic, gapsOf } from '../../protocol/index.ts'
import { messagesOf } from '../messages/messages.ts'
import { messageRow } from '../messages/search.ts'
import { isFound, type PageQuery, type Part, partOf, partSchema } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { topicConfigs } from '../topics/topics.ts'

const counts = {
  letters: z.int().describe('dead letters'),
  waiting: z
    .int()
    .nullable()
    .describe('those after the offset up to which all were resent; null without a leader')
}

const groupRow = z.object({ group: z.string(), ...counts })
export const groupsResponse = partSchema(groupRow)
export type DeadLetterGroup = z.output<typeof groupRow>

/** Returns the groups with dead letters whose names contain the field `q`. */
export async function loadGroups(
  source: ClusterSource,
  query: PageQuery
): Promise<Part<DeadLetterGroup>> {
  const groups = new Set<string>()
  for (const address of await source.brokers())
    for (const name of (await source.topics(address)).keys())
      if (name.startsWith(DLQ_PREFIX)) groups.add(name.slice(DLQ_PREFIX.length))
  const found = [...groups].filter(group => isFound(group, query)).sort(compareText)
  const part = partOf(found, query)
  const rows = part.rows.map(async group => ({ group, ...(await countDeadLetters(source, group)) }))
  return { ...part, rows: await Promise.all(rows) }
}

/**
 * Counts the dead letters of a group. Only a leader reports the offset up to which they were
 * resent.
 */
export async function countDeadLetters(
  source: ClusterSource,
  group: string
): Promise<{ letters: number; waiting: number | null }> {
  let letters = 0
  let waiting: number | null = 0
  const topic = dlqTopic(group)
  const { leaderless } = await source.unhealthy()
  for (const { broker, address } of await topicConfigs(source, topic)) {
    const { offsetTable } = await source.admin.topics.stats(address, topic)
    for (const [queue, range] of offsetTable) {
      const { minOffset, maxOffset } = range
      const gaps = gapsOf(range)
      letters += gaps.count(minOffset, maxOffset)
      if (leaderless.includes(broker)) waiting = null
      if (waiting === null) continue
      const resent = (await source.admin.offsets.get(group, queue)) ?? 0
      waiting += Math.max(0, gaps.count(Math.max(minOffset, resent), maxOffset))
    }
  }
  return { letters, waiting }
}

const letterRow = messageRow.extend({
  resentMs: z.number().describe('when it was resent, ms since 1970; 0 if it was not, or is unknown')
})

export const lettersResponse = z.object({
  ...counts,
  rows: z.array(letterRow).describe('newest first'),
  olderMs: z
    .number()
    .nullable()
    .describe('dead letters stored before this time are on the next page; null if there are none')
})
export type Letters = z.output<typeof lettersResponse>

/** Returns dead letters of a group that the fields select; empty if the group has none. */
export async function loadDeadLetters(source: ClusterSource, query: PageQuery): Promise<Letters> {
  const group = query.of('group')
  const found = await messagesOf(source, dlqTopic(group), query)
  const rows: Letters['rows'] = []
  let hasMarks = true
  // Sequentially, because bodies may be large.
  for (const row of found?.rows ?? []) {
    // If a broker fails, still list the dead letters, without resend times, and do not query it
    // again.
    const resentMs: number | null = hasMarks
      ? await resentMsOf(source.admin, group, row).catch(() => null)
      : null
    hasMarks = resentMs !== null
    rows.push({ ...row, resentMs: resentMs ?? 0 })
  }
  return { ...(await countDeadLetters(source, group)), rows, olderMs: found?.olderMs ?? null }
}
