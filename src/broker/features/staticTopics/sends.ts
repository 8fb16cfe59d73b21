import {
  hasLogicalOffset,
  logicalOffset,
  ownersOf,
  type RemotingCommand,
  RequestCode,
  type Segment,
  typedRequest,
  withFields
} from '../../../protocol/index.ts'
import type { StaticTopic } from '../../../store/index.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import { type ForwardContext, forwardToOwner, unknownQueue } from '../forwarding/forward.ts'
import { isLogical, segmentsOf } from './mapping.ts'

/** The logical queue to which a message is sent, for the response to its producer. */
export interface SentTo {
  readonly queueId: number
  readonly segment: Segment
}

/**
 * The target of a message in this group. `logical` is null if the producer knows the physical
 * queue.
 */
export interface StaticTarget {
  readonly queueId: number
  readonly logical: SentTo | null
}

/**
 * Returns the logical queue of a stored message; null if clients of this version see physical ones.
 */
export function logicalQueueOf(
  broker: Pick<MetadataContext, 'config' | 'topics'>,
  { topic, queueId, version }: { topic: string; queueId: number; version: number }
): SentTo | null {
  const settings = broker.topics.find(topic)
  if (!isLogical(settings, { version, extFields: null })) return null
  return ownersOf(settings, broker.config.settings.brokerName).get(queueId) ?? null
}

/** Returns the offset for a producer; -1 while its queue moves, as in RocketMQ. */
export function offsetSentTo({ segment }: SentTo, queueOffset: number): number {
  return hasLogicalOffset(segment) ? logicalOffset(segment, queueOffset) : -1
}

/**
 * Returns where a message for a static topic is stored, or the response if another group leads its
 * queue. `queueId` is below 0 if the broker chooses.
 */
export function targetOfSend(
  topic: StaticTopic,
  queueId: number,
  request: RemotingCommand,
  account: string,
  broker: ForwardContext & Pick<MetadataContext, 'platform'>
): StaticTarget | Promise<RemotingCommand | null> | RemotingCommand {
  const { brokerName } = broker.config.settings
  const named = isLogical(topic, request)
  const id = named ? queueId : logicalId(topic, queueId, brokerName)
  const chosen = id >= 0 ? id : anyQueue(topic, brokerName, broker)
  const segment = segmentsOf(topic, chosen).at(-1)
  if (segment === undefined) return unknownQueue(topic, queueId, brokerName)
  if (segment.bname !== brokerName) {
    const logical = named ? request : withQueue(request, chosen)
    return forwardToOwner(logical, segment, broker, { account, isRewritten: !named })
  }
  return { queueId: segment.queueId, logical: named ? { queueId: chosen, segment } : null }
}

/**
 * Returns the logical queue for a physical one. Some have none: tools can give the topic more
 * queues than it needs here, and no consumer would read them.
 */
function logicalId(topic: StaticTopic, queueId: number, brokerName: string): number {
  return ownersOf(topic, brokerName).get(queueId)?.queueId ?? queueId % topic.mapping.totalQueues
}

/** Returns a queue that this group leads, if there is any. */
function anyQueue(
  topic: StaticTopic,
  brokerName: string,
  broker: Pick<MetadataContext, 'platform'>
): number {
  const ids = Object.keys(topic.mapping.queues)
  const led = ids.filter(id => segmentsOf(topic, Number(id)).at(-1)?.bname === brokerName)
  const choice = led.length > 0 ? led : ids
  return Number(choice[broker.platform.random.below(Math.max(1, choice.length))] ?? -1)
}

/** Converts a send to a physical queue into one to a logical queue. */
function withQueue(request: RemotingCommand, queueId: number): RemotingCommand {
  return request.code === RequestCode.SEND_MESSAGE
    ? withFields(typedRequest(request.code, request), { queueId, lo: true })
    : withFields(typedRequest(RequestCode.SEND_MESSAGE_V2, request), { e: queueId, lo: true })
}
