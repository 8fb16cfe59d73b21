import {
  compareText,
  describeQueue,
  type MessageQueue,
  type PullResult,
  queueKey,
  subscribeQueues
} from '../../client/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { booleanOr, integer, required, timestamp, type Values, value } from '../cli/options.ts'
import { unlessSilent } from '../cli/reach.ts'
import { format, TIME_FORMATS, textOf } from '../text/format.ts'
import { javaQueueOrder } from '../text/javaOrder.ts'
import { messageValue, printedText } from '../text/messageText.ts'

const PULL_MESSAGES = 32

/** RocketMQ's names for the status of a pull. */
const STATUS_NAME: Record<PullResult['status'], string> = {
  found: 'FOUND',
  noNewMessage: 'NO_NEW_MSG',
  noMatchedMessage: 'NO_MATCHED_MSG',
  offsetIllegal: 'OFFSET_ILLEGAL'
}

const CHARSET = {
  charsetName: value('c', 'encoding of the bodies (default UTF-8)')
}

export const SELECTION = {
  subExpression: value('s', 'only messages with these tags, e.g. "TagA || TagB"'),
  beginTimestamp: value('b', `from this time: ${TIME_FORMATS}`, timestamp),
  endTimestamp: value('e', 'up to this time, likewise', timestamp)
}

/** Returns a decoder for bodies. Throws for an unknown encoding. */
export function bodyDecoder(name: string | null): (body: Buffer) => string {
  try {
    const decoder = new TextDecoder(name ?? 'UTF-8')
    return body => decoder.decode(body)
  } catch (error) {
    throw new CommandError(`the encoding ${name} is unknown`, { cause: error })
  }
}

/** Returns the offsets of a queue between two times, or of the whole queue. */
export async function offsetRange(
  context: CommandContext,
  queue: MessageQueue,
  { beginTimestamp: beginMs, endTimestamp: endMs }: Omit<Values<typeof SELECTION>, 'subExpression'>
): Promise<{ from: number; to: number }> {
  const { messages } = context.admin
  const [from, to] = await Promise.all([
    beginMs === null ? messages.minOffset(queue) : messages.offsetByTime(queue, beginMs),
    endMs === null ? messages.maxOffset(queue) : messages.offsetByTime(queue, endMs)
  ])
  return { from, to }
}

export const printMsg = command({
  name: 'printMsg',
  description: 'Print the messages of a topic',
  example: '-t Orders -s paid',
  options: {
    topic: required('t', 'name of the topic'),
    ...CHARSET,
    ...SELECTION,
    printBody: booleanOr('d', 'print the bodies, true or false', true),
    lmqParentTopic: value('l', 'if -t is a light message queue: its parent topic')
  },
  routedBy: ({ topic }) => topic,
  async *run(context, options) {
    const decode = bodyDecoder(options.charsetName)
    const { topic, lmqParentTopic, printBody, subExpression } = options
    const queues = await queuesToPrint(context, topic, lmqParentTopic)
    for (const queue of javaQueueOrder(queues, each => each))
      yield* unlessSilent(context, queue.brokerName, async function* () {
        const { from, to } = await offsetRange(context, queue, options)
        context.note('minOffset=%s, maxOffset=%s, %s%n', from, to, describeQueue(queue))
        for await (const pull of pullsOf(context, queue, { from, to, subExpression }))
          yield pull.messages.map(each =>
            messageValue(each, pull, printBody ? decode(each.body) : null)
          )
        context.note('%s%n', '-'.repeat(56))
      })
  },
  text: messages => textOf(messages, printedText)
})

/**
 * Returns the topic's queues. For a light message queue, returns its single queue on each broker of
 * `-l`.
 */
async function queuesToPrint(
  { admin }: CommandContext,
  topic: string,
  parent: string | null
): Promise<MessageQueue[]> {
  if (parent === null) return subscribeQueues(await admin.route(topic))
  const { brokers } = await admin.messages.route(parent)
  return brokers.map(({ brokerName }) => ({ topic, brokerName, queueId: 0 }))
}

/** Notes why a pull has returned no messages, as RocketMQ's tools do. */
export function noteEmptyPull(
  context: CommandContext,
  queue: MessageQueue,
  { status }: PullResult,
  offset: number
): void {
  const text = status === 'noMatchedMessage' ? 'no matched msg' : 'print msg finished'
  context.note(
    '%s %s. status=%s, offset=%s%n',
    describeQueue(queue),
    text,
    STATUS_NAME[status],
    offset
  )
}

interface QueueRange {
  readonly from: number
  readonly to: number
  readonly subExpression?: string | null
  readonly skipCancelled?: boolean
}

/** Pulls a range of a queue, and notes why if it ends early. */
export async function* pullsOf(
  context: CommandContext,
  queue: MessageQueue,
  range: QueueRange
): AsyncGenerator<PullResult, void> {
  let offset = range.from
  while (offset < range.to) {
    const result = await context.admin.messages.pull(queue, offset, {
      maxMessages: Math.min(PULL_MESSAGES, range.to - offset),
      expression: range.subExpression ?? '*',
      skipCancelled: range.skipCancelled ?? false
    })
    const inRange = result.messages.filter(message => message.queueOffset < range.to)
    if (result.status === 'found') yield { ...result, messages: inRange }
    else {
      noteEmptyPull(context, queue, result, offset)
      if (result.status !== 'noMatchedMessage') return
    }
    // Avoid an endless loop if a broker returns the same offset.
    if (result.nextOffset <= offset) return
    offset = result.nextOffset
  }
}

export const printMsgByQueue = command({
  name: 'printMsgByQueue',
  description: 'Print or count the messages of a queue',
  example: '-t Orders -a RaftNode00 -i 0 -p true -f true',
  options: {
    topic: required('t', 'name of the topic'),
    brokerName: required('a', 'broker group of the queue'),
    queueId: required('i', 'number of the queue', integer),
    ...CHARSET,
    ...SELECTION,
    printMsg: booleanOr('p', 'print the messages, true or false', false),
    printBody: booleanOr('d', 'print the bodies, true or false', false),
    calculate: booleanOr('f', 'count the messages of each tag, true or false', false)
  },
  async *run(context, options) {
    const { topic, brokerName, queueId, subExpression, printMsg, printBody } = options
    const queue = { topic, brokerName, queueId }
    const queues = subscribeQueues(await context.admin.route(topic))
    if (!queues.some(each => queueKey(each) === queueKey(queue)))
      throw new CommandError(`there is no ${describeQueue(queue)}`)
    const decode = bodyDecoder(options.charsetName)
    const counts = new Map<string | null, number>()
    const range = await offsetRange(context, queue, options)
    for await (const pull of pullsOf(context, queue, { ...range, subExpression })) {
      for (const { tag } of pull.messages) counts.set(tag, (counts.get(tag) ?? 0) + 1)
      if (printMsg)
        yield pull.messages.map(each =>
          messageValue(each, pull, printBody ? decode(each.body) : null)
        )
    }
    if (!options.calculate) return
    const sorted = [...counts].sort(([a, m], [b, n]) => n - m || compareText(`${a}`, `${b}`))
    for (const [tag, count] of sorted) yield { tag, count }
  },
  text: result =>
    Array.isArray(result)
      ? textOf(result, printedText)
      : format('Tag: %-30s Count: %s%n', result.tag ?? 'null', result.count)
})
