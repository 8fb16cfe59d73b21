import type { Sender } from '../../../protocol/index.ts'
import {
  BatchReader,
  decodeProperties,
  encodeProperties,
  MessageProperty,
  PROPERTIES_BYTES_MAX,
  ProtocolError,
  type RemotingCommand,
  ResponseCode,
  SENT_BY,
  SENT_FOR,
  type SendHeader
} from '../../../protocol/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import type {
  AppendRejection,
  AppendWaiter,
  MessageInput,
  TopicSettings
} from '../../../store/index.ts'
import type { AccountUsage } from '../../core/metering.ts'
import { storedBytes } from '../../core/stats/index.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import type { SendIds } from '../stages.ts'
import { IN_BATCH, illegal, type SendRejection, type SendValidator } from '../validation/index.ts'
import type { SendResponses } from './responses.ts'
import {
  BatchSendWaiter,
  type ResponseRewrite,
  type SendOutcome,
  type SendWaiter
} from './waiters.ts'

const PAIR_END = 0x02
/** Each name is one pass over a message's properties. For more names, decoding them is cheaper. */
const SEARCHED_NAMES_MAX = 4
/**
 * Maximum number of messages in a batch; clients' batches have a few hundred. A body of 4 MiB could
 * contain 190 000 empty ones.
 */
export const BATCH_MESSAGES_MAX = 32_768
/**
 * Maximum size of a batch in the log, in bytes. The header's properties are repeated in each
 * message, so a small frame could expand to a gigabyte.
 */
const BATCH_BYTES_MAX = 12 * 1_048_576

/** Stores a single message instead of `LeaderTerm.submitOne`. */
export type Append = (message: MessageInput, waiter: AppendWaiter) => AppendRejection | null

/** Sender and destination of a message that was checked. */
export interface SendTarget extends Sender {
  /** The account whose quotas apply; null if there is none. */
  usage: AccountUsage | null
  /** Connection for the response. */
  connection: Connection
  /** Address of the client as a stored message's born host. */
  bornHost: Buffer
  topic: TopicSettings
  /** Queue to use; below 0 if the broker chooses. */
  queueId: number
  /** Whether a delay in the properties is ignored, as for dead letters. */
  atOnce: boolean
  rewrite: ResponseRewrite | null
  /** Null to use `LeaderTerm.submitOne`. */
  append: Append | null
}

/** The parts of `SendPath` that a batch needs. */
export interface BatchSender extends SendOutcome {
  readonly responses: SendResponses
  readonly ids: SendIds
  readonly validator: SendValidator
  arrived(send: SendWaiter, target: SendTarget): boolean
  accepted(send: SendWaiter): void
}

/**
 * Stores a batch atomically, as one entry. Each message gets the header's fields, and the header's
 * properties that it lacks. Returns the same as `SendPath.put`.
 */
export function putBatch(
  path: BatchSender,
  broker: Pick<MetadataContext, 'config' | 'store' | 'term' | 'quotas'>,
  header: SendHeader,
  body: Buffer,
  target: SendTarget
): RemotingCommand | 'notLeader' | null {
  if (body.length === 0 || body.length > broker.config.values.maxMessageSize)
    return path.responses.illegal()
  if (header.predecessorDelta !== 0 && !path.ids.hasPredecessor(header))
    return path.responses.outOfSequence()
  const { topic } = target
  let messages: MessageInput[] | SendRejection
  try {
    messages = readBatch(path.validator, header, body, target)
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error
    return path.responses.error(ResponseCode.MESSAGE_ILLEGAL, error.message)
  }
  if ('remark' in messages) return path.responses.rejection(messages, header.version)
  const waiter = new BatchSendWaiter(
    path,
    target.connection,
    header,
    messages[0]!,
    messages.reduce((bytes, message) => bytes + storedBytes(message), 0)
  )
  // Each message was checked as if it had been sent individually.
  const overQuota = target.usage && broker.quotas.sendRejection(target.usage, topic, waiter.bytes)
  if (overQuota !== null) return path.responses.rejection(overQuota, header.version)
  if (!path.arrived(waiter, target)) return path.responses.rejected('busy', header.version)
  const rejected = broker.term.submit(messages, { payer: messages[0]! }, waiter)
  if (rejected === null) {
    path.accepted(waiter)
    if (target.usage !== null)
      waiter.delayMs = target.usage.sent(topic.topicName, messages.length, waiter.bytes)
    return null
  }
  return rejected === 'notLeader' ? rejected : path.responses.rejected(rejected, header.version)
}

