/**
 * Declares each setting of a topic and a consumer group in a cluster file once: its syntax, its
 * description, and where brokers store it. Validation, plans, exports and the reference use it.
 */
import { isDeepStrictEqual } from 'node:util'
import { z } from 'zod'
import {
  CLEANUP_POLICY,
  compareText,
  GroupRetryPolicy,
  KEYLESS_ORDER,
  ORDER_BY,
  PROTECTED_ATTRIBUTE,
  RELEASED_ATTRIBUTE,
  RESERVE_TIME,
  releasedTopics,
  retriesOf,
  SubscriptionGroupConfig,
  TOPIC_TYPES,
  TopicConfig,
  TopicPerm,
  TopicSysFlag,
  TYPE_ATTRIBUTE,
  topicFilterTypes,
  withRelease
} from '../../protocol/index.ts'

/** The value with which a file returns a setting to its default. */
export const DEFAULT = 'default'
export const QUEUES_MAX = 4_096
const INT_MAX = 2_147_483_647

/** The settings of a topic or a consumer group, as a broker reports them. */
export type Config = { attributes: Map<string, string> }
/** Values by the key of their setting. */
export type SettingValues = Readonly<Record<string, unknown>>

export interface Setting<C> {
  readonly schema: z.ZodType
  readonly about: string
  /** The field or the attribute that stores it. */
  readonly source: string
  /**
   * Whether it keeps its value unless a file names it, even with `--prune`. These are the settings
   * that operators change during an incident, or that cannot be undone.
   */
  readonly isSticky?: boolean
  /** For a setting that cannot change after the creation: the value that its absence means. */
  readonly fixedDefault?: string
  /** Whether the word `default` is an ordinary value, so that an empty text removes the setting. */
  readonly isName?: boolean
  /** Returns undefined for an attribute that is not set. */
  read(config: C): unknown
  /** `value` has passed `schema`, or is a result of `read`. */
  write(config: C, value: unknown, nowMs: number): void
}

/** The settings of topics or of consumer groups. */
export interface SettingsTable<C> {
  readonly settings: Readonly<Record<string, Setting<C>>>
  /** Returns the configuration with which a new one starts. */
  initial(name: string): C
}

function field<C>(source: keyof C & string, schema: z.ZodType, about: string): Setting<C> {
  return {
    schema,
    about,
    source,
    read: config => config[source],
    write: (config, value) => void Object.assign(config as object, { [source]: value })
  }
}

function bit(source: 'perm' | 'topicSysFlag', mask: number, about: string): Setting<TopicConfig> {
  return {
    schema: z.boolean(),
    about,
    source,
    read: config => (config[source] & mask) !== 0,
    write(config, value) {
      config[source] = value === true ? config[source] | mask : config[source] & ~mask
    }
  }
}

function attribute(source: string, schema: z.ZodType, about: string): Setting<Config> {
  return {
    schema,
    about,
    source,
    read({ attributes }) {
      const text = attributes.get(source)
      if (text === undefined) return undefined
      // Other texts stay, so that validation reports them.
      if (schema.type === 'number' && /^[+-]?\d+$/.test(text)) return Number(text)
      return schema.type === 'boolean' && /^(true|false)$/i.test(text) ? /^t/i.test(text) : text
    },
    write({ attributes }, value) {
      if (value === undefined || value === '') attributes.delete(source)
      else attributes.set(source, String(value))
    }
  }
}

function sticky<C>(setting: Setting<C>): Setting<C> {
  return { ...setting, isSticky: true }
}

function fixed(setting: Setting<Config>, fixedDefault: string): Setting<Config> {
  return { ...setting, isSticky: true, fixedDefault }
}

function integer(min: number, max = INT_MAX): z.ZodType {
  return z.int().min(min).max(max)
}

export const topicName = z
  .string()
  .regex(/^[%|\w-]{1,127}$/, 'a topic name has 1 to 127 letters, digits, or the characters %|_-')

