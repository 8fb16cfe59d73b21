import { createHash } from 'node:crypto'
import { extended, pause } from '../../platform/index.ts'
import {
  COMPLETION_SENDS_MAX,
  compareText,
  encodeBatch,
  isLogicalBrokerName,
  keptProperties,
  MessageProperty,
  RequestCode,
  ResponseCode,
  TopicPerm
} from '../../protocol/index.ts'
import { explainUnsupported } from '../admin/adminJobs.ts'
import { withFailoverRetries } from '../cluster/failoverRetries.ts'
import { type MessageQueue, queueOfKey } from '../cluster/queue.ts'
import { publishQueues } from '../cluster/route.ts'
import { isThrottled, pauseForQuota } from '../cluster/throttling.ts'
import type { ConsumeContext } from '../consume/listener.ts'
import { badArgument, ClientError, isRejection } from '../errors.ts'
import type { Message, PreparedMessage } from '../message/outgoing.ts'
import type { ReceivedMessage } from '../message/received.ts'
import type { ProducerParts } from '../send/producerParts.ts'
import { queueOfGroup } from '../send/queueOfGroup.ts'
import { sendsAreTraced, traceSend } from '../trace/telemetry.ts'
import type { JobOptions } from './clientOptions.ts'
import type { DeclaredTopics } from './declaredTopics.ts'
import { priorityProperty } from './jobs.ts'
import { checkKnown, type Names } from './knownNames.ts'
import { StepBatcher } from './stepBatcher.ts'
import { type AnyTopic, encodeFor, type InputOf, nameOf, withCompactionKey } from './topic.ts'

/** A message that `Delivery.complete` sends. */
export interface NextMessage<T extends AnyTopic = AnyTopic>
  extends Omit<Message, 'topic' | 'body'>,
    Pick<JobOptions, 'priority'> {
  readonly topic: T
  readonly value: InputOf<T>
}

/** Options of `Delivery.complete`. */
export interface CompleteOptions<Topics extends readonly AnyTopic[] = readonly AnyTopic[]> {
  /** Up to 1000 messages, which must fit into one log entry. */
  readonly send?: { readonly [At in keyof Topics]: NextMessage<Topics[At]> }
}

/** The result of `Delivery.complete`. */
export interface Completion {
  /** Ids of the stored messages, in the order of `send`. */
  readonly messageIds: readonly string[]
  /**
   * Whether an earlier delivery has completed the message. Nothing was stored then, and
   * `messageIds` are those of that delivery.
   */
  readonly isDuplicate: boolean
}

const NEXT_MESSAGE: Names<NextMessage> = {
  topic: true,
  value: true,
  tag: true,
  keys: true,
  properties: true,
  shardingKey: true,
  liteTopic: true,
  flag: true,
  delayLevel: true,
  deliverAtMs: true,
  delayMs: true,
  priority: true
}
/** How long a step waits for a topic that its broker group lacks, ms. */
const CREATION_MS = 500
const COMPLETE: Names<CompleteOptions> = { send: true }

/** Completes the messages of one consumer. */
export class Completer {
  readonly #parts: ProducerParts
  readonly #topics: DeclaredTopics
  readonly #group: string | null
  readonly #batcher: StepBatcher

  /** `group` is the plain name; null for a broadcasting consumer. */
  constructor(parts: ProducerParts, topics: DeclaredTopics, group: string | null) {
    this.#parts = parts
    this.#topics = topics
    this.#group = group
    this.#batcher = new StepBatcher(parts)
  }

  /**
   * Pauses after an error of a rate quota, for longer with each `attempt` from 0. Resolves to
   * whether the work is worth repeating: it is not after other errors, or once `context` is
   * aborted.
   */
  async awaitQuota(error: unknown, attempt: number, context: ConsumeContext): Promise<boolean> {
    if (!isThrottled(error) && !isThrottled((error as Error | null)?.cause)) return false
    const { instance } = this.#parts
    await pauseForQuota(instance.platform, attempt, Number.POSITIVE_INFINITY)
    return !context.signal.aborted && !instance.closed
  }

  async complete(
    message: ReceivedMessage,
    options: CompleteOptions,
    context: ConsumeContext
  ): Promise<Completion> {
    checkKnown('complete', COMPLETE, options)
    const { send = [] } = options
    const group = this.#group
    if (!Array.isArray(send) || send.length > COMPLETION_SENDS_MAX)
      throw badArgument(`send must be a list of up to ${COMPLETION_SENDS_MAX} messages`)
    if (group === null)
      throw badArgument('a broadcasting consumer cannot complete a message: each member handles it')
    if (isLogicalBrokerName(message.queue.brokerName))
      throw new ClientError(
        'REFUSED',
        `${message.topic} is a static topic, which does not support atomic steps: the records of completed messages would not move with a queue`
      )
    const messages: Message[] = []
    for (const next of send as readonly NextMessage[]) {
      checkKnown('a message of complete', NEXT_MESSAGE, next)
      const { topic, value, ...others } = withCompactionKey(next.topic, next)
      const body = encodeFor(topic, value)
      messages.push(
        extended(others, {
          topic: nameOf(topic),
          body: body instanceof Promise ? await body : body
        })
      )
    }
    const topics = new Set((send as readonly NextMessage[]).map(({ topic }) => topic))
    const run = async (traced: readonly Message[]): Promise<Completion> => {
      const prepared = traced.map((each, at) =>
        this.#parts.prepare(each, { sysFlag: 0, properties: priorityProperty(send[at]) })
      )
      const attemptId = this.#parts.newId()
      for (let attempt = 0, isMissing = false; ; attempt++)
        try {
          for (const topic of topics) {
            const ensured = this.#topics.ensure(topic, isMissing)
            if (ensured !== null) await ensured
          }
          return await this.#request(group, message, context, attemptId, traced, prepared)
        } catch (error) {
          // A topic was deleted after this client had learned its route.
          if (!isMissing && isRejection(error, ResponseCode.TOPIC_NOT_EXIST)) isMissing = true
          else if (!(await this.awaitQuota(error, attempt, context))) throw error
        }
    }
    return sendsAreTraced() && messages.length > 0 ? traceSend(group, messages, run) : run(messages)
  }

