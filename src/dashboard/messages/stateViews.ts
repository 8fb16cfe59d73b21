/** Renders a message's states and events as text. */
import { html } from 'hono/html'
import type { Html, View } from '../page.ts'
import type { Text, Translate } from '../texts/texts.ts'
import type { TraceRow } from '../traces/traces.ts'
import { actionLink, groupLink, messagePath, time, zonedText } from '../views/html.ts'
import type { Event } from './events.ts'
import type { GroupState, State } from './groupStates.ts'

/** `{0}` is the number of the retry, `{1}` the time, `{2}` the group's filter. */
const STATE_TEXTS: Readonly<Record<State, readonly [tone: string, first: Text, retried?: Text]>> = {
  dead: ['bad', 'Dead letter since {1}'],
  held: ['bad', 'Retries exhausted after delivery {0}: retry or skip it'],
  retry: ['warn', 'Waiting for retry {0} at {1}'],
  behind: ['warn', 'Blocked by an earlier message'],
  inFlight: [
    'open',
    'Delivered and not acknowledged: redelivery at {1}',
    'Retry {0} is not acknowledged: redelivery at {1}'
  ],
  running: ['open', 'Being processed', 'Being processed in retry {0}'],
  waiting: ['open', 'Waiting for a consumer', 'Retry {0} is waiting for a consumer'],
  rateLimited: ['open', 'Rate-limited until {1}'],
  delayed: ['open', 'Not due before {1}'],
  uncommitted: ['open', 'Waiting for its transaction to commit'],
  skipped: ['', 'Skipped: it is not retried'],
  discarded: ['', 'Dead letter that was discarded'],
  cancelled: ['', 'Cancelled'],
  expired: ['', 'Expired: its time to live has ended'],
  consumedOrExpired: ['', 'Consumed, or skipped after its time to live'],
  rolledBack: ['', 'Its transaction was not committed'],
  passed: ['', 'Delivered: whether it failed is unknown'],
  unknown: ['', 'Unknown'],
  broadcast: ['', 'Broadcast: only its members know their progress'],
  consumed: ['good', 'Consumed', 'Consumed in retry {0}'],
  filtered: ['', 'Excluded by the filter {2}']
}

const FETCHED: (typeof STATE_TEXTS)[State] = [
  'open',
  'Fetched by a consumer: waiting, running or not yet committed'
]

/** States that last until a member takes the message. */
const NEEDS_MEMBER: readonly State[] = ['waiting', 'behind', 'retry']

/** Returns a state as a sentence, with the reason and the handler's progress. */
export function groupStateText(groupState: GroupState, nowMs: number, { translate }: View): Html {
  // Brokers name the consumer only if they know that its handler runs, or that it locks the queue.
  const isOnlyFetched = groupState.state === 'running' && groupState.client === ''
  const [tone, first, retried = first] = isOnlyFetched ? FETCHED : STATE_TEXTS[groupState.state]
  const at = shortTime(groupState.atMs, nowMs)
  const text = translate(
    groupState.retry > 0 ? retried : first,
    groupState.retry,
    at,
    groupState.filter ?? ''
  )
  return html`<strong class="${tone}">${text}</strong>${groupState.reason === '' ? '' : html`: <span class="reason">${groupState.reason}</span>`}${progressOf(groupState.progress, translate)}`
}

/** Omits the date if it is today. */
function shortTime(wallMs: number, nowMs: number): string {
  const [today] = zonedText(nowMs).split(' ')
  return zonedText(wallMs).replace(`${today} `, '')
}

function progressOf(json: string, translate: Translate): Html | string {
  if (json === '') return ''
  return html`<span class="progress">${translate('Progress')}: ${progressValue(json, translate)}</span>`
}

/** Shows a number as a percentage, a text as it is, and anything else as JSON. */
export function progressValue(json: string, translate: Translate): Html | string {
  const percent = json === '' ? Number.NaN : Number(json)
  return percent >= 0 && percent <= 100
    ? html`<progress max="100" value="${percent}"></progress> ${translate('{0} %', percent)}`
    : json.replace(/^"([^\\]*)"$/, '$1')
}

