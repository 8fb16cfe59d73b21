import { DLQ_PREFIX, dlqTopic, liteTopicOf, RETRY_PREFIX, retryTopic } from '../protocol/index.ts'
import type { Action, Need } from './model.ts'
import { SUB } from './rules.ts'

/**
 * Returns what a request for a topic needs. Retry topics belong to their group, and its consumers
 * send to them; lite topics belong to their parent.
 */
export function topicNeed(topic: string, actions: readonly Action[]): Need {
  if (topic.startsWith(RETRY_PREFIX)) {
    const [group = ''] = topic.slice(RETRY_PREFIX.length).split('+')
    return groupNeed(group, actions.includes('Pub') ? SUB : actions)
  }
  const name = liteTopicOf(topic)?.parent ?? topic
  return { resource: { type: 'Topic', name }, actions }
}

export function groupNeed(group: string, actions: readonly Action[]): Need {
  return { resource: { type: 'Group', name: group }, actions }
}

/** Returns what a consumer of these topics needs. The group covers its own retry topic. */
export function consumerNeeds(
  group: string,
  topics: readonly string[],
  actions: readonly Action[] = SUB
): Need[] {
  const others = topics.filter(topic => topic !== retryTopic(group) && topic !== dlqTopic(group))
  return [groupNeed(group, actions), ...others.map(topic => topicNeed(topic, actions))]
}

/**
 * Returns what a request about messages that the group has, by their handles, needs. Clients may
 * name the topic from which POP delivers a message again: `%RETRY%group_topic` or
 * `%RETRY%group+topic`. Elsewhere the first form may mean the retry topic of another group.
 */
export function handleNeeds(group: string, topic: string): Need[] {
  const retry = retryTopic(group)
  const isRetry = topic.startsWith(`${retry}_`) || topic.startsWith(`${retry}+`)
  return consumerNeeds(group, [isRetry ? topic.slice(retry.length + 1) : topic])
}

/**
 * Returns what a group needs to get a message of this topic again. The retry topic that looks like
 * its own may be that of another group.
 */
export function redeliveryNeeds(group: string, topic: string): Need[] {
  const needs = handleNeeds(group, topic)
  return topic.startsWith(RETRY_PREFIX) ? [...needs, topicNeed(topic, SUB)] : needs
}

/** Returns the group whose dead letters the topic holds; null if it holds none. */
export function groupOfDeadLetters(topic: string): string | null {
  return topic.startsWith(DLQ_PREFIX) ? topic.slice(DLQ_PREFIX.length) : null
}