  async #request(
    group: string,
    message: ReceivedMessage,
    { lease }: ConsumeContext,
    attemptId: string,
    messages: readonly Message[],
    prepared: readonly PreparedMessage[]
  ): Promise<Completion> {
    const { instance, options } = this.#parts
    const { brokerName } = message.queue
    const topic = instance.namespace.full(message.topic)
    const digest = digestOf(message)
    const body = encodeBatch(
      prepared.map(each => extended(each, { properties: Buffer.from(each.propertiesText) }))
    )
    let mayBatch = Boolean(lease)
    const response = await withFailoverRetries(instance, topic, options.retryWithinMs, async () => {
      const queueIds: number[] = []
      for (const each of messages) queueIds.push(await this.#queueOf(each, brokerName))
      const fields = {
        consumerGroup: instance.namespace.full(group),
        topic,
        messageId: message.messageId,
        offset: message.commitLogOffset,
        attemptId,
        topics: prepared.map(each => each.topic).join(';') || null,
        queueIds: queueIds.join(';') || null,
        digest,
        extraInfo: lease?.handle,
        bname: brokerName
      }
      const address = await instance.leader(topic, brokerName)
      const call = { body, timeoutMs: options.sendTimeoutMs }
      lease?.completing()
      if (mayBatch) {
        mayBatch = false
        if (await this.#batcher.complete(address, fields, prepared.length, body)) return null
      }
      try {
        return await instance.caller.request(address, RequestCode.COMPLETE_MESSAGE, fields, call)
      } catch (error) {
        lease?.completed(false)
        return explainUnsupported(error)
      }
    })
    if (response === null) {
      lease!.completed(true)
      return { messageIds: prepared.map(({ uniqueKey }) => uniqueKey), isDuplicate: false }
    }
    const { attemptId: firstId, messageIds = '', acknowledged } = response.header
    lease?.completed(acknowledged === true)
    return { messageIds: messageIds.match(/\S+/g) ?? [], isDuplicate: firstId !== attemptId }
  }

  /**
   * Resolves to a topic's writable queues, as if the step's group were not drained. Its backlog has
   * to complete there, and the broker still rejects a topic that is read-only itself.
   */
  async #queues(topic: string, brokerName: string): Promise<readonly MessageQueue[]> {
    const { instance, sender } = this.#parts
    const route = instance.routes.known(topic) ?? (await instance.routes.get(topic))
    const own = route?.queues.find(each => each.brokerName === brokerName)
    if (route === null || own === undefined || (own.perm & TopicPerm.write) !== 0)
      return await sender.queues(topic, true)
    instance.routes.watchWhileUsed(topic)
    const writable = { ...own, perm: own.perm | TopicPerm.write }
    const queues = route.queues.map(each => (each === own ? writable : each))
    return publishQueues({ ...route, queues }, true)
  }

  /** Resolves to the queue that `send` would choose, or to -1 for any. */
  async #queueOf({ topic, shardingKey, liteTopic }: Message, brokerName: string): Promise<number> {
    const { instance } = this.#parts
    const full = instance.namespace.full(topic)
    const isHere = (queue: MessageQueue): boolean => queue.brokerName === brokerName
    let queues = await this.#queues(full, brokerName)
    if (!queues.some(isHere)) {
      // Another client may be creating it, group by group.
      await pause(instance.platform.clock, CREATION_MS)
      await instance.routes.refresh(full)
      queues = await this.#queues(full, brokerName)
    }
    const reject = (reason: string): ClientError =>
      new ClientError(
        'REFUSED',
        `${reason}, and one step is atomic only within the broker group of its message, ${brokerName}`
      )
    if (queues.some(queue => isLogicalBrokerName(queue.brokerName)))
      throw reject(`${topic} is a static topic, whose queues move between broker groups`)
    if (!queues.some(isHere))
      throw reject(`${topic} has no writable queue in ${brokerName} (see mqadmin updateTopic)`)
    if (shardingKey === undefined && liteTopic === undefined) return -1
    const queue =
      liteTopic === undefined
        ? queueOfKey(queues, shardingKey!)
        : queueOfGroup(liteTopic)(queues, null)
    if (isHere(queue)) return queue.queueId
    throw reject(`${liteTopic ?? shardingKey} of ${topic} belongs to ${queue.brokerName}`)
  }
}

/**
 * Returns a hash of what the producer has put into a message, which all its retries share. An id
 * alone names no message: a Java producer that reuses a `Message` object reuses its id.
 */
export function digestOf({ body, properties }: ReceivedMessage): string {
  const content = keptProperties(properties, 'copy')
  // Retries may lose these two.
  content.delete(MessageProperty.PRIORITY)
  content.delete(MessageProperty.INNER_MULTI_DISPATCH)
  const pairs = JSON.stringify([...content].sort(([a], [b]) => compareText(a, b)))
  return createHash('sha256').update(pairs).update(body).digest('base64url').slice(0, 16)
}
