import type { ReceivedMessage } from '../../client/index.ts'
import { describeQueue, type SendResult } from '../../client/index.ts'
import { printable } from '../../platform/index.ts'
import { MessageProperty } from '../../protocol/index.ts'
import { type Cell, timeWithMillis } from './format.ts'
import { javaMapText } from './javaOrder.ts'
import { SOURCE } from './values.ts'

/**
 * Bounds of the queue that a message was pulled from. RocketMQ's clients add them to its
 * properties.
 */
export interface QueueBounds {
  readonly minOffset: number
  readonly maxOffset: number
}

function propertiesMapText(message: ReceivedMessage, bounds: QueueBounds | null): string {
  const properties = new Map(message.properties)
  if (bounds !== null) {
    properties.set(MessageProperty.MIN_OFFSET, String(bounds.minOffset))
    properties.set(MessageProperty.MAX_OFFSET, String(bounds.maxOffset))
  }
  return javaMapText(properties)
}

/** Formats a message in one line, like RocketMQ's `MessageExt.toString`. */
export function messageText(message: ReceivedMessage, bounds: QueueBounds | null): string {
  return printable(
    `MessageExt [brokerName=${message.queue.brokerName}, queueId=${message.queue.queueId}, ` +
      `storeSize=${message.storeSizeBytes}, queueOffset=${message.queueOffset}, sysFlag=${message.sysFlag}, ` +
      `bornTimestamp=${message.bornTimestamp}, bornHost=/${message.bornHost}, ` +
      `storeTimestamp=${message.storeTimestamp}, storeHost=/${message.storeHost}, ` +
      `msgId=${message.offsetMessageId}, commitLogOffset=${message.commitLogOffset}, bodyCRC=${message.bodyCrc}, ` +
      `reconsumeTimes=${message.reconsumeTimes}, preparedTransactionOffset=${message.preparedTransactionOffset}, ` +
      `toString()=Message{topic='${message.topic}', flag=${message.flag}, ` +
      `properties=${propertiesMapText(message, bounds)}, body=[${[...message.body].map(signed).join(', ')}], ` +
      `transactionId='null'}]`
  )
}

/** Returns a message as a result. `body` is its text, or null if that was not requested. */
export function messageValue(
  message: ReceivedMessage,
  bounds: QueueBounds | null,
  body: string | null
): MessageValue {
  return { ...fieldsOf(message), body, [SOURCE]: { message, bounds } }
}

function fieldsOf(message: ReceivedMessage) {
  const { messageId, offsetMessageId, topic, tag, keys, queue, queueOffset, properties } = message
  const { bornTimestamp, storeTimestamp, bornHost, storeHost, reconsumeTimes } = message
  const { commitLogOffset, sysFlag } = message
  // A message that was found by its offset id does not name its broker group.
  const location = { topic, brokerName: queue.brokerName || null, queueId: queue.queueId }
  return {
    ...{ messageId, offsetMessageId, ...location, queueOffset, commitLogOffset, tag, keys },
    ...{ bornTimestamp, bornHost, storeTimestamp, storeHost, reconsumeTimes, sysFlag, properties }
  }
}

export interface MessageValue extends ReturnType<typeof fieldsOf> {
  readonly body: string | null
  readonly [SOURCE]: { message: ReceivedMessage; bounds: QueueBounds | null }
}

/** Formats a message as `printMsg` does. */
export function printedText({ body, [SOURCE]: { message, bounds } }: MessageValue): string {
  return `MSGID: ${printable(message.messageId)} ${messageText(message, bounds)} BODY: ${body ?? 'NOT PRINT BODY'}\n`
}

export function sendValue({ status, messageId, offsetMessageId, queue, queueOffset }: SendResult) {
  return { status, messageId, offsetMessageId, ...queue, queueOffset }
}

/** Formats the result of a send as RocketMQ 4.9 does. */
export function sendResultText(sent: ReturnType<typeof sendValue>): string {
  return (
    `SendResult [sendStatus=${sent.status}, msgId=${sent.messageId}, offsetMsgId=${sent.offsetMessageId}, ` +
    `messageQueue=${describeQueue(sent)}, queueOffset=${sent.queueOffset}]`
  )
}

/** Converts a byte to Java's signed range. */
function signed(byte: number): number {
  return byte > 127 ? byte - 256 : byte
}

/** Formats the lines that queries for one message print, without the path of the body. */
export function messageLines({ [SOURCE]: { message, bounds } }: MessageValue): [string, Cell][] {
  return [
    ['Topic:', message.topic],
    ['Tags:', `[${message.tag ?? 'null'}]`],
    ['Keys:', `[${message.properties.get(MessageProperty.KEYS) ?? 'null'}]`],
    ['Queue ID:', message.queue.queueId],
    ['Queue Offset:', message.queueOffset],
    ['CommitLog Offset:', message.commitLogOffset],
    ['Reconsume Times:', message.reconsumeTimes],
    ['Born Timestamp:', timeWithMillis(message.bornTimestamp)],
    ['Store Timestamp:', timeWithMillis(message.storeTimestamp)],
    ['Born Host:', message.bornHost],
    ['Store Host:', message.storeHost],
    ['System Flag:', message.sysFlag],
    ['Properties:', propertiesMapText(message, bounds)]
  ]
}
