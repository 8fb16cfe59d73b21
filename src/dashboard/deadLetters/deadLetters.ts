import { z } from 'zod'
import { nullOnClientError, resentMsOf } from '../../admin/index.ts'
import { compareText, queueKey } from '../../client/index.ts'
import { ITSELF } from '../../client/parts.ts'
import { DLQ_PREFIX, dlqTopic, gapsOf } from '../../protocol/index.ts'
import { messagesOf } from '../messages/messages.ts'
import { type MessageRow, messageRow } from '../messages/search.ts'
import {
  matchesSearch,
  type PageQuery,
  paginate,
  type TablePage,
  tablePageSchema
} from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { loadReasons, reasonsResponse } from './reasons.ts'

const counts = {
  letters: z.int().describe('dead letters'),
  waiting: z
    .int()
    .nullable()
    .describe(
      'those that are not discarded, after the offset up to which all are resolved; null without a leader'
    )
}

const groupRow = z.object({ group: z.string(), ...counts })
export const groupsResponse = tablePageSchema(groupRow)
export type DeadLetterGroup = z.output<typeof groupRow>

/** Returns the groups with dead letters whose names contain the field `q`. */
export async function loadGroups(
  source: ClusterSource,
  query: PageQuery
): Promise<TablePage<DeadLetterGroup>> {
  const groups = new Set<string>()
  for (const address of await source.brokers())
    for (const name of (await source.topics(address)).keys())
      if (name.startsWith(DLQ_PREFIX)) groups.add(name.slice(DLQ_PREFIX.length))
  const found = [...groups].filter(group => matchesSearch(group, query)).sort(compareText)
  const part = paginate(found, query)
  // Every reader sees the counts, also of groups whose messages it may not read.
  const shared = source.actingFor(ITSELF)
  const rows = part.rows.map(async group => ({ group, ...(await countDeadLetters(shared, group)) }))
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
  for (const { broker, address } of await source.topicConfigs(topic)) {
    const { offsetTable } = await source.admin.topics.stats(address, topic)
    let afterOffset = 0
    for (const [queue, range] of offsetTable) {
      const { minOffset, maxOffset } = range
      const gaps = gapsOf(range)
      letters += gaps.count(minOffset, maxOffset)
      if (leaderless.includes(broker)) waiting = null
      if (waiting === null) continue
      // The name servers still list a leader for a while after it has lost its quorum.
      const resent = await source.admin.offsets
        .get(group, queue)
        .then(offset => offset ?? 0, nullOnClientError)
      if (resent === null) waiting = null
      else afterOffset += Math.max(0, gaps.count(Math.max(minOffset, resent), maxOffset))
    }
    if (waiting === null) continue
    const { deadLetters = 0, discarded = 0 } = (await openAt(source, address, group)) ?? {}
    // These counts are cached, so the offset may have passed some of the discarded ones since.
    waiting += Math.max(afterOffset - discarded, Math.min(afterOffset, deadLetters))
  }
  return { letters, waiting }
}

/** `discarded` counts the individually resolved dead letters that follow an unresolved one. */
async function openAt(source: ClusterSource, broker: string, group: string) {
  return (await source.open(broker))?.groups.find(({ name }) => name === group)
}

/** Returns a function that resolves to whether a dead letter that was not resent is resolved. */
async function discardCheck(
  source: ClusterSource,
  group: string
): Promise<(row: MessageRow) => Promise<boolean>> {
  const { admin } = source
  const counts = (await source.brokers()).map(broker => openAt(source, broker, group))
  const hasHidden = (await Promise.all(counts)).some(open => (open?.discarded ?? 0) > 0)
  const { leaderless } = await source.unhealthy()
  const committed = new Map<string, Promise<number | null>>()
  return async ({ broker: brokerName, queueId, offset }) => {
    if (brokerName === '' || leaderless.includes(brokerName)) return false
    const queue = { topic: dlqTopic(group), brokerName, queueId }
    const key = queueKey(queue)
    if (!committed.has(key)) committed.set(key, admin.offsets.get(group, queue))
    if (offset < ((await committed.get(key)) ?? 0)) return true
    if (!hasHidden) return false
    const options = { maxMessages: 1, skipCancelled: true }
    return (await admin.messages.pull(queue, offset, options)).messages[0]?.queueOffset !== offset
  }
}

const deadLetterRow = messageRow.extend({
  resentMs: z
    .number()
    .describe('when it was resent, ms since 1970; 0 if it was not, or is unknown'),
  isDiscarded: z.boolean()
})

export const deadLettersResponse = z.object({
  ...counts,
  reasons: reasonsResponse.nullable().describe('null for a key, a reason or a later page'),
  rows: z.array(deadLetterRow).describe('newest first'),
  olderMs: z
    .number()
    .nullable()
    .describe('dead letters stored before this time are on the next page; null if there are none')
})
export type DeadLetters = z.output<typeof deadLettersResponse>

/** Returns dead letters of a group that the fields select; empty if the group has none. */
export async function loadDeadLetters(
  source: ClusterSource,
  query: PageQuery
): Promise<DeadLetters> {
  const group = query.of('group')
  const isFirst = ['key', 'reason', 'before'].every(name => query.of(name) === '')
  // Each part may wait for a leader that has lost its quorum.
  const [found, counts, reasons] = await Promise.all([
    listDeadLetters(source, group, query),
    countDeadLetters(source, group),
    isFirst ? loadReasons(source, group).catch(() => null) : null
  ])
  return { ...counts, reasons, ...found }
}

async function listDeadLetters(
  source: ClusterSource,
  group: string,
  query: PageQuery
): Promise<Pick<DeadLetters, 'rows' | 'olderMs'>> {
  const found = await messagesOf(source, dlqTopic(group), query)
  const rows: DeadLetters['rows'] = []
  let hasMarks = true
  const isResolved = await discardCheck(source, group)
  // Sequentially, because bodies may be large.
  for (const row of found?.rows ?? []) {
    // If a broker fails, still list the dead letters, without resend times, and do not query it
    // again.
    const resentMs: number | null = hasMarks
      ? await resentMsOf(source.admin, group, row).catch(() => null)
      : null
    hasMarks = resentMs !== null
    const isDiscarded = resentMs === 0 && (await isResolved(row).catch(() => false))
    rows.push({ ...row, resentMs: resentMs ?? 0, isDiscarded })
  }
  return { rows, olderMs: found?.olderMs ?? null }
}
