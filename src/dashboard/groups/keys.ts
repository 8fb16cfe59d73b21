/** The keys of a group in a topic that is ordered by key: their page, and actions for one key. */
import { html } from 'hono/html'
import { z } from 'zod'
import { keyCommands, keyProgressOf } from '../../admin/index.ts'
import { type Action, action, commandLine, nameField, type Scope, timeField } from '../action.ts'
import { NotFoundError } from '../errors.ts'
import { type Html, type PageQuery, page, timeOf, type View } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import type { Text } from '../texts/texts.ts'
import {
  actionLink,
  definitionList,
  groupLink,
  noWrap,
  number,
  numberColumn,
  reasonCell,
  search,
  table,
  time,
  topicLink
} from '../views/html.ts'

const storeTime = z
  .number()
  .describe('store time of the oldest unacknowledged message, ms since 1970; or 0')

const keyRow = z.object({
  key: z.string(),
  state: z.enum(['HELD', 'RETRYING', 'SLOW', 'IN_FLIGHT', 'WAITING']),
  isStuck: z.boolean(),
  messages: z.int().describe('unacknowledged messages, as far as the brokers have read the topic'),
  deliveries: z.int().describe('deliveries of its first unacknowledged message'),
  oldestTimestamp: storeTime,
  queueId: z.int().describe('queue of that message; -1 if it was not delivered yet'),
  queueOffset: z.int(),
  nextDeliveryTimestamp: z.number().describe('when it is redelivered, ms since 1970; or 0'),
  clientId: z.string().describe('consumer that received it last; empty if none did'),
  reason: z.string().describe('the last failure; empty if unknown'),
  stack: z.string()
})
type KeyRow = z.output<typeof keyRow>

export const keysResponse = z.object({
  group: z.string(),
  topic: z.string(),
  lag: z.int().describe('messages that are not acknowledged'),
  inFlight: z.int(),
  keys: z.int().describe('keys with unacknowledged messages'),
  stuckKeys: z.int(),
  oldestTimestamp: storeTime,
  list: z.array(keyRow).describe('up to 100 keys: the stuck ones first, then the oldest')
})
export type Keys = z.output<typeof keysResponse>

/** Returns null if the topic is not ordered by key. */
export async function findKeys(
  { admin }: ClusterSource,
  group: string,
  topic: string,
  key: string | null = null
): Promise<Keys | null> {
  const progress = await keyProgressOf(admin, group, topic, key)
  return progress === null ? null : { group, topic, ...progress, list: [...progress.list] }
}

async function requireKeys(...args: Parameters<typeof findKeys>): Promise<Keys> {
  const keys = await findKeys(...args)
  if (keys === null) throw new NotFoundError('{0} does not read {1} by key', [args[1], args[2]])
  return keys
}

export function keysPath({ group, topic }: { group: string; topic: string }): string {
  return `/groups/${encodeURIComponent(group)}/keys/${encodeURIComponent(topic)}`
}

export const KEY_PAGE = page({
  path: '/groups/:group/keys/:topic',
  summary: 'The pending keys of a consumer group in a topic that is ordered by key',
  fields: { q: 'only this key' },
  response: keysResponse,
  load: (source: ClusterSource, query: PageQuery) =>
    requireKeys(source, query.of('group'), query.of('topic'), query.of('q') || null),
  show: ({ group, topic, ...keys }, view) => ({
    title: view.translate('Keys of {0} in {1}', group, topic),
    links: html`${actionLink(view, 'rewindKey', 'Rewind a key', { group, topic, key: view.query.of('q') })}`,
    body: html`${definitionList([
      [view.translate('Group'), groupLink(view, group)],
      [view.translate('Topic'), topicLink(view, topic)],
      [view.translate('Lag'), number(keys.lag)],
      [view.translate('In flight'), number(keys.inFlight)],
      [view.translate('Pending keys'), number(keys.keys)],
      [view.translate('Stuck keys'), number(keys.stuckKeys)],
      [view.translate('Oldest message'), time(keys.oldestTimestamp)]
    ])}
${search(view, 'Complete key')}
${keyTable(view, { group, topic }, keys.list)}`
  })
})

