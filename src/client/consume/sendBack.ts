import {
  COMPRESS_BODY_OVER_BYTES,
  COMPRESSED_SYS_FLAG,
  compressBody,
  DEAD_LETTER_REASON,
  deadLetterReason,
  isLogicalBrokerName,
  MessageProperty,
  MessageSysFlag,
  propertiesText,
  RequestCode,
  retryTopic,
  Version
} from '../../protocol/index.ts'
import { asError } from '../errors.ts'
import type { ReceivedMessage } from '../message/received.ts'
import type { PoppedMessage } from '../read/pop.ts'
import { roundRobin, type Sender } from '../send/sender.ts'
import type { SendParts } from '../send/sendRequest.ts'
import type { ConsumerGroup } from './group.ts'

/** Time limit for sending a message back, ms. */
const SEND_BACK_TIMEOUT_MS = 5_000
/** Delay level of the first retry; each further retry has the next level. */
const FIRST_RETRY_LEVEL = 3
/** RocketMQ's delay levels (`messageDelayLevel`), s. */
const LEVELS_S = [
  1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1_200, 1_800, 3_600
]

/** Properties of one delivery only, which are not sent with the message. */
const NOT_SENT: ReadonlySet<string> = new Set([
  MessageProperty.MIN_OFFSET,
  MessageProperty.MAX_OFFSET,
  MessageProperty.CONSUME_START_TIME,
  MessageProperty.REAL_TOPIC,
  MessageProperty.REAL_QID,
  MessageProperty.DELAY,
  MessageProperty.TIMER_DELAY_SEC,
  MessageProperty.TIMER_DELAY_MS,
  MessageProperty.TIMER_DELIVER_MS,
  MessageProperty.TIMER_OUT_MS
])

/** Says when a failed message is delivered again. A `ListenerCall` has this shape. */
export interface Retry {
  /** 0: the broker decides; -1: never, the message becomes a dead letter. */
  readonly delayLevel: number
  /** Time instead of a level, ms; null for none. */
  readonly retryAfterMs: number | null
  /** Reason of the failure, which dead letters keep; null if there is none. */
  readonly thrown: string | null
}

export const RETRY_AS_USUAL: Retry = { delayLevel: 0, retryAfterMs: null, thrown: null }

/**
 * Sends a message back for later delivery. The broker copies it to the retry topic (36); if that
 * fails, the client sends the copy itself. So it does if the copy has to say more than the
 * original: a time, or the reason of a dead letter. Resolves to false if neither worked.
 */
export async function sendBack(
  group: ConsumerGroup,
  sender: Sender,
  message: ReceivedMessage,
  retry: Retry
): Promise<boolean> {
  const dead = retry.delayLevel < 0 || message.reconsumeTimes >= group.options.maxReconsumeTimes
  const withReason = dead && retry.thrown !== null
  const timed = !dead && retry.retryAfterMs !== null && hasTimers(group, message)
  const sent =
    ((withReason || timed) && (await sendRetryCopy(group, sender, message, retry))) ||
    (await askBroker(group, message, retry)) !== null ||
    (!withReason && (await sendRetryCopy(group, sender, message, { ...retry, retryAfterMs: null })))
  if (!sent) {
    group.instance.logger.warn('A message could neither be sent back nor copied, it stays here', {
      group: group.options.group,
      messageId: message.messageId
    })
  } else if (dead) tellDeadLetter(group, message, retry.thrown)
  return sent
}

/**
 * Gives a popped message up: it becomes a dead letter, or its group holds its key. Resolves to
 * false if the broker did neither.
 */
export async function bury(
  group: ConsumerGroup,
  message: PoppedMessage,
  thrown: string | null
): Promise<boolean> {
  const outcome = await askBroker(group, message, { delayLevel: -1, retryAfterMs: null, thrown })
  if (outcome === 'stored') tellDeadLetter(group, message, thrown)
  return outcome !== null
}

/** Returns the delay of a level from 1 on, or that of the last one, ms. */
export function levelDelayMs(level: number): number {
  return LEVELS_S[Math.min(level, LEVELS_S.length) - 1]! * 1_000
}

