import { redeliveryNeeds, type Sender, topicNeed } from '../../../access/index.ts'
import { pause } from '../../../platform/index.ts'
import {
  decodePopHandle,
  decodeStoredMessage,
  encodeHost,
  encodeProperties,
  type Failure,
  FIRST_POSITION,
  failureIn,
  isGroupTopic,
  keptProperties,
  MessageProperty,
  parseOffsetMessageId,
  poppedTopicOf,
  RATE_LIMITED,
  type RemotingCommand,
  type RequestOf,
  ResponseCode,
  response,
  responseTo,
  retriesOf,
  type StoredMessage,
  SUB,
  setFailure,
  TopicPerm,
  Version
} from '../../../protocol/index.ts'
import {
  dropIfHidden,
  type GroupSettings,
  type PopAck,
  StoreError,
  subjectOf
} from '../../../store/index.ts'
import { clientOf } from '../../core/caller.ts'
import { awaitsDeletion, deletedTopicOf } from '../../core/deletedTopics.ts'
import { EarlierDeadLetters } from '../../core/earlierDeadLetters.ts'
import type { Handlers } from '../../core/handler.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { originIdOf } from '../../core/originId.ts'
import { quotaResponse, untilReadable } from '../../core/quotas/index.ts'
import { storedBytes } from '../../core/stats/index.ts'
import { abortFailure } from '../../metadata/groups/index.ts'
import { retryTopicsOfPop } from '../../metadata/topics/index.ts'
import {
  ILLEGAL,
  IN_BATCH,
  IN_CHOSEN_QUEUE,
  type SendValidator
} from '../../produce/validation/index.ts'
import { encodePair } from '../../produce/validation/propertyScan.ts'
import { messageRejection } from '../../security/auth/index.ts'
import type { ConsumeContext } from '../context.ts'
import { earlierFailures, mayExpire, setFirstPosition } from '../delivery/retryMessage.ts'
import { RepeatedRequests } from './repeatedRequests.ts'

/** The copy counts one more failure, which must fit into its 32-bit field. */
const RECONSUME_TIMES_MAX = 2 ** 31 - 2

/** The delay level of the first retry, 10 s (RocketMQ's `AbstractSendMessageProcessor`). */
const FIRST_RETRY_LEVEL = 3

/** Retries of a message that may exceed a storage quota: as many as groups have by default. */
const OVERDRAFT_RETRIES_MAX = 16

/** Interval for polling an entry whose outcome is unknown, ms. */
const OUTCOME_POLL_MS = 100

interface SendBack {
  group: GroupSettings
  bytes: Buffer
  message: StoredMessage
  delayLevel: number
  /** Replaces the delay level; null if there is none. */
  delayMs: number | null
  /** Whether the message waits for its turn, and has not failed. */
  isDeferred: boolean
  /** The lease that ends with the copy; null if the consumer acknowledges or commits by itself. */
  lease: PopAck | null
  /** Whether the client repeats the request until it knows the outcome. */
  isRepeatable: boolean
  maxReconsumeTimes: number
  unitMode: boolean
  failure: Failure | null
  /** Owner of a commercial client, for statistics. */
  owner: string | undefined
}

/**
 * CONSUMER_SEND_MSG_BACK (36): stores a failed message for a later redelivery, or in the dead
 * letter queue. Four fields are extensions: `reason` and `stack`, which the copy keeps,
 * `extraInfo`, the receipt handle of a popped message, and `reconsumeTimes`, which includes the
 * retries in place that the stored message does not count. Its declaration describes those for
 * workers.
 */
