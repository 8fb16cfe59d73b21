/** How far each consumer group is behind, and when it will have caught up. */
import { html } from 'hono/html'
import { z } from 'zod'
import { isGroupTopic } from '../../protocol/index.ts'
import type { Html, View } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { atLeast, duration, UNKNOWN } from '../views/html.ts'

/** A running group whose oldest message is younger keeps up, however its lag fluctuates, ms. */
const KEEPING_UP_MS = 10_000

export const outlookFields = {
  ageMs: z.number().nullable().describe('age of its oldest unconsumed message; null if unknown'),
  outlook: z.enum(['upToDate', 'catchingUp', 'notCatchingUp', 'unknown']),
  caughtUpInMs: z
    .number()
    .nullable()
    .describe('time until it is up to date at the rate of the last minute; null if there is none'),
  isPartial: z.boolean().describe('whether a broker group is down, so that the lag may be larger'),
  mayBeOlder: z.boolean().describe('whether a broker group has not reported an age')
}
export type Outlook = z.output<z.ZodObject<typeof outlookFields>>

/** Also that of a broadcasting group, whose offsets the brokers do not know. */
export const NO_OUTLOOK: Outlook = {
  ageMs: null,
  outlook: 'unknown',
  caughtUpInMs: null,
  isPartial: false,
  mayBeOlder: true
}

export interface GroupBacklog {
  readonly topics: string[]
  readonly lag: number
  readonly getTps: number
  /** Null if a broker does not report them. */
  readonly members: number | null
  readonly outlook: Outlook
}

/** Queries all broker groups. Returns a function that returns a group's totals. */
export async function backlogsOf(source: ClusterSource): Promise<(group: string) => GroupBacklog> {
  const [locations, { silent }] = await Promise.all([source.locations(), source.unhealthy()])
  const overviews = await Promise.all(locations.map(each => source.overview(each)))
  const isPartial = silent.length > 0
  const hasMembers = overviews.every(({ isLagOnly }) => !isLagOnly)
  return group => {
    const topics = new Set<string>()
    let [lag, getTps, members, ageMs] = [0, 0, 0, 0]
    let mayBeOlder: boolean = isPartial
    let shrinkTps: number | null = 0
    for (const overview of overviews) {
      members = Math.max(members, overview.members.get(group) ?? 0)
      let netTps = 0
      for (const [topic, backlog] of overview.backlogs.get(group) ?? []) {
        if (!isGroupTopic(topic)) topics.add(topic)
        lag += backlog.lag
        getTps += backlog.getTps
        ageMs = Math.max(ageMs, backlog.ageMs ?? 0)
        mayBeOlder ||= backlog.lag > 0 && backlog.ageMs === undefined
        netTps += backlog.getTps - (overview.topics.get(topic)?.putTps ?? backlog.getTps)
      }
      if (!overview.lags.has(group) || shrinkTps === null) continue
      // The broker's rates stand in for a trend. They omit filtered messages and followers' reads,
      // so they cannot prove that a group falls behind.
      const tps = overview.trend?.(group) ?? (netTps > 0 ? netTps : null)
      shrinkTps = tps === null ? null : shrinkTps + tps
    }
    const isIdle = hasMembers && members === 0 && getTps === 0
    const keepsUp = lag === 0 || (!isIdle && !mayBeOlder && ageMs < KEEPING_UP_MS)
    // Retention also shrinks the lag of a group that reads nothing.
    const forecast = isPartial ? NO_FORECAST : forecastOf(keepsUp ? 0 : lag, isIdle ? 0 : shrinkTps)
    return {
      topics: [...topics],
      lag,
      getTps,
      members: hasMembers ? members : null,
      outlook: {
        ageMs: mayBeOlder && ageMs === 0 ? null : ageMs,
        isPartial,
        mayBeOlder,
        ...forecast
      }
    }
  }
}

/** Never rejects: a group's page must appear without the figures of the whole cluster. */
export function outlookOf(source: ClusterSource, group: string): Promise<Outlook> {
  return backlogsOf(source).then(
    backlogOf => backlogOf(group).outlook,
    () => NO_OUTLOOK
  )
}

type Forecast = Pick<Outlook, 'outlook' | 'caughtUpInMs'>
const NO_FORECAST: Forecast = { outlook: 'unknown', caughtUpInMs: null }

function forecastOf(lag: number, shrinkTps: number | null): Forecast {
  if (lag === 0) return { outlook: 'upToDate', caughtUpInMs: 0 }
  if (shrinkTps === null) return NO_FORECAST
  if (shrinkTps <= 0) return { outlook: 'notCatchingUp', caughtUpInMs: null }
  return { outlook: 'catchingUp', caughtUpInMs: Math.ceil((lag * 1_000) / shrinkTps) }
}

export function ageText({ ageMs, mayBeOlder }: Outlook, view: View): string {
  return atLeast(duration(ageMs, view), mayBeOlder)
}

export function outlookText({ outlook, caughtUpInMs }: Outlook, view: View): Html | string {
  const { translate } = view
  if (outlook === 'unknown') return UNKNOWN
  if (outlook === 'upToDate') return translate('up to date')
  if (outlook === 'catchingUp') return `≈ ${duration(caughtUpInMs, view)}`
  return html`<strong class="warn">${translate('not catching up')}</strong>`
}
