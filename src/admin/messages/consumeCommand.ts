import { describeQueue, type MessageQueue, subscribeQueues } from '../../client/index.ts'
import { pause, reasonOf } from '../../platform/index.ts'
import { type CommandContext, command, type Emit, emitted } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import {
  flag,
  integer,
  integerOr,
  required,
  timestamp,
  type Values,
  value
} from '../cli/options.ts'
import { TIME_FORMATS, textOf, timeWithMillis } from '../text/format.ts'
import { type MessageValue, messageValue, printedText } from '../text/messageText.ts'
import { noteEmptyPull, offsetRange } from './printCommands.ts'

const COUNT_DEFAULT = 128
const PULL_MESSAGES_MAX = 32
/** Long polling timeout. */
const FOLLOW_WAIT_MS = 10_000
const FOLLOW_PAUSE_MS = 1_000

const OPTIONS = {
  topic: required('t', 'topic to read'),
  brokerName: value('b', 'only from this broker group'),
  queueId: value('i', 'only from this queue, needs -b', integer),
  offset: value('o', 'from this offset on, needs -i', integer),
  consumerGroup: value('g', 'ignored: offsets are neither read nor stored'),
  beginTimestamp: value('s', `from this time: ${TIME_FORMATS}`, timestamp),
  endTimestamp: value('e', 'up to this time, likewise', timestamp),
  MessageNumber: integerOr('c', 'messages of each queue', COUNT_DEFAULT),
  follow: flag('', 'wait for new messages until Ctrl-C, from now on or from -s or -o')
}

type Selection = Values<typeof OPTIONS>

export const consumeMessage = command({
  name: 'consumeMessage',
  description: 'Read some messages of a topic',
  example: '-t Orders -c 10',
  options: OPTIONS,
  routedBy: ({ topic, brokerName }) => (brokerName === null ? topic : undefined),
  async *run(context, options) {
    const { topic, brokerName, queueId } = options
    checkOptions(options, context.platform.clock.wallMs())
    const queues = subscribeQueues(await context.admin.route(topic)).filter(
      queue =>
        (brokerName === null || queue.brokerName === brokerName) &&
        (queueId === null || queueId < 0 || queue.queueId === queueId)
    )
    if (queues.length === 0) throw new CommandError('the topic has no such queue')
    if (options.follow)
      yield* emitted<MessageValue[]>(emit =>
        Promise.all(queues.map(queue => followQueue(context, queue, options, emit)))
      )
    else for (const queue of queues) yield* consumeQueue(context, queue, options)
  },
  isEndless: ({ follow }) => follow,
  text: (messages, { follow }) => textOf(messages, follow ? followedText : printedText)
})

/** Emits messages as they arrive. Continues after a failover. */
async function followQueue(
  context: CommandContext,
  queue: MessageQueue,
  { offset: start, beginTimestamp: beginMs }: Selection,
  emit: Emit<MessageValue[]>
): Promise<never> {
  const { admin, platform } = context
  let offset =
    start ??
    (await (beginMs === null
      ? admin.messages.maxOffset(queue)
      : admin.messages.offsetByTime(queue, beginMs)))
  let lastError = ''
  for (;;) {
    try {
      const result = await admin.messages.pull(queue, offset, { waitMs: FOLLOW_WAIT_MS })
      emit(result.messages.map(each => messageValue(each, null, each.body.toString('utf8'))))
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

function followedText(message: MessageValue): string {
  const { storeTimestamp, topic, brokerName, queueId, queueOffset, tag, keys, body } = message
  const marks = [...(tag === null ? [] : [tag]), ...keys].map(mark => `[${mark}] `).join('')
  const position = `${topic} ${brokerName}/${queueId}@${queueOffset}`
  return `${timeWithMillis(storeTimestamp)} ${position} ${marks}${body}\n`
}

function checkOptions(options: Selection, nowMs: number): void {
  const { brokerName, queueId, offset, beginTimestamp: beginMs, endTimestamp: endMs } = options
  if (options.MessageNumber <= 0) throw new CommandError('Please input a positive messageNumber!')
  if (queueId !== null && brokerName === null)
    throw new CommandError('Please set the brokerName before queueId!')
  if (offset !== null && queueId === null)
    throw new CommandError('Please set queueId before offset!')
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

async function* consumeQueue(context: CommandContext, queue: MessageQueue, options: Selection) {
  const count = options.MessageNumber
  const range = await offsetRange(context, queue, options)
  let offset = options.offset ?? range.from
  if (offset < range.from || offset > range.to) {
    throw new CommandError(
      `the offset ${offset} is outside the queue, which has ${range.from} to ${range.to}`
    )
  }
  if (range.to - offset > count) {
    if (options.brokerName !== null) context.note('The oldler %d message will be provided%n', count)
    else
      context.note('The older %d message of the %d queue will be provided%n', count, queue.queueId)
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
      context.note('Consume ok%n')
      const messages = result.messages.filter(each => each.queueOffset < end)
      yield messages.map(each => messageValue(each, result, each.body.toString('utf8')))
    } else {
      noteEmptyPull(context, queue, result, offset)
      if (result.status !== 'noMatchedMessage') return
    }
    if (result.nextOffset <= offset) return
    offset = result.nextOffset
  }
}