export function consumerSendBack(validator: SendValidator): Handlers<ConsumeContext> {
  return {
    async CONSUMER_SEND_MSG_BACK(request, caller, broker) {
      const { header } = request
      const { offset, group: groupName, delayLevel } = header
      const group = broker.groups.findOrDefault(groupName)
      if (group === undefined)
        return response(
          ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST,
          `subscription group not exist, ${groupName}`
        )
      const { settings } = broker.config
      if ((settings.permission & TopicPerm.write) === 0)
        return response(
          ResponseCode.NO_PERMISSION,
          `the broker[${settings.publicHost}] sending message is forbidden`
        )
      const bytes = await broker.store.lookups.messageAtOrThrow(offset)
      const message = bytes === null ? null : decodeStoredMessage(bytes)
      const isAbandoned = delayLevel < 0 && message !== null
      const keyOrder = isAbandoned
        ? broker.modes.forGroup(poppedTopicOf(message.topic, groupName), groupName).keyOrder
        : undefined
      // RocketMQ drops the message. A worker has its own `retries`, and also defers jobs this way.
      const isDropped = group.retryQueueNums <= 0 && header.attemptId === undefined
      if (isDropped && keyOrder === undefined) return response(ResponseCode.SUCCESS)
      if (bytes === null || message === null || isOfLostTail(header, message, broker))
        return response(ResponseCode.SYSTEM_ERROR, `look message by offset failed, ${offset}`)
      const sender = clientOf(request, caller)
      const needsOf = (topic: string) => redeliveryNeeds(groupName, topic)
      const rejection = await messageRejection(bytes, sender, broker, needsOf)
      if (rejection !== null) return rejection
      const usage = broker.quotas.of(caller.account)
      usage?.read(groupName, bytes.length)
      // Its worker may not have learned of the abort.
      const abort = abortFailure(broker.store.tables, groupName, offset)
      const failure = abort ?? failureIn(header)
      if (!keepsOrigin(message, sender, broker))
        message.properties.delete(MessageProperty.RETRY_TOPIC)
      // A message in a retry topic of POP does not name the topic that it was popped from.
      const { originTopic: origin = null } = header
      if (origin !== null && retryTopicsOfPop(origin, groupName, broker).includes(message.topic))
        message.properties.set(MessageProperty.RETRY_TOPIC, origin)
      const requested =
        request.version >= Version.V3_4_9 ? (header.maxReconsumeTimes ?? null) : null
      const retried = Math.min(header.reconsumeTimes ?? 0, RECONSUME_TIMES_MAX)
      // A pulling consumer continues the count of another group's dead letter, as with RocketMQ.
      const stored = header.extraInfo ? earlierFailures(message) : message.reconsumeTimes
      const back: SendBack = {
        group,
        bytes,
        message: { ...message, reconsumeTimes: Math.max(retried, stored) },
        delayLevel: abort === null ? delayLevel : -1,
        delayMs: broker.config.values.timerWheelEnable ? (header.delayMs ?? null) : null,
        isDeferred: header.isDeferred === true && abort === null,
        lease: leaseOf(header),
        isRepeatable: header.attemptId !== undefined,
        failure,
        maxReconsumeTimes: retriesOf({ retryMaxTimes: requested ?? group.retryMaxTimes }),
        unitMode: header.unitMode ?? false,
        owner: header.Owner
      }
      const handle = header.extraInfo || null
      if (await keyOrder?.holdsKey({ group: groupName, message, handle, failure }))
        return responseTo(request, { held: true })
      const { term } = broker
      const run = () =>
        term.get(RepeatedRequests).tracked(groupName, offset, async isFirst => {
          // Only the first copy preserves work, so quotas apply to further ones.
          const isSlowed = !isFirst && usage !== null && usage.readWaitMs(groupName) > 0
          const overQuota = isSlowed ? await untilReadable(usage, groupName) : null
          return overQuota ?? (await putBack(broker, term, validator, back, isFirst))
        })
      const result = await (header.attemptId === undefined
        ? run()
        : term.get(RepeatedRequests).once(groupName, header.attemptId, run))
      if (back.lease === null || result.code !== ResponseCode.SUCCESS) return result
      // The message may have needed no copy.
      await broker.modes.leasesIn(term).acknowledge(back.lease)
      return responseTo(request, { acknowledged: true })
    }
  }
}

function leaseOf(header: RequestOf<'CONSUMER_SEND_MSG_BACK'>['header']): PopAck | null {
  const { leasedFrom: topic, extraInfo, group } = header
  if (topic === undefined || !extraInfo) return null
  const { queueId, startOffset, popTime, offset } = decodePopHandle(extraInfo)
  return { group, topic, queueId, startOffset, popTime, offsets: [offset ?? startOffset] }
}

