import { html } from 'hono/html'
import { permText } from '../../admin/index.ts'
import { seriesOf } from '../history/series.ts'
import { type Html, page, type View } from '../page.ts'
import { chart } from '../views/chart.ts'
import {
  actionLink,
  atLeast,
  definitionList,
  duration,
  groupLink,
  noWrap,
  number,
  numberColumn,
  size,
  table,
  time,
  topicLink
} from '../views/html.ts'
import { listPage } from '../views/listPage.ts'
import { TOPIC_KINDS } from './kinds.ts'
import {
  loadTopics,
  TOPIC_SORTING,
  type TopicRow,
  type TopicTotals,
  topicRow,
  topicTotals
} from './topicList.ts'
import { loadTopic, type Topic, topicResponse } from './topics.ts'

export const TOPIC_PAGES = [
  listPage<TopicRow, TopicTotals>({
    path: '/topics',
    summary: 'Topics, the largest first',
    title: 'Topics',
    kinds: TOPIC_KINDS,
    texts: {
      ofUsers: 'Topics of users',
      all: 'all topics',
      none: 'No topics yet.',
      unmatched: 'No topic matches.'
    },
    create: { name: 'createTopic', title: 'Create topic' },
    row: topicRow,
    load: loadTopics,
    sorting: TOPIC_SORTING,
    totals: { fields: topicTotals.shape, show: diskUsage },
    columns: view => [
      { title: 'Topic', sort: 'name', of: row => nameCell(row, view) },
      { title: 'Kind', sort: 'kind', of: ({ kind }) => view.translate(kind) },
      numberColumn('Size', sizeCell, 'bytes'),
      numberColumn('Owed', owedCell, 'owedBytes'),
      numberColumn('Messages', row => atLeast(number(row.messages), row.isPartial), 'messages'),
      numberColumn('Largest lag', row => lagCell(row, view), 'lag'),
      { title: 'Oldest message', sort: 'oldestMs', of: ({ oldestMs }) => time(oldestMs) },
      numberColumn('Retention', row => retention(row, view), 'retentionMs'),
      numberColumn('In/s', ({ putTps }) => putTps, 'putTps'),
      numberColumn('Queues', ({ queues }) => queues, 'queues'),
      { title: 'Access', sort: 'perm', of: ({ perm }) => permText(perm) }
    ]
  }),
  page({
    path: '/topics/:topic',
    summary: 'A topic with its route, queues and consumer groups',
    response: topicResponse,
    load: loadTopic,
    show: (topic, view) => ({
      title: topic.name,
      links: topicLinks(topic, view),
      body: topicBody(topic, view)
    })
  })
]

/** Shows the size of each kind of topic, also of those that the list omits. */
function diskUsage(
  { logBytes, kinds, isPartial }: TopicTotals,
  { translate, to }: View
): Html | string {
  if (kinds.length === 0) return ''
  const rest = kinds.reduce((left, { bytes }) => left - bytes, logBytes)
  return html`<p class="totals"><strong>${translate('On disk: {0}', atLeast(size(logBytes), isPartial))}</strong>
${kinds.map(({ kind, bytes }) => html`<a href="${to('/topics', { kind })}">${translate('{0}: {2}', translate(kind), '', atLeast(size(bytes), isPartial))}</a>`)}
${isPartial || rest <= 0 ? '' : html`<span>${translate('not in a topic: {0}', size(rest))}</span>`}</p>`
}

/** Links to the topic's page, unless it has no route. */
function nameCell({ name, kind, queues }: TopicRow, view: View): Html {
  return kind === 'system' && queues === 0 ? noWrap(name) : topicLink(view, name)
}

function sizeCell({ bytes, isPartial, isEstimate }: Topic | TopicRow): string {
  return isEstimate && !isPartial ? `≈ ${size(bytes)}` : atLeast(size(bytes), isPartial)
}

function owedCell({ owedBytes, isPartial }: Topic | TopicRow): string {
  return atLeast(size(owedBytes), isPartial)
}

