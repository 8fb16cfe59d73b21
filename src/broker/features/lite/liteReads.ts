import { isLightQueue, liteTopicOf, poppedTopicOf, RETRY_PREFIX } from '../../../protocol/index.ts'
import { type GroupSettings, liteParentOf, type TopicSettings } from '../../../store/index.ts'
import { isLiteParent, type TopicService } from '../../metadata/topics/index.ts'

/** Returns whether it is a parent or a lite topic, or may hold retries of POP (`G_T`, `G+T`). */
export function mayHaveLiteMessages(topic: TopicSettings): boolean {
  const name = topic.topicName
  const mayBeRetries = name.startsWith(RETRY_PREFIX) && /[_+]/.test(name)
  return isLiteParent(topic) || isLightQueue(name) || mayBeRetries
}

/**
 * Returns why a group may not pull, pop or peek the queues of a topic, or null. Those of a parent
 * contain all of its lite topics, and the clients of a lite group get only those that they
 * subscribe to. RocketMQ leaves this check to its proxy.
 */
export function liteReadProblem(
  group: GroupSettings | undefined,
  topic: string,
  topics: Pick<TopicService, 'find'>
): string | null {
  if (group === undefined || liteParentOf(group) === null) return null
  const parent = liteTopicOf(topic)?.parent ?? poppedTopicOf(topic, group.groupName)
  if (!isLiteParent(topics.find(parent))) return null
  return `lite group must use LITE mode: ${group.groupName} reads ${parent} only by subscribing to its lite topics`
}
