/**
 * Plans the change of a topic or a consumer group. RocketMQ's requests replace all settings, so a
 * plan combines the named settings with the present ones.
 */
import { isDeepStrictEqual } from 'node:util'
import {
  CLEANUP_POLICY,
  GROUP_ATTRIBUTES,
  keepsOrder,
  nearestName,
  ORDER_BY,
  SubscriptionGroupConfig,
  TOPIC_ATTRIBUTES,
  TopicConfig,
  TYPE_ATTRIBUTE
} from '../../protocol/index.ts'
import { badArgument } from '../errors.ts'

/** The attributes to change, by name. Null removes an attribute. */
export type AttributeChanges = Readonly<Record<string, string | null | undefined>>

/** Some of the settings `C`. A setting that is missing or undefined keeps its value. */
export type ChangeOf<C> = {
  readonly [K in Exclude<keyof C, 'topicName' | 'groupName' | 'attributes'>]?: C[K] | undefined
} & { readonly attributes?: AttributeChanges | undefined }

/** The settings of a topic to change. */
export type TopicChange = ChangeOf<TopicConfig>
/** The settings of a consumer group to change. */
export type GroupChange = ChangeOf<SubscriptionGroupConfig>

/** A setting or an attribute whose value changes. Null means that it has no value. */
export interface Difference {
  /** Name of a setting, such as `perm`, or of an attribute, such as `reserve.time`. */
  readonly name: string
  readonly before: unknown
  readonly after: unknown
}

/** The effect of a change on a topic or a consumer group at one broker group. */
export interface ChangePlan<C> {
  /** The present settings; null if the change creates the topic or group. */
  readonly before: C | null
  readonly after: C
  /** Empty if nothing changes. A new topic or group is compared with its initial settings. */
  readonly differences: readonly Difference[]
  /** @internal The settings for the request, with attributes as `+name` and `-name`. */
  readonly request: C
  /** @internal The settings that the request changes; the broker keeps the others. */
  readonly named: readonly string[]
}

type Settings = { attributes: Map<string, string> }

interface Kind<C> {
  readonly noun: string
  /** The result of `typeof` for each setting. */
  readonly types: Readonly<Record<keyof ChangeOf<C>, string>>
  readonly attributes: readonly string[]
}

const TOPIC: Kind<TopicConfig> = {
  noun: 'topic',
  attributes: TOPIC_ATTRIBUTES,
  types: {
    readQueueNums: 'number',
    writeQueueNums: 'number',
    perm: 'number',
    order: 'boolean',
    topicFilterType: 'string',
    topicSysFlag: 'number',
    attributes: 'object'
  }
}

const GROUP: Kind<SubscriptionGroupConfig> = {
  noun: 'consumer group',
  attributes: GROUP_ATTRIBUTES,
  types: {
    consumeEnable: 'boolean',
    consumeBroadcastEnable: 'boolean',
    consumeFromMinEnable: 'boolean',
    consumeMessageOrderly: 'boolean',
    retryMaxTimes: 'number',
    retryQueueNums: 'number',
    consumeTimeoutMinute: 'number',
    brokerId: 'number',
    whichBrokerWhenConsumeSlowly: 'number',
    notifyConsumerIdsChangedEnable: 'boolean',
    groupSysFlag: 'number',
    groupRetryPolicy: 'object',
    subscriptionDataSet: 'object',
    attributes: 'object'
  }
}

/** The queues of a new topic, as with RocketMQ's `mqadmin`. */
const NEW_TOPIC_QUEUES = 8

/**
 * Plans the change of a topic whose settings are `present`, or null if it is new. A new topic
 * starts from `initial`, by default with 8 queues. The read queues grow with the write queues,
 * because consumers would otherwise miss messages.
 *
 * @throws {@link ClientError} `BAD_ARGUMENT` for an unknown setting or a value of the wrong type.
 */
export function planTopicChange(
  topicName: string,
  present: TopicConfig | null,
  change: TopicChange,
  initial: Partial<TopicConfig> = {}
): ChangePlan<TopicConfig> {
  checkChange(TOPIC, change)
  for (const [name, value] of Object.entries(change.attributes ?? {}))
    if (`${name}${value}`.includes(','))
      throw badArgument(`the attribute ${name} of a topic cannot contain a comma`)
  const queues = { readQueueNums: NEW_TOPIC_QUEUES, writeQueueNums: NEW_TOPIC_QUEUES }
  const base = present ?? TopicConfig.of({ ...queues, ...initial, topicName })
  const { readQueueNums = base.readQueueNums, writeQueueNums = base.writeQueueNums } = change
  const hidesQueues = readQueueNums >= 0 && readQueueNums < writeQueueNums
  const safe = hidesQueues ? { ...change, readQueueNums: writeQueueNums } : change
  return plan(TOPIC, present, base, safe)
}