/** Creates the card of one group: its state, an explanation, and the available actions. */
export function groupStateCard(
  groupState: GroupState,
  page: { id: string; nowMs: number },
  view: View
): Html {
  const { translate } = view
  const { name, state, stack } = groupState
  const link = (action: string, text: Text): Html | string =>
    actionLink(view, action, text, { id: page.id, group: name })
  const offers = (remedy: GroupState['remedies'][number]): boolean =>
    groupState.remedies.includes(remedy)
  const mayRepeat = groupState.filter !== '' && ['consumed', 'passed'].includes(state)
  const actions = [
    offers('retry') ? link('retryMessage', 'Retry now') : '',
    offers('resend') && !offers('retry') ? link('resendMessage', 'Resend') : '',
    offers('resend') ? link('correctMessage', 'Correct and resend') : '',
    state === 'dead' && groupState.copyId !== ''
      ? actionLink(view, 'discardDeadLetters', 'Discard', { group: name, ids: groupState.copyId })
      : '',
    offers('skip') ? link('skipMessage', 'Skip message') : '',
    mayRepeat ? link('consumeMessage', 'Consume again') : ''
  ]
  return html`<li class="${STATE_TEXTS[state][0]}"><div class="group">${name === '' ? '' : groupLink(view, name)}</div>
<div class="state"><p>${groupStateText(groupState, page.nowMs, view)}</p>
${notesOf(groupState, page.nowMs, view).map(note => html`<small>${note}</small>`)}
${stack === '' ? '' : html`<details><summary>${translate('Stack')}</summary><code class="stack">${stack}</code></details>`}
</div><div class="links">${actions}</div></li>`
}

function notesOf(groupState: GroupState, nowMs: number, view: View): (Html | string)[] {
  const { translate } = view
  const { state, filter, blockerId, resentMs, client } = groupState
  const notes = [
    blockerId !== '' &&
      html`<a href="${view.to(messagePath(blockerId))}">${translate('Show the message that blocks it')}</a>`,
    groupState.isBlocking && translate('Later messages of its queue or key wait for it.'),
    groupState.isCorrected && translate('This group has the corrected body.'),
    resentMs > 0 && translate('Resent at {0}.', shortTime(resentMs, nowMs)),
    client !== '' && `${translate('Client')}: ${client}`,
    !groupState.mayConsume && translate('The group is paused.'),
    filter === '' &&
      !groupState.isPopping &&
      NEEDS_MEMBER.includes(state) &&
      translate('No members connected.'),
    filter === '' &&
      state === 'consumed' &&
      groupState.retry === 0 &&
      resentMs === 0 &&
      translate('Or excluded by a filter: no registered member reports one.')
  ]
  return notes.filter(note => note !== false)
}

const EVENT_TEXTS: Readonly<Record<Event['kind'], readonly [tone: string, text: Text]>> = {
  accepted: ['', 'Accepted, to be delivered later'],
  stored: ['', 'Stored in its topic'],
  duplicate: ['', 'A send with the same deduplication key was dropped'],
  cancelled: ['', 'Cancelled'],
  failed: ['warn', 'Delivery {0} failed'],
  skipped: ['', 'Pending retry skipped or cancelled'],
  discarded: ['', 'Discarded'],
  consumed: ['good', 'Consumed'],
  dead: ['bad', 'Dead-lettered'],
  resent: ['open', 'Resent'],
  corrected: ['open', 'Corrected and resent']
}

/** Creates a timeline of what brokers have stored and clients have traced, oldest first. */
export function traceTimeline(
  events: readonly Event[],
  traces: readonly TraceRow[],
  view: View
): Html {
  const { translate, to } = view
  const left = new Set(traces)
  const isTraced = ({ kind, group }: Event): boolean =>
    kind === 'consumed' &&
    traces.some(each => each.kind === kind && each.success && each.group === group)
  const stored = events
    .filter(event => !isTraced(event))
    .map(({ kind, atMs, group, retry, reason, id }) => {
      // The client's trace of a failure that the broker has stored goes into the same line.
      const failure = [...left].findLast(
        each => !each.success && each.group === group && each.startMs <= atMs
      )
      const isSame = failure !== undefined && (kind === 'failed' || kind === 'dead')
      const client = isSame && left.delete(failure) ? ` (${failure.clientAddress})` : ''
      const [tone, text] = EVENT_TEXTS[kind]
      const what = translate(text, retry)
      const link = id === '' ? what : html`<a href="${to(messagePath(id))}">${what}</a>`
      return {
        atMs,
        tone,
        group,
        words: html`${link}${reason === '' ? '' : `: ${reason}`}${client}`
      }
    })
  const traced = [...left].map(({ kind, success, startMs, costMs, group, clientAddress }) => {
    const consumed = success ? 'Handled by {0} in {1} ms' : 'Failed at {0} after {1} ms'
    const text = kind === 'sent' && success ? 'Sent by {0} in {1} ms' : consumed
    const words = translate(text, clientAddress, costMs)
    const tone = !success ? 'warn' : kind === 'consumed' ? 'good' : ''
    return { atMs: startMs, tone, group, words }
  })
  const all = [...traced, ...stored].sort(
    (a, b) => Number(a.atMs === 0) - Number(b.atMs === 0) || a.atMs - b.atMs
  )
  if (all.length === 0) return html`<p class="empty">${translate('No trace found.')}</p>`
  return html`<ol class="trace">${all.map(({ atMs, tone, group, words }) => html`<li class="${tone}">${atMs === 0 ? html`<span class="unknown"></span>` : time(atMs)} <span>${group === '' ? '' : html`<b>${group}</b> `}${words}</span></li>`)}</ol>`
}
