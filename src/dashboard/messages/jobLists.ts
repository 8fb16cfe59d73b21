/** Lists of the messages in one state, as `mq.waiting` and the like return them. */
import { html } from 'hono/html'
import { z } from 'zod'
import type { PendingMessage, QueuedMessage } from '../../client/index.ts'
import { parseOffsetMessageId } from '../../protocol/index.ts'
import type { Html, PageQuery, View } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import type { Text } from '../texts/texts.ts'
import {
  actionLink,
  type Column,
  messagePath,
  numberColumn,
  reasonCell,
  table,
  time,
  UNKNOWN,
  wrapping
} from '../views/html.ts'
import { preview } from './bodies.ts'
import { progressValue } from './stateViews.ts'

const ROWS = 50

export const JOB_STATES = ['waiting', 'running', 'delayed', 'retrying', 'dead'] as const
export type JobState = (typeof JOB_STATES)[number]
export const STATE_NAMES: Readonly<Record<JobState, Text>> = {
  waiting: 'Waiting',
  running: 'Running',
  delayed: 'Delayed',
  retrying: 'Retrying',
  dead: 'Dead'
}

const jobRow = z.object({
  id: z.string().describe("the broker's message id"),
  key: z.string(),
  text: z.string().describe('beginning of the body; empty if it is large'),
  dueMs: z.number().describe('when it is due, or else when it was stored, ms since 1970'),
  failures: z.int(),
  reason: z.string().describe('the last failure; empty if unknown'),
  client: z.string().describe('the member that runs it; empty if unknown'),
  software: z.string().describe("that member's language or name, and version; empty if unknown"),
  progress: z.string().describe("JSON that its handler reported last; empty if there's none")
})
type JobRow = z.output<typeof jobRow>

export const jobListFields = {
  rows: z.array(jobRow).describe('earliest first'),
  next: z.string().describe('`after` of the next page; empty if there is none')
}
type JobList = z.output<z.ZodObject<typeof jobListFields>>

interface Selection {
  readonly topic: string
  /** Not used for `delayed`. */
  readonly group: string
  readonly state: Exclude<JobState, 'dead'>
  readonly members?: readonly { clientId: string; language: string; version: string }[]
}

/** Returns the page after the field `after`. `dueFromMs` is for delayed messages and retries. */
export async function loadJobList(
  source: ClusterSource,
  { topic, group, state, members = [] }: Selection,
  query: PageQuery,
  dueFromMs = 0
): Promise<JobList> {
  const [, at, offsetMessageId = '', brokerName = ''] =
    /^(\d{1,15}) (\w+) (.+)$/.exec(query.of('after')) ?? []
  const isValid = parseOffsetMessageId(offsetMessageId) !== null
  const after = isValid ? { dueAtMs: Number(at), offsetMessageId, brokerName } : undefined
  const options = { limit: ROWS + 1, after }
  const { jobs } = source.admin
  let found: readonly (PendingMessage | QueuedMessage)[]
  if (state === 'delayed') found = await jobs.delayed(topic, { ...options, dueFromMs })
  else if (state === 'retrying')
    found = await jobs.retrying(topic, group, { ...options, dueFromMs })
  else found = await jobs.queued(topic, group, state, options)
  const reader = source.schemas.reader()
  const software = new Map(members.map(each => [each.clientId, `${each.language} ${each.version}`]))
  const rows = found.slice(0, ROWS).map(each => ({
    id: each.offsetMessageId,
    key: each.message?.keys.join(' ') ?? '',
    text: each.message === null ? '' : preview(reader.read(each.message).bytes),
    dueMs: 'dueAtMs' in each ? each.dueAtMs : each.storedAtMs,
    failures: each.failures,
    reason: each.reason ?? '',
    client: 'worker' in each ? (each.worker ?? '') : '',
    software: ('worker' in each && software.get(each.worker ?? '')?.trim()) || '',
    progress: 'progress' in each && each.progress !== null ? JSON.stringify(each.progress) : ''
  }))
  const last = found.length > ROWS ? rows.at(-1)! : null
  return { rows, next: last ? `${last.dueMs} ${last.id} ${found[ROWS - 1]!.brokerName}` : '' }
}

export function jobTable(
  { rows, next }: JobList,
  { group, state }: Omit<Selection, 'topic'>,
  nextPath: string,
  view: View
): Html {
  const { translate, to } = view
  const isPending = state === 'delayed' || state === 'retrying'
  const actions = ({ id }: JobRow): Html =>
    state === 'delayed'
      ? html`${actionLink(view, 'deliverMessageNow', 'Deliver now', { id })}${actionLink(view, 'cancelMessage', 'Cancel message', { id })}`
      : state === 'running'
        ? html`${actionLink(view, 'abortMessage', 'Abort', { id, group })}`
        : html`${actionLink(view, 'retryMessage', 'Retry now', { id, group })}${actionLink(view, 'skipMessage', 'Skip message', { id, group })}`
  const ofRunning: Column<JobRow>[] = [
    {
      title: 'Client',
      of: ({ client, software }) =>
        html`${wrapping(client) || UNKNOWN}<br><small>${software}</small>`
    },
    { title: 'Progress', of: ({ progress }) => progressValue(progress, translate) || UNKNOWN }
  ]
  const ofFailures: Column<JobRow>[] = [
    numberColumn('Failures', ({ failures }) => failures),
    { title: 'Reason', of: ({ reason }) => reasonCell(reason) }
  ]
  const columns: Column<JobRow>[] = [
    {
      title: 'Message',
      of: ({ id, text }) =>
        html`<a class="preview" href="${to(messagePath(id))}">${text.trim() || id}</a>`
    },
    { title: 'Keys', of: ({ key }) => wrapping(key) },
    { title: isPending ? 'Next delivery' : 'Stored', of: ({ dueMs }) => time(dueMs) },
    ...(state === 'running' ? ofRunning : []),
    ...(state === 'retrying' || rows.some(({ failures }) => failures > 0) ? ofFailures : []),
    ...(view.mayChange && state !== 'waiting' ? [{ title: 'Actions' as const, of: actions }] : [])
  ]
  return html`${table(view, { rows, empty: 'No messages found.' }, columns)}
${next === '' ? '' : html`<p class="pager"><a href="${nextPath}">${translate('Next')}</a></p>`}`
}
