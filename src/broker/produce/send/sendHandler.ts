import {
  decodeProperties,
  isOneway,
  isOutOfRetries,
  MessageProperty,
  offsetIdOf,
  RETRY_PREFIX,
  type RemotingCommand,
  ResponseCode,
  SendHeader,
  sendHeaderFromCommand,
  TopicSysFlag,
  Version
} from '../../../protocol/index.ts'
import type { TopicSettings } from '../../../store/index.ts'
import { clientOf } from '../../core/caller.ts'
import { EarlierDeadLetters } from '../../core/earlierDeadLetters.ts'
import type { Caller, Handle, HandlerResult, Handlers } from '../../core/handler.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import type { PendingSend } from '../stages.ts'
import type { SendRejection } from '../validation/index.ts'
import { type Append, putBatch, type SendTarget } from './batch.ts'
import type { SendPath } from './sendPath.ts'
import type { ResponseRewrite } from './waiters.ts'

type Needs = Pick<
  MetadataContext,
  'admission' | 'config' | 'store' | 'term' | 'topics' | 'groups' | 'quotas' | 'stats'
>

const EMPTY = Buffer.alloc(0)

/**
 * Handlers of SEND_MESSAGE (10), SEND_MESSAGE_V2 (310) and SEND_BATCH_MESSAGE (320) for everything
 * that the hot path does not handle: new topics, last retries, forwarded sends, rejections, and
 * the stages that need the whole request.
 */
export function sendHandlers(path: SendPath): Handlers<MetadataContext> {
  const send: Handle<RemotingCommand, MetadataContext> = (request, caller, broker) => {
    const general = new GeneralSend(path, request, caller, broker, null)
    return general.handleByStage() ?? general.run()
  }
  return { SEND_MESSAGE: send, SEND_MESSAGE_V2: send, SEND_BATCH_MESSAGE: send }
}

/** Handles a request with the header of a send, without `SendStage.handle`. */
export function sendWith(
  path: SendPath,
  request: RemotingCommand,
  caller: Caller,
  broker: Needs,
  append: Append | null
): HandlerResult {
  return new GeneralSend(path, request, caller, broker, append).run()
}

/** A send on the general path. Lives until the message is passed to the store. */
class GeneralSend implements PendingSend {
  readonly request: RemotingCommand
  readonly caller: Caller
  readonly header = new SendHeader()
  readonly term: LeaderTerm
  rewrite: ResponseRewrite | null = null
  readonly #path: SendPath
  readonly #broker: Needs
  readonly #append: Append | null
  /** Whether the send is stored although an earlier attempt is known. */
  #isStoredAgain: boolean = false

  constructor(
    path: SendPath,
    request: RemotingCommand,
    caller: Caller,
    broker: Needs,
    append: Append | null
  ) {
    this.#append = append
    this.#path = path
    this.request = request
    this.caller = caller
    this.#broker = broker
    this.term = broker.term
    sendHeaderFromCommand(request, this.header)
    if (this.header.producerId !== 0) path.ids.bind(this.header, caller.account)
  }

  get hasOwnAppend(): boolean {
    return this.#append !== null
  }

  /** Returns the result of the stage that handles the request; null if none does. */
  handleByStage(): HandlerResult {
    const { stages, properties } = this.#path.validator
    const { propertiesSource, propertiesAt, propertiesBytes } = this.header
    properties.scan(propertiesSource, propertiesAt, propertiesBytes)
    const selectors = properties.selectors & stages.handled
    if (selectors === 0) return null
    const stage = stages.all.find(({ handle, selectedBy = 0 }) => handle && selectedBy & selectors)
    return stage!.handle!(this.request, this.caller)
  }

  run(): HandlerResult {
    // The first attempt counts even if its queue has since moved or become read-only.
    if (this.#isRepeat()) return this.#repeat(() => this.run())
    const { topic } = this.header
    const found = this.#path.validator.find(topic)
    if (found !== null && 'remark' in found) return this.rejected(found)
    if (topic.startsWith(RETRY_PREFIX)) return this.#retry()
    return found === null ? this.#putFirst() : this.#put(found)
  }

  #isRepeat(): boolean {
    const { header } = this
    return header.producerId !== 0 && !this.#isStoredAgain && this.#path.ids.isKnown(header)
  }

