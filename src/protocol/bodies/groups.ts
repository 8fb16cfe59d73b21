import { type Bean, type BeanOf, bean } from '../json/bean.ts'
import {
  boolean,
  double,
  enumeration,
  integer,
  list,
  mapOf,
  type Of,
  optional,
  text
} from '../json/schema.ts'
import { DataVersion } from './dataVersion.ts'

const subscriptionDataFields = {
  topic: text(),
  /** Tags joined by `||`, `*`, or an SQL92 expression. */
  subString: text(),
  /** `TAG` or `SQL92`. */
  expressionType: text('TAG'),
  tagsSet: list(text()),
  /** Version of the subscription; grows with each change. */
  subVersion: integer(),
  classFilterMode: boolean(),
  /** Java hashes of the tags. */
  codeSet: list(integer())
}
/** Subscription of a group to one topic. */
export interface SubscriptionData extends BeanOf<typeof subscriptionDataFields> {}
/** @internal */
export const SubscriptionData: Bean<SubscriptionData> = bean(
  'SubscriptionData',
  subscriptionDataFields
)

const CustomizedRetryPolicy: Bean<{ next: number[] }> = bean('CustomizedRetryPolicy', {
  next: list(integer())
})
const ExponentialRetryPolicy: Bean<{ initial: number; max: number; multiplier: number }> = bean(
  'ExponentialRetryPolicy',
  { initial: integer(5000), max: integer(7_200_000), multiplier: double(2) }
)

const groupRetryPolicyFields = {
  type: enumeration(['EXPONENTIAL', 'CUSTOMIZED'], 'CUSTOMIZED'),
  /** Intervals of `CUSTOMIZED`, ms. */
  customizedRetryPolicy: optional(CustomizedRetryPolicy),
  /** First interval, longest one, ms, and growth of `EXPONENTIAL`. */
  exponentialRetryPolicy: optional(ExponentialRetryPolicy)
}
/** Times between two deliveries of a message to 5.x clients. */
export interface GroupRetryPolicy extends BeanOf<typeof groupRetryPolicyFields> {}
/** @internal */
export const GroupRetryPolicy: Bean<GroupRetryPolicy> = bean(
  'GroupRetryPolicy',
  groupRetryPolicyFields
)

const simpleSubscriptionDataFields = {
  topic: text(),
  expressionType: text('TAG'),
  expression: text(),
  version: integer()
}
/** Subscription in the settings of a group. */
export interface SimpleSubscriptionData extends BeanOf<typeof simpleSubscriptionDataFields> {}
/** @internal */
export const SimpleSubscriptionData: Bean<SimpleSubscriptionData> = bean(
  'SimpleSubscriptionData',
  simpleSubscriptionDataFields
)

/** RocketMQ's default of `retryMaxTimes`. */
const DEFAULT_RETRIES = 16

const subscriptionGroupConfigFields = {
  groupName: text(),
  /** Whether members may consume messages. */
  consumeEnable: boolean(true),
  consumeBroadcastEnable: boolean(true),
  consumeFromMinEnable: boolean(true),
  consumeMessageOrderly: boolean(),
  /** Maximum number of redeliveries before a message is dead-lettered. */
  retryMaxTimes: integer(DEFAULT_RETRIES),
  /** Number of queues of the group's retry topic. */
  retryQueueNums: integer(1),
  /** Minutes that a member may hold a message. */
  consumeTimeoutMinute: integer(15),
  /** Id of the broker that members should read from. */
  brokerId: integer(),
  /** Id of the broker that lagging members should read from. */
  whichBrokerWhenConsumeSlowly: integer(1),
  /** Whether members are notified when others join or leave. */
  notifyConsumerIdsChangedEnable: boolean(true),
  groupSysFlag: integer(),
  /** Attributes of 5.x. */
  attributes: mapOf(text()),
  groupRetryPolicy: GroupRetryPolicy,
  subscriptionDataSet: optional(list(SimpleSubscriptionData))
}
/** Settings of a consumer group at a broker, with RocketMQ's names and defaults. */
export interface SubscriptionGroupConfig extends BeanOf<typeof subscriptionGroupConfigFields> {}
/** @internal */
export const SubscriptionGroupConfig: Bean<SubscriptionGroupConfig> = bean(
  'SubscriptionGroupConfig',
  subscriptionGroupConfigFields
)

/**
 * Returns how often a group's message is retried before it is dead-lettered. RocketMQ brokers
 * accept -1 as `retryMaxTimes`, and old logs contain it: it means the default, as for push
 * consumers.
 */
export function retriesOf({ retryMaxTimes }: { retryMaxTimes: number }): number {
  return retryMaxTimes < 0 ? DEFAULT_RETRIES : retryMaxTimes
}

/** Returns whether a message with this many failed deliveries must not be delivered again. */
export function isOutOfRetries(failures: number, retryMaxTimes: number): boolean {
  return failures > retriesOf({ retryMaxTimes })
}

/**
 * Response to GET_ALL_SUBSCRIPTIONGROUP_CONFIG (201). `forbiddenTable` (5.3) has bits by group and
 * topic.
 */
export const SubscriptionGroupWrapper = bean('SubscriptionGroupWrapper', {
  dataVersion: DataVersion,
  forbiddenTable: optional(mapOf(mapOf(integer()))),
  subscriptionGroupTable: mapOf(SubscriptionGroupConfig)
})
export type SubscriptionGroupWrapper = Of<typeof SubscriptionGroupWrapper>

export const SubscriptionGroupList = bean('SubscriptionGroupList', {
  groupConfigList: list(SubscriptionGroupConfig)
})

export const DeleteSubscriptionGroupListRequestBody = bean(
  'DeleteSubscriptionGroupListRequestBody',
  {
    cleanOffset: boolean(),
    groupNameList: list(text())
  }
)

export const GroupList = bean('GroupList', { groupList: list(text()) })
export type GroupList = Of<typeof GroupList>

export const GroupForbidden = bean('GroupForbidden', {
  group: text(),
  readable: boolean(true),
  topic: text()
})

export const QuerySubscriptionResponseBody = bean('QuerySubscriptionResponseBody', {
  group: text(),
  subscriptionData: optional(SubscriptionData),
  topic: optional(text())
})

/** The fields of a group in RocketMQ 4.9, in the order that it prints them. 5.x has them too. */
export const GROUP_FIELDS = [
  'groupName',
  'consumeEnable',
  'consumeFromMinEnable',
  'consumeBroadcastEnable',
  'retryQueueNums',
  'retryMaxTimes',
  'brokerId',
  'whichBrokerWhenConsumeSlowly',
  'notifyConsumerIdsChangedEnable'
] as const