/**
 * Returns whether the client refers to a message that a fork has lost. Log positions are reused
 * after a fork, so `found` may be any other message, even of another topic (R-F3).
 */
function isOfLostTail(
  header: RequestOf<'CONSUMER_SEND_MSG_BACK'>['header'],
  found: StoredMessage,
  { store }: ConsumeContext
): boolean {
  const { originMsgId: id = null } = header
  if (!id || store.tables.epochs.current === null) return false
  return (
    id !== found.properties.get(MessageProperty.UNIQ_KEY) &&
    parseOffsetMessageId(id)?.physicalOffset !== found.physicalOffset
  )
}

/**
 * Returns whether the message's RETRY_TOPIC can be trusted. Consumers receive the retry under that
 * topic, and any producer can set the property.
 */
function keepsOrigin(message: StoredMessage, sender: Sender, { gate }: ConsumeContext): boolean {
  const origin = message.properties.get(MessageProperty.RETRY_TOPIC)
  if (!gate.isOn || origin === undefined) return true
  return isGroupTopic(message.topic) && gate.allows(sender, topicNeed(origin, SUB))
}

async function putBack(
  broker: ConsumeContext,
  term: LeaderTerm,
  validator: SendValidator,
  back: SendBack,
  isFirst: boolean
): Promise<RemotingCommand> {
  const { group, message } = back
  const mayOverdraw = isFirst && !back.isDeferred && message.reconsumeTimes <= OVERDRAFT_RETRIES_MAX
  const overQuota = broker.quotas.retryRejection(
    group.groupName,
    back.bytes.length,
    mayOverdraw ? 'retry' : undefined
  )
  if (overQuota !== null) return quotaResponse(overQuota)
  const retry = await broker.topics.ensureRetry(
    group.groupName,
    Math.max(1, group.retryQueueNums),
    back.unitMode
  )
  const isExhausted = message.reconsumeTimes >= back.maxReconsumeTimes || back.delayLevel < 0
  const dead = isExhausted && !back.isDeferred
  // A worker has no other way to end a job.
  const isLastResort = dead && back.isRepeatable
  if ((retry.perm & TopicPerm.write) === 0 && !isLastResort)
    return response(
      ResponseCode.NO_PERMISSION,
      `the topic[${retry.topicName}] sending message is forbidden`
    )
  if (dead && (await term.find(EarlierDeadLetters)?.has(group.groupName, message)))
    return response(ResponseCode.SUCCESS)
  const target = dead ? await broker.topics.ensureDeadLetter(group.groupName) : retry
  // The message was deleted with its topic. After an error, clients would resend it themselves.
  if (
    deletedTopicOf(broker.store.tables, back.bytes) !== null ||
    awaitsDeletion(broker.store, back.bytes)
  )
    return response(ResponseCode.SUCCESS)
  if (!dead && dropIfHidden(broker.store, subjectOf(message, group.groupName)) !== null)
    return response(ResponseCode.SUCCESS)
  if (mayExpire(broker.store, message, group.groupName))
    setFirstPosition(message.properties, message)
  // The group's number of retry queues may have changed since the topic was created.
  const chosen = broker.platform.random.below(Math.max(1, group.retryQueueNums))
  const queueId = dead ? 0 : broker.topics.presentQueue(retry.topicName, chosen)
  const level = dead ? 0 : back.delayLevel || FIRST_RETRY_LEVEL + message.reconsumeTimes
  if (back.isDeferred) message.properties.set(RATE_LIMITED, 'true')
  else setFailure(message.properties, back.failure, dead)
  const properties = propertiesOf(
    message,
    dead,
    Math.min(level, broker.config.settings.delayLevelsMs.length),
    back.delayMs
  )
  const first = dead ? undefined : message.properties.get(FIRST_POSITION)
  const check = (encoded: Buffer) =>
    // The properties already include those that the broker adds. The scan omits FIRST_POSITION.
    validator.properties.scan(encoded, 0, encoded.length, true) &&
    (first === undefined || validator.properties.append(encodePair(FIRST_POSITION, first)))
      ? validator.check(target, queueId, false, dead ? IN_BATCH : IN_CHOSEN_QUEUE)
      : ILLEGAL
  let rejection = check(properties)
  // The original properties fit before: drop the additions rather than the message.
  if (rejection === ILLEGAL && isLastResort)
    rejection = check(encodeProperties(keptProperties(message.properties, 'deadLetter')))
  if (rejection === ILLEGAL) return response(ResponseCode.SYSTEM_ERROR, 'PROPERTIES_SIZE_EXCEEDED')
  if (rejection !== null) return response(rejection.code, rejection.remark)
  const { address, port } = message.bornHost
  const head = { ...message, reconsumeTimes: message.reconsumeTimes + (back.isDeferred ? 0 : 1) }
  const input = validator.copiedInput(target, head, encodeHost(address, port), message.body)
  const inFlight = back.lease && broker.modes.leasesIn(term)
  const acks = back.lease && inFlight!.ending(back.lease)
  // It was requeued when its lease ended, or by this request under an earlier leader.
  if (acks?.length === 0) return response(ResponseCode.SUCCESS)
  const result = term.tryAppend([input], acks ? { commands: [{ type: 'popAcks', acks }] } : {})
  if (result === 'notLeader') throw term.notLeader()
  if (typeof result === 'string')
    return response(
      result === 'busy' && back.isRepeatable
        ? ResponseCode.SERVICE_NOT_AVAILABLE
        : ResponseCode.SYSTEM_ERROR,
      result
    )
  const storing = result.then(async outcome => {
    if (outcome.stored) return null
    if (!back.isRepeatable || outcome.reason === 'notStarted') return outcome.reason
    return await untilApplied(term, broker)
  })
  const problem = await (inFlight?.track(storing) ?? storing)
  // Clients then resend the message themselves.
  if (problem !== null) return response(ResponseCode.SYSTEM_ERROR, `message not stored: ${problem}`)
  const origin = message.properties.get(MessageProperty.RETRY_TOPIC) ?? message.topic
  const { topic } = input
  broker.stats.sentBack(origin, group.groupName, {
    topic,
    queueId: input.queueId,
    bytes: storedBytes(input)
  })
  if (dead) broker.stats.sentToDeadLetters(origin, group.groupName, back.owner)
  return response(ResponseCode.SUCCESS)
}

