import {
  compareText,
  describeQueue,
  type MessageQueue,
  type PullResult,
  queueKey,
  type ReceivedMessage,
  subscribeQueues
} from '../../client/index.ts'
import { type Command, type CommandContext, CommandError, required, value } from '../cli/command.ts'
import { parseTime, TIME_FORMATS } from '../text/format.ts'
import { javaQueueOrder } from '../text/javaOrder.ts'
import { messageText, messageValue, type QueueBounds } from '../text/messageText.ts'

const PULL_MESSAGES = 32

/** RocketMQ's names for the status of a pull. */
export const STATUS_NAME: Record<PullResult['status'], string> = {
  found: 'FOUND',
  noNewMessage: 'NO_NEW_MSG',
  noMatchedMessage: 'NO_MATCHED_MSG',
  offsetIllegal: 'OFFSET_ILLEGAL'
}

const charset = value('c', 'charsetName', 'encoding of the bodies (default UTF-8)')
export const TAGS = value(
  's',
  'subExpression',
  'only messages with these tags, e.g. "TagA || TagB"'
)
export const BEGIN = value('b', 'beginTimestamp', `from this time: ${TIME_FORMATS}`)
export const END = value('e', 'endTimestamp', 'up to this time, likewise')

/** Parses an option's time. Throws UsageError if it is invalid. */
export function timeOption(context: CommandContext, short: string): number | null {
  const text = context.args.get(short)
  if (text === null) return null
  const wallMs = parseTime(text)
  if (wallMs === null) {
    throw new CommandError(`"${text}" is not a time: use ${TIME_FORMATS}`)
  }
  return wallMs
}

/** Returns a decoder for bodies. Throws for an unknown encoding. */
export function bodyDecoder(context: CommandContext, short: string): (body: Buffer) => string {
  const name = context.args.get(short) ?? 'UTF-8'
  try {
    const decoder = new TextDecoder(name)
    return body => decoder.decode(body)
  } catch (error) {
    throw new CommandError(`the encoding ${name} is unknown`, { cause: error })
  }
}

/** Returns the offsets of a queue between two times, or of the whole queue. */
export async function offsetRange(
  context: CommandContext,
  queue: MessageQueue,
  times: { begin: string; end: string }
): Promise<{ from: number; to: number }> {
  const { messages } = context.admin
  const beginMs = timeOption(context, times.begin)
  const endMs = timeOption(context, times.end)
  const [from, to] = await Promise.all([
    beginMs === null ? messages.minOffset(queue) : messages.offsetByTime(queue, beginMs),
    endMs === null ? messages.maxOffset(queue) : messages.offsetByTime(queue, endMs)
  ])
  return { from, to }
}

export const printMsg: Command = {
  name: 'printMsg',
  description: 'Print the messages of a topic',
  options: [
    required('t', 'topic', 'name of the topic'),
    charset,
    TAGS,
    BEGIN,
    END,
    value('d', 'printBody', 'print the bodies, true or false (default true)'),
    value('l', 'lmqParentTopic', 'if -t is a light message queue: its parent topic')
  ],
  async run(context) {
    const { args } = context
    const decode = bodyDecoder(context, 'c')
    const withBody = args.boolean('d', true)
    for (const queue of javaQueueOrder(await queuesToPrint(context), each => each)) {
      const { from, to } = await offsetRange(context, queue, { begin: 'b', end: 'e' })
      context.printTextOnly('minOffset=%s, maxOffset=%s, %s%n', from, to, describeQueue(queue))
      await readQueue(context, queue, { from, to }, result => {
        for (const message of result.messages) {
          const body = withBody ? decode(message.body) : 'NOT PRINT BODY'
          printMessage(context, message, result, body)
        }
      })
      context.printTextOnly('%s%n', '-'.repeat(56))
    }
  }
}

/**
 * Returns the topic's queues. For a light message queue, returns its single queue on each broker of
 * `-l`.
 */