function readBatch(
  validator: SendValidator,
  header: SendHeader,
  body: Buffer,
  target: SendTarget
): MessageInput[] | SendRejection {
  const { topic, bornHost } = target
  const queueId = validator.queueOf(topic, target.queueId)
  const { properties } = validator
  const defaults = defaultProperties(header)
  const common = validator.commonPairs(encodeProperties(defaults))
  if (common === null)
    return illegal(`the batch's properties are longer than ${PROPERTIES_BYTES_MAX} bytes`)
  const names = [...defaults.keys()].map(name => Buffer.from(`${name}\u0001`))
  const brokerPairs = names.length === 0 ? common : validator.commonPairs(Buffer.alloc(0))!
  const reader = new BatchReader(body)
  const { sysFlag, bornTimestamp, reconsumeTimes } = header
  const messages: MessageInput[] = []
  let bytes = 0
  while (reader.next()) {
    if (messages.length >= BATCH_MESSAGES_MAX)
      return illegal(`the batch has more than ${BATCH_MESSAGES_MAX} messages`)
    const length = reader.propertiesEnd - reader.propertiesStart
    // The messages of Java's automatic batches repeat the header's tag, and need no decoding.
    const setsAll =
      names.length <= SEARCHED_NAMES_MAX && names.every(name => hasProperty(body, reader, name))
    const added = setsAll
      ? brokerPairs
      : validator.commonPairs(
          missingIn(body.subarray(reader.propertiesStart, reader.propertiesEnd), defaults)
        )!
    if (
      !properties.scan(body, reader.propertiesStart, length, true) ||
      !properties.append(added) ||
      !validator.translate(header)
    )
      return illegal(
        `message ${messages.length + 1} of the batch has properties longer than ${PROPERTIES_BYTES_MAX} bytes`
      )
    if (properties.isDelayedOrHalf)
      return illegal(
        `message ${messages.length + 1} of the batch is delayed or transactional, which batches can not be`
      )
    validator.message.bodyBytes = reader.bodyEnd - reader.bodyStart
    const rejection = validator.check(topic, queueId, IN_BATCH, target.usage, target, header)
    if (rejection !== null) return rejection
    // A batch has the queue of its first message.
    validator.message.queueId = messages[0]?.queueId ?? validator.message.queueId
    // Overridden defaults count too: each message has to compare them.
    bytes += common.length - added.length
    bytes += properties.length + reader.bodyEnd - reader.bodyStart
    if (bytes > BATCH_BYTES_MAX)
      return illegal(
        `the batch with its properties on each message has more than ${BATCH_BYTES_MAX} bytes`
      )
    const head = { flag: reader.flag, sysFlag, bornTimestamp, reconsumeTimes }
    messages.push(validator.copiedInput(topic, head, bornHost, reader.body))
  }
  return messages.length > 0 ? messages : illegal('the batch is empty')
}

/**
 * Returns the header's properties without those that describe the whole batch: WAIT, the UNIQ_KEY
 * of 5.x clients, and the KEYS in which Java's `ProduceAccumulator` joins those of all messages.
 * Only the broker names the sender.
 */
function defaultProperties(header: SendHeader): Map<string, string> {
  const { WAIT, UNIQ_KEY, KEYS } = MessageProperty
  const properties = decodeProperties(header.properties)
  for (const name of [WAIT, UNIQ_KEY, KEYS, SENT_BY, SENT_FOR]) properties.delete(name)
  return properties
}

/** Returns whether the reader's message has a value for `name`, which includes its separator. */
function hasProperty(body: Buffer, reader: BatchReader, name: Buffer): boolean {
  const { propertiesStart: start, propertiesEnd: end } = reader
  for (let at = start; at + name.length < end; at++) {
    if (at > start && body[at - 1] !== PAIR_END) continue
    let equal = 0
    while (equal < name.length && body[at + equal] === name[equal]) equal++
    if (equal === name.length) return body[at + equal] !== PAIR_END
  }
  return false
}

/** Encodes the defaults that a message's own properties do not set. */
function missingIn(own: Buffer, defaults: ReadonlyMap<string, string>): Buffer {
  const present = decodeProperties(own)
  return encodeProperties([...defaults].filter(([name]) => !present.has(name)))
}
