/** The names of a topic's attributes. */
export type TopicAttribute =
  | 'message.type'
  | 'order.by'
  | 'order.keyless'
  | 'cleanup.policy'
  | 'queue.type'
  | 'reserve.time'
  | 'lite.topic.expiration'

/** The attributes that brokers accept for a topic. */
export const TOPIC_ATTRIBUTES: readonly TopicAttribute[] = [
  'message.type',
  'order.by',
  'order.keyless',
  'cleanup.policy',
  'queue.type',
  'reserve.time',
  'lite.topic.expiration'
]

/** The attributes that brokers accept for a consumer group. */
export const GROUP_ATTRIBUTES = [
  'backlog.protected',
  'backlog.released.topics',
  'priority.factor',
  'key.max.inflight',
  'key.max.rate',
  'key.on.exhausted',
  'lite.bind.topic',
  'lite.sub.model',
  'lite.sub.client.quota',
  'lite.sub.client.max.event.cnt',
  'lite.sub.reset.offset.exclusive',
  'lite.sub.reset.offset.unsubscribe',
  'lite.sub.wildcard'
] as const
/** The names of a consumer group's attributes. */
export type GroupAttribute = (typeof GROUP_ATTRIBUTES)[number]
