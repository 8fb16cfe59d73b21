import { type Bean, type BeanOf, bean } from '../json/bean.ts'
import { boolean, enumeration, integer, list, mapOf, optional, text } from '../json/schema.ts'
import { OffsetWrapper, TopicOffset } from './consumption.ts'

/**
 * A group's start position in a lite topic: an offset, a distance from the end, a time, or a
 * policy.
 */
const OffsetOption = bean('OffsetOption', {
  type: enumeration(['POLICY', 'OFFSET', 'TAIL_N', 'TIMESTAMP'], 'POLICY'),
  /** For POLICY: 0 resumes, 1 starts at the first message, 2 starts after the last. */
  value: integer()
})

const liteSubscriptionFields = {
  action: enumeration(
    ['PARTIAL_ADD', 'PARTIAL_REMOVE', 'COMPLETE_ADD', 'COMPLETE_REMOVE'],
    'PARTIAL_ADD'
  ),
  clientId: text(),
  group: text(),
  /** The parent topic. */
  topic: text(),
  liteTopicSet: list(text()),
  offsetOption: optional(OffsetOption),
  version: integer()
}
/** A change of a client's lite topics (`LiteSubscriptionDTO`). */
export interface LiteSubscription extends BeanOf<typeof liteSubscriptionFields> {}
/** @internal */
export const LiteSubscription: Bean<LiteSubscription> = bean(
  'LiteSubscription',
  liteSubscriptionFields
)

export const LiteSubscriptionCtlRequestBody = bean('LiteSubscriptionCtlRequestBody', {
  subscriptionSet: list(LiteSubscription)
})

export const BrokerLiteInfo = bean('BrokerLiteInfo', {
  storeType: text(),
  maxLmqNum: integer(),
  currentLmqNum: integer(),
  liteSubscriptionCount: integer(),
  orderInfoCount: integer(),
  cqTableSize: integer(),
  offsetTableSize: integer(),
  eventMapSize: integer(),
  /** Minutes until lite topics expire, by parent. */
  topicMeta: mapOf(integer()),
  /** Groups by parent. */
  groupMeta: mapOf(list(text()))
})

export const ParentTopicInfo = bean('ParentTopicInfo', {
  topic: text(),
  ttl: integer(),
  groups: list(text()),
  lmqNum: integer(),
  liteTopicCount: integer()
})

export const LiteTopicInfo = bean('LiteTopicInfo', {
  parentTopic: text(),
  liteTopic: text(),
  subscriber: list(bean('ClientGroup', { clientId: text(), group: text() })),
  topicOffset: TopicOffset,
  shardingToBroker: boolean()
})

export const LiteClientInfo = bean('LiteClientInfo', {
  parentTopic: text(),
  group: text(),
  clientId: text(),
  lastAccessTime: integer(),
  lastConsumeTime: integer(),
  /** -1 for an unknown client. */
  liteTopicCount: integer(),
  /** Names of light message queues. */
  liteTopicSet: list(text())
})

const lagFields = {
  liteTopic: text(),
  lagCount: integer(),
  /** Store time of the first unconsumed message, ms since 1970. */
  earliestUnconsumedTimestamp: integer()
}
/** Unread messages of a group in a lite topic (`LiteLagInfo`). */
export interface LiteLag extends BeanOf<typeof lagFields> {}
const LiteLag: Bean<LiteLag> = bean('LiteLag', lagFields)

export const LiteGroupInfo = bean('LiteGroupInfo', {
  group: text(),
  parentTopic: text(),
  liteTopic: optional(text()),
  earliestUnconsumedTimestamp: integer(),
  totalLagCount: integer(),
  liteTopicOffsetWrapper: optional(OffsetWrapper),
  lagCountTopK: list(LiteLag),
  lagTimestampTopK: list(LiteLag)
})
