import {
  COMPLETION_SENDS_MAX,
  encodeBatch,
  isLogicalBrokerName,
  javaHash,
  RequestCode
} from '../../protocol/index.ts'
import { explainUnsupported } from '../admin/adminJobs.ts'
import { withFailoverRetries } from '../cluster/failoverRetries.ts'
import { badArgument, ClientError } from '../errors.ts'
import type { Message, PreparedMessage } from '../message/outgoing.ts'
import type { ReceivedMessage } from '../message/received.ts'
import { checkOptions } from '../options.ts'
import type { ProducerParts } from '../send/producerParts.ts'
import { queueOfGroup } from '../send/queueOfGroup.ts'
import { sendsAreTraced, traceSend } from '../trace/telemetry.ts'
import type { JobOptions } from './clientOptions.ts'
import type { DeclaredTopics } from './declaredTopics.ts'
import { priorityProperty } from './jobs.ts'
import { checkKnown, type Names } from './knownNames.ts'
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
const COMPLETE: Names<CompleteOptions> = { send: true }

/** Completes the messages of one consumer. */
export class Completer {
  readonly #parts: ProducerParts
  readonly #topics: DeclaredTopics
  readonly #group: string | null

  /** `group` is the plain name; null for a broadcasting consumer. */
  constructor(parts: ProducerParts, topics: DeclaredTopics, group: string | null) {
    this.#parts = parts
    this.#topics = topics
    this.#group = group
  }

  async complete(message: ReceivedMessage, options: CompleteOptions): Promise<Completion> {
    checkOptions(options)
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
      checkOptions(next)
      checkKnown('a message of complete', NEXT_MESSAGE, next)
      const { topic, value, ...others } = withCompactionKey(next.topic, next)
      messages.push({ ...others, topic: nameOf(topic), body: await encodeFor(topic, value) })
      await this.#topics.declare(topic)
    }
    const run = (traced: readonly Message[]) => {
      const prepared = traced.map((each, at) =>
        this.#parts.prepare(each, { sysFlag: 0, properties: priorityProperty(send[at]) })
      )
      return this.#request(group, message, traced, prepared)
    }
    return sendsAreTraced() && messages.length > 0 ? traceSend(group, messages, run) : run(messages)
  }

  async #request(
    group: string,
    message: ReceivedMessage,
    messages: readonly Message[],
    prepared: readonly PreparedMessage[]
  ): Promise<Completion> {
    const { instance, options } = this.#parts
    const { brokerName } = message.queue
    const topic = instance.namespace.full(message.topic)
    const attemptId = this.#parts.newId()
    const body = encodeBatch(
      prepared.map(each => ({ ...each, properties: Buffer.from(each.propertiesText) }))
    )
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
        newTopicQueues: options.newTopicQueues,
        bname: brokerName
      }
      const address = await instance.leader(topic, brokerName)
      const call = { body, timeoutMs: options.sendTimeoutMs }
      return instance.caller
        .request(address, RequestCode.COMPLETE_MESSAGE, fields, call)
        .catch(explainUnsupported)
    })
    const { attemptId: firstId, messageIds = '' } = response.header
    return { messageIds: messageIds.match(/\S+/g) ?? [], isDuplicate: firstId !== attemptId }
  }

  /** Resolves to the queue that `send` would choose, or to -1 for any. */
  async #queueOf({ topic, shardingKey, liteTopic }: Message, brokerName: string): Promise<number> {
    const { instance, sender } = this.#parts
    const queues = await sender.queues(instance.namespace.full(topic), true)
    const reject = (reason: string): ClientError =>
      new ClientError(
        'REFUSED',
        `${reason}, and one step is atomic only within the broker group of its message, ${brokerName}`
      )
    if (queues.some(queue => isLogicalBrokerName(queue.brokerName)))
      throw reject(`${topic} is a static topic, whose queues move between broker groups`)
    if (queues.every(queue => queue.brokerName !== brokerName))
      throw reject(`${topic} has no writable queue in ${brokerName}`)
    if (shardingKey === undefined && liteTopic === undefined) return -1
    const queue =
      liteTopic === undefined
        ? queues[Math.abs(javaHash(shardingKey!) % queues.length)]!
        : queueOfGroup(liteTopic)(queues, null)
    if (queue.brokerName === brokerName) return queue.queueId
    throw reject(`${liteTopic ?? shardingKey} of ${topic} belongs to ${queue.brokerName}`)
  }
}