async function queuesToPrint({ args, admin }: CommandContext): Promise<MessageQueue[]> {
  const topic = args.required('t')
  const parent = args.get('l')
  if (parent === null) return subscribeQueues(await admin.route(topic))
  const { brokers } = await admin.messages.route(parent)
  return brokers.map(({ brokerName }) => ({ topic, brokerName, queueId: 0 }))
}

/** Prints a message as RocketMQ's tools do. */
export function printMessage(
  context: CommandContext,
  message: ReceivedMessage,
  bounds: QueueBounds,
  body: string
): void {
  const text = (): string =>
    `MSGID: ${message.messageId} ${messageText(message, bounds)} BODY: ${body}\n`
  context.show(messageValue(message, body), text)
}

/** Pulls a range of a queue and reports why if it ends early. `take` receives each pull result. */
export async function readQueue(
  context: CommandContext,
  queue: MessageQueue,
  range: QueueRange,
  onResult: (result: PullResult) => void | Promise<void>
): Promise<void> {
  for await (const result of pullsOf(context, queue, range)) await onResult(result)
}

interface QueueRange {
  readonly from: number
  readonly to: number
  readonly skipCancelled?: boolean
}

/** Like `readQueue`, but yields the pull results. */
export async function* pullsOf(
  context: CommandContext,
  queue: MessageQueue,
  range: QueueRange
): AsyncGenerator<PullResult, void> {
  let offset = range.from
  while (offset < range.to) {
    const result = await context.admin.messages.pull(queue, offset, {
      maxMessages: Math.min(PULL_MESSAGES, range.to - offset),
      expression: context.args.get('s') ?? '*',
      skipCancelled: range.skipCancelled ?? false
    })
    const inRange = result.messages.filter(message => message.queueOffset < range.to)
    if (result.status === 'found') yield { ...result, messages: inRange }
    else {
      const status = STATUS_NAME[result.status]
      const text = result.status === 'noMatchedMessage' ? 'no matched msg' : 'print msg finished'
      context.printTextOnly(
        '%s %s. status=%s, offset=%s%n',
        describeQueue(queue),
        text,
        status,
        offset
      )
      if (result.status !== 'noMatchedMessage') return
    }
    // Avoid an endless loop if a broker returns the same offset.
    if (result.nextOffset <= offset) return
    offset = result.nextOffset
  }
}

export const printMsgByQueue: Command = {
  name: 'printMsgByQueue',
  description: 'Print or count the messages of a queue',
  options: [
    required('t', 'topic', 'name of the topic'),
    required('a', 'brokerName', 'broker group of the queue'),
    required('i', 'queueId', 'number of the queue'),
    charset,
    TAGS,
    BEGIN,
    END,
    value('p', 'printMsg', 'print the messages, true or false (default false)'),
    value('d', 'printBody', 'print the bodies, true or false (default false)'),
    value('f', 'calculate', 'count the messages of each tag, true or false (default false)')
  ],
  async run(context) {
    const { args } = context
    const queue = {
      topic: args.required('t'),
      brokerName: args.required('a'),
      queueId: args.integer('i', 0)
    }
    const queues = subscribeQueues(await context.admin.route(queue.topic))
    if (!queues.some(each => queueKey(each) === queueKey(queue)))
      throw new CommandError(`there is no ${describeQueue(queue)}`)
    const decode = bodyDecoder(context, 'c')
    const print = args.boolean('p', false)
    const withBody = args.boolean('d', false)
    const counts = new Map<string, number>()
    const range = await offsetRange(context, queue, { begin: 'b', end: 'e' })
    await readQueue(context, queue, range, result => {
      for (const message of result.messages) {
        const tag = message.tag ?? 'null'
        counts.set(tag, (counts.get(tag) ?? 0) + 1)
        if (!print) continue
        const body = withBody ? decode(message.body) : 'NOT PRINT BODY'
        printMessage(context, message, result, body)
      }
    })
    if (!args.boolean('f', false)) return
    const sorted = [...counts].sort(([a, m], [b, n]) => n - m || compareText(a, b))
    for (const [tag, count] of sorted) context.print('Tag: %-30s Count: %s%n', tag, count)
  }
}
