import type { Sender } from '../../../protocol/index.ts'
import {
  isCompacted,
  isForbiddenForSending,
  isGroupTopic,
  isLightQueue,
  MessageProperty,
  MessageSysFlag,
  queueOfPriority,
  ResponseCode,
  SENT_BY,
  SENT_FOR,
  SystemTopic,
  TopicPerm,
  topicProblem,
  topicProblemText
} from '../../../protocol/index.ts'
import type { MessageInput, TopicSettings } from '../../../store/index.ts'
import type { FairLimit } from '../../core/limits/index.ts'
import type { AccountUsage } from '../../core/metering.ts'
import { destinationRejection } from '../../features/accounts/steering.ts'
import { CompactionValidator } from '../../features/compaction/compaction.ts'
import { scheduleTimerMessage } from '../../features/timers/timedSend.ts'
import { appendHalfPairs, groupOfHalf } from '../../features/transactions/half.ts'
import { LimitReachedError, PlacementError, queueCount } from '../../metadata/topics/index.ts'
import type { ProduceContext } from '../context.ts'
import { typeOf, typeProblem } from './messageType.ts'
import { encodePair, PropertyScan, pairText } from './propertyScan.ts'
import { BUSY, FENCED, forbidden, ILLEGAL, type SendRejection, UNUSABLE_KEY } from './rejection.ts'

type Needs = Pick<
  ProduceContext,
  'platform' | 'config' | 'store' | 'topics' | 'limits' | 'quotas' | 'gate' | 'storeHost'
>

const HOST_BITS_V6 = MessageSysFlag.bornHostV6 | MessageSysFlag.storeHostV6
const IPV6_HOST_BYTES = 20
const PERCENT = 0x25
const SENT_BY_NAME = Buffer.from(`${SENT_BY}\u0001`)
const SENT_FOR_NAME = Buffer.from(`${SENT_FOR}\u0001`)
const EMPTY = Buffer.alloc(0)

/** Settings that the producer of the first message requests for a new topic. */
export interface NewTopic {
  /** The topic whose settings it inherits. */
  readonly template: string
  readonly queues: number
  /** TopicSysFlag bits. */
  readonly sysFlag: number
}

/** Determines which properties of a message are honored. */
export interface Rules {
  /** Whether delays, delivery times and the topic's message type apply. */
  readonly delays: boolean
  /** The priority `chooses` the queue, or is `kept` for consumers, in the queue that was chosen. */
  readonly priority: 'chooses' | 'kept'
  /** Whether the caller applies the account's rates, because it can wait for them. */
  readonly skipsRates?: true
}

/** A client's send. */
export const SENT: Rules = { delays: true, priority: 'chooses' }
/** Stored at once, such as a dead letter. */
export const AT_ONCE: Rules = { delays: false, priority: 'chooses' }
/** Part of a batch, which has one queue. */
export const IN_BATCH: Rules = { delays: false, priority: 'kept' }
/**
 * Stays in the queue that the broker chose, such as a retry. In JMS, every message has a priority.
 */
export const IN_CHOSEN_QUEUE: Rules = { delays: true, priority: 'kept' }

/** Header of a message to store. */
export interface MessageHead {
  readonly flag: number
  /** MessageSysFlag bits; those for hosts and transactions are the broker's. */
  readonly sysFlag: number
  readonly bornTimestamp: number
  readonly reconsumeTimes: number
}

/**
 * The path of every new message into the log, from any sender: its topic is found or created, its
 * properties are scanned and checked, and its stored form is built.
 *
 *   find or create ──▶ rejection ──▶ scan ──▶ check: `destination` or rejection ──▶ input
 *
 * It handles one message at a time, from `scan` to `input`. It allocates nothing for a message that
 * is neither delayed nor transactional.
 */
