import { messageTracks } from '../../admin/index.ts'
import type { ReceivedMessage } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { dlqTopic } from '../../protocol/index.ts'
import { resendDeadLetters } from '../deadLetters/deadLetterActions.ts'
import { fileOf, missingRow, rowOf } from '../deadLetters/exportDeadLetters.ts'
import { NotFoundError, TextError } from '../errors.ts'
import { queueBoundsOf } from '../messages/edges.ts'
import { consumeMessage, consumerResult } from '../messages/messageActions.ts'
import { findByKeyOrId } from '../messages/messages.ts'
import { positionsOf, positionText } from '../messages/positions.ts'
import { type Limits, messagesIn, queuesOf, searchBackwards } from '../messages/search.ts'
import type { FileContent } from '../page.ts'
import type { Changes, ReadCall, Reads } from './endpoint.ts'

/** Limits of a list without bodies, as in RocketMQ's dashboard. */
const LIST: Limits = { count: 2_000, ms: 10_000 }
const PAGE_SIZE = 20
/** Maximum total length of the bodies in a response, characters. */
const BODIES_MAX = 64 * 1024 * 1024

/** Converts a message to the form of `MessageView`; `messageBody` is null if it is left out. */
function viewOf(message: ReceivedMessage, messageBody: string | null): object {
  return {
    queueId: message.queue.queueId,
    storeSize: message.storeSizeBytes,
    queueOffset: message.queueOffset,
    sysFlag: message.sysFlag,
    bornTimestamp: message.bornTimestamp,
    bornHost: message.bornHost,
    storeTimestamp: message.storeTimestamp,
    storeHost: message.storeHost,
    msgId: message.messageId,
    commitLogOffset: message.commitLogOffset,
    bodyCRC: message.bodyCrc,
    reconsumeTimes: message.reconsumeTimes,
    preparedTransactionOffset: message.preparedTransactionOffset,
    topic: message.queue.topic,
    flag: message.flag,
    properties: Object.fromEntries(message.properties),
    messageBody
  }
}

/**
 * Converts messages with their whole bodies as text: JSON if the topic has a schema. Rejects with
 * TextError if they are too large together.
 */
async function fullViews(
  { source }: ReadCall,
  messages: Iterable<ReceivedMessage> | AsyncIterable<ReceivedMessage>
): Promise<object[]> {
  const reader = source.schemas.reader()
  const views: object[] = []
  let characters = 0
  for await (const message of messages) {
    await reader.yieldIfDue()
    const body = reader.read(message).bytes.toString('utf8')
    characters += body.length
    if (characters > BODIES_MAX)
      throw new TextError('These messages are too large in total: request fewer')
    views.push(viewOf(message, body))
  }
  return views
}

/** Finds a message by one of its ids. */
async function messageOf({ source, of }: ReadCall): Promise<ReceivedMessage> {
  const [message] = (await findByKeyOrId(source, of('topic'), of('msgId'))) ?? []
  if (message === undefined) throw new NotFoundError('No message {0}', [of('msgId')])
  return message
}

/** Returns the newest messages between the fields `begin` and `end`, without their bodies. */
async function listOf({ source, of }: ReadCall): Promise<readonly object[]> {
  const until = of('end') === '' ? '' : String(Number(of('end')) + 1)
  const fields: Readonly<Record<string, string>> = { since: of('begin'), until }
  const query = { of: (name: string) => fields[name] ?? '' }
  const view = (message: ReceivedMessage): object => viewOf(message, null)
  const found = await searchBackwards(source, of('topic'), query, view, LIST)
  return found?.values.slice(0, LIST.count) ?? []
}

/**
 * Returns a page of the messages between the fields `begin` and `end`, in Spring Data's format.
 * Page numbers start at 1 in the request and at 0 in the response. As in RocketMQ's dashboard, each
 * page has the next messages of all queues. `taskId` stores the end offsets of the queues, so that
 * new messages do not shift the pages.
 */
async function pageOf(call: ReadCall): Promise<object> {
  const { source, of } = call
  const { messages } = source.admin
  const queues = (await queuesOf(source, of('topic'))) ?? []
  const known = positionsOf(of('taskId'))
  const timeOf = (name: string, otherwise: number): number => Number(of(name) || otherwise)
  const edges = queueBoundsOf(source, of('topic'))
  const spans = await Promise.all(
    queues.map(async queue => ({
      queue,
      gaps: await edges.gaps(queue),
      from: await messages.offsetByTime(queue, timeOf('begin', 0)),
      end:
        known(queue) ??
        (await messages.offsetByTime(queue, timeOf('end', source.clock.wallMs()) + 1))
    }))
  )
  const sizes = spans.map(({ from, end, gaps }) => Math.max(0, gaps.count(from, end)))
  const totalElements = sizes.reduce((sum, size) => sum + size, 0)
  const size = Math.max(1, Number(of('pageSize')) || PAGE_SIZE)
  const number = Math.max(0, (Number(of('pageNum')) || 1) - 1)
  const [before, after] = [number * size, (number + 1) * size].map(count =>
    roundRobinCounts(sizes, count)
  )
  async function* selected(): AsyncGenerator<ReceivedMessage> {
    for (const [i, { queue, from, gaps }] of spans.entries())
      yield* messagesIn(
        source,
        queue,
        gaps.advance(from, before![i]!),
        gaps.advance(from, after![i]!)
      )
  }
  const content = await fullViews(call, selected())
  const totalPages = Math.ceil(totalElements / size)
  return {
    page: {
      content,
      totalElements,
      totalPages,
      number,
      size,
      numberOfElements: content.length,
      first: number === 0,
      last: number + 1 >= totalPages,
      empty: content.length === 0
    },
    taskId: positionText(spans.map(({ queue, end }) => [queue, end]))
  }
}

