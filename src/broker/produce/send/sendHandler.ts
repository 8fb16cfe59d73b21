import { settlesWithin } from '../../../platform/index.ts'
import {
  decodeProperties,
  isOneway,
  MessageProperty,
  offsetIdOf,
  RETRY_PREFIX,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  SendHeader,
  sendHeaderFromCommand,
  TopicSysFlag,
  Version
} from '../../../protocol/index.ts'
import { isStatic, type StaticTopic, type TopicSettings } from '../../../store/index.ts'
import { clientOf } from '../../core/caller.ts'
import { EarlierDeadLetters } from '../../core/earlierDeadLetters.ts'
import type { Caller, Handle, HandlerResult, Handlers } from '../../core/handler.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { FailedMessages } from '../../features/failed/index.ts'
import { isRollingBack } from '../../features/migration/migrationState.ts'
import {
  ForwardDeduplicator,
  forwardedMessageOf,
  forwardToOwner,
  type SentTo,
  targetOfSend
} from '../../features/staticTopics/index.ts'
import type { ProduceContext } from '../context.ts'
import {
  FENCED,
  forwardRejection,
  isForwardable,
  noTopic,
  type SendRejection
} from '../validation/index.ts'
import type { Append, SendTarget } from './batch.ts'
import { putBatch } from './batch.ts'
import type { SendPath } from './sendPath.ts'

type Needs = Pick<
  ProduceContext,
  | 'platform'
  | 'config'
  | 'gate'
  | 'store'
  | 'term'
  | 'topics'
  | 'groups'
  | 'otherGroups'
  | 'quotas'
  | 'stats'
>

const EMPTY = Buffer.alloc(0)
/** A held send is rejected before its producer's default timeout of 3 s, ms. */
const HELD_MS_MAX = 2_000

/** Handles a send that has a deduplication key among its properties. Returns null for others. */
export type KeyedSend = (request: RemotingCommand, caller: Caller) => HandlerResult

/**
 * Handlers of SEND_MESSAGE (10), SEND_MESSAGE_V2 (310) and SEND_BATCH_MESSAGE (320) for everything
 * that the hot path does not handle: new topics, last retries, static topics, forwarded sends,
 * rejections.
 */
export function sendHandlers(path: SendPath, sendWithKey: KeyedSend): Handlers<ProduceContext> {
  const arrivals = new ForwardDeduplicator()
  const send: Handle<RemotingCommand, ProduceContext> = (request, caller, broker) =>
    sendWithKey(request, caller) ??
    new GeneralSend(path, arrivals, request, caller, broker, null).run()
  return { SEND_MESSAGE: send, SEND_MESSAGE_V2: send, SEND_BATCH_MESSAGE: send }
}

/** Handles a request with the header of a send, to a topic that is not static. */
export function sendWith(
  path: SendPath,
  request: RemotingCommand,
  caller: Caller,
  broker: Needs,
  append: Append | null
): HandlerResult {
  return new GeneralSend(path, new ForwardDeduplicator(), request, caller, broker, append).run()
}

/** A send on the general path. Lives until the message is passed to the store. */
class GeneralSend {
  readonly #path: SendPath
  readonly #arrivals: ForwardDeduplicator
  readonly #request: RemotingCommand
  readonly #caller: Caller
  readonly #broker: Needs
  readonly #term: LeaderTerm
  readonly #append: Append | null
  readonly #header = new SendHeader()
  #logical: SentTo | null = null
  /** Whether the send is stored although an earlier attempt is known. */
  #isStoredAgain: boolean = false

