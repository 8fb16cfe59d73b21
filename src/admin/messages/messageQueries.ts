import { join } from 'node:path'
import { anyAddress, type Producer, type ReceivedMessage } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { isLightQueue } from '../../protocol/index.ts'
import {
  type Command,
  type CommandContext,
  CommandError,
  flag,
  ROUTE,
  required,
  value
} from '../cli/command.ts'
import { messageLines, type QueueBounds } from '../text/messageText.ts'
import { type MessageTrack, messageTracks } from './messageTrack.ts'
import { bodyDecoder } from './printCommands.ts'
import { sendCopy } from './sendCopy.ts'

const topic = required('t', 'topic', 'topic of the message')
const group = value('g', 'consumerGroup', 'have a member of this consumer group consume it now')
const client = value('d', 'clientId', 'client id of that member')
const bodyFormat = value('f', 'bodyFormat', 'print the body too, in this encoding, e.g. UTF-8')

export const queryMsgById: Command = {
  name: 'queryMsgById',
  description: 'Show messages by their offset message ids',
  options: [
    required('i', 'msgId', 'offset message ids, separated by commas'),
    value('t', 'topic', 'topic of the message; with it, -i also takes unique ids'),
    group,
    client,
    value('s', 'sendMessage', 'true: send it again'),
    value('u', 'unitName', 'ignored'),
    bodyFormat,
    ROUTE
  ],
  async run(context) {
    const { args } = context
    for (const id of args
      .required('i')
      .split(',')
      .map(each => each.trim())) {
      const message = await messageOf(context, id)
      if (args.has('g') && args.has('d')) await consumeDirectly(context, message)
      else if (args.has('s')) {
        if (args.boolean('s', false)) await resend(context, message, id)
      } else await showMessage(context, message, { withId: true, bounds: null, suffix: '' })
    }
  }
}

/**
 * Finds a message by its offset id. The id returned to a producer looks similar, and also works if
 * the topic is specified.
 */
async function messageOf(context: CommandContext, id: string): Promise<ReceivedMessage> {
  const { args, admin } = context
  try {
    return await admin.messages.byOffsetId(id)
  } catch (error) {
    if (!/^[0-9A-F]{32}$/i.test(id)) throw error
    const topicName = args.get('t')
    const [message] =
      topicName === null
        ? []
        : await admin.messages.byUniqueKey(topicName, id.toUpperCase(), args.get('c') ?? undefined)
    if (message !== undefined) return message
    throw new CommandError(
      `no broker has a message with the offset id ${id} (${reasonOf(error)}); ` +
        `if a producer received this id: queryMsgByUniqueKey -t TOPIC -i ${id}`,
      { cause: error }
    )
  }
}

async function resend(
  context: CommandContext,
  message: ReceivedMessage,
  id: string
): Promise<void> {
  const producer: Producer = await context.producer('ReSendMsgById')
  try {
    const result = await sendCopy(producer, message)
    context.print('prepare resend msg. originalMsgId=%s%s%n', id, sendResultText(result))
  } finally {
    await producer.close()
  }
}

/** Formats the result of a send as RocketMQ 4.9 does. */
export function sendResultText(result: Awaited<ReturnType<Producer['send']>>): string {
  const { topic: name, brokerName, queueId } = result.queue
  return (
    `SendResult [sendStatus=${result.status}, msgId=${result.messageId}, offsetMsgId=${result.offsetMessageId}, ` +
    `messageQueue=MessageQueue [topic=${name}, brokerName=${brokerName}, queueId=${queueId}], queueOffset=${result.queueOffset}]`
  )
}

async function consumeDirectly(context: CommandContext, message: ReceivedMessage): Promise<void> {
  const { args, admin } = context
  // Consumers are connected to the leader. The broker that stored the message may be down.
  const storingGroup = await admin.messages.keeper(message)
  const result = await admin.offsets.consumeDirectly(
    anyAddress(storingGroup) ?? message.storeHost,
    args.required('g'),
    args.required('d'),
    message.offsetMessageId
  )
  const { order, autoCommit, consumeResult, remark, spentTimeMills } = result
  context.print(
    'ConsumeMessageDirectlyResult [order=%s, autoCommit=%s, consumeResult=%s, remark=%s, spentTimeMills=%s]%n',
    order,
    autoCommit,
    consumeResult ?? 'null',
    remark ?? 'null',
    spentTimeMills
  )
}

