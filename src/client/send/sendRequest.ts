import {
  type FieldTexts,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  request,
  responseHeader,
  SerializeType
} from '../../protocol/index.ts'
import { typedResponse } from '../cluster/caller.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import { rejectionError } from '../errors.ts'
import type { ExtensionRequest, PreparedMessage } from '../message/outgoing.ts'

/** RocketMQ's status of a stored message. */
export type SendStatus =
  'SEND_OK' | 'FLUSH_DISK_TIMEOUT' | 'FLUSH_SLAVE_TIMEOUT' | 'SLAVE_NOT_AVAILABLE'

/** Result of a send. */
export interface SendResult {
  /** All four mean that the message is stored; only SEND_OK that it is as safe as configured. */
  readonly status: SendStatus
  /** Unique key that this client assigned; joined by `,` for a batch. */
  readonly messageId: string
  /** The broker's id: address and position; joined by `,` for a batch. */
  readonly offsetMessageId: string
  readonly queue: MessageQueue
  /** Queue offset. For a batch, this is the offset of its first message. */
  readonly queueOffset: number
  /**
   * Handle for `recall`, if the message has a delivery time and the broker allows recalls; else
   * null.
   */
  readonly recallHandle: string | null
  /**
   * Whether nothing was stored, and the result is that of another message with the same
   * `deduplicationKey`: an earlier one, or with `debounceMs` a later one. Absent without a key.
   */
  readonly isDuplicate?: boolean
}

const STATUS: ReadonlyMap<number, SendStatus> = new Map([
  [ResponseCode.SUCCESS, 'SEND_OK'],
  [ResponseCode.FLUSH_DISK_TIMEOUT, 'FLUSH_DISK_TIMEOUT'],
  [ResponseCode.SLAVE_NOT_AVAILABLE, 'SLAVE_NOT_AVAILABLE'],
  [ResponseCode.FLUSH_SLAVE_TIMEOUT, 'FLUSH_SLAVE_TIMEOUT']
])

/** Template for topics that their first message creates. */
export const TEMPLATE_TOPIC = 'TBW102'

/** Values that all attempts of a send share. */
export interface SendParts {
  readonly topic: string
  readonly uniqueKeys: string
  readonly body: Buffer
  readonly sysFlag: number
  readonly flag: number
  readonly propertiesText: string
  readonly batch: boolean
  /** The messages of a batch that combines several calls, each of which is traced. */
  readonly members?: readonly PreparedMessage[]
  /** Whether the message is a reply, which the broker pushes to the requester. */
  readonly reply: boolean
  /** ms since 1970. */
  readonly bornTimestamp: number
  /** Number of earlier deliveries, if a consumer sends a message to its group's retry topic. */
  readonly reconsumeTimes: number
  readonly maxReconsumeTimes: number | null
  readonly request?: ExtensionRequest | undefined
  readonly findEarlier?: DuplicateLookup | undefined
}

/** Runs before each attempt. If it resolves to a result, the send ends with that instead. */
export type DuplicateLookup = (target: MessageQueue, parts: SendParts) => Promise<SendResult | null>

export function singleParts(
  message: PreparedMessage,
  bornTimestamp: number,
  request?: ExtensionRequest,
  findEarlier?: DuplicateLookup
): SendParts {
  return {
    topic: message.topic,
    uniqueKeys: message.uniqueKey,
    body: message.body,
    sysFlag: message.sysFlag,
    flag: message.flag,
    propertiesText: message.propertiesText,
    batch: false,
    reply: false,
    bornTimestamp,
    reconsumeTimes: 0,
    maxReconsumeTimes: null,
    request,
    findEarlier
  }
}

/** Creates SEND_MESSAGE_V2 (310), SEND_BATCH_MESSAGE (320) or SEND_REPLY_MESSAGE_V2 (325). */
export function sendCommand(
  parts: SendParts,
  sender: {
    group: string
    newTopicQueues: number
    binaryHeaders: boolean
    declaredTopics?: ReadonlyMap<string, unknown>
  },
  queue: MessageQueue,
  sendId?: string
): RemotingCommand {
  const mayCreate = sender.newTopicQueues !== 0 && sender.declaredTopics?.has(parts.topic) !== true
  const fields: FieldTexts<'SEND_MESSAGE_V2'> = {
    a: sender.group,
    b: parts.topic,
    // The field is required. A missing topic cannot be created with itself as the template.
    c: mayCreate ? TEMPLATE_TOPIC : parts.topic,
    d: String(sender.newTopicQueues),
    e: String(queue.queueId),
    f: String(parts.sysFlag),
    g: String(parts.bornTimestamp),
    h: String(parts.flag),
    i: parts.propertiesText,
    j: String(parts.reconsumeTimes),
    k: 'false',
    m: String(parts.batch),
    n: queue.brokerName
  }
  if (parts.maxReconsumeTimes !== null) fields.l = String(parts.maxReconsumeTimes)
  if (sendId !== undefined) fields.sendId = sendId
  if (parts.request !== undefined) Object.assign(fields, parts.request.fields)
  const single = parts.reply ? RequestCode.SEND_REPLY_MESSAGE_V2 : RequestCode.SEND_MESSAGE_V2
  const code = parts.request?.code ?? (parts.batch ? RequestCode.SEND_BATCH_MESSAGE : single)
  const command = request(code, fields, parts.body)
  command.serializeType = sender.binaryHeaders ? SerializeType.ROCKETMQ : SerializeType.JSON
  return command
}

/** Decodes a send response. Throws REFUSED for a code that does not mean "stored". */
export function readSendResponse(
  address: string,
  response: RemotingCommand,
  parts: Pick<SendParts, 'uniqueKeys'>,
  queue: MessageQueue
): SendResult {
  const status = STATUS.get(response.code)
  if (status === undefined) throw rejectionError(address, response.code, response.remark)
  const { header } = typedResponse(RequestCode.SEND_MESSAGE_V2, response, address)
  const { queueId } = header
  const result = {
    status,
    messageId: parts.uniqueKeys,
    offsetMessageId: header.msgId ?? '',
    queue: { topic: queue.topic, brokerName: queue.brokerName, queueId },
    queueOffset: header.queueOffset,
    recallHandle: header.recallHandle ?? null
  }
  const firstId = header.firstId ?? parts.uniqueKeys
  return firstId === parts.uniqueKeys
    ? result
    : { ...result, messageId: firstId, isDuplicate: true }
}

/** Returns whether the broker has tracing on, and the region for trace records. */
export function responseRegion(response: RemotingCommand): {
  regionId: string | null
  traceOn: boolean
} {
  const { MSG_REGION = null, TRACE_ON } = responseHeader(RequestCode.SEND_MESSAGE_V2, response)
  return { regionId: MSG_REGION, traceOn: TRACE_ON !== false }
}
