import { join } from 'node:path'
import { anyAddress, type ReceivedMessage } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { isLightQueue } from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import {
  boolean,
  commaList,
  flag,
  integer,
  integerOr,
  ROUTE,
  required,
  value
} from '../cli/options.ts'
import { fieldsText, format, table, textOf } from '../text/format.ts'
import {
  messageLines,
  messageValue,
  type QueueBounds,
  sendResultText,
  sendValue
} from '../text/messageText.ts'
import { messageTracks } from './messageTrack.ts'
import { bodyDecoder } from './printCommands.ts'
import { sendCopy } from './sendCopy.ts'

const TOPIC = { topic: required('t', 'topic of the message') }
const MEMBER = {
  consumerGroup: value('g', 'have a member of this consumer group consume it now'),
  clientId: value('d', 'client id of that member')
}
const BODY_FORMAT = { bodyFormat: value('f', 'print the body too, in this encoding, e.g. UTF-8') }
const FOUND = table('%-50s %4s %40s%n', '#Message ID|#QID|#Offset')

export const queryMsgById = command({
  name: 'queryMsgById',
  description: 'Show messages by their offset message ids',
  example: '-i 7F000001000078BF0000000000001A2C -f UTF-8',
  options: {
    msgId: required('i', 'offset message ids, separated by commas', commaList),
    topic: value('t', 'topic of the message; with it, -i also takes unique ids'),
    ...MEMBER,
    sendMessage: value('s', 'true: send it again', boolean),
    unitName: value('u', 'ignored'),
    ...BODY_FORMAT,
    ...ROUTE
  },
  async *run(context, options) {
    const { consumerGroup, clientId, bodyFormat } = options
    for (const id of options.msgId) {
      const message = await messageOf(context, id, options)
      if (consumerGroup !== null && clientId !== null)
        yield await consumeDirectly(context, message, consumerGroup, clientId)
      else if (options.sendMessage === null) yield await inspect(context, message, { bodyFormat })
      else if (options.sendMessage) {
        const producer = await context.producer('ReSendMsgById')
        const sent = await sendCopy(producer, message).finally(() => producer.close())
        yield { type: 'resent' as const, originalId: id, ...sendValue(sent) }
      }
    }
  },
  text(result) {
    if (result.type === 'resent')
      return `prepare resend msg. originalMsgId=${result.originalId}${sendResultText(result)}\n`
    return result.type === 'consumed' ? consumedText(result) : inspectedText(result, true)
  }
})

/**
 * Finds a message by its offset id. The id returned to a producer looks similar, and also works if
 * the topic is specified.
 */
async function messageOf(
  { admin }: CommandContext,
  id: string,
  { topic, cluster }: Record<'topic' | 'cluster', string | null>
): Promise<ReceivedMessage> {
  try {
    return await admin.messages.byOffsetId(id)
  } catch (error) {
    if (!/^[0-9A-F]{32}$/i.test(id)) throw error
    const [message] =
      topic === null
        ? []
        : await admin.messages.byUniqueKey(topic, id.toUpperCase(), cluster ?? undefined)
    if (message !== undefined) return message
    throw new CommandError(
      `no broker has a message with the offset id ${id} (${reasonOf(error)}); ` +
        `if a producer received this id: queryMsgByUniqueKey -t TOPIC -i ${id}`,
      { cause: error }
    )
  }
}

async function consumeDirectly(
  { admin }: CommandContext,
  message: ReceivedMessage,
  group: string,
  clientId: string
) {
  // Consumers are connected to the leader. The broker that stored the message may be down.
  const broker = anyAddress(await admin.messages.keeper(message)) ?? message.storeHost
  const result = await admin.offsets.consumeDirectly(
    broker,
    group,
    clientId,
    message.offsetMessageId
  )
  const { order, autoCommit, consumeResult = null, remark = null, spentTimeMills } = result
  return { type: 'consumed' as const, order, autoCommit, consumeResult, remark, spentTimeMills }
}

function consumedText(result: Awaited<ReturnType<typeof consumeDirectly>>): string {
  return `ConsumeMessageDirectlyResult [${fieldsText(result, 'order', 'autoCommit', 'consumeResult', 'remark', 'spentTimeMills')}]\n`
}

export const queryMsgByKey = command({
  name: 'queryMsgByKey',
  description: 'Find messages by their key',
  example: '-t Orders -k order-1001',
  options: {
    ...TOPIC,
    msgKey: required('k', 'the key'),
    beginTimestamp: value('b', 'stored at this time or later, ms since 1970', integer, 0),
    endTimestamp: value(
      'e',
      'stored at this time or earlier, ms since 1970',
      integer,
      Number.MAX_SAFE_INTEGER
    ),
    maxNum: integerOr('m', 'maximum number of messages', 64),
    keyType: value('p', 'K: -k is a key (default); T: -k is a tag'),
    ...ROUTE
  },
  routedBy: ({ topic, cluster }) => cluster ?? topic,
  async *run({ admin }, options) {
    const { topic, msgKey: key } = options
    const type = options.keyType ?? 'K'
    if (type !== 'K' && type !== 'T')
      throw new CommandError(`-p is ${type}: use K for a key, or T for a tag`)
    const keyType = type === 'T' ? 'tag' : 'key'
    const reasons: string[] = []
    const messages = await admin.messages.byKey({
      topic,
      key,
      keyType,
      route: options.cluster ?? undefined,
      maxMessages: options.maxNum,
      beginMs: options.beginTimestamp,
      endMs: options.endTimestamp,
      onIncomplete: reason => reasons.push(reason)
    })
    if (messages.length === 0 && reasons.length === 0)
      throw new CommandError(`no message of ${topic} has the ${keyType} ${key}`)
    yield messages.map(message => messageValue(message, null, null))
    if (reasons.length > 0) throw new CommandError(`older messages may be missing: ${reasons[0]}`)
  },
  text: messages => FOUND.of(messages, each => [each.messageId, each.queueId, each.queueOffset])
})