export const TOPIC_TABLE: SettingsTable<TopicConfig> = {
  initial(name) {
    // Brokers use only the first queue of a dead-letter or retry topic.
    const queues = /^%(DLQ|RETRY)%/.test(name) ? 1 : 8
    return TopicConfig.of({ topicName: name, readQueueNums: queues, writeQueueNums: queues })
  },
  settings: {
    queues: sticky(
      field(
        'writeQueueNums',
        integer(0, QUEUES_MAX),
        'Number of queues in each broker group; for a static topic, in all of them together.'
      )
    ),
    readQueues: sticky(
      field(
        'readQueueNums',
        integer(0, QUEUES_MAX),
        'Number of queues that consumers read, at least `queues`. Without it, it follows `queues`, but a queue that has messages stays readable.'
      )
    ),
    type: attribute(TYPE_ATTRIBUTE, z.enum(TOPIC_TYPES), 'Type of its messages.'),
    retentionHours: attribute(
      RESERVE_TIME,
      integer(-1, Number.MAX_SAFE_INTEGER),
      "Hours after which messages expire, even if unconsumed. By default, and with 0 or -1, the brokers' retention applies."
    ),
    orderBy: attribute(
      ORDER_BY,
      z.enum(['QUEUE', 'KEY']),
      'Whether consumers keep the order of each queue or of each key.'
    ),
    keylessOrder: attribute(
      KEYLESS_ORDER,
      z.enum(['QUEUE', 'NONE']),
      'With `orderBy: KEY`, the order of the messages that have no key.'
    ),
    cleanupPolicy: fixed(
      attribute(
        CLEANUP_POLICY,
        z.enum(['DELETE', 'COMPACTION']),
        '`COMPACTION` keeps the latest value of each key. It cannot change after the creation.'
      ),
      'DELETE'
    ),
    liteExpirationMinutes: attribute(
      'lite.topic.expiration',
      integer(-1, 43_200),
      'With `type: LITE`, the minutes after its last message at which a lite topic expires.'
    ),
    readable: sticky(bit('perm', TopicPerm.read, 'Whether consumers may read it.')),
    writable: sticky(bit('perm', TopicPerm.write, 'Whether producers may send to it.')),
    ordered: field(
      'order',
      z.boolean(),
      'Whether its queues keep their positions in the route while a broker group is down, as with `updateTopic -o true`.'
    ),
    inheritable: bit('perm', TopicPerm.inherit, 'Whether it may be the template of new topics.'),
    queueType: fixed(
      attribute(
        'queue.type',
        z.enum(['SimpleCQ', 'BatchCQ']),
        "RocketMQ's layout of queue files. It cannot change after the creation."
      ),
      'SimpleCQ'
    ),
    filterType: field('topicFilterType', z.enum(topicFilterTypes), "RocketMQ's filter type."),
    unit: bit('topicSysFlag', TopicSysFlag.unit, "RocketMQ's mark of a unit topic."),
    hasUnitSub: bit('topicSysFlag', TopicSysFlag.unitSub, "RocketMQ's mark of unit subscriptions.")
  }
}

const retryPolicySchema = z.strictObject({
  type: z.enum(['CUSTOMIZED', 'EXPONENTIAL']).optional(),
  delaysMs: z.array(z.int().min(1).max(INT_MAX)).optional(),
  initialMs: z.int().min(1).max(INT_MAX).optional(),
  maxMs: z.int().min(1).max(INT_MAX).optional(),
  multiplier: z.number().min(1).optional()
})

const retryPolicy: Setting<SubscriptionGroupConfig> = {
  schema: retryPolicySchema,
  about:
    'Times between the deliveries to 5.x clients: either the list `delaysMs`, or `initialMs` (5000), `maxMs` (7200000) and `multiplier` (2). `type` follows from them.',
  source: 'groupRetryPolicy',
  read({ groupRetryPolicy }) {
    const { type, customizedRetryPolicy: list, exponentialRetryPolicy: growth } = groupRetryPolicy
    return {
      type,
      ...(list && { delaysMs: list.next }),
      ...(growth && { initialMs: growth.initial, maxMs: growth.max, multiplier: growth.multiplier })
    }
  },
  write(config, value) {
    const { type, delaysMs, ...growth } = value as z.output<typeof retryPolicySchema>
    const { initialMs: initial = 5_000, maxMs: max = 7_200_000, multiplier = 2 } = growth
    const grows = Object.keys(growth).length > 0
    config.groupRetryPolicy = GroupRetryPolicy.of({
      type: type ?? (grows && delaysMs === undefined ? 'EXPONENTIAL' : 'CUSTOMIZED'),
      ...(delaysMs && { customizedRetryPolicy: { next: delaysMs } }),
      ...(grows && { exponentialRetryPolicy: { initial, max, multiplier } })
    })
  }
}