export class SendValidator {
  /** The scanned properties. */
  readonly properties = new PropertyScan()
  /** Length of the scanned message's body. */
  bodyBytes = 0
  /** Whether the group's drain rejects new messages. The leader copies it from the log. */
  isFenced: boolean = false
  /** Whether the drain is finished. Retries are rejected too: the group may stop at any time. */
  isEmpty: boolean = false
  /** Result of `check`, valid until the next one. */
  readonly target: {
    /**
     * Topic and queue in which it is stored: an internal topic's if it is delayed or transactional.
     */
    topic: string
    storedQueueId: number
    /** Queue of its own topic. */
    queueId: number
    /** UNIQ_KEY of a half message, '' without one; null for other messages. */
    transactionId: string | null
    /** The recall handle of a timer message; null for other messages. */
    recallHandle: string | null
  } = { topic: '', storedQueueId: 0, queueId: 0, transactionId: null, recallHandle: null }
  readonly #broker: Needs
  readonly #openTransactions: FairLimit
  readonly #compacted: CompactionValidator
  /**
   * True with access control: topics have owners, but any client can use any producer group name.
   */
  readonly #isQuotaByTopic: boolean
  readonly #storeHostBit: number
  readonly #message: MessageInput
  /** Properties that the broker appends to every message. */
  #brokerPairs: Buffer
  /** The account that sent the checked message. */
  #account: string | undefined

