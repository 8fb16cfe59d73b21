import { z } from 'zod'
import { nullOnClientError } from '../../admin/index.ts'
import { compareText } from '../../client/index.ts'
import { getOrInsert } from '../../platform/index.ts'
import { isSystemTopic, type TopicOverview } from '../../protocol/index.ts'
import { matchesSearch, type PageQuery, paginate, type TablePage } from '../page.ts'
import { type Sorting, sortRows } from '../sorting.ts'
import type { BrokerLocation, ClusterSource } from '../source.ts'
import { isChosen, kindOf, ownTopics, TOPIC_KINDS, type TopicKind } from './kinds.ts'

export const topicRow = z.object({
  name: z.string(),
  kind: z.enum(TOPIC_KINDS),
  bytes: z.int().nullable().describe("size of one replica on the brokers' disks; null if unknown"),
  isEstimate: z.boolean().describe('whether `bytes` is an estimate'),
  owedBytes: z
    .int()
    .nullable()
    .describe(
      'size of the messages that a reader has not finished, or a setting keeps; null if unknown'
    ),
  oldestMs: z
    .int()
    .nullable()
    .describe('store time of its oldest message, ms since 1970; null if none is known'),
  messages: z.int().nullable().describe('also those in tiered storage; null if unknown'),
  isPartial: z.boolean().describe('whether `bytes` or `messages` lack a broker group'),
  lag: z.int().nullable().describe('largest lag of a consumer group; null if none is known'),
  lagGroup: z.string().describe('the group with that lag; empty if none lags'),
  isLagPartial: z.boolean().describe('whether `lag` lacks a broker group'),
  retentionMs: z
    .int()
    .nullable()
    .describe('the shortest of its broker groups; 0: no limit; null if unknown'),
  queues: z.int().describe('writable queues of all broker groups'),
  perm: z.int().describe('bits: 2 writable, 4 readable'),
  putTps: z.number().describe('messages stored per second, over the last minute')
})
export type TopicRow = z.output<typeof topicRow>

export const topicFigures = topicRow.pick({
  bytes: true,
  isEstimate: true,
  owedBytes: true,
  oldestMs: true,
  messages: true,
  isPartial: true,
  retentionMs: true
})
type TopicFigures = z.output<typeof topicFigures>

export const topicTotals = z.object({
  logBytes: z
    .int()
    .describe('size of the logs and moved messages of the broker groups that report it'),
  kinds: z
    .array(z.object({ kind: z.enum(TOPIC_KINDS), bytes: z.int() }))
    .describe('size of all topics by kind, the largest first'),
  isPartial: z.boolean().describe('whether sizes are missing')
})
export type TopicTotals = z.output<typeof topicTotals>

export const TOPIC_SORTING: Sorting<TopicRow> = {
  keys: {
    name: row => row.name,
    kind: row => row.kind,
    bytes: row => row.bytes,
    owedBytes: row => row.owedBytes,
    oldestMs: row => row.oldestMs,
    messages: row => row.messages,
    lag: row => row.lag,
    retentionMs: row => (row.retentionMs === 0 ? Number.POSITIVE_INFINITY : row.retentionMs),
    queues: row => row.queues,
    perm: row => row.perm,
    putTps: row => row.putTps
  },
  byDefault: '-bytes'
}

