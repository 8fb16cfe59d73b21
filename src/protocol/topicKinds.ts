/**
 * The kinds of topics, and the features that each kind supports. Brokers and tools take their
 * rejections from these tables, and docs/reference/topic-kinds.md is generated from them.
 */
import { isOrderedByKey, ORDER_BY } from './bodies/extensions/keyed.ts'
import { CLEANUP_POLICY, isCompacted } from './compaction.ts'
import { TYPE_ATTRIBUTE, topicTypeOf } from './messages/messageTypes.ts'
import { DLQ_PREFIX, isGroupTopic, isSystemTopic } from './names.ts'

/** In hours, as RocketMQ's `FlatMessageFile.getFileReservedHours` reads it. */
export const RESERVE_TIME = 'reserve.time'

/** The settings that determine a topic's kind. */
export interface TopicKindSettings {
  readonly topicName: string
  readonly attributes?: Readonly<Record<string, string>> | undefined
  /** The logical queues of a static topic. */
  readonly mapping?: unknown
}

/** All kinds except `ordinary`. If a stored topic has the marks of several, the first one wins. */
const MARKED_KINDS = ['internal', 'static', 'lite', 'priority', 'byKey', 'compacted'] as const

type MarkedKind = (typeof MARKED_KINDS)[number]
export type TopicKind = 'ordinary' | MarkedKind

/** Features that a topic may support, with their titles in the docs and in rejections. */
export const TOPIC_FEATURES = {
  priority: 'priorities',
  liteTopic: 'lite topics',
  deduplication: 'deduplication',
  uniqueWhileWaiting: 'unique waiting messages',
  completion: 'atomic steps',
  recurringJob: 'recurring jobs',
  jobList: 'lists of waiting and running jobs',
  timeToLive: 'a time to live',
  moreQueues: 'more queues',
  fewerQueues: 'fewer queues',
  spread: 'spreading to a new broker group'
} as const

export type TopicFeature = keyof typeof TOPIC_FEATURES

/** A combination works, possibly with a note, or is rejected for a reason. */
export type KindCell =
  | { readonly works: true; readonly note?: string }
  | { readonly works: false; readonly reason: string }

interface KindRow {
  /** With its article. */
  readonly title: string
  /** The setting that selects this kind. */
  readonly mark: string
  readonly features: Readonly<Record<TopicFeature, KindCell>>
}

const WORKS: KindCell = { works: true }
const works = (note: string): KindCell => ({ works: true, note })
const rejected = (reason: string): KindCell => ({ works: false, reason })

const NO_PRIORITIES = rejected('its queues are not priority levels')
const NO_LITE_TOPICS = rejected('no subscriber would receive the message')
const KEYS_MOVE = works('keys may move to other queues, so drain an ordered topic first')
const STAYS_READABLE = works('a queue stays readable until its messages are consumed')
const BREAKS_ORDER = rejected('more queues would break its order')
const BROKER_MANAGED = rejected('the brokers manage its messages')