/**
 * Plans the change of a consumer group whose settings are `present`, or null if it is new. A new
 * group starts from `initial`, and otherwise from RocketMQ's defaults.
 *
 * @throws {@link ClientError} `BAD_ARGUMENT` for an unknown setting or a value of the wrong type.
 */
export function planGroupChange(
  groupName: string,
  present: SubscriptionGroupConfig | null,
  change: GroupChange,
  initial: Partial<SubscriptionGroupConfig> = {}
): ChangePlan<SubscriptionGroupConfig> {
  checkChange(GROUP, change)
  const base = present ?? SubscriptionGroupConfig.of({ ...initial, groupName })
  return plan(GROUP, present, base, change)
}

/** The attributes that decide whether a topic is ordered. */
const KIND_ATTRIBUTES: readonly string[] = [TYPE_ATTRIBUTE, ORDER_BY, CLEANUP_POLICY]

/**
 * Returns the settings with which a further broker group creates a topic that has the settings
 * `elsewhere` in another one. Returns null if that would move the keys of an ordered topic, and the
 * change names neither its queues nor its kind.
 */
export function settingsForFurtherGroup(
  elsewhere: TopicConfig,
  change: TopicChange
): TopicConfig | null {
  const attributes = [...elsewhere.attributes]
  if (!keepsOrder({ ...elsewhere, attributes: Object.fromEntries(attributes) })) return elsewhere
  const namesKind = KIND_ATTRIBUTES.some(name => typeof change.attributes?.[name] === 'string')
  if (!namesKind && change.order !== true && change.writeQueueNums === undefined) return null
  // Brokers decide by these attributes whether more queues were asked for.
  const others = attributes.filter(([name]) => !KIND_ATTRIBUTES.includes(name))
  return { ...elsewhere, attributes: new Map(others) }
}

/** Converts RocketMQ's notation, in which `+name` sets and `-name` removes. A bare name sets. */
export function attributeChangesOf(
  signed: Iterable<readonly [string, string | null | undefined]>
): AttributeChanges {
  return Object.fromEntries(
    Array.from(signed, ([name, value]) => [
      name.replace(/^[+-]/, ''),
      name.startsWith('-') ? null : value
    ])
  )
}

/** Throws BAD_ARGUMENT if `settings` has a name that is not among the `known` ones. */
export function checkNames(noun: string, settings: object, known: readonly string[]): void {
  const unknown = Object.keys(settings).find(name => !known.includes(name))
  if (unknown === undefined) return
  const nearest = nearestName(unknown, known)
  const hint =
    nearest === null ? `The settings are ${known.join(', ')}` : `Did you mean ${nearest}?`
  throw badArgument(`a ${noun} has no setting "${unknown}". ${hint}`)
}

function checkChange<C>({ noun, types }: Kind<C>, change: ChangeOf<C>): void {
  checkNames(noun, change, Object.keys(types))
  for (const [name, value] of Object.entries(change)) {
    const type = types[name as keyof typeof types]
    const isValid =
      type === 'number' ? Number.isSafeInteger(value) : typeof value === type && value !== null
    if (value !== undefined && !isValid)
      throw badArgument(`${name} must be ${type === 'number' ? 'an integer' : `of type ${type}`}`)
  }
  if (change.attributes instanceof Map)
    throw badArgument('attributes must be a plain object, not a Map')
}

function plan<C extends Settings>(
  kind: Kind<C>,
  before: C | null,
  base: C,
  { attributes: attributeChanges = {}, ...change }: ChangeOf<C>
): ChangePlan<C> {
  const named = Object.entries(change).filter(([, value]) => value !== undefined)
  const differences: Difference[] = named.map(([name, after]) => ({
    name,
    before: base[name as keyof C] ?? null,
    after
  }))
  const attributes = new Map(base.attributes)
  const signed = new Map<string, string>()
  for (const [name, given] of Object.entries(attributeChanges)) {
    if (given === undefined) continue
    const value = given === null ? null : String(given)
    differences.push({ name, before: attributes.get(name) ?? null, after: value })
    if (value === null) attributes.delete(name)
    else attributes.set(name, value)
    // Brokers reject the removal of an attribute that is not set, which suits only a misspelt name.
    if (value !== null) signed.set(`+${name}`, value)
    else if (before?.attributes.has(name) || !kind.attributes.includes(name))
      signed.set(`-${name}`, '')
  }
  if (before === null) for (const [name, value] of attributes) signed.set(`+${name}`, value)
  const after = { ...base, ...Object.fromEntries(named), attributes }
  return {
    before,
    after,
    differences: differences.filter(each => !isDeepStrictEqual(each.before, each.after)),
    request: { ...after, attributes: signed },
    named: named.map(([name]) => name)
  }
}