const subscriptionsSchema = z.array(
  z.strictObject({
    topic: z.string(),
    expression: z.string().optional(),
    type: z.string().optional(),
    version: z.int().optional()
  })
)

const subscriptions: Setting<SubscriptionGroupConfig> = {
  schema: subscriptionsSchema,
  about:
    "Subscriptions that RocketMQ's tools store with the group, each with `topic`, `expression`, `type` and `version`. Consumers declare their own.",
  source: 'subscriptionDataSet',
  read: ({ subscriptionDataSet = [] }) =>
    subscriptionDataSet.map(({ expressionType: type, topic, expression, version }) => ({
      topic,
      expression,
      type,
      version
    })),
  write(config, value) {
    config.subscriptionDataSet = (value as z.output<typeof subscriptionsSchema>).map(
      ({ topic, expression = '*', type = 'TAG', version = 0 }) => ({
        topic,
        expression,
        expressionType: type,
        version
      })
    )
  }
}

const releasedBacklogs: Setting<Config> = {
  schema: z.array(z.string().regex(/^[^\s;@]+$/, 'this is not the name of a topic')),
  about: 'Topics in which retention may delete its backlog, as after `releaseBacklog`.',
  source: RELEASED_ATTRIBUTE,
  isSticky: true,
  read: ({ attributes }) =>
    releasedTopics(attributes.get(RELEASED_ATTRIBUTE))
      .filter(entry => !entry.includes('@'))
      .sort(compareText),
  write({ attributes }, value, nowMs) {
    const topics = value as string[]
    let entries = releasedTopics(attributes.get(RELEASED_ATTRIBUTE)).filter(entry =>
      topics.includes(entry.split('@')[0]!)
    )
    for (const topic of topics)
      if (!entries.includes(topic)) entries = releasedTopics(withRelease(entries, topic, nowMs))
    if (entries.length === 0) attributes.delete(RELEASED_ATTRIBUTE)
    else attributes.set(RELEASED_ATTRIBUTE, entries.join(';'))
  }
}

const LITE_WILDCARD = 'lite.sub.wildcard'