/**
 * Returns how many messages of each queue are among the first `count` if the queues are read round
 * robin.
 */
export function roundRobinCounts(sizes: readonly number[], count: number): number[] {
  const taken = (rounds: number): number =>
    sizes.reduce((sum, size) => sum + Math.min(size, rounds), 0)
  let [rounds, max] = [0, Math.max(0, ...sizes)]
  while (rounds < max) {
    const middle = Math.ceil((rounds + max) / 2)
    if (taken(middle) <= count) rounds = middle
    else max = middle - 1
  }
  let left = count - taken(rounds)
  return sizes.map(size => {
    if (size <= rounds || left <= 0) return Math.min(size, rounds)
    left -= 1
    return rounds + 1
  })
}

export const MESSAGE_READS: Reads = {
  'message/viewMessage.query': async call => {
    const message = await messageOf(call)
    return {
      messageView: (await fullViews(call, [message]))[0],
      messageTrackList: await messageTracks(call.source, message).catch(() => [])
    }
  },
  'message/queryMessagePageByTopic.query': pageOf,
  'message/queryMessageByTopic.query': listOf,
  'message/queryMessageByTopicAndKey.query': async call =>
    fullViews(call, (await findByKeyOrId(call.source, call.of('topic'), call.of('key'))) ?? []),
  'messageTrace/viewMessage.query': async call => ({
    messageView: (await fullViews(call, [await messageOf(call)]))[0]
  }),
  'dlqMessage/queryDlqMessageByConsumerGroup.query': pageOf
}

export const MESSAGE_CHANGES: Changes = {
  'message/consumeMessageDirectly.do': async call => {
    const { offsetMessageId } = await messageOf(call)
    const client = call.of('clientId')
    const resultOf = await call.run(consumeMessage, {
      // RocketMQ's dashboard allows this in any state.
      force: true,
      id: offsetMessageId,
      group: call.of('consumerGroup'),
      ...(client === '' ? {} : { client })
    })
    return consumerResult(resultOf)
  },
  'dlqMessage/batchResendDlqMessage.do': async call => {
    const results: object[] = []
    for (const { group, msgId } of deadLettersOf(call)) {
      const { offsetMessageId } = await deadLetterOf(call, group, msgId)
      await call.run(resendDeadLetters, { group, ids: [offsetMessageId] })
      results.push({ msgId, consumeResult: 'CR_SUCCESS', remark: null })
    }
    return results
  }
}

/** Paths of file downloads, which are also open to readers. */
export const EXPORTS = ['dlqMessage/exportDlqMessage.do', 'dlqMessage/batchExportDlqMessage.do']

/**
 * Exports the dead letters that a request names. A list has a row for those that are missing too.
 */
export function exportOf(call: ReadCall): FileContent {
  const deadLetters = deadLettersOf(call)
  async function* rows(): AsyncGenerator<readonly string[]> {
    const reader = call.source.schemas.reader(Number.POSITIVE_INFINITY)
    for (const { group, msgId } of deadLetters)
      try {
        yield rowOf(await deadLetterOf(call, group, msgId), reader)
      } catch (error) {
        if (deadLetters.length === 1) throw error
        yield missingRow(msgId, reasonOf(error))
      }
  }
  return fileOf(deadLetters[0]?.group ?? '', rows())
}

/** Returns the dead letters of a JSON list in the body, or the one of the fields. */
function deadLettersOf({ of, object }: ReadCall): { group: string; msgId: string }[] {
  const deadLetters: { group: string; msgId: string }[] = []
  for (;;) {
    const { consumerGroup, msgId } = object(String(deadLetters.length))
    if (msgId === undefined) break
    deadLetters.push({ group: String(consumerGroup), msgId: String(msgId) })
  }
  return deadLetters.length > 0 ? deadLetters : [{ group: of('consumerGroup'), msgId: of('msgId') }]
}

/** Rejects with NotFoundError if the group has no such dead letter. */
async function deadLetterOf(
  { source }: ReadCall,
  group: string,
  msgId: string
): Promise<ReceivedMessage> {
  const [deadLetter] = (await findByKeyOrId(source, dlqTopic(group), msgId)) ?? []
  if (deadLetter === undefined) throw new NotFoundError('No message {0}', [msgId])
  return deadLetter
}