  constructor(
    path: SendPath,
    arrivals: ForwardDeduplicator,
    request: RemotingCommand,
    caller: Caller,
    broker: Needs,
    append: Append | null
  ) {
    this.#append = append
    this.#path = path
    this.#arrivals = arrivals
    this.#request = request
    this.#caller = caller
    this.#broker = broker
    this.#term = broker.term
    sendHeaderFromCommand(request, this.#header)
    if (caller.account !== '') path.repeats.bind(this.#header, caller.account)
  }

  run(): HandlerResult {
    // The first attempt counts even if its queue has since moved or become read-only.
    if (this.#isRepeat()) return this.#repeat(() => this.run())
    const { topic } = this.#header
    const found = this.#path.validator.find(topic)
    if (found !== null && 'remark' in found) return this.#rejected(found)
    if (topic.startsWith(RETRY_PREFIX)) return this.#retry()
    return found === null ? this.#putFirst() : this.#put(found)
  }

  #isRepeat(): boolean {
    return !this.#isStoredAgain && this.#path.repeats.isKnown(this.#header)
  }

  async #repeat(storeAgain: () => HandlerResult): Promise<RemotingCommand | null> {
    const { repeats, responses } = this.#path
    const outcome = await repeats.respond(this.#term, this.#header, this.#caller)
    if (outcome !== 'unusable') return outcome === 'timeout' ? responses.failed(outcome) : null
    this.#isStoredAgain = true
    return await storeAgain()
  }

  /** Creates the topic for its first message. */
  async #putFirst(): Promise<RemotingCommand | null> {
    const header = this.#header
    const requested = {
      template: header.defaultTopic,
      queues: header.defaultTopicQueueNums,
      sysFlag: header.unitMode ? TopicSysFlag.unit : 0
    }
    const created = await this.#path.validator.create(header.topic, requested, this.#caller.address)
    return 'remark' in created ? this.#rejected(created) : await this.#put(created)
  }

  #rejected(rejection: SendRejection): RemotingCommand {
    return this.#path.responses.rejection(rejection, this.#header.version)
  }

