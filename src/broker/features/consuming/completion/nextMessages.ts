/** Checks the messages that a completion sends, as if its consumer had sent each of them. */

import {
  BatchReader,
  COMPLETION_SENDS_MAX,
  decodeProperties,
  featureProblem,
  hasPriorities,
  MessageProperty,
  type RequestOf,
  SystemTopic,
  TopicPerm
} from '../../../../protocol/index.ts'
import type { MessageInput, TopicSettings } from '../../../../store/index.ts'
import { clientOf } from '../../../core/caller.ts'
import type { Caller } from '../../../core/handler.ts'
import type { AccountUsage } from '../../../core/metering.ts'
import { storedBytes } from '../../../core/stats/index.ts'
import type { SendPath } from '../../../produce/send/index.ts'
import {
  forbidden,
  ILLEGAL,
  illegal,
  noTopic,
  type Rules,
  SENT,
  type SendRejection
} from '../../../produce/validation/index.ts'
import { topicRejection } from '../../sending/deduplication/checks.ts'
import type { DeliveryContext } from '../delivery/context.ts'

type Completion = RequestOf<'COMPLETE_MESSAGE'> | RequestOf<'COMPLETE_MESSAGES'>

const EMPTY = Buffer.alloc(0)
const MISMATCH = illegal('topics, queueIds and the body must list the same messages')

/** Sees each atomic step from the topic of the completed message to that of a next one. */
export interface StepObserver {
  /** Called once for each topic that a request names, before its messages are checked. */
  requested(from: TopicSettings, to: TopicSettings): void
  /** Returns the message to store in place of one that has passed its checks. */
  rewrite(message: MessageInput, from: TopicSettings, to: TopicSettings): MessageInput
}

export class NextMessages {
  /** The UNIQ_KEY of each message, after `inputs`. */
  ids: string[] = []
  readonly #path: SendPath
  readonly #observer: StepObserver | null
  readonly #broker: DeliveryContext
  readonly #request: Completion
  readonly #caller: Caller
  readonly #usage: AccountUsage | null
  readonly #topics: readonly string[]
  readonly #queueIds: readonly number[]

  constructor(
    path: SendPath,
    broker: DeliveryContext,
    request: Completion,
    caller: Caller,
    observer: StepObserver | null
  ) {
    this.#path = path
    this.#observer = observer
    this.#broker = broker
    this.#request = request
    this.#caller = caller
    this.#usage = broker.quotas.of(caller.account)
    const listOf = (list = ''): string[] => list.split(';').filter(each => each !== '')
    this.#topics = listOf(request.header.topics)
    this.#queueIds = listOf(request.header.queueIds).map(Number)
  }

  /**
   * Resolves to the messages to store, or to the first rejection. Creates missing topics if the
   * request asks for that. Rejects with ProtocolError for a malformed body.
   */
  async inputs(): Promise<MessageInput[] | SendRejection> {
    const { validator } = this.#path
    if (this.#topics.length > COMPLETION_SENDS_MAX)
      return illegal(`a completion can send up to ${COMPLETION_SENDS_MAX} messages`)
    const { header } = this.#request
    const queues = ('newTopicQueues' in header && header.newTopicQueues) || 0
    const requested = { template: SystemTopic.AUTO_CREATE, queues, sysFlag: 0 }
    for (const name of new Set(this.#topics)) {
      const known = this.#broker.topics.find(name)
      if (queues === 0 && known === undefined) return noTopic(name)
      const problem = featureProblem(known ?? { topicName: name }, 'completion')
      if (problem !== null) return illegal(problem)
      const overQuota = this.#usage && this.#broker.quotas.claim(this.#usage, 'topics', name)
      if (overQuota !== null) return overQuota
      const found =
        validator.find(name) ?? (await validator.create(name, requested, this.#caller.address))
      if ('remark' in found) return found
      const from = this.#broker.topics.find(header.topic)
      if (from !== undefined) this.#observer?.requested(from, found)
    }
    return this.#read()
  }

  #read(): MessageInput[] | SendRejection {
    const reader = new BatchReader(this.#request.body ?? EMPTY)
    const inputs: MessageInput[] = []
    const { header } = this.#request
    let successors = 0
    this.ids = []
    for (const [at, name] of this.#topics.entries()) {
      const queueId = this.#queueIds[at]
      if (!reader.next() || !Number.isInteger(queueId)) return MISMATCH
      const topic = this.#broker.topics.find(name)
      const replaces = name === header.topic && successors++ === 0
      const rules = replaces ? { ...SENT, replacesJobOf: header.consumerGroup } : SENT
      const input =
        topic === undefined ? noTopic(name) : this.#inputOf(reader, topic, queueId!, rules)
      if ('remark' in input) return input
      inputs.push(input)
    }
    return reader.next() ? MISMATCH : (this.#quotaRejection(inputs) ?? inputs)
  }

  /** Counts the messages as sent. Returns how long the response must be delayed, ms. */
  sent(inputs: readonly MessageInput[]): number {
    return inputs.length === 0
      ? 0
      : (this.#usage?.sent(this.#topics[0]!, inputs.length, bytesOf(inputs)) ?? 0)
  }

  /** The messages may exceed a quota together that none exceeds on its own. */
  #quotaRejection(inputs: readonly MessageInput[]): SendRejection | null {
    const { quotas, topics } = this.#broker
    if (this.#usage === null || inputs.length < 2) return null
    return quotas.sendRejection(this.#usage, topics.find(this.#topics[0]!)!, bytesOf(inputs))
  }

  #inputOf(
    reader: BatchReader,
    topic: TopicSettings,
    requestedQueue: number,
    rules: Rules
  ): MessageInput | SendRejection {
    const { validator } = this.#path
    const caller = this.#caller
    const { body, flag } = reader
    const encoded = this.#request.body!.subarray(reader.propertiesStart, reader.propertiesEnd)
    const properties = decodeProperties(encoded)
    const id = properties.get(MessageProperty.UNIQ_KEY) ?? ''
    if (!/^\w{1,64}$/.test(id)) return illegal('each message needs a UNIQ_KEY')
    if (properties.has(MessageProperty.TRAN_MSG))
      return illegal('a completion cannot begin a transaction')
    this.ids.push(id)
    if ((topic.perm & TopicPerm.write) === 0) return forbidden(topic.topicName)
    if (!validator.scan(encoded, 0, encoded.length, body.length)) return ILLEGAL
    const priority = validator.properties.priority < 0 ? null : validator.properties.priority
    // A delayed message loses its priority, but keeps the queue.
    const queueId = hasPriorities(topic) ? (priority ?? 0) : requestedQueue
    const noLite = validator.properties.isLite ? featureProblem(topic, 'liteTopic') : null
    const rejection =
      (noLite === null ? null : illegal(noLite)) ??
      topicRejection(topic.topicName, topic, null, priority) ??
      validator.rejection(topic, queueId, caller.address, true) ??
      validator.check(topic, queueId, rules, this.#usage, clientOf(this.#request, caller))
    if (rejection !== null) return rejection
    const bornTimestamp = Math.round(this.#broker.store.storeClock.wallMs())
    const head = { flag, sysFlag: 0, bornTimestamp, reconsumeTimes: 0 }
    const input = validator.copiedInput(topic, head, caller.hostBytes, body)
    const from = this.#broker.topics.find(this.#request.header.topic)
    return (from && this.#observer?.rewrite(input, from, topic)) ?? input
  }
}

function bytesOf(inputs: readonly MessageInput[]): number {
  return inputs.reduce((bytes, input) => bytes + storedBytes(input), 0)
}