export const GROUP_TABLE: SettingsTable<SubscriptionGroupConfig> = {
  initial: groupName => SubscriptionGroupConfig.of({ groupName }),
  settings: {
    retries: {
      ...field('retryMaxTimes', integer(0), 'Number of retries before a message is dead-lettered.'),
      read: retriesOf
    },
    retryPolicy,
    paused: {
      schema: z.boolean(),
      about: 'Whether its consumers receive no messages.',
      source: 'consumeEnable',
      isSticky: true,
      read: ({ consumeEnable }) => !consumeEnable,
      write(config, value) {
        config.consumeEnable = value !== true
      }
    },
    ordered: field('consumeMessageOrderly', z.boolean(), 'Whether it consumes in order.'),
    protected: attribute(
      PROTECTED_ATTRIBUTE,
      z.boolean(),
      'Whether a full disk keeps its backlog. By default, `protectUnconsumedMessages` decides.'
    ),
    releasedBacklogs,
    consumeTimeoutMinutes: field(
      'consumeTimeoutMinute',
      integer(0),
      'Minutes for which a consumer may hold a message.'
    ),
    mayBroadcast: field('consumeBroadcastEnable', z.boolean(), 'Whether it may broadcast.'),
    mayStartAtFirst: field(
      'consumeFromMinEnable',
      z.boolean(),
      'Whether it may start at the first message.'
    ),
    priorityFactor: attribute(
      'priority.factor',
      integer(0, 100),
      'Percentage of its pops that prefer higher priorities.'
    ),
    keyMaxInFlight: attribute(
      'key.max.inflight',
      integer(1, 32),
      'With order by key, the messages of one key in a delivery.'
    ),
    keyMaxRate: attribute(
      'key.max.rate',
      integer(0),
      'With order by key, the messages per second for each key; 0 means no limit.'
    ),
    keyOnExhausted: attribute(
      'key.on.exhausted',
      z.enum(['SKIP', 'HOLD']),
      'With order by key, whether a key continues or waits after the last retry.'
    ),
    liteTopic: {
      ...attribute(
        'lite.bind.topic',
        z.string(),
        'The parent of the lite topics that it consumes. An empty text removes it.'
      ),
      isName: true
    },
    liteModel: attribute(
      'lite.sub.model',
      z.enum(['Shared', 'Exclusive']),
      'Whether a lite topic belongs to the client that subscribed last.'
    ),
    liteWildcard: {
      schema: z.boolean(),
      about: 'Whether its clients receive all lite topics of the parent.',
      source: LITE_WILDCARD,
      read: ({ attributes }) => attributes.has(LITE_WILDCARD),
      write({ attributes }, value) {
        if (value !== true) attributes.delete(LITE_WILDCARD)
        else if (!attributes.has(LITE_WILDCARD)) attributes.set(LITE_WILDCARD, 'true')
      }
    },
    liteClientQuota: attribute(
      'lite.sub.client.quota',
      integer(-1),
      'Maximum number of lite topics for each gRPC client.'
    ),
    liteClientMaxEvents: attribute(
      'lite.sub.client.max.event.cnt',
      integer(10),
      'Maximum number of pending events for each client.'
    ),
    liteResetOnTakeover: attribute(
      'lite.sub.reset.offset.exclusive',
      z.boolean(),
      'Whether the offset is reset when another client takes over a lite topic.'
    ),
    liteResetOnUnsubscribe: attribute(
      'lite.sub.reset.offset.unsubscribe',
      z.boolean(),
      'Whether the offset is reset when a client unsubscribes.'
    ),
    retryQueues: sticky(
      field('retryQueueNums', integer(0, QUEUES_MAX), 'Number of queues of its retry topic.')
    ),
    brokerId: field(
      'brokerId',
      integer(0, Number.MAX_SAFE_INTEGER),
      'Id of the broker that its consumers read from.'
    ),
    brokerIdWhenSlow: field(
      'whichBrokerWhenConsumeSlowly',
      integer(0, Number.MAX_SAFE_INTEGER),
      'Id of the broker that lagging consumers read from.'
    ),
    notifiesMembers: field(
      'notifyConsumerIdsChangedEnable',
      z.boolean(),
      'Whether its members are notified when others join or leave.'
    ),
    sysFlag: field('groupSysFlag', integer(0), "RocketMQ's flags of a group."),
    subscriptions
  }
}

/** Returns the values of a configuration that differ from those of `base`. */
export function valuesBeyond<C>({ settings }: SettingsTable<C>, config: C, base: C): SettingValues {
  return Object.fromEntries(
    Object.entries(settings)
      .map(([key, { read }]) => [key, read(config), read(base)] as const)
      .filter(([, value, baseValue]) => !isDeepStrictEqual(value, baseValue))
  )
}

/**
 * Returns a copy of `base` with these values. With `resets`, the settings that `values` omits
 * return to their defaults, except for the sticky ones.
 */
export function withValues<C>(
  { settings, initial }: SettingsTable<C>,
  name: string,
  base: C,
  values: SettingValues,
  { resets, nowMs }: { resets: boolean; nowMs: number }
): C {
  const config = structuredClone(base)
  const defaults = initial(name)
  for (const [key, setting] of Object.entries(settings)) {
    const named = values[key]
    if (named === undefined && (!resets || setting.isSticky === true)) continue
    const isDefault = named === undefined || (named === DEFAULT && setting.isName !== true)
    const value = isDefault ? setting.read(defaults) : named
    // An equal value may be stored in another spelling, which would count as a change.
    if (!isDeepStrictEqual(value, setting.read(base))) setting.write(config, value, nowMs)
  }
  return config
}

/** Returns the fields and attributes in which `after` differs, as `Admin` takes a change. */
export function changeBetween<C extends Config>(
  before: C,
  after: C
): Partial<Omit<C, 'attributes'>> & {
  attributes: Record<string, string | null>
} {
  const fields = Object.entries(after).filter(
    ([name, value]) => !isDeepStrictEqual(value, before[name as keyof C])
  )
  const attributes = [...new Set([...before.attributes.keys(), ...after.attributes.keys()])]
    .filter(name => before.attributes.get(name) !== after.attributes.get(name))
    .map(name => [name, after.attributes.get(name) ?? null])
  return {
    ...(Object.fromEntries(fields) as Partial<C>),
    attributes: Object.fromEntries(attributes)
  }
}