  /** Handles a failed message that a consumer sends back itself. */
  async #retry(): Promise<RemotingCommand | null> {
    const header = this.#header
    const { responses } = this.#path
    if (header.batch)
      return responses.error(
        ResponseCode.MESSAGE_ILLEGAL,
        `batch request does not support retry group ${header.topic}`
      )
    const groupName = header.topic.slice(RETRY_PREFIX.length)
    const group = this.#broker.groups.findOrDefault(groupName)
    if (group === undefined)
      return responses.error(
        ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST,
        `subscription group not exist, ${groupName}`
      )
    const { topics } = this.#broker
    const topic =
      topics.find(header.topic) ?? (await topics.ensureRetry(groupName, 1, header.unitMode))
    const retries = header.version >= Version.V3_4_9 ? header.maxReconsumeTimes : null
    // Orderly consumers before 5.1.4 count one attempt less than others. RocketMQ recognizes them
    // by their queue locks.
    const { tables } = this.#broker.store
    const atMax =
      header.version < Version.V5_0_0 ||
      tables.hasLocks(groupName, this.#broker.store.raft.timeMs())
    const attempts = { group, retries, failures: header.reconsumeTimes + (atMax ? 1 : 0) }
    if (!FailedMessages.isDead(attempts)) return await this.#put(topic)
    const rejection = this.#path.validator.rejection(topic, header.queueId, this.#caller.address)
    if (rejection !== null) return this.#rejected(rejection)
    const deadLetters = await this.#term.get(FailedMessages).destination(attempts, header.topic)
    const properties = decodeProperties(header.properties)
    const result =
      (await this.#earlierDeadLetter(groupName, properties)) ??
      (await this.#finish(deadLetters, 0, true))
    const origin = properties.get(MessageProperty.RETRY_TOPIC) ?? ''
    // Made-up names would each get a counter.
    const counted = topics.find(origin) === undefined ? header.topic : origin
    if (result === null) this.#broker.stats.sentToDeadLetters(counted, groupName, undefined)
    return result
  }

  /** Resolves to the response if the previous leader has stored this dead letter, else to null. */
  async #earlierDeadLetter(
    group: string,
    properties: Map<string, string>
  ): Promise<RemotingCommand | null> {
    const letter = await this.#term.find(EarlierDeadLetters)?.ofCopy(group, {
      topic: this.#header.topic,
      properties,
      body: this.#request.body ?? EMPTY
    })
    if (!letter) return null
    return this.#path.responses.withFields(ResponseCode.SUCCESS, null, {
      msgId: offsetIdOf(letter),
      queueId: String(letter.queueId),
      queueOffset: String(letter.queueOffset)
    })
  }

  #put(topic: TopicSettings): HandlerResult {
    if (!isStatic(topic)) return this.#putLocally(topic)
    const arrival = forwardedMessageOf(this.#header)
    if (arrival === null) return this.#putStatic(topic)
    return this.#arrivals.once(arrival, this.#broker.store, this.#term, this.#caller, () => {
      // Its queues may have moved while the log was searched.
      const present = this.#broker.topics.find(topic.topicName)
      if (present === undefined) return this.#rejected(noTopic(topic.topicName))
      return isStatic(present) ? this.#putStatic(present) : this.#putLocally(present)
    })
  }

  /** Puts the message where its logical queue is. */
  #putStatic(topic: StaticTopic): HandlerResult {
    const rejection = this.#forwardRejection()
    if (rejection !== null) return this.#rejected(rejection)
    const header = this.#header
    const { account } = this.#caller
    const sendTarget = targetOfSend(topic, header.queueId, this.#request, account, this.#broker)
    if (!('logical' in sendTarget)) return sendTarget
    header.queueId = sendTarget.queueId
    this.#logical = sendTarget.logical
    return this.#putLocally(topic)
  }

  /** Waits while a drain holds the topic's sends, and follows the topic once it has moved. */
  async #divert({ topicName, successor }: TopicSettings): Promise<RemotingCommand | null> {
    const { topics, platform } = this.#broker
    const request = this.#request
    const hold = topics.holds.get(topicName)
    if (hold !== undefined) {
      if (await settlesWithin(platform.clock, HELD_MS_MAX, hold.released)) return await this.run()
      // The producer of a one-way send would not learn of a rejection.
      return isOneway(request) ? await this.run() : this.#rejected(FENCED)
    }
    // A job's header is no longer the signed one.
    if (
      !isForwardable(this.#header.properties) ||
      this.#append !== null ||
      request.code === RequestCode.SEND_JOB
    )
      return this.#rejected(FENCED)
    const rejection = this.#forwardRejection()
    if (rejection !== null) return this.#rejected(rejection)
    return await forwardToOwner(
      request,
      { bname: successor!.brokerName, gen: successor!.atMs },
      this.#broker,
      { account: this.#caller.account }
    )
  }

  #forwardRejection(): SendRejection | null {
    const { properties } = this.#path.validator
    const sender = clientOf(this.#request, this.#caller)
    const body = this.#request.body ?? EMPTY
    return forwardRejection(properties, this.#header, body, sender, this.#broker.gate)
  }

  #putLocally(topic: TopicSettings): HandlerResult {
    if (this.#broker.topics.isDiverted(topic)) return this.#divert(topic)
    const { queueId } = this.#header
    // The producer of a one-way send would not learn of the fence.
    const passesFence = isOneway(this.#request)
    const { validator } = this.#path
    const rejection = validator.rejection(topic, queueId, this.#caller.address, passesFence)
    return rejection === null ? this.#finish(topic, queueId, false) : this.#rejected(rejection)
  }

  #finish(topic: TopicSettings, queueId: number, atOnce: boolean): HandlerResult {
    // The send may have waited since it was admitted.
    this.#term.throwIfEnded()
    if (this.#isRepeat())
      return this.#repeat(() =>
        atOnce
          ? this.#finish(topic, queueId, atOnce)
          : this.#putLocally(this.#broker.topics.find(topic.topicName) ?? topic)
      )
    // RocketMQ would not get it any more. `WriteGate` cannot stop it: a closed gate also holds
    // commands, and the rollback records its own progress with those.
    if (isRollingBack(this.#broker.store)) throw this.#term.notLeader()
    const header = this.#header
    const body = this.#request.body ?? EMPTY
    const { connection, hostBytes } = this.#caller
    const target: SendTarget = Object.assign(clientOf(this.#request, this.#caller), {
      usage: this.#broker.quotas.of(this.#caller.account),
      connection,
      bornHost: hostBytes,
      topic,
      queueId,
      atOnce,
      logical: this.#logical,
      append: this.#append
    })
    const rejected = header.batch
      ? putBatch(this.#path, this.#broker, header, body, target)
      : this.#path.put(header, body, target)
    if (rejected === 'notLeader') throw this.#term.notLeader()
    return rejected === null || this.#path.delays(header, body, target, rejected) ? null : rejected
  }
}
