import type { Timer } from '../../platform/index.ts'
import {
  decodeProperties,
  type FieldTexts,
  MessageProperty,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  replyTopic,
  response,
  unpackBody
} from '../../protocol/index.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import { badArgument, ClientError, closedError, withCallSite } from '../errors.ts'
import { jsonOf } from '../message/json.ts'
import type { SystemMetadata } from '../message/outgoing.ts'
import { checkReceived, type ReceivedMessage } from '../message/received.ts'

type PushedFields = FieldTexts<'PUSH_REPLY_MESSAGE_TO_CLIENT'>

/** Maximum number of requests that wait for a reply. */
const REQUESTS_MAX = 10_000

/** A request counts as expired this long after its TTL, ms. The margin allows for clock skew. */
const CLOCK_SKEW_MS = 1_000

/** A request that is being sent. */
export interface PendingRequest {
  readonly correlationId: string
  /** Topic as the application names it. */
  readonly topic: string
  /** The application's timeout, ms. */
  readonly timeoutMs: number
  /** Created in the call of the application. */
  readonly callSite: Error
}

interface Waiting extends PendingRequest {
  readonly timer: Timer
  resolve(reply: ReceivedMessage): void
  reject(error: Error): void
}

/**
 * Marks a request whose sender understands REPLY_ERROR. RocketMQ's clients do not, and would
 * mistake the reason for a reply.
 */
const ACCEPTS_ERRORS = 'REPLY_ERRORS_WANTED'
/** Marks an error reply. Its body is the reason. */
const REPLY_ERROR = 'REPLY_ERROR'
const REASON_CHARACTERS_MAX = 1_000

/** Requests of one producer, and the replies that brokers push to it. */
export class Requests {
  readonly #instance: ClientInstance
  readonly #waiting = new Map<string, Waiting>()

  constructor(instance: ClientInstance) {
    this.#instance = instance
    instance.caller.onRequest(RequestCode.PUSH_REPLY_MESSAGE_TO_CLIENT, command =>
      this.#pushed(command)
    )
  }

  /** Returns the properties that a request adds to its message. */
  marks(correlationId: string, timeoutMs: number): SystemMetadata {
    return {
      sysFlag: 0,
      properties: {
        [MessageProperty.CORRELATION_ID]: correlationId,
        [MessageProperty.REPLY_TO_CLIENT]: this.#instance.clientId,
        [MessageProperty.TTL]: String(Math.round(timeoutMs)),
        [ACCEPTS_ERRORS]: 'true'
      }
    }
  }

  /** Rejects with TIMEOUT if no reply came in time, with CLOSED after `close`. */
  wait(pending: PendingRequest, withinMs: number): Promise<ReceivedMessage> {
    const { correlationId, topic, timeoutMs, callSite } = pending
    if (this.#waiting.size >= REQUESTS_MAX) {
      const message = `${REQUESTS_MAX} requests are already waiting for a reply`
      return Promise.reject(new ClientError('TOO_MANY_IN_FLIGHT', message))
    }
    return new Promise((resolve, reject) => {
      const timer = this.#instance.platform.clock.after(withinMs, () => {
        this.#waiting.delete(correlationId)
        const text = `no reply to the request to ${topic} within ${Math.round(timeoutMs)} ms: check that its consumer is running, or increase timeoutMs`
        reject(withCallSite(new ClientError('TIMEOUT', text), callSite))
      })
      this.#waiting.set(correlationId, { ...pending, timer, resolve, reject })
    })
  }

  /** Removes a pending request, for example one that could not be sent. */
  cancel(correlationId: string): void {
    this.#waiting.get(correlationId)?.timer.cancel()
    this.#waiting.delete(correlationId)
  }

  close(): void {
    for (const { timer, reject } of this.#waiting.values()) {
      timer.cancel()
      reject(closedError())
    }
    this.#waiting.clear()
  }

  /**
   * PUSH_REPLY_MESSAGE_TO_CLIENT (326). Discards a reply that matches no pending request, as
   * RocketMQ does.
   */
  #pushed(command: RemotingCommand): RemotingCommand {
    const fields: PushedFields = command.extFields ?? {}
    const properties = decodeProperties(Buffer.from(fields.properties ?? ''))
    properties.set(
      MessageProperty.ARRIVE_TIME,
      String(Math.round(this.#instance.platform.clock.wallMs()))
    )
    const correlationId = properties.get(MessageProperty.CORRELATION_ID) ?? ''
    const waiting = this.#waiting.get(correlationId)
    if (waiting !== undefined) {
      this.cancel(correlationId)
      const reply = replyMessage(fields, properties, command.body)
      if (!properties.has(REPLY_ERROR)) waiting.resolve(reply)
      else {
        const text = `the consumer of ${waiting.topic} failed to handle the request, see its log: ${reply.body.toString('utf8')}`
        waiting.reject(withCallSite(new ClientError('RESPONDER_FAILED', text), waiting.callSite))
      }
    }
    return response(ResponseCode.SUCCESS, null)
  }
}

