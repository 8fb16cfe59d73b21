import { liteTopicOf, poppedTopicOf } from '../../../protocol/index.ts'
import type { GroupSettings } from '../../../store/index.ts'
import { isLiteParent, type TopicService } from '../../metadata/topics/index.ts'

/** Returns the parent of the lite topics that a group reads; null for an ordinary group. */
export function liteParentOf(group: GroupSettings | undefined): string | null {
  const attributes = group?.['attributes'] as Readonly<Record<string, string>> | undefined
  return attributes?.['lite.bind.topic'] || null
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
