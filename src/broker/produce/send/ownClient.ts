import {
  featureProblem,
  hasPriorities,
  ResponseCode,
  type SendHeader
} from '../../../protocol/index.ts'
import type { TopicSettings } from '../../../store/index.ts'
import { isOwnClient } from '../../metadata/clients/clientInfo.ts'
import type { PropertyScan, SendRejection } from '../validation/index.ts'
import { typeOf } from '../validation/messageType.ts'

/**
 * Returns whether a scanned message of our own client belongs in queue 0 because it has no
 * priority, or loses it to a sharding key. That client chooses queues round robin or by that key,
 * and in a priority topic each queue is a priority. RocketMQ's clients keep the queue that they
 * chose.
 */
export function hasLowestPriority(
  header: SendHeader,
  topic: TopicSettings,
  properties: PropertyScan
): boolean {
  return (
    hasPriorities(topic) &&
    isOwnClient(header) &&
    (properties.priority < 0 || typeOf(properties) === 'FIFO')
  )
}

/**
 * Returns the rejection if our own client names a lite topic below a topic that has none, or null.
 * RocketMQ accepts such a message from its clients.
 */
export function liteTopicRejection(
  header: SendHeader,
  topic: TopicSettings,
  properties: PropertyScan
): SendRejection | null {
  if (!properties.isLite || !isOwnClient(header)) return null
  const remark = featureProblem(topic, 'liteTopic')
  return remark === null ? null : { code: ResponseCode.MESSAGE_ILLEGAL, remark }
}