/**
 * Returns the topic and the properties of a reply. Throws BAD_ARGUMENT for a message that is not a
 * request.
 */
export function replyTo(request: ReceivedMessage): { topic: string; marks: SystemMetadata } {
  checkReceived(request)
  const { properties } = request
  const cluster = properties.get(MessageProperty.CLUSTER)
  const requester = properties.get(MessageProperty.REPLY_TO_CLIENT)
  const correlationId = properties.get(MessageProperty.CORRELATION_ID)
  if (cluster === undefined || requester === undefined || correlationId === undefined) {
    throw badArgument(
      `the message ${request.messageId} is not a request, so it cannot be replied to`
    )
  }
  return {
    topic: replyTopic(cluster),
    marks: {
      sysFlag: 0,
      properties: {
        [MessageProperty.MSG_TYPE]: 'reply',
        [MessageProperty.CORRELATION_ID]: correlationId,
        [MessageProperty.REPLY_TO_CLIENT]: requester,
        [MessageProperty.TTL]: properties.get(MessageProperty.TTL) ?? ''
      }
    }
  }
}

/** Whether the message is a request that expects a reply. */
export function isRequest({ properties }: ReceivedMessage): boolean {
  return properties.has(MessageProperty.REPLY_TO_CLIENT)
}

/**
 * Whether the sender of a request has stopped waiting (its TTL): `nowMs` is compared with the time
 * at which the broker stored it.
 */
export function isExpired(request: ReceivedMessage, nowMs: number): boolean {
  const ttlMs = Number(request.properties.get(MessageProperty.TTL) || Number.NaN)
  return isRequest(request) && nowMs > request.storeTimestamp + ttlMs + CLOCK_SKEW_MS
}

/**
 * Returns the body and properties of an error reply, or null if the requester does not support one.
 */
export function failedReply(
  request: ReceivedMessage,
  reason: string
): { body: string; properties: Readonly<Record<string, string>> } | null {
  checkReceived(request)
  if (!request.properties.has(ACCEPTS_ERRORS)) return null
  const body = reason.slice(0, REASON_CHARACTERS_MAX) || 'without a reason'
  return { body, properties: { [REPLY_ERROR]: 'true' } }
}

function replyMessage(
  fields: PushedFields,
  properties: ReadonlyMap<string, string>,
  pushed: Buffer | null
): ReceivedMessage {
  const number = (name: keyof PushedFields): number => Number(fields[name] ?? 0) || 0
  const sysFlag = number('sysFlag')
  // The body is a view of the socket's buffer, so copy it.
  const { body, undecoded } = unpackBody(Buffer.from(pushed ?? []), sysFlag)
  const topic = fields.topic ?? ''
  const keys = properties.get(MessageProperty.KEYS) ?? ''
  return {
    topic,
    queue: { topic, brokerName: fields.bname ?? '', queueId: number('queueId') },
    queueOffset: 0,
    body,
    undecoded,
    json: jsonOf,
    tag: properties.get(MessageProperty.TAGS) ?? null,
    keys: keys.split(' ').filter(key => key !== ''),
    properties,
    messageId: properties.get(MessageProperty.UNIQ_KEY) ?? '',
    offsetMessageId: '',
    commitLogOffset: 0,
    reconsumeTimes: number('reconsumeTimes'),
    bornTimestamp: number('bornTimestamp'),
    bornHost: fields.bornHost ?? '',
    storeTimestamp: number('storeTimestamp'),
    storeHost: fields.storeHost ?? '',
    storeSizeBytes: 0,
    bodyCrc: 0,
    flag: number('flag'),
    sysFlag,
    preparedTransactionOffset: 0
  }
}