function lagCell({ lag, lagGroup, isLagPartial }: TopicRow, view: View): Html {
  return html`${atLeast(number(lag), isLagPartial)}${lagGroup === '' ? '' : html`<small>${groupLink(view, lagGroup)}</small>`}`
}

function retention({ kind, retentionMs }: Topic | TopicRow, view: View): string {
  if (retentionMs !== 0) return duration(retentionMs, view)
  return view.translate(kind === 'dead letters' ? 'until resolved' : 'no limit')
}

function topicLinks({ name, kind }: Topic, view: View): Html {
  const topic = { topic: name }
  const isSystem = kind === 'system'
  return html`<a class="button" href="${view.to('/messages', topic)}">${view.translate('Messages')}</a>
${
  isSystem
    ? ''
    : html`<a class="button" href="${view.to('/delayed', topic)}">${view.translate('Delayed messages')}</a>
${actionLink(view, 'sendMessage', 'Send a message', topic)}
${actionLink(view, 'changeTopic', 'Change', topic)}
${actionLink(view, 'setRetention', 'Set retention', topic)}
${actionLink(view, 'deleteTopic', 'Delete', topic)}`
}`
}

function topicBody(topic: Topic, view: View): Html {
  const { name, kind, places, queues, groups, schema } = topic
  const { translate } = view
  return html`${definitionList([
    [translate('Kind'), translate(kind)],
    [translate('Size'), sizeCell(topic)],
    [translate('Owed'), owedCell(topic)],
    [translate('Oldest message'), time(topic.oldestMs)],
    [translate('Messages'), atLeast(number(topic.messages), topic.isPartial)],
    [translate('Retention'), retention(topic, view)]
  ])}
${chart(view, 'Messages per second', [
  [translate('In'), seriesOf.topicIn(name)],
  [translate('Out'), seriesOf.topicOut(name)]
])}
${table(view, { title: 'Consumer groups', rows: groups, empty: 'No consumer groups.' }, [
  { title: 'Group', of: ({ name }) => groupLink(view, name) },
  numberColumn('Lag', ({ lag }) => lag),
  { title: 'Actions', of: group => offsetLinks(view, name, group.name) }
])}
${table(view, { title: 'Queues', rows: queues, empty: 'No queues.' }, [
  { title: 'Broker', of: ({ broker }) => broker },
  numberColumn('Queue', ({ queueId }) => String(queueId)),
  numberColumn('Min offset', ({ minOffset }) => minOffset),
  numberColumn('Max offset', ({ maxOffset }) => maxOffset),
  { title: 'Newest message', of: ({ lastMs }) => time(lastMs) }
])}
${table(view, { title: 'Route', rows: places, empty: 'No queues.' }, [
  { title: 'Broker', of: ({ cluster, broker }) => `${cluster} / ${broker}` },
  { title: 'Addresses', of: ({ addresses }) => addresses.join(', ') },
  numberColumn('Read queues', ({ readQueues }) => readQueues),
  numberColumn('Write queues', ({ writeQueues }) => writeQueues),
  { title: 'Access', of: ({ perm }) => permText(perm) }
])}
${schemaSection(name, schema, view)}`
}

function schemaSection(topic: string, schema: Topic['schema'], view: View): Html {
  const { translate, mayChange } = view
  if (schema === null && !mayChange) return html``
  return html`<section><div class="title"><h2>${translate('Schema')}</h2><div class="links">
${actionLink(view, 'setSchema', 'Set schema', { topic })}${schema === null ? '' : actionLink(view, 'deleteSchema', 'Delete schema', { topic })}</div></div>
${schema === null ? html`<p class="empty">${translate('Without a schema, bodies are shown as they are.')}</p>` : html`<p>${schema.format} ${schema.type}</p><pre>${schema.text}</pre>`}</section>`
}

/** Creates links that move a group's offsets in a topic. */
export function offsetLinks(view: View, topic: string, group: string): Html | string {
  if (!view.mayChange) return ''
  return html`${actionLink(view, 'resetOffset', 'Reset offset', { group, topic })}${actionLink(view, 'skipBacklog', 'Skip backlog', { group, topic })}`
}
