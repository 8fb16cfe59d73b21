import {
  describeQueue,
  type MessageQueue,
  type ReceivedMessage,
  subscribeQueues
} from '../../client/index.ts'
import { pause, reasonOf } from '../../platform/index.ts'
import {
  type Command,
  type CommandContext,
  CommandError,
  flag,
  required,
  value
} from '../cli/command.ts'
import { TIME_FORMATS, timeWithMillis } from '../text/format.ts'
import { messageValue } from '../text/messageText.ts'
import { offsetRange, printMessage, STATUS_NAME, timeOption } from './printCommands.ts'

const COUNT_DEFAULT = 128
const PULL_MESSAGES_MAX = 32
/** Long polling timeout. */
const FOLLOW_WAIT_MS = 10_000
const FOLLOW_PAUSE_MS = 1_000

export const consumeMessage: Command = {
  name: 'consumeMessage',
  description: 'Read some messages of a topic',
  options: [
    required('t', 'topic', 'topic to read'),
    value('b', 'brokerName', 'only from this broker group'),
    value('i', 'queueId', 'only from this queue, needs -b'),
    value('o', 'offset', 'from this offset on, needs -i'),
    value('g', 'consumerGroup', 'ignored: offsets are neither read nor stored'),
    value('s', 'beginTimestamp', `from this time: ${TIME_FORMATS}`),
    value('e', 'endTimestamp', 'up to this time, likewise'),
    value('c', 'MessageNumber', 'messages of each queue (default 128)'),
    flag('', 'follow', 'wait for new messages until Ctrl-C, from now on or from -s or -o')
  ],
  async run(context) {
    const { args } = context
    const count = args.integer('c', COUNT_DEFAULT)
    checkConsumeArguments(context, count)
    const route = await context.admin.route(args.required('t'))
    const broker = args.get('b')
    const queueId = args.integer('i', -1)
    const queues = subscribeQueues(route).filter(
      queue =>
        (broker === null || queue.brokerName === broker) &&
        (queueId < 0 || queue.queueId === queueId)
    )
    if (queues.length === 0) throw new CommandError('the topic has no such queue')
    if (!args.has('follow')) {
      for (const queue of queues) await consumeQueue(context, queue, count)
      return
    }
    context.markStreaming()
    await Promise.all(queues.map(queue => followQueue(context, queue)))
  }
}

/** Prints each message in one line as it arrives. Continues after a failover. */
async function followQueue(context: CommandContext, queue: MessageQueue): Promise<never> {
  const { admin, args, platform } = context
  const beginMs = timeOption(context, 's')
  let offset = args.has('o')
    ? args.integer('o', 0)
    : beginMs === null
      ? await admin.messages.maxOffset(queue)
      : await admin.messages.offsetByTime(queue, beginMs)
  let lastError = ''
  for (;;) {
    try {
      const result = await admin.messages.pull(queue, offset, { waitMs: FOLLOW_WAIT_MS })
      for (const message of result.messages) {
        const body = message.body.toString('utf8')
        context.show(messageValue(message, body), () => followedText(message, body))
      }
      offset = result.nextOffset
      lastError = ''
    } catch (error) {
      const reason = reasonOf(error)
      if (reason !== lastError) context.warn(`${describeQueue(queue)}: ${reason}; trying again`)
      lastError = reason
      await pause(platform.clock, FOLLOW_PAUSE_MS)
    }
  }
}

function followedText(message: ReceivedMessage, body: string): string {
  const { storeTimestamp, topic, queue, queueOffset, tag, keys } = message
  const marks = [...(tag === null ? [] : [tag]), ...keys].map(mark => `[${mark}] `).join('')
  const position = `${topic} ${queue.brokerName}/${queue.queueId}@${queueOffset}`
  return `${timeWithMillis(storeTimestamp)} ${position} ${marks}${body}\n`
}

function checkConsumeArguments(context: CommandContext, count: number): void {
  const { args } = context
  if (count <= 0) throw new CommandError('Please input a positive messageNumber!')
  if (args.has('i') && !args.has('b')) {
    throw new CommandError('Please set the brokerName before queueId!')
  }
  if (args.has('o') && !args.has('i')) throw new CommandError('Please set queueId before offset!')
  const nowMs = context.platform.clock.wallMs()
  const beginMs = timeOption(context, 's')
  const endMs = timeOption(context, 'e')
  if (beginMs !== null && beginMs > nowMs) {
    throw new CommandError('Please set the beginTimestamp before now!')
  }
  if (endMs !== null && endMs > nowMs) {
    throw new CommandError('Please set the endTimestamp before now!')
  }
  if (beginMs !== null && endMs !== null && beginMs > endMs) {
    throw new CommandError(
      'Please make sure that the beginTimestamp is less than or equal to the endTimestamp'
    )
  }
}

async function consumeQueue(
  context: CommandContext,
  queue: MessageQueue,
  count: number
): Promise<void> {
  const { args } = context
  const range = await offsetRange(context, queue, { begin: 's', end: 'e' })
  let offset = args.integer('o', range.from)
  if (offset < range.from || offset > range.to) {
    throw new CommandError(
      `the offset ${offset} is outside the queue, which has ${range.from} to ${range.to}`
    )
  }
  if (range.to - offset > count) {
    if (args.has('b')) context.printTextOnly('The oldler %d message will be provided%n', count)
    else {
      context.printTextOnly(
        'The older %d message of the %d queue will be provided%n',
        count,
        queue.queueId
      )
    }
  }
  let end = Math.min(range.to, offset + count)
  while (offset < end) {
    const result = await context.admin.messages.pull(queue, offset, {
      maxMessages: Math.min(PULL_MESSAGES_MAX, end - offset)
    })
    if (result.status === 'found') {
      // Offsets in a gap have no messages, and do not count.
      const skipped = result.nextOffset - offset - result.messages.length
      end = Math.min(range.to, end + skipped)
      context.printTextOnly('Consume ok%n')
      for (const message of result.messages.filter(each => each.queueOffset < end))
        printMessage(context, message, result, message.body.toString('utf8'))
    } else {
      const matched = result.status === 'noMatchedMessage'
      const words = matched ? 'no matched msg' : 'print msg finished'
      const status = STATUS_NAME[result.status]
      context.printTextOnly(
        '%s %s. status=%s, offset=%s%n',
        describeQueue(queue),
        words,
        status,
        offset
      )
      if (!matched) return
    }
    if (result.nextOffset <= offset) return
    offset = result.nextOffset
  }
}