  async #repeat(storeAgain: () => HandlerResult): Promise<RemotingCommand | null> {
    const { ids, responses } = this.#path
    const outcome = await ids.respond(this.term, this.header, this.caller)
    if (outcome !== 'unusable') return outcome === 'timeout' ? responses.failed(outcome) : null
    this.#isStoredAgain = true
    return await storeAgain()
  }

  /** Creates the topic for its first message. */
  async #putFirst(): Promise<RemotingCommand | null> {
    const { header } = this
    const requested = {
      template: header.defaultTopic,
      queues: header.defaultTopicQueueNums,
      sysFlag: header.unitMode ? TopicSysFlag.unit : 0
    }
    const created = await this.#path.validator.create(header.topic, requested, this.caller.address)
    return 'remark' in created ? this.rejected(created) : await this.#put(created)
  }

  rejected(rejection: SendRejection): RemotingCommand {
    return this.#path.responses.rejection(rejection, this.header.version)
  }

  /** Handles a failed message that a consumer sends back itself. */
  async #retry(): Promise<RemotingCommand | null> {
    const { header } = this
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
    const failures = header.reconsumeTimes + (atMax ? 1 : 0)
    if (!isOutOfRetries(failures, retries ?? group.retryMaxTimes)) return await this.#put(topic)
    const rejection = this.#path.validator.rejection(topic, header.queueId, this.caller.address)
    if (rejection !== null) return this.rejected(rejection)
    this.term.throwIfEnded()
    const deadLetters = await topics.ensureDeadLetter(group.groupName)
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
    const letter = await this.term.find(EarlierDeadLetters)?.ofCopy(group, {
      topic: this.header.topic,
      properties,
      body: this.request.body ?? EMPTY
    })
    if (!letter) return null
    return this.#path.responses.withFields(ResponseCode.SUCCESS, null, {
      msgId: offsetIdOf(letter),
      queueId: String(letter.queueId),
      queueOffset: String(letter.queueOffset)
    })
  }

  #put(topic: TopicSettings): HandlerResult {
    const { locator } = this.#path.validator.stages.of(topic)
    return locator === undefined ? this.putLocally(topic) : locator.locate!(this, topic)
  }

  putLocally(topic: TopicSettings): HandlerResult {
    const { diverter } = this.#path.validator.stages.of(topic)
    if (diverter !== undefined) return diverter.divert!(this, topic)
    const { queueId } = this.header
    // The producer of a one-way send would not learn of the fence.
    const passesFence = isOneway(this.request)
    const { validator } = this.#path
    const rejection = validator.rejection(topic, queueId, this.caller.address, passesFence)
    return rejection === null ? this.#finish(topic, queueId, false) : this.rejected(rejection)
  }

  #finish(topic: TopicSettings, queueId: number, atOnce: boolean): HandlerResult {
    // The send may have waited since it was admitted.
    this.term.throwIfEnded()
    if (this.#isRepeat())
      return this.#repeat(() =>
        atOnce
          ? this.#finish(topic, queueId, atOnce)
          : this.putLocally(this.#broker.topics.find(topic.topicName) ?? topic)
      )
    // `WriteGate` cannot stop it: a closed gate also holds commands, and the feature that pauses
    // the group records its own progress with those.
    if (this.#broker.admission.state.isPaused) throw this.term.notLeader()
    const { header } = this
    const body = this.request.body ?? EMPTY
    const { connection, hostBytes } = this.caller
    const target: SendTarget = Object.assign(clientOf(this.request, this.caller), {
      usage: this.#broker.quotas.of(this.caller.account),
      connection,
      bornHost: hostBytes,
      topic,
      queueId,
      atOnce,
      rewrite: this.rewrite,
      append: this.#append
    })
    const rejected = header.batch
      ? putBatch(this.#path, this.#broker, header, body, target)
      : this.#path.put(header, body, target)
    if (rejected === 'notLeader') throw this.term.notLeader()
    return rejected === null || this.#path.delays(header, body, target, rejected) ? null : rejected
  }
}
