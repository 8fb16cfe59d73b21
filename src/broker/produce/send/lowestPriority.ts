import { OWN_LANGUAGE, OWN_VERSION, type SendHeader, topicTypeOf } from '../../../protocol/index.ts'
import type { TopicSettings } from '../../../store/index.ts'
import type { PropertyScan } from '../intake/index.ts'
import { typeOf } from '../intake/messageType.ts'

/**
 * Returns whether a scanned message of our own client belongs in queue 0 because it has no
 * priority. That client uses the queues round robin, and in a priority topic each queue is a
 * priority. RocketMQ's clients keep the queue that they chose.
 */
export function hasLowestPriority(
  header: SendHeader,
  topic: TopicSettings,
  properties: PropertyScan
): boolean {
  return (
    topicTypeOf(topic) === 'PRIORITY' &&
    topic.mapping === undefined &&
    properties.priority < 0 &&
    header.language === OWN_LANGUAGE &&
    header.version === OWN_VERSION &&
    typeOf(properties) !== 'FIFO'
  )
}
