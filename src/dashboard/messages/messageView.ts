/** The page of one message: where it came from, each group's state, its body, its trace. */
import { html } from 'hono/html'
import {
  BODY_CORRECTED,
  FAILURE_PROPERTIES,
  MessageProperty,
  REPEATING_JOB
} from '../../protocol/index.ts'
import type { Html, RenderedPage, View } from '../page.ts'
import {
  actionLink,
  definitionList,
  groupLink,
  messagePath,
  noWrap,
  number,
  table,
  time,
  topicLink
} from '../views/html.ts'
import { BODY_FORMS } from './bodies.ts'
import type { Message } from './message.ts'
import { groupStateCard, traceTimeline } from './stateViews.ts'

/** Reserved properties that applications set. */
const PRODUCER_PROPERTIES: readonly string[] = [
  MessageProperty.SHARDING_KEY,
  MessageProperty.PRIORITY,
  MessageProperty.LITE_TOPIC,
  MessageProperty.CORRELATION_ID
]
const BROKER_PROPERTIES: ReadonlySet<string> = new Set(
  [...Object.values(MessageProperty), ...FAILURE_PROPERTIES, BODY_CORRECTED].filter(
    name => !PRODUCER_PROPERTIES.includes(name)
  )
)

export function showMessage(message: Message, view: View): RenderedPage {
  const { translate, to } = view
  const { id, uniqueId, events, traces, untraced } = message
  const named = new Map(message.properties)
  const keys = named.get(MessageProperty.KEYS) ?? named.get(MessageProperty.SHARDING_KEY)
  const isDelayed = message.groups.some(({ state }) => state === 'delayed')
  return {
    title: translate('Message {0}', keys ?? uniqueId),
    links: html`${isDelayed ? html`${actionLink(view, 'deliverMessageNow', 'Deliver now', { id })}${actionLink(view, 'cancelMessage', 'Cancel message', { id })}` : ''}`,
    body: html`${origin(message, view)}
${states(message, view)}
${steps(message, view)}
${message.corrections.map(({ group, text, ...copy }) => html`<h2>${translate('Corrected body, for {0}', group)}</h2>${cutNote(copy, view)}<pre>${text}</pre>`)}
${body(message, view)}
<h2>${translate('Trace')}</h2>
${traceTimeline(events, traces, view)}
<p><a href="${to('/traces', { id: uniqueId })}">${translate('Search another trace topic')}</a>
${untraced === '' ? '' : html`<small>${translate("Clients' traces are missing: {0}", untraced)}</small>`}</p>
${properties(message, view)}`
  }
}

function origin(message: Message, view: View): Html {
  const { translate, to } = view
  const named = new Map(message.properties)
  const [tag, job] = [named.get(MessageProperty.TAGS), named.get(REPEATING_JOB)]
  const original = message.events.find(({ kind }) => kind === 'stored')
  const isCopy = original !== undefined && original.id !== message.id
  return html`<p class="origin">${topicLink(view, message.topic)}${tag === undefined ? '' : html` <span>${translate('Tag')}: ${tag}</span>`}
<span>${translate('Sent')}: ${time(message.bornMs)}, ${message.bornHost}</span>
${job === undefined ? '' : html`<span>${translate('Recurring job')}: <a href="${to('/jobs', { q: job })}">${job}</a></span>`}
${isCopy ? html`<span>${translate('This is its copy in {0}.', message.queue.topic)} <a href="${to(messagePath(original.id))}">${translate('Show the original')}</a></span>` : ''}</p>`
}

function states(message: Message, view: View): Html {
  const { translate } = view
  const { groups, moreGroups, isComplete } = message
  const notes = [
    !isComplete && translate('Retries and dead letters could not all be searched.'),
    moreGroups > 0 && translate('{0} further groups are not shown.', moreGroups),
    groups.some(({ consumed }) => consumed) &&
      translate('A group that began later, or skipped its backlog, counts as having consumed it.')
  ]
  return html`<h2>${translate('Consumer groups')}</h2>
${groups.length === 0 ? html`<p class="empty">${translate(isComplete ? 'No consumer groups.' : 'Unknown')}</p>` : html`<ul class="fates">${groups.map(groupState => groupStateCard(groupState, message, view))}</ul>`}
${notes.map(note => (note === false ? '' : html`<small>${note}</small>`))}`
}

function steps({ sent, moreSent }: Message, view: View): Html | string {
  if (sent.length + moreSent === 0) return ''
  const { translate, to } = view
  return html`${table(
    view,
    { title: 'Sent by its step', rows: sent, empty: 'No messages found.' },
    [
      {
        title: 'Message',
        of: ({ id, name }) => html`<a href="${to(messagePath(id))}">${noWrap(name)}</a>`
      },
      { title: 'Topic', of: ({ topic }) => topicLink(view, topic) },
      { title: 'Group', of: ({ group }) => groupLink(view, group) }
    ]
  )}${moreSent > 0 ? html`<small>${translate('and {0} more', moreSent)}</small>` : ''}`
}

function cutNote({ id, isCut }: Pick<Message, 'id' | 'isCut'>, view: View): Html | string {
  const { translate, to } = view
  return isCut
    ? html`<p class="warn">${translate('Only the beginning is shown.')} <a href="${to(`/api${messagePath(id)}/body`)}">${translate('Download the whole body')}</a></p>`
    : ''
}

function body(message: Message, view: View): Html {
  const { form: shown, bytes, undecoded, text, corrections } = message
  const { translate } = view
  const forms = BODY_FORMS.map(
    form =>
      html`<a href="?as=${form}"${form === shown ? html` aria-current="true"` : ''}>${translate(form)}</a>`
  )
  return html`<section><div class="title"><h2>${translate(corrections.length > 0 ? 'Body before the correction, {0} bytes' : 'Body, {0} bytes', bytes)}</h2><span class="choices">${forms}</span></div>
${undecoded === '' ? '' : html`<p class="warn">${translate('The body does not match the schema of the topic: {0}', undecoded)}</p>`}
${cutNote(message, view)}<pre>${text}</pre></section>`
}

function properties(message: Message, { translate }: View): Html {
  const { queue, offset, properties: all } = message
  return html`<h2>${translate('Properties')}</h2>
${definitionList([[translate('Message id'), message.uniqueId], ...all.filter(([name]) => !BROKER_PROPERTIES.has(name))])}
<details><summary>${translate('For brokers')}</summary>
${definitionList([
  [translate("Broker's id"), message.id],
  [
    translate('Queue'),
    `${queue.topic} ${queue.brokerName} ${queue.queueId}, ${translate('Offset')} ${offset}`
  ],
  [translate('Stored'), html`${time(message.storeMs)}, ${message.storeHost}`],
  [translate('Retried'), number(message.retries)],
  ...all.filter(([name]) => BROKER_PROPERTIES.has(name))
])}</details>`
}
