/** Findings that need an operator's attention, shown at the top of the home page. */
import { html } from 'hono/html'
import { z } from 'zod'
import { isAboutServers } from '../../admin/index.ts'
import { withUptimeTimeout } from '../../platform/index.ts'
import { connections, progressOf } from '../groups/groups.ts'
import { keysPath } from '../groups/keys.ts'
import { outstandingOf } from '../groups/open.ts'
import { isGrowing, isJammed } from '../history/catchUp.ts'
import { seriesOf } from '../history/series.ts'
import type { Html, View } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import type { Text } from '../texts/texts.ts'

/** Findings of one kind that the page shows. */
const SHOWN_MAX = 5
/** Groups with the largest lags, whose trends and members are checked; and as many idle ones. */
const LAGGING_MAX = 20
/** Period in which a lag must have grown, ms. */
const GROWING_MS = 300_000
/** Time after which the page appears without the remaining findings, ms. */
const TIMEOUT_MS = 3_000

const KINDS = [
  'critical',
  'deadLetters',
  'stuckKeys',
  'jammed',
  'growingLag',
  'noConsumer',
  'paused',
  'warning'
] as const

const findingRow = z.object({
  kind: z.enum(KINDS).describe("`critical` and `warning` are brokers' conditions"),
  subject: z.string().describe('the consumer group, or host:port of the broker'),
  detail: z.string().describe("the condition's text, or the topic of the keys; else empty"),
  count: z.int().describe('dead letters, keys or lag; 0 for a condition')
})
type Finding = z.output<typeof findingRow>

export const attentionResponse = z.object({
  findings: z.array(findingRow).describe('the most urgent first'),
  isComplete: z.boolean().describe('whether all brokers could be checked')
})
export type Attention = z.output<typeof attentionResponse>

/** Never rejects: the page must also show an unhealthy cluster. */
export async function loadAttention(source: ClusterSource): Promise<Attention> {
  const findings: Finding[] = []
  let isComplete = true
  const checks = [conditionsOf, stuckOf, laggingOf].map(check =>
    check(source, findings).catch(() => {
      isComplete = false
    })
  )
  const isInTime = await withUptimeTimeout(source.clock, TIMEOUT_MS, Promise.all(checks))
  return {
    findings: findings.toSorted(
      (a, b) => KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind) || b.count - a.count
    ),
    isComplete: isComplete && isInTime
  }
}

/** Adds the conditions that `mqadmin check` reports. */
async function conditionsOf(source: ClusterSource, findings: Finding[]): Promise<void> {
  const requests = (await source.members()).map(async subject => {
    for (const [key, detail] of await source.runtimeStats(subject)) {
      const [kind, name] = key.split('.')
      // The page lists each missing group once, from the name servers.
      if (name === 'groupMissing') continue
      if (name === undefined || (kind !== 'warning' && kind !== 'critical')) continue
      if (!isAboutServers(name) || findings.every(each => each.detail !== detail))
        findings.push({ kind, subject, detail, count: 0 })
    }
  })
  await Promise.allSettled(requests)
  await Promise.all(requests)
}

/** Adds dead letters and stuck keys, summed over the broker groups. */
async function stuckOf(source: ClusterSource, findings: Finding[]): Promise<void> {
  const responses = await Promise.all((await source.brokers()).map(each => source.open(each)))
  const sums = new Map<string, Finding>()
  const add = (kind: Finding['kind'], subject: string, detail: string, count: number): void => {
    const name = `${kind} ${subject} ${detail}`
    if (count > 0)
      sums.set(name, { kind, subject, detail, count: count + (sums.get(name)?.count ?? 0) })
  }
  for (const { name, deadLetters, stuckKeys } of responses.flatMap(each => each?.groups ?? [])) {
    add('deadLetters', name, '', deadLetters)
    for (const { topic, count } of stuckKeys) add('stuckKeys', name, topic, count)
  }
  for (const finding of sums.values()) findings.push(finding)
  if (responses.includes(null)) throw new Error('a broker does not count dead letters')
}