export const queryMsgByKey: Command = {
  name: 'queryMsgByKey',
  description: 'Find messages by their key',
  options: [
    topic,
    required('k', 'msgKey', 'the key'),
    value('b', 'beginTimestamp', 'stored at this time or later, ms since 1970'),
    value('e', 'endTimestamp', 'stored at this time or earlier, ms since 1970'),
    value('m', 'maxNum', 'maximum number of messages (default 64)'),
    value('p', 'keyType', 'K: -k is a key (default); T: -k is a tag'),
    ROUTE
  ],
  async run(context) {
    const { args, admin } = context
    const type = args.get('p')?.trim() ?? 'K'
    if (type !== 'K' && type !== 'T')
      throw new CommandError(`-p is ${type}: use K for a key, or T for a tag`)
    const keyType = type === 'T' ? 'tag' : 'key'
    const reasons: string[] = []
    const messages = await admin.messages.byKey({
      topic: args.required('t'),
      key: args.required('k'),
      keyType,
      route: args.get('c') ?? undefined,
      maxMessages: args.integer('m', 64),
      beginMs: args.integer('b', 0),
      endMs: args.integer('e', Number.MAX_SAFE_INTEGER),
      onIncomplete: reason => reasons.push(reason)
    })
    if (messages.length === 0 && reasons.length === 0) {
      throw new CommandError(
        `no message of ${args.required('t')} has the ${keyType} ${args.required('k')}`
      )
    }
    const line = '%-50s %4s %40s%n'
    context.print(line, '#Message ID', '#QID', '#Offset')
    for (const { messageId, queue, queueOffset } of messages) {
      context.print(line, messageId, queue.queueId, queueOffset)
    }
    if (reasons.length > 0) throw new CommandError(`older messages may be missing: ${reasons[0]}`)
  }
}

export const queryMsgByUniqueKey: Command = {
  name: 'queryMsgByUniqueKey',
  description: 'Show a message by its unique id',
  options: [
    required('i', 'msgId', 'unique id that the producer assigned to the message'),
    topic,
    group,
    client,
    flag('a', 'showAll', 'all messages with this id, not only the first'),
    ROUTE
  ],
  async run(context) {
    const { args, admin } = context
    const [name, id] = [args.required('t'), args.required('i')]
    const found = await admin.messages.byUniqueKey(name, id, args.get('c') ?? undefined)
    const first = found[0]
    if (first === undefined) {
      throw new CommandError(`no message of ${name} has the id ${id}`)
    }
    if (args.has('g') && args.has('d')) {
      await consumeDirectly(context, first)
      return
    }
    const shown = args.has('a') ? found : [first]
    for (const [at, message] of shown.entries()) {
      const suffix = shown.length > 1 ? `_${at}` : ''
      await showMessage(context, message, { withId: false, bounds: null, suffix })
    }
  }
}

export const queryMsgByOffset: Command = {
  name: 'queryMsgByOffset',
  description: 'Show the message at a queue offset',
  options: [
    topic,
    required('b', 'brokerName', 'broker group of the queue'),
    required('i', 'queueId', 'number of the queue'),
    required('o', 'offset', 'offset in the queue'),
    bodyFormat
  ],
  async run(context) {
    const { args, admin } = context
    const queue = {
      topic: args.required('t'),
      brokerName: args.required('b'),
      queueId: args.integer('i', 0)
    }
    await admin.route(queue.topic)
    const offset = args.integer('o', 0)
    const result = await admin.messages.pull(queue, offset, { maxMessages: 1 })
    const message = result.messages[0]
    if (message === undefined) {
      throw new CommandError(
        `there is no message at ${args.required('o')}: the queue has offsets from ${result.minOffset} to before ${result.maxOffset}`
      )
    }
    // A pull in a gap returns the next message. Messages in light message queues have the offsets
    // of their parent topic.
    if (message.queueOffset > offset && !isLightQueue(queue.topic))
      throw new CommandError(
        `there is no message at ${offset}: the next one is at ${message.queueOffset}`
      )
    await showMessage(context, message, { withId: true, bounds: result, suffix: '' })
  }
}

/**
 * Prints the message's properties, saves its body to a file, and prints the state of each consumer
 * group.
 */
async function showMessage(
  context: CommandContext,
  message: ReceivedMessage,
  how: { withId: boolean; bounds: QueueBounds | null; suffix: string }
): Promise<void> {
  const line = '%-20s %s%n'
  if (how.withId) context.print(line, 'OffsetID:', message.offsetMessageId)
  for (const [label, text] of messageLines(message, how.bounds)) context.print(line, label, text)
  context.print(line, 'Message Body Path:', await saveBody(context, message, how.suffix))
  if (context.args.has('f'))
    context.print(line, 'Message Body:', bodyDecoder(context, 'f')(message.body))
  let tracks: readonly MessageTrack[]
  try {
    tracks = await messageTracks(context, message)
  } catch (error) {
    context.warn(`cannot determine who consumed the message: ${reasonOf(error)}`)
    return
  }
  context.print('%n%n')
  if (tracks.length === 0) context.write('WARN: No Consumer')
  for (const { consumerGroup, trackType, exceptionDesc } of tracks)
    context.write(
      `MessageTrack [consumerGroup=${consumerGroup}, trackType=${trackType}, exceptionDesc=${exceptionDesc}]`
    )
}

/** Saves the body below the temporary directory, as RocketMQ does. */
function saveBody(
  context: CommandContext,
  message: ReceivedMessage,
  suffix: string
): Promise<string> {
  const base = context.io.env['TMPDIR'] ?? join('/', 'tmp')
  const name = `${message.messageId.replace(/[^\w-]/g, '_')}${suffix}`
  return context.save(join(base, 'rocketmq', 'msgbodys'), name, message.body)
}