export function keyTable(
  view: View,
  { group, topic }: { group: string; topic: string },
  rows: readonly KeyRow[]
): Html {
  const actions = ({ key, isStuck }: KeyRow): Html => {
    const link = (name: string, text: Text) => actionLink(view, name, text, { group, topic, key })
    return html`${isStuck ? link('retryKey', 'Retry now') : ''}${link('skipKey', 'Skip message')}${link('rewindKey', 'Rewind')}`
  }
  return table(view, { rows, empty: 'No pending messages.' }, [
    {
      title: 'Key',
      of: ({ key, queueId }) =>
        queueId < 0
          ? noWrap(key)
          : html`<a href="${view.to('/find', { q: key })}">${noWrap(key)}</a>`
    },
    {
      title: 'State',
      of: row =>
        html`${stateText(row, view)}${row.reason === '' ? '' : html`: ${reasonCell(row.reason)}`}<small class="long">${row.clientId}</small>`
    },
    numberColumn('Messages', ({ messages }) => messages),
    { title: 'Oldest message', of: ({ oldestTimestamp }) => time(oldestTimestamp) },
    { title: 'Next delivery', of: row => time(row.nextDeliveryTimestamp) },
    { title: 'Actions', of: actions }
  ])
}

function stateText({ state, deliveries }: KeyRow, { translate }: View): string {
  const texts = {
    HELD: 'Retries exhausted after delivery {0}: retry or skip it',
    RETRYING: 'Not acknowledged in delivery {0}',
    SLOW: 'Being processed for more than 30 s',
    IN_FLIGHT: 'Being processed',
    WAITING: 'Waiting for a consumer'
  } as const
  return translate(texts[state], deliveries)
}

const keyFields = z.object({
  group: nameField('Group'),
  topic: nameField('Topic'),
  key: nameField('Key')
})
type KeyFields = z.output<typeof keyFields>

/** Describes how many messages wait after the key's first one. Rejects if it has none. */
async function backlogText(
  { group, topic, key }: KeyFields,
  { source, translate }: Scope
): Promise<string> {
  const { list } = await requireKeys(source, group, topic, key)
  if (list.length === 0) throw new NotFoundError('The key {0} has no pending messages', [key])
  const messages = list.reduce((sum, row) => sum + row.messages, 0)
  return translate('Further pending messages of the key: {0}.', messages - 1)
}

export const KEY_ACTIONS: readonly Action[] = [
  action({
    name: 'retryKey',
    title: 'Retry now',
    fields: keyFields,
    isComplete: true,
    effect: async (named, scope) => [
      scope.translate(
        '{0} receives the first pending message of {1} now, with a fresh retry count.',
        named.group,
        named.key
      ),
      await backlogText(named, scope)
    ],
    commands: async named => [commandLine(keyCommands.retryKey, named)],
    next: keysPath
  }),
  action({
    name: 'skipKey',
    title: 'Skip message',
    fields: keyFields,
    isComplete: true,
    isDangerous: true,
    effect: async (named, scope) => [
      scope.translate(
        'The first pending message of {0} becomes a dead letter of {1}.',
        named.key,
        named.group
      ),
      await backlogText(named, scope)
    ],
    commands: async named => [commandLine(keyCommands.skipKey, named)],
    next: keysPath
  }),
  action({
    name: 'rewindKey',
    title: 'Rewind a key',
    fields: keyFields.extend({
      time: timeField('The key continues with its first message stored at this time or later')
    }),
    effect: async ({ group, topic, key }, { source, translate }) => {
      await requireKeys(source, group, topic, key)
      return [
        translate('{0} receives the messages of {1} again from that time, in order.', group, key)
      ]
    },
    commands: async ({ group, topic, key, time }) => [
      commandLine(keyCommands.rewindKey, { group, topic, key, timestamp: timeOf(time)! })
    ],
    next: keysPath
  })
]