/** Adds groups whose lag grows, or that have a lag and no consumer or no progress. */
async function laggingOf(source: ClusterSource, findings: Finding[]): Promise<void> {
  const all = await progressOf(source, { of: () => '' })
  const behind = all.filter(({ lag }) => lag > 0)
  const idle = behind.filter(({ getTps }) => getTps === 0)
  const lagging = [...new Set([behind, idle].flatMap(some => some.slice(0, LAGGING_MAX)))]
  if (lagging.length === 0) return
  const nowMs = source.clock.wallMs()
  const names = lagging.flatMap(({ name }) => [seriesOf.groupLag(name), seriesOf.groupOut(name)])
  const curves = await source.history
    .read(names, nowMs - GROWING_MS, nowMs, nowMs)
    .catch(() => null)
  const open = await outstandingOf(source)
  const checks = lagging.map(async ({ name: subject, lag: count, pause }, at) => {
    const isIdle = !open(subject).isPopping && (await connections(source, subject)).length === 0
    const [lags = [], reads = []] = curves?.series.slice(2 * at) ?? []
    const add = (kind: Finding['kind']) => findings.push({ kind, subject, detail: '', count })
    if (pause !== null) add('paused')
    else if (isIdle) add('noConsumer')
    // Consumers have nothing to read until a retry is due.
    else if (count <= open(subject).timedRetries) return
    else if (isJammed(lags, reads, count)) add('jammed')
    else if (isGrowing(lags, count)) add('growingLag')
  })
  await Promise.all(checks)
}

/** `{0}` is the subject, `{1}` the count, `{2}` the detail. */
const FINDING_TEXTS: Readonly<
  Record<Finding['kind'], readonly [tone: string, text: Text, more: string]>
> = {
  critical: ['bad', '{0}: {2}', ''],
  deadLetters: ['bad', 'Unresolved dead letters of {0}: {1}', '/dead-letters'],
  stuckKeys: ['warn', 'Stuck keys of {0} in {2}: {1}', '/groups'],
  jammed: [
    'bad',
    '{0} is jammed: it has consumers and a lag of {1}, but makes no progress',
    '/groups'
  ],
  growingLag: ['warn', 'The lag of {0} is growing: {1}', '/groups'],
  noConsumer: ['warn', '{0} has no consumer, and a lag of {1}', '/groups'],
  paused: ['warn', '{0} is paused, and has a lag of {1}', '/groups'],
  warning: ['warn', '{0}: {2}', '']
}

function pathOf({ kind, subject, detail }: Finding): string {
  const name = encodeURIComponent(subject)
  if (kind === 'stuckKeys') return keysPath({ group: subject, topic: detail })
  return `${FINDING_TEXTS[kind][2] || '/brokers'}/${name}`
}

/** `outages` are translated sentences about members and proxies; they come first. */
export function attentionList(
  { findings, isComplete }: Attention,
  outages: readonly string[],
  view: View
): Html {
  const { translate, to } = view
  const item = (tone: string, text: string, path = ''): Html =>
    html`<li class="${tone}"><p>${text}</p>${path === '' ? '' : html`<a class="button" href="${to(path)}">${translate('Open')}</a>`}</li>`
  const items = KINDS.flatMap(kind => {
    const [tone, text, more] = FINDING_TEXTS[kind]
    const own = findings.filter(finding => finding.kind === kind)
    const shown = own.slice(0, more === '' ? own.length : SHOWN_MAX)
    const left = own.length - shown.length
    return [
      ...shown.map(each =>
        item(tone, translate(text, each.subject, each.count, each.detail), pathOf(each))
      ),
      ...(left > 0 ? [item(tone, translate('and {0} more', left), more)] : [])
    ]
  })
  items.unshift(...outages.map(text => item('bad', text)))
  if (!isComplete)
    items.push(
      item('', translate('Dead letters, keys, lag and conditions could not all be checked.'))
    )
  if (items.length === 0)
    items.push(
      item('good', translate('Nothing: no dead letters, stuck keys, growing lag or conditions.'))
    )
  return html`<h2>${translate('Needs attention')}</h2><ul class="fates attention">${items}</ul>`
}
