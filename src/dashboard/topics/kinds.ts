import type { Clusters, TopicConfig } from '../../client/index.ts'
import {
  DLQ_PREFIX,
  isSystemTopic,
  MESSAGE_TYPE_NAMES,
  RETRY_PREFIX,
  TYPE_ATTRIBUTE,
  topicKindOf
} from '../../protocol/index.ts'

/** Kinds of topics. Those of users come from their attributes. */
export const TOPIC_KINDS = [
  ...MESSAGE_TYPE_NAMES.map(type =>
    type === 'FIFO' ? type : (type.toLowerCase() as Lowercase<typeof type>)
  ),
  'mixed',
  'ordered by key',
  'compacted',
  'retry',
  'dead letters',
  'system'
] as const
export type TopicKind = (typeof TOPIC_KINDS)[number]

const USER_KINDS: ReadonlySet<TopicKind> = new Set(
  TOPIC_KINDS.slice(0, TOPIC_KINDS.indexOf('retry'))
)

/** Returns the topics that brokers create for themselves, named after cluster and broker. */
export function ownTopics({ clusters, brokers }: Clusters): ReadonlySet<string> {
  const replies = [...clusters.keys()].map(cluster => `${cluster}_REPLY_TOPIC`)
  return new Set([...clusters.keys(), ...replies, ...brokers.keys()])
}

export function kindOf(config: TopicConfig, own: ReadonlySet<string>): TopicKind {
  const { topicName: name, attributes } = config
  if (name.startsWith(RETRY_PREFIX)) return 'retry'
  if (name.startsWith(DLQ_PREFIX)) return 'dead letters'
  if (isSystemTopic(name) || own.has(name) || name.startsWith('%')) return 'system'
  const marked = topicKindOf({ topicName: name, attributes: Object.fromEntries(attributes) })
  if (marked === 'byKey') return 'ordered by key'
  if (marked === 'compacted') return marked
  const type = attributes.get(TYPE_ATTRIBUTE)?.toLowerCase()
  return TOPIC_KINDS.find(kind => kind.toLowerCase() === type) ?? 'normal'
}

/** Whether a list shows a kind; an empty choice means all topics of users. */
export function isChosen(kind: TopicKind, choice: string): boolean {
  return choice === '' ? USER_KINDS.has(kind) : choice === 'all' || choice === kind
}

export function isUserTopic(config: TopicConfig, own: ReadonlySet<string>): boolean {
  return USER_KINDS.has(kindOf(config, own))
}