export const TOPIC_KINDS: Readonly<Record<TopicKind, KindRow>> = {
  ordinary: {
    title: 'an ordinary topic',
    mark: 'none of the other marks',
    features: {
      priority: NO_PRIORITIES,
      liteTopic: NO_LITE_TOPICS,
      deduplication: WORKS,
      uniqueWhileWaiting: WORKS,
      completion: WORKS,
      recurringJob: WORKS,
      jobList: WORKS,
      timeToLive: WORKS,
      moreQueues: KEYS_MOVE,
      fewerQueues: STAYS_READABLE,
      spread: works('a FIFO topic, or one created with `-o true`, stays where it is')
    }
  },
  internal: {
    title: 'a retry, dead-letter or system topic',
    mark: 'its name',
    features: {
      priority: BROKER_MANAGED,
      liteTopic: works('a failed message keeps the name of its lite topic'),
      deduplication: BROKER_MANAGED,
      uniqueWhileWaiting: BROKER_MANAGED,
      completion: BROKER_MANAGED,
      recurringJob: BROKER_MANAGED,
      jobList: rejected('list those of the topic that the messages were sent to'),
      timeToLive: works('for dead letters only; retries expire with their original'),
      moreQueues: WORKS,
      fewerQueues: STAYS_READABLE,
      spread: works('each broker group creates its own')
    }
  },
  static: {
    title: 'a static topic',
    mark: 'a queue mapping',
    features: {
      priority: NO_PRIORITIES,
      liteTopic: NO_LITE_TOPICS,
      deduplication: rejected('the used keys would not move with a queue'),
      uniqueWhileWaiting: rejected('the used keys would not move with a queue'),
      completion: rejected('the records of completed messages would not move with a queue'),
      recurringJob: rejected('the jobs would not move with a queue'),
      jobList: rejected('its consumer offsets may be in another broker group than its messages'),
      timeToLive: works('each broker group expires its own part of a queue'),
      moreQueues: works('use `updateStaticTopic`'),
      fewerQueues: rejected('its logical queues are permanent'),
      spread: works('queues move with their offsets, their order and the attributes')
    }
  },
  lite: {
    title: 'a lite parent',
    mark: `${TYPE_ATTRIBUTE}=LITE`,
    features: {
      priority: NO_PRIORITIES,
      liteTopic: WORKS,
      deduplication: WORKS,
      uniqueWhileWaiting: rejected('any subscriber may still read an old message'),
      completion: WORKS,
      recurringJob: rejected('a tick has no lite topic, so no subscriber would receive it'),
      jobList: WORKS,
      timeToLive: works('it applies to all its lite topics'),
      moreQueues: WORKS,
      fewerQueues: WORKS,
      spread: BREAKS_ORDER
    }
  },
  priority: {
    title: 'a priority topic',
    mark: `${TYPE_ATTRIBUTE}=PRIORITY`,
    features: {
      priority: works('a message without one has priority 0, whatever its sharding key'),
      liteTopic: NO_LITE_TOPICS,
      deduplication: WORKS,
      uniqueWhileWaiting: WORKS,
      completion: WORKS,
      recurringJob: WORKS,
      jobList: works('a list has the order of storage, not of priority'),
      timeToLive: WORKS,
      moreQueues: works('each new queue is a higher priority'),
      fewerQueues: STAYS_READABLE,
      spread: works('each broker group orders only its own messages')
    }
  },
  byKey: {
    title: 'a topic ordered by key',
    mark: `${ORDER_BY}=KEY`,
    features: {
      priority: NO_PRIORITIES,
      liteTopic: NO_LITE_TOPICS,
      deduplication: WORKS,
      uniqueWhileWaiting: WORKS,
      completion: WORKS,
      recurringJob: WORKS,
      jobList: WORKS,
      timeToLive: WORKS,
      moreQueues: works('keys keep their order; drain the messages without a key first'),
      fewerQueues: works('keys keep their order; a queue stays readable until it is consumed'),
      spread: BREAKS_ORDER
    }
  },
  compacted: {
    title: 'a compacted topic',
    mark: `${CLEANUP_POLICY}=COMPACTION`,
    features: {
      priority: NO_PRIORITIES,
      liteTopic: NO_LITE_TOPICS,
      deduplication: WORKS,
      uniqueWhileWaiting: rejected('a new value must replace the waiting one'),
      completion: works('a completed value may be delivered again, but its sends are stored once'),
      recurringJob: works('the job needs `keys`'),
      jobList: WORKS,
      timeToLive: rejected('the last value of a key must stay. Send a tombstone to delete it'),
      moreQueues: rejected(
        'keys would move to other queues, and their old values would never be replaced. Copy the values to a new topic'
      ),
      fewerQueues: rejected(
        'the values in the removed queues could be neither read nor replaced. Copy the values to a new topic'
      ),
      spread: BREAKS_ORDER
    }
  }
}

/** The kinds that follow `K` in `List`. */
type KindsAfter<K, List = typeof MARKED_KINDS> = List extends readonly [infer First, ...infer Rest]
  ? First extends K
    ? Extract<Rest[number], MarkedKind>
    : KindsAfter<K, Rest>
  : never

const FIXED_USE = 'the brokers decide how it is written and read'