export const queryMsgByUniqueKey = command({
  name: 'queryMsgByUniqueKey',
  description: 'Show a message by its unique id',
  example: '-t Orders -i 0A000015126718B4AAC27A3F5E010000',
  options: {
    msgId: required('i', 'unique id that the producer assigned to the message'),
    ...TOPIC,
    ...MEMBER,
    showAll: flag('a', 'all messages with this id, not only the first'),
    ...ROUTE
  },
  routedBy: ({ topic, cluster }) => cluster ?? topic,
  async *run(context, { topic, msgId, cluster, consumerGroup, clientId, showAll }) {
    const found = await context.admin.messages.byUniqueKey(topic, msgId, cluster ?? undefined)
    const first = found[0]
    if (first === undefined) throw new CommandError(`no message of ${topic} has the id ${msgId}`)
    if (consumerGroup !== null && clientId !== null)
      return yield await consumeDirectly(context, first, consumerGroup, clientId)
    const shown = showAll ? found : [first]
    for (const [at, message] of shown.entries())
      yield await inspect(context, message, { suffix: shown.length > 1 ? `_${at}` : '' })
  },
  text: result => (result.type === 'consumed' ? consumedText(result) : inspectedText(result, false))
})

export const queryMsgByOffset = command({
  name: 'queryMsgByOffset',
  description: 'Show the message at a queue offset',
  example: '-t Orders -b RaftNode00 -i 0 -o 0',
  options: {
    ...TOPIC,
    brokerName: required('b', 'broker group of the queue'),
    queueId: required('i', 'number of the queue', integer),
    offset: required('o', 'offset in the queue', integer),
    ...BODY_FORMAT
  },
  async *run(context, { offset, bodyFormat, ...queue }) {
    await context.admin.route(queue.topic)
    const bounds = await context.admin.messages.pull(queue, offset, { maxMessages: 1 })
    const message = bounds.messages[0]
    if (message === undefined)
      throw new CommandError(
        `there is no message at ${offset}: the queue has offsets from ${bounds.minOffset} to before ${bounds.maxOffset}`
      )
    // A pull in a gap returns the next message. Messages in light message queues have the offsets
    // of their parent topic.
    if (message.queueOffset > offset && !isLightQueue(queue.topic))
      throw new CommandError(
        `there is no message at ${offset}: the next one is at ${message.queueOffset}`
      )
    yield await inspect(context, message, { bounds, bodyFormat })
  },
  text: message => inspectedText(message, true)
})

/** Saves the message's body to a file, and queries the state of each consumer group. */
async function inspect(
  context: CommandContext,
  message: ReceivedMessage,
  how: { bounds?: QueueBounds; bodyFormat?: string | null; suffix?: string }
) {
  const { bounds = null, bodyFormat = null, suffix = '' } = how
  // The body is saved below the temporary directory, as RocketMQ does.
  const directory = join(context.io.env['TMPDIR'] ?? '/tmp', 'rocketmq', 'msgbodys')
  const name = `${message.messageId.replace(/[^\w-]/g, '_')}${suffix}`
  const bodyPath = await context.save(directory, name, message.body)
  const body = bodyFormat === null ? null : bodyDecoder(bodyFormat)(message.body)
  const tracks = await messageTracks(context, message).catch(error => {
    context.warn(`cannot determine who consumed the message: ${reasonOf(error)}`)
    return null
  })
  const more = { type: 'message' as const, bodyPath, tracks }
  return Object.assign(messageValue(message, bounds, body), more)
}

function inspectedText(message: Awaited<ReturnType<typeof inspect>>, withId: boolean): string {
  const lines = messageLines(message)
  if (withId) lines.unshift(['OffsetID:', message.offsetMessageId])
  lines.push(['Message Body Path:', message.bodyPath])
  // A body keeps its line breaks, which `format` would escape.
  const body = message.body === null ? '' : `${format('%-20s', 'Message Body:')} ${message.body}\n`
  const text = textOf(lines, line => format('%-20s %s%n', ...line)) + body
  if (message.tracks === null) return text
  const tracks = textOf(
    message.tracks,
    track => `MessageTrack [${fieldsText(track, 'consumerGroup', 'trackType', 'exceptionDesc')}]`
  )
  return `${text}\n\n${tracks || 'WARN: No Consumer'}`
}