  constructor(broker: Needs) {
    this.#broker = broker
    this.#isQuotaByTopic = broker.gate.isOn
    this.#openTransactions = broker.limits.add({
      name: 'maxTransactionsInDoubt',
      memory: { unitBytes: 300 },
      ownedBy: this.#isQuotaByTopic ? 'topic' : 'group',
      usage: () =>
        broker.store.tables[this.#isQuotaByTopic ? 'transactionsOfTopics' : 'transactionUsage'],
      max: () => broker.config.values.maxTransactionsInDoubt
    })
    this.#compacted = new CompactionValidator(broker)
    this.#storeHostBit =
      broker.storeHost.length === IPV6_HOST_BYTES ? MessageSysFlag.storeHostV6 : 0
    this.#message = blank(broker.storeHost)
    this.#brokerPairs = brokerPairs(broker)
    broker.config.onChange(() => {
      this.#brokerPairs = brokerPairs(broker)
    })
  }

  /**
   * Returns the topic, or why it accepts no sends. Returns null if it is missing; call `create`
   * then.
   */
  find(name: string): TopicSettings | SendRejection | null {
    const problem = topicProblem(name)
    if (problem !== null)
      return { code: ResponseCode.INVALID_PARAMETER, remark: topicProblemText(problem) }
    if (isForbiddenForSending(name)) return forbidden(name)
    if (isLightQueue(name))
      return {
        code: ResponseCode.MESSAGE_ILLEGAL,
        remark: `${name} is a light message queue (LMQ): send to a topic, and name it in ${MessageProperty.INNER_MULTI_DISPATCH}`
      }
    const { topics } = this.#broker
    const topic = topics.find(name)
    return topic === undefined || topics.isBeingCreated(name) ? null : topic
  }

  /**
   * Creates the topic of a first message, or returns why not. `client` is the sender's address,
   * ip:port. Rejects as `TopicService.ensure`, but not for a limit or a placement.
   */
  async create(
    name: string,
    requested: NewTopic,
    client: string
  ): Promise<TopicSettings | SendRejection> {
    const { template, queues, sysFlag } = requested
    const { gate, config } = this.#broker
    // RocketMQ applies the setting to TBW102 only, but the cluster's topic is a template too.
    if (gate.isOn && !config.values.autoCreateTopicEnable) return noTopic(name)
    try {
      const created = await this.#broker.topics.createBySend(
        name,
        template,
        queues,
        sysFlag,
        client
      )
      return created ?? noTopic(name)
    } catch (error) {
      if (error instanceof PlacementError)
        return { code: error.responseCode, remark: error.message }
      if (!(error instanceof LimitReachedError)) throw error
      return { code: ResponseCode.SYSTEM_ERROR, remark: error.message }
    }
  }

  /**
   * Returns why the broker currently rejects messages for this queue of a known topic, or null. A
   * queue below 0 means any. Checks in the order of RocketMQ's `SendMessageProcessor`.
   * `passesFence` is for a message that cannot go to another group, such as that of an atomic step.
   */
  rejection(
    topic: TopicSettings,
    queueId: number,
    client: string,
    passesFence?: boolean
  ): SendRejection | null {
    if (this.isFenced && passesFence !== true && (this.isEmpty || !isGroupTopic(topic.topicName)))
      return FENCED
    const { values, settings } = this.#broker.config
    const fromMs = values.startAcceptSendRequestTimeStamp
    if (fromMs > 0 && this.#broker.platform.clock.wallMs() < fromMs)
      return {
        code: ResponseCode.SYSTEM_ERROR,
        remark: `broker unable to service, until ${new Date(fromMs).toISOString()}`
      }
    if (topic.order && (settings.permission & TopicPerm.write) === 0)
      return {
        code: ResponseCode.NO_PERMISSION,
        remark: `the broker[${settings.publicHost}] sending message is forbidden`
      }
    if (isForbiddenForSending(topic.topicName)) return forbidden(topic.topicName)
    const queues = queueCount(topic)
    if (queueId >= queues || queues === 0)
      return {
        code: ResponseCode.INVALID_PARAMETER,
        remark: `request queueId[${queueId}] is illegal, TopicConfig [topicName=${topic.topicName}, readQueueNums=${topic.readQueueNums}, writeQueueNums=${topic.writeQueueNums}, perm=${topic.perm}] Producer: ${client}`
      }
    return null
  }

  /** Returns the queue, or any of the topic if it is below 0. */
  queueOf({ writeQueueNums }: TopicSettings, queueId: number): number {
    if (queueId >= 0) return queueId
    return writeQueueNums > 0 ? this.#broker.platform.random.below(writeQueueNums) : 0
  }

  /**
   * Reads encoded properties and adds the broker's own. Returns false if body or properties are
   * too long, or the body is empty and may not be.
   */
  scan(
    source: Buffer,
    at: number,
    length: number,
    bodyLength: number,
    mayBeEmpty = false
  ): boolean {
    this.bodyBytes = bodyLength
    return (
      (bodyLength > 0 || mayBeEmpty) &&
      bodyLength <= this.#broker.config.values.maxMessageSize &&
      this.properties.scan(source, at, length) &&
      this.properties.append(this.#brokerPairs)
    )
  }

  /** Translates the scanned message from its dialect. Returns false if it gets too long. */
  translate(language: number): boolean {
    return this.properties.translate(language, this.#broker.store.storeClock)
  }

  /** Returns the properties that all messages of a batch share; null if they are too long. */
  commonPairs(source: Buffer): Buffer | null {
    const { properties } = this
    if (!properties.scan(source, 0, source.length)) return null
    return properties.append(this.#brokerPairs) ? Buffer.from(properties.stored) : null
  }

  /** Returns why the topic's type forbids the scanned message; null if it does not. */
  typeRejection(topic: TopicSettings, { priority }: Rules = SENT): SendRejection | null {
    if (!this.#broker.config.values.enableTopicMessageTypeCheck) return null
    const remark = typeProblem(this.properties, topic, priority === 'chooses')
    return remark === null ? null : { code: ResponseCode.MESSAGE_ILLEGAL, remark }
  }

  /**
   * Returns why the sender, who may publish to the topic, may not send the scanned message; null if
   * it may, and the message then names its account. Costs three comparisons without accounts.
   */
  senderRejection(
    { topicName }: TopicSettings,
    sender: Sender,
    usage: AccountUsage | null
  ): SendRejection | null {
    const { properties } = this
    // A retry keeps the account of its original sender.
    if (topicName.charCodeAt(0) !== PERCENT || !isGroupTopic(topicName)) {
      if (!this.nameSender(sender.user, usage)) return ILLEGAL
      if (properties.dispatch === '') return null
    }
    return destinationRejection(properties, topicName, sender, this.#broker.gate)
  }

  /**
   * Names the account that signed the scanned message, and the one for which it did if that is
   * another. Returns false if the properties become too long.
   */
  nameSender(signer: string, usage: AccountUsage | null): boolean {
    if (!this.#broker.gate.isOn) return true
    const { properties } = this
    const isForOther = usage !== null && usage.name !== signer
    // Brokers pass messages on to other groups as super users, with the SENT_FOR that they have.
    if (isForOther || usage?.isSuper !== true) properties.dropSender()
    if (signer !== '' && !properties.appendText(SENT_BY_NAME, signer)) return false
    return !isForOther || properties.appendText(SENT_FOR_NAME, usage.name)
  }

  /**
   * Checks the scanned message. Returns why it is rejected, or null; `destination` then specifies
   * where it is stored. `isHalf` is whether it is a transaction's half message. `usage` is that of
   * the sender's account; the caller counts the message there once it is accepted.
   */
  check(
    topic: TopicSettings,
    requestedQueue: number,
    isHalf: boolean,
    rules: Rules,
    usage: AccountUsage | null = null
  ): SendRejection | null {
    const { properties, target } = this
    const { delays } = rules
    const waits = isHalf || (delays && (properties.delayLevel > 0 || properties.isTimer))
    // A send that can use the key has it removed by now. A consumer's retry is not a new message.
    if (properties.hasDeduplicationKey && !topic.topicName.startsWith('%')) return UNUSABLE_KEY
    this.#account = usage?.name
    if (usage !== null) {
      // A delayed message is stored again when it is due.
      const bytes = (waits ? 2 : 1) * (this.bodyBytes + properties.length)
      const { quotas } = this.#broker
      const rejection = rules.skipsRates
        ? quotas.storeRejection(usage, topic, bytes)
        : quotas.sendRejection(usage, topic, bytes, properties.isRetryIn(topic.topicName))
      if (rejection !== null) return rejection
    }
    if (delays) {
      if (Number.isNaN(properties.delayLevel)) return this.#badDelay()
      const rejection = this.typeRejection(topic, rules)
      if (rejection !== null) return rejection
    }
    if (isCompacted(topic.attributes)) {
      const rejection = this.#compacted.rejection(
        topic.topicName,
        properties,
        this.bodyBytes,
        waits
      )
      if (rejection !== null) return rejection
    }
    if (isHalf) {
      const rejection = this.#halfRejection(topic)
      if (rejection !== null) return rejection
    }
    const queueId =
      properties.priority < 0 || rules.priority === 'kept'
        ? this.queueOf(topic, requestedQueue)
        : this.#queueByPriority(topic, requestedQueue, delays)
    target.topic = topic.topicName
    target.queueId = target.storedQueueId = queueId
    target.transactionId = null
    target.recallHandle = null
    if (isHalf) return this.#routeAsHalf()
    if (!delays) return null
    if (properties.delayLevel > 0) return this.#routeAsDelayed(properties.delayLevel)
    return properties.isTimer ? this.#routeAsTimer() : null
  }

  /**
   * Returns the checked message for the store, valid until the next one. `lmqNamesAt` is as in
   * MessageInput.
   */
  input(
    topic: TopicSettings,
    head: MessageHead,
    bornHost: Buffer,
    body: Buffer,
    lmqNamesAt: number = -1
  ): MessageInput {
    return this.#fill(this.#message, topic, head, bornHost, body, lmqNamesAt)
  }

  /** Like `input`, but returns a copy that stays valid. */
  copiedInput(
    topic: TopicSettings,
    head: MessageHead,
    bornHost: Buffer,
    body: Buffer,
    lmqNamesAt: number = -1
  ): MessageInput {
    const message = blank(this.#broker.storeHost)
    this.#fill(message, topic, head, bornHost, body, lmqNamesAt)
    message.properties = Buffer.from(message.properties)
    return message
  }

  #fill(
    message: MessageInput,
    topic: TopicSettings,
    head: MessageHead,
    bornHost: Buffer,
    body: Buffer,
    lmqNamesAt: number
  ): MessageInput {
    message.topic = this.target.topic
    message.queueId = this.target.storedQueueId
    message.flag = head.flag
    message.sysFlag = this.#sysFlagOf(head.sysFlag, topic, bornHost)
    message.bornTimestamp = head.bornTimestamp
    message.bornHost = bornHost
    message.reconsumeTimes = head.reconsumeTimes
    message.body = body
    message.properties = this.properties.stored
    message.lmqNamesAt = lmqNamesAt
    message.account = this.#account
    return message
  }

  /**
   * Returns the message's flags: the client's, without transaction bits, and the broker's for kinds
   * of hosts and the topic's filter type.
   */
  #sysFlagOf(sysFlag: number, topic: TopicSettings, bornHost: Buffer): number {
    const bornBit = bornHost.length === IPV6_HOST_BYTES ? MessageSysFlag.bornHostV6 : 0
    const tagsBit = topic.topicFilterType === 'MULTI_TAG' ? MessageSysFlag.multiTags : 0
    const kept = sysFlag & ~(HOST_BITS_V6 | MessageSysFlag.transactionMask)
    return kept | bornBit | tagsBit | this.#storeHostBit
  }

  /** Rejects an invalid delay. RocketMQ does so with the exception's message. */
  #badDelay(): SendRejection {
    const levels = this.#broker.config.settings.delayLevelsMs.length
    return {
      code: ResponseCode.MESSAGE_ILLEGAL,
      remark: `the property DELAY is not an integer: use a level from 1 to ${levels}, or 0 for no delay`
    }
  }

  #halfRejection({ topicName }: TopicSettings): SendRejection | null {
    const { values, settings } = this.#broker.config
    if (values.rejectTransactionMessage)
      return {
        code: ResponseCode.NO_PERMISSION,
        remark: `the broker[${settings.publicHost}] sending transaction message is forbidden`
      }
    if (this.properties.isTimer)
      // RocketMQ loses such a message. A commit at a later time is not what the client asked for.
      return {
        code: ResponseCode.MESSAGE_ILLEGAL,
        remark: 'timer message illegal: a transactional message can not have a delivery time'
      }
    const owner = this.#isQuotaByTopic ? topicName : groupOfHalf(this.properties)
    const limit = this.#openTransactions
    if (limit.admits(owner)) return null
    const remark = 'too many transactions are undecided: end them, or raise maxTransactionsInDoubt'
    return { code: BUSY.code, remark: limit.reason(remark) }
  }

  /** Turns it into a half message, whatever its delay. */
  #routeAsHalf(): SendRejection | null {
    const { target, properties } = this
    target.transactionId = appendHalfPairs(
      properties,
      realTargetPairs(target.topic, target.queueId)
    )
    target.topic = SystemTopic.TRANS_HALF
    target.storedQueueId = 0
    return target.transactionId === null ? ILLEGAL : null
  }

  /** Turns it into a delayed message. */
  #routeAsDelayed(level: number): SendRejection | null {
    const { target, properties } = this
    const levels = this.#broker.config.settings.delayLevelsMs.length
    if (levels === 0) return null
    const isWritten = properties.appendPairs(realTargetPairs(target.topic, target.queueId))
    target.topic = SystemTopic.SCHEDULE
    target.storedQueueId = Math.min(level, levels) - 1
    return isWritten ? null : ILLEGAL
  }

  /** Turns it into a timer message, unless its delivery time has passed. */
  #routeAsTimer(): SendRejection | null {
    const { target: destination, properties } = this
    const { config, store } = this.#broker
    const target = {
      topic: destination.topic,
      realTargetPairs: realTargetPairs(destination.topic, destination.queueId)
    }
    const timing = scheduleTimerMessage(properties, target, config, store.storeClock.wallMs())
    if (timing.kind === 'tooLong') return ILLEGAL
    if (timing.kind === 'refused') return timing
    if (timing.kind === 'now') return null
    destination.topic = SystemTopic.TIMER
    destination.storedQueueId = 0
    destination.recallHandle = timing.handle
    return null
  }

  /**
   * Returns the queue of the message's priority, as in 5.5, whatever queue the client chose. A
   * message that is also delayed, ordered or transactional loses its priority.
   */
  #queueByPriority(topic: TopicSettings, requestedQueue: number, delays: boolean): number {
    const { properties } = this
    const mayChooseQueue = delays && topic.mapping === undefined
    if (typeOf(properties) === 'PRIORITY' && mayChooseQueue)
      return queueOfPriority(properties.priority, topic.writeQueueNums)
    properties.dropPriority()
    return this.queueOf(topic, requestedQueue)
  }
}