/** Waits for an entry that timed out. Rejects with NotLeaderError if the term ends first. */
async function untilApplied(term: LeaderTerm, { platform }: ConsumeContext): Promise<null> {
  for (;;) {
    try {
      await term.barrier()
      return null
    } catch (error) {
      if (!(error instanceof StoreError)) throw error
      await pause(platform.clock, OUTCOME_POLL_MS)
    }
  }
}

/** Returns the message's properties for its next delivery. Level 0 delivers at once. */
function propertiesOf(
  message: StoredMessage,
  isDead: boolean,
  level: number,
  delayMs: number | null
): Buffer {
  const isTimed = !isDead && delayMs !== null
  // A timer message must not have the properties of an earlier wait.
  const reason = isTimed ? 'clientRetry' : 'retry'
  const properties = keptProperties(message.properties, isDead ? 'deadLetter' : reason)
  if (!properties.has(MessageProperty.RETRY_TOPIC))
    properties.set(MessageProperty.RETRY_TOPIC, message.topic)
  properties.set(MessageProperty.ORIGIN_MESSAGE_ID, originIdOf(message))
  if (isTimed) properties.set(MessageProperty.TIMER_DELAY_MS, String(Math.max(1, delayMs)))
  else properties.set(MessageProperty.DELAY, String(level))
  properties.set(MessageProperty.WAIT, 'false')
  if (level > 0) {
    properties.delete(MessageProperty.REAL_TOPIC)
    properties.delete(MessageProperty.REAL_QID)
  }
  return encodeProperties(properties)
}