/** Returns topics whose names contain the field `q`, of the field `kind`. */
export async function loadTopics(
  source: ClusterSource,
  query: PageQuery
): Promise<TablePage<TopicRow> & TopicTotals> {
  const [locations, { silent }] = await Promise.all([source.locations(), source.unhealthy()])
  const own = ownTopics(await source.clusters())
  // The page stays if a broker lacks or denies its statistics.
  const [tables, overviews] = await Promise.all([
    Promise.all(locations.map(({ address }) => source.topics(address))),
    Promise.all(locations.map(each => source.overview(each).catch(nullOnClientError)))
  ])
  const topics = new Map<string, TopicRow>()
  /** By `topic@group`, summed over the broker groups. */
  const lags = new Map<string, number>()
  const isDown = silent.length > 0
  for (const [at, overview] of overviews.entries()) {
    const configs = tables[at]!
    for (const [name, config] of configs) {
      const row = getOrInsert(topics, name, () => newRow(name, kindOf(config, own), isDown))
      row.queues += config.writeQueueNums
      row.perm |= config.perm
      row.isLagPartial ||= overview === null
      addFigures(row, overview?.topics.get(name))
    }
    // Brokers also store messages in system topics that have no settings.
    for (const [name, figures] of overview?.topics ?? [])
      if (!configs.has(name) && isSystemTopic(name))
        addFigures(
          getOrInsert(topics, name, () => newRow(name, 'system', isDown)),
          figures
        )
    for (const [group, backlogs] of overview?.backlogs ?? [])
      for (const [name, backlog] of backlogs) {
        const lag = backlog.lag + (lags.get(`${name}@${group}`) ?? 0)
        lags.set(`${name}@${group}`, lag)
        const row = topics.get(name)
        if (row === undefined || lag <= (row.lag ?? -1)) continue
        row.lag = lag
        if (lag > 0) row.lagGroup = group
      }
  }
  const all = [...topics.values()]
  const chosen = all
    .filter(({ name, kind }) => isChosen(kind, query.of('kind')) && matchesSearch(name, query))
    .sort((a, b) => compareText(a.name, b.name))
  const part = paginate(sortRows(chosen, TOPIC_SORTING, query), query)
  const older = locations.filter((_, at) => overviews[at]?.isLagOnly !== false)
  const addRates = async (row: TopicRow): Promise<void> => {
    for (const { address } of older) row.putTps += await source.putRate(address, row.name)
  }
  await Promise.all(part.rows.map(addRates))
  const logBytes = overviews.reduce((sum, each) => sum + (each?.logBytes ?? 0), 0)
  return { ...part, logBytes, kinds: bytesByKind(all), isPartial: all.some(row => row.isPartial) }
}

/** Sums the figures of one topic over the broker groups that have it. */
export async function figuresOf(
  source: ClusterSource,
  name: string,
  locations: readonly BrokerLocation[]
): Promise<TopicFigures> {
  const row = newRow(name, 'normal', (await source.unhealthy()).silent.length > 0)
  const requests = locations.map(each => source.overview(each).catch(nullOnClientError))
  for (const overview of await Promise.all(requests)) addFigures(row, overview?.topics.get(name))
  const { bytes, isEstimate, owedBytes, oldestMs, messages, isPartial, retentionMs } = row
  return { bytes, isEstimate, owedBytes, oldestMs, messages, isPartial, retentionMs }
}

function newRow(name: string, kind: TopicKind, isPartial: boolean): TopicRow {
  return {
    name,
    kind,
    bytes: null,
    isEstimate: false,
    owedBytes: null,
    oldestMs: null,
    messages: null,
    isPartial,
    lag: null,
    lagGroup: '',
    isLagPartial: isPartial,
    retentionMs: null,
    queues: 0,
    perm: 0,
    putTps: 0
  }
}

function addFigures(row: TopicRow, figures: TopicOverview | undefined): void {
  row.isPartial ||= figures?.bytes === undefined
  if (figures === undefined) return
  const { bytes, isEstimate, owedBytes, oldestMs, messages, retentionMs, putTps } = figures
  if (bytes !== undefined) row.bytes = bytes + (row.bytes ?? 0)
  if (owedBytes !== undefined) row.owedBytes = owedBytes + (row.owedBytes ?? 0)
  if (oldestMs !== undefined) row.oldestMs = Math.min(oldestMs, row.oldestMs ?? oldestMs)
  row.isEstimate ||= isEstimate
  row.messages = messages + (row.messages ?? 0)
  row.putTps += putTps
  if (!row.retentionMs || (retentionMs > 0 && retentionMs < row.retentionMs))
    row.retentionMs = retentionMs
}

function bytesByKind(rows: readonly TopicRow[]): TopicTotals['kinds'] {
  const sums = new Map<TopicKind, number>()
  for (const { kind, bytes } of rows) if (bytes) sums.set(kind, bytes + (sums.get(kind) ?? 0))
  return Array.from(sums, ([kind, bytes]) => ({ kind, bytes })).sort((a, b) => b.bytes - a.bytes)
}
