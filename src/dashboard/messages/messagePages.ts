import { html } from 'hono/html'
import { type Html, page, type View } from '../page.ts'
import { table } from '../views/html.ts'
import { BODY_FORMS } from './bodies.ts'
import { loadMessage, messageResponse } from './message.ts'
import { loadMessages, MESSAGES_FIELDS, type Messages, messagesResponse } from './messages.ts'
import { messageColumns, moreFilters, olderLink, searchFields } from './messageTable.ts'
import { showMessage } from './messageView.ts'

export const MESSAGE_PAGES = [
  page({
    path: '/messages',
    summary: 'Messages of a topic, newest first',
    fields: MESSAGES_FIELDS,
    response: messagesResponse,
    load: loadMessages,
    show: (messages, view) => {
      const [topic, q] = [view.query.of('topic').trim(), view.query.of('key').trim()]
      return {
        title: view.translate('Messages'),
        links: tailLink(messages, view),
        body: messagesBody(messages, view),
        ...(topic === '' && q !== '' ? { redirect: view.to('/find', { q }) } : {})
      }
    }
  }),
  page({
    path: '/messages/:id',
    summary: "A message by the broker's id",
    fields: { as: `form of the body: ${BODY_FORMS.join(', ')}; default: the first that fits` },
    response: messageResponse,
    isSearch: true,
    load: loadMessage,
    show: showMessage
  })
]

function tailLink({ isTopicKnown }: Messages, { translate, query, to }: View): Html {
  const topic = query.of('topic').trim()
  return isTopicKnown && topic !== ''
    ? html`<a class="button" href="${to('/messages/tail', { topic })}">${translate('Follow')}</a>`
    : html``
}

function messagesBody({ isTopicKnown, rows, olderMs, topics }: Messages, view: View): Html {
  const { translate, query } = view
  const topic = query.of('topic')
  const hasQuery = topic.trim() !== '' || query.of('key').trim() !== ''
  return html`<form class="search many" role="search">
<input name="topic" list="topics" value="${topic}" placeholder="${translate('Topic')}" aria-label="${translate('Topic')}">
<datalist id="topics">${topics.map(name => html`<option value="${name}"></option>`)}</datalist>
<input name="key" value="${query.of('key')}" placeholder="${translate('Key or message id')}" aria-label="${translate('Key or message id')}">
<button>${translate('Search')}</button>
${moreFilters(view)}
</form>
${!hasQuery ? '' : isTopicKnown ? table(view, { rows, empty: 'No messages found.' }, messageColumns(view)) : html`<p class="empty">${translate('No topic {0}', topic)}</p>`}
${olderLink(view, olderMs, Object.keys(MESSAGES_FIELDS))}
${topic.trim() !== '' && (rows.length > 0 || olderMs !== null) ? exportLinks(view) : ''}`
}

function exportLinks({ translate, query, to }: View): Html {
  const { topic = '', ...fields } = searchFields(query, Object.keys(MESSAGES_FIELDS))
  const path = `/api/topics/${encodeURIComponent(topic.trim())}/export`
  return html`<p class="buttons"><a class="button" href="${to(path, fields)}">${translate('Export')}</a>
<a class="button" href="${to(path, { ...fields, format: 'jsonl' })}">${translate('Export as JSON Lines')}</a>
<small>${translate('An export has all that the search finds. Excel cuts long bodies, and JSON Lines does not.')}</small></p>`
}