/** Why a topic cannot be of two kinds, for each pair. */
export const KIND_CONFLICTS: { readonly [K in MarkedKind]: Record<KindsAfter<K>, string> } = {
  internal: {
    static: FIXED_USE,
    lite: FIXED_USE,
    priority: FIXED_USE,
    byKey: FIXED_USE,
    compacted: FIXED_USE
  },
  static: {
    lite: 'lite topics would not move with a queue',
    priority: 'its queues are spread over broker groups, and cannot be priority levels',
    byKey: "after a queue has moved, a key's new messages would overtake its old ones",
    compacted: 'the latest values would not move with a queue'
  },
  lite: {
    priority: 'a topic has one message type',
    byKey: 'its lite topics are ordered',
    compacted: 'subscribers would miss the retained values'
  },
  priority: {
    byKey: 'a message cannot both overtake others and keep its order',
    compacted: 'a value would replace only the values of the same priority'
  },
  byKey: { compacted: 'consumers would miss the retained values' },
  compacted: {}
}

const HAS_MARK: Readonly<Record<MarkedKind, (topic: TopicKindSettings) => boolean>> = {
  internal: ({ topicName }) => isGroupTopic(topicName) || isSystemTopic(topicName),
  static: ({ mapping }) => mapping !== undefined,
  lite: topic => topicTypeOf(topic) === 'LITE',
  priority: topic => topicTypeOf(topic) === 'PRIORITY',
  byKey: ({ attributes }) => isOrderedByKey(attributes),
  compacted: ({ attributes }) => isCompacted(attributes)
}

/** Returns the kind of a topic. Allocates nothing. */
export function topicKindOf(topic: TopicKindSettings): TopicKind {
  for (const kind of MARKED_KINDS) if (HAS_MARK[kind](topic)) return kind
  return 'ordinary'
}

/** Returns whether the topic exists, and its queues are priority levels. */
export function hasPriorities(topic: TopicKindSettings | undefined): boolean {
  // Called for every send; the first comparison decides nearly all cases.
  return topic !== undefined && HAS_MARK.priority(topic) && topicKindOf(topic) === 'priority'
}

/**
 * Returns why the topic cannot have the marks that it has, or null. Pairs that it already had as
 * `before` are tolerated, so that a topic from an older store can still be changed.
 */
export function kindConflict(topic: TopicKindSettings, before?: TopicKindSettings): string | null {
  const kinds = MARKED_KINDS.filter(kind => HAS_MARK[kind](topic))
  const isNew = (kind: MarkedKind): boolean => before === undefined || !HAS_MARK[kind](before)
  for (const [at, first] of kinds.entries()) {
    const second = kinds.slice(at + 1).find(kind => isNew(first) || isNew(kind))
    if (second === undefined) continue
    const reasons: Partial<Record<MarkedKind, string>> = KIND_CONFLICTS[first]
    return `${TOPIC_KINDS[second].mark} is not supported for ${TOPIC_KINDS[first].title}: ${reasons[second]}`
  }
  const hours = topic.attributes?.[RESERVE_TIME]
  if (
    !(Number(hours) > 0) ||
    hours === before?.attributes?.[RESERVE_TIME] ||
    timeToLiveMs(topic) > 0
  )
    return null
  return (
    featureProblem(topic, 'timeToLive') ??
    `${topic.topicName} does not support ${RESERVE_TIME}: retries and pending messages expire with their original`
  )
}

/** Returns the time to live of a topic's messages, ms; 0 if it has none, or cannot have one. */
export function timeToLiveMs(topic: TopicKindSettings | undefined): number {
  const hours = topic?.attributes?.[RESERVE_TIME]
  if (topic === undefined || hours === undefined || HAS_MARK.compacted(topic)) return 0
  if (HAS_MARK.internal(topic) && !topic.topicName.startsWith(DLQ_PREFIX)) return 0
  return Number(hours) > 0 ? Number(hours) * 3_600_000 : 0
}

/** Returns why the topic's kind rejects the feature, or null if it works. */
export function featureProblem(topic: TopicKindSettings, feature: TopicFeature): string | null {
  const { title, features } = TOPIC_KINDS[topicKindOf(topic)]
  const cell = features[feature]
  if (cell.works) return null
  return `${topic.topicName} is ${title}, which does not support ${TOPIC_FEATURES[feature]}: ${cell.reason}`
}

/** Returns whether the topic's order depends on its list of queues, unlike a static topic's. */
export function keepsOrder(topic: TopicKindSettings & { readonly order: boolean }): boolean {
  if (HAS_MARK.static(topic)) return false
  return topic.order || topicTypeOf(topic) === 'FIFO' || featureProblem(topic, 'spread') !== null
}