/** CONSUMER_SEND_MSG_BACK (36). Resolves to null if it failed. */
async function askBroker(
  group: ConsumerGroup,
  message: ReceivedMessage & { readonly handle?: string },
  { delayLevel, retryAfterMs, thrown }: Retry
): Promise<'stored' | 'held' | null> {
  const { instance, options } = group
  const { brokerName } = message.queue
  // A static topic does not say which group stored the message.
  if (isLogicalBrokerName(brokerName)) return null
  try {
    const address = await instance.leader(message.queue.topic, brokerName)
    const answer = await instance.caller.ask(
      address,
      RequestCode.CONSUMER_SEND_MSG_BACK,
      {
        offset: message.commitLogOffset,
        group: options.group,
        delayLevel: retryAfterMs === null ? delayLevel : levelOf(retryAfterMs),
        originMsgId: message.messageId,
        originTopic: message.topic,
        unitMode: false,
        maxReconsumeTimes: options.maxReconsumeTimes,
        reason: delayLevel < 0 && thrown !== null ? deadLetterReason(thrown) : null,
        extraInfo: message.handle,
        bname: brokerName
      },
      { timeoutMs: SEND_BACK_TIMEOUT_MS }
    )
    return answer.extFields?.['held'] === 'true' ? 'held' : 'stored'
  } catch (error) {
    instance.logger.info('A message could not be sent back', {
      group: options.group,
      messageId: message.messageId,
      error: asError(error).message
    })
    return null
  }
}

/**
 * Sends the message to the group's retry topic by 310. The broker makes it a dead letter after too
 * many deliveries. Resolves to whether it was stored.
 */
async function sendRetryCopy(
  group: ConsumerGroup,
  sender: Sender,
  message: ReceivedMessage,
  { delayLevel, retryAfterMs, thrown }: Retry
): Promise<boolean> {
  const { instance, options } = group
  const properties = new Map([...message.properties].filter(([name]) => !NOT_SENT.has(name)))
  const originId = properties.get(MessageProperty.ORIGIN_MESSAGE_ID) ?? message.offsetMessageId
  properties.set(MessageProperty.RETRY_TOPIC, message.topic)
  properties.set(MessageProperty.ORIGIN_MESSAGE_ID, originId)
  properties.set(MessageProperty.WAIT, 'true')
  const level = delayLevel === 0 ? FIRST_RETRY_LEVEL + message.reconsumeTimes : delayLevel
  if (retryAfterMs === null) properties.set(MessageProperty.DELAY, String(Math.max(level, 1)))
  else properties.set(MessageProperty.TIMER_DELAY_MS, String(Math.max(1, Math.round(retryAfterMs))))
  const reconsumeTimes = message.reconsumeTimes + 1
  // The broker decides by the number of deliveries what is a dead letter.
  const isDead = delayLevel < 0 || reconsumeTimes > options.maxReconsumeTimes
  if (isDead && thrown !== null) properties.set(DEAD_LETTER_REASON, deadLetterReason(thrown))
  const copy = retryCopy(options.group, message, properties)
  const compress = message.body.length >= COMPRESS_BODY_OVER_BYTES && message.undecoded === null
  const packed = compress
    ? { body: compressBody(message.body), sysFlag: COMPRESSED_SYS_FLAG }
    : undefined
  const maxReconsumeTimes = isDead ? message.reconsumeTimes : options.maxReconsumeTimes
  try {
    await sender.send({ ...copy, ...packed, reconsumeTimes, maxReconsumeTimes }, roundRobin(0))
    return true
  } catch (error) {
    instance.logger.info('The copy of a failed message could not be sent', {
      group: options.group,
      messageId: message.messageId,
      error: asError(error).message
    })
    return false
  }
}

/** Returns a copy of a message for a group's retry topic, which no other group reads. */
export function retryCopy(
  group: string,
  message: ReceivedMessage,
  properties: ReadonlyMap<string, string>
): SendParts {
  const { compressed, compressionMask } = MessageSysFlag
  return {
    topic: retryTopic(group),
    uniqueKeys: message.messageId,
    body: message.body,
    sysFlag: message.undecoded === null ? 0 : message.sysFlag & (compressed | compressionMask),
    flag: message.flag,
    propertiesText: propertiesText(properties),
    batch: false,
    reply: false,
    bornTimestamp: message.bornTimestamp,
    reconsumeTimes: 0,
    maxReconsumeTimes: null
  }
}

/** Brokers before 5.0 ignore TIMER_DELAY_MS and would deliver at once. */
function hasTimers({ instance }: ConsumerGroup, message: ReceivedMessage): boolean {
  const version = instance.brokerVersion(instance.routes.groupOf(message.queue))
  return version !== null && version >= Version.V5_0_0
}

/** Returns the first delay level that is long enough, else the last. */
function levelOf(delayMs: number): number {
  const found = LEVELS_S.findIndex(seconds => seconds * 1_000 >= delayMs)
  return (found === -1 ? LEVELS_S.length : found) + 1
}

function tellDeadLetter(
  { instance, options }: ConsumerGroup,
  message: ReceivedMessage,
  thrown: string | null
): void {
  const reason = thrown ?? 'no delivery succeeded'
  const [plain] = instance.namespace.plainMessages([message])
  const { topic, messageId } = plain!
  const group = instance.namespace.plain(options.group)
  instance.report('A message became a dead letter', reason, { group, topic, messageId })
  instance.events.emit('deadLetter', { group, message: plain!, reason })
}
