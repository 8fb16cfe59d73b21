import type { AccessRequirement } from '../protocol/index.ts'
import {
  type Action,
  DLQ_PREFIX,
  dlqTopic,
  GATEWAY_GROUP,
  GatewayTopic,
  liteTopicOf,
  RETRY_PREFIX,
  retryTopic,
  SUB,
  TOOLS_GROUP
} from '../protocol/index.ts'

/** Groups of JMS destinations and of MQTT's shared subscriptions, also in names of retry topics. */
const DESTINATION_GROUP = /^JMS-|-[0-9a-f]{16}(_|$)/

/**
 * Returns the permission required for a topic. Retry topics belong to their group, whose consumers
 * send to them; lite topics belong to their parent.
 */
export function topicNeed(topic: string, actions: readonly Action[]): AccessRequirement {
  if (topic.startsWith(RETRY_PREFIX)) {
    const [group = ''] = topic.slice(RETRY_PREFIX.length).split('+')
    return groupNeed(group, actions.includes('Pub') ? SUB : actions)
  }
  const name = liteTopicOf(topic)?.parent ?? topic
  return { resource: { type: 'Topic', name }, actions }
}

export function groupNeed(group: string, actions: readonly Action[]): AccessRequirement {
  return { resource: { type: 'Group', name: group }, actions }
}

/**
 * Returns the permissions required to consume these topics. The group covers its own retry topic.
 */
export function consumerNeeds(
  group: string,
  topics: readonly string[],
  actions: readonly Action[] = SUB
): AccessRequirement[] {
  const others = topics.filter(topic => topic !== retryTopic(group) && topic !== dlqTopic(group))
  return [groupNeed(group, actions), ...others.map(topic => topicNeed(topic, actions))]
}

/**
 * Returns the permissions required for a request that identifies the group's messages by receipt
 * handle. Clients may name the topic from which POP redelivers a message: `%RETRY%group_topic` or
 * `%RETRY%group+topic`. Elsewhere the first form may mean the retry topic of another group.
 */
export function handleNeeds(group: string, topic: string): AccessRequirement[] {
  const retry = retryTopic(group)
  const isRetry = topic.startsWith(`${retry}_`) || topic.startsWith(`${retry}+`)
  return consumerNeeds(group, [isRetry ? topic.slice(retry.length + 1) : topic])
}

/**
 * Returns the permissions a group needs to have a message of this topic redelivered. A retry topic
 * that looks like its own may belong to another group.
 */
export function redeliveryNeeds(group: string, topic: string): AccessRequirement[] {
  const needs = handleNeeds(group, topic)
  return topic.startsWith(RETRY_PREFIX) ? [...needs, topicNeed(topic, SUB)] : needs
}

/** Returns the group that owns this dead-letter topic, or null for any other topic. */
export function groupOfDeadLetters(topic: string): string | null {
  return topic.startsWith(DLQ_PREFIX) ? topic.slice(DLQ_PREFIX.length) : null
}

/**
 * Returns whether the user for whom a server acts needs this permission too: those for messages.
 * Gateways own their groups and temporary destinations, whose names no policy can foresee.
 * The console, whose users need no account, browses all topics with the group of tools.
 */
export function appliesToClient(
  { resource: { type, name }, actions }: AccessRequirement,
  isAccount: boolean
): boolean {
  if (!isForMessages(actions)) return false
  if (!isAccount) return type !== 'Group' || name !== TOOLS_GROUP
  if (type !== 'Group') return name !== GatewayTopic.JMS
  return name !== GATEWAY_GROUP && !DESTINATION_GROUP.test(name)
}

export function isForMessages(actions: readonly Action[]): boolean {
  return actions.includes('Pub') || actions.includes('Sub')
}