function blank(storeHost: Buffer): MessageInput {
  return {
    topic: '',
    queueId: 0,
    flag: 0,
    sysFlag: 0,
    bornTimestamp: 0,
    bornHost: EMPTY,
    storeHost,
    reconsumeTimes: 0,
    preparedTransactionOffset: 0,
    body: EMPTY,
    properties: EMPTY,
    lmqNamesAt: -1,
    account: undefined
  }
}

export function noTopic(name: string): SendRejection {
  return {
    code: ResponseCode.TOPIC_NOT_EXIST,
    remark: `topic[${name}] not exist, apply first please!`
  }
}

/**
 * Returns the properties that 5.3 adds to every message. Its consumers trace only messages with a
 * region.
 */
function brokerPairs(broker: Pick<ProduceContext, 'config'>): Buffer {
  const { clusterName, regionId, traceOn } = broker.config.settings
  return Buffer.concat([
    encodePair(MessageProperty.CLUSTER, clusterName),
    encodePair(MessageProperty.MSG_REGION, regionId),
    encodePair(MessageProperty.TRACE_ON, traceOn)
  ])
}

/** Returns the properties that name the destination of a delayed message. */
function realTargetPairs(topic: string, queueId: number): string {
  return pairText(MessageProperty.REAL_TOPIC, topic) + pairText(MessageProperty.REAL_QID, queueId)
}
