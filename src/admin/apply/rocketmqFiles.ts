/**
 * Converts RocketMQ's files to the content of a cluster file: the lists of `updateTopicList` and
 * `updateSubGroupList`, and the tables of `exportMetadata`, to which the console of 0.6 added users
 * and policies. A field that a file omits stays omitted, so that it keeps its value.
 */
import {
  AclInfo,
  type JsonCodec,
  type JsonValue,
  measureJson,
  nearestName,
  parseLenientJson,
  SubscriptionGroupConfig,
  TABLE_JSON,
  TopicConfig,
  UserInfo
} from '../../protocol/index.ts'
import type { ClusterFile } from './format.ts'
import { assertNoProblems } from './problems.ts'
import { type Config, DEFAULT, GROUP_TABLE, type SettingsTable, TOPIC_TABLE } from './settings.ts'

type Spec = Record<string, unknown>

type Codec<T> = Pick<JsonCodec<T>, 'read' | 'parts'>

interface Kind<C> {
  readonly noun: string
  readonly nameField: keyof C & string
  readonly codec: Codec<C>
  readonly table: SettingsTable<C>
}

const TOPIC: Kind<TopicConfig> = {
  noun: 'topic',
  nameField: 'topicName',
  codec: TopicConfig,
  table: TOPIC_TABLE
}
const GROUP: Kind<SubscriptionGroupConfig> = {
  noun: 'consumer group',
  nameField: 'groupName',
  codec: SubscriptionGroupConfig,
  table: GROUP_TABLE
}

const TABLE_KEYS = [
  ...['topicConfigTable', 'subscriptionGroupTable', 'users', 'acls', 'exportTime', 'dataVersion'],
  ...['mappingDataVersion', 'topicQueueMappingDetailMap', 'topicQueueMappingInfoMap'],
  'forbiddenTable'
]
/** Java's serializer also writes the values that getters derive from the attributes. */
const DERIVED_FIELD =
  /^(topicMessageType|priorityFactor|maxClientEventCount|lite[A-Z]\w*|resetOffset\w+|wildcardLiteGroup)$/
const PERM_MAX = 7
const SYS_FLAG_MAX = 3

export function isRocketMqText(text: string): boolean {
  const hasTable = /["'](topicConfigTable|subscriptionGroupTable)["']\s*:/.test(text)
  return /^\s*\[/.test(text) || (hasTable && /^\s*\{/.test(text))
}

/**
 * Converts a text for which `isRocketMqText` holds. The content still needs validation.
 * @throws ClusterFileError, or ProtocolError for malformed JSON.
 */
export function fromRocketMq(text: string): { origin: ClusterFile['origin']; content: Spec } {
  measureJson(text, TABLE_JSON)
  const value = parseLenientJson(text)
  const reader = new Reader()
  const converted = Array.isArray(value)
    ? { origin: 'rocketmqList' as const, content: reader.list(value) }
    : reader.tables(value as Record<string, JsonValue>)
  assertNoProblems(reader.problems)
  return converted
}

/** RocketMQ ignores the case of a field, and `_` and `-` in it. */
function plain(name: string): string {
  return name.replace(/[_-]/g, '').toLowerCase()
}

function isMap(value: unknown): value is Record<string, JsonValue> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

class Reader {
  readonly problems: string[] = []

  list(items: readonly JsonValue[]): Spec {
    const isGroup = (item: JsonValue): boolean =>
      isMap(item) && Object.keys(item).some(key => plain(key) === 'groupname')
    const [groups, topics] = [items.filter(isGroup), items.filter(item => !isGroup(item))]
    const unnamed = (item: JsonValue): [string, JsonValue] => ['', item]
    return {
      topics: this.#section(TOPIC, topics.map(unnamed), false),
      consumerGroups: this.#section(GROUP, groups.map(unnamed), false)
    }
  }

  tables(file: Record<string, JsonValue>): { origin: ClusterFile['origin']; content: Spec } {
    this.#checkKeys('the file', Object.keys(file), TABLE_KEYS)
    const rows = (key: string): [string, JsonValue][] => {
      const table = file[key] ?? {}
      if (typeof table === 'object') return Object.entries(table)
      this.problems.push(`${key} is not a table`)
      return []
    }
    const topics = this.#section(TOPIC, rows('topicConfigTable'), true)
    for (const [name] of rows('topicQueueMappingDetailMap'))
      this.problems.push(`topic ${name}: the file has only a part of this static topic`)
    const consumerGroups = this.#section(GROUP, rows('subscriptionGroupTable'), true)
    for (const [name, bans] of rows('forbiddenTable'))
      if (Object.hasOwn(consumerGroups, name) && isMap(bans))
        consumerGroups[name]!['forbiddenTopics'] = Object.keys(bans).filter(topic => bans[topic])
    const users = this.#users(rows('users'), rows('acls'))
    return {
      origin: 'exportTime' in file ? 'rocketmqSums' : 'rocketmqTables',
      content: {
        topics,
        consumerGroups,
        ...(users.size > 0 && { users: Object.fromEntries(users) })
      }
    }
  }

  #section<C extends Config>(
    kind: Kind<C>,
    rows: readonly [string, JsonValue][],
    isExport: boolean
  ): Record<string, Spec> {
    const specs = new Map<string, Spec>()
    for (const [at, [key, item]] of rows.entries()) {
      const config = kind.codec.read(item, `${kind.noun} ${key || at + 1}`)
      const name = String(config[kind.nameField]) || key
      const subject = `${kind.noun} ${name || `number ${at + 1}`}`
      const named = this.#namedFields(subject, item, kind.codec)
      if (name === '') this.problems.push(`${subject}: ${kind.nameField} is missing`)
      else if (name === '__proto__') this.problems.push(`${subject}: this name is reserved`)
      else if (specs.has(name)) this.problems.push(`${subject} is there twice`)
      const spec = this.#attributes(
        subject,
        kind.table,
        config,
        isExport && named.has('attributes')
      )
      for (const [setting, { source, read }] of Object.entries(kind.table.settings))
        if (named.has(source)) spec[setting] = read(config)
      if (kind.nameField === 'topicName') this.#finishTopic(subject, config as Config, spec)
      specs.set(name, spec)
    }
    return Object.fromEntries(specs)
  }

  #finishTopic(subject: string, config: Config, spec: Spec): void {
    const { perm, topicSysFlag, readQueueNums, writeQueueNums } = config as TopicConfig
    if (perm < 0 || perm > PERM_MAX) this.problems.push(`${subject}: perm needs 0 to ${PERM_MAX}`)
    if (topicSysFlag < 0 || topicSysFlag > SYS_FLAG_MAX)
      this.problems.push(`${subject}: topicSysFlag needs 0 to ${SYS_FLAG_MAX}`)
    // Equal numbers only say how many queues it has, and must not hide those that have messages.
    if ('queues' in spec && readQueueNums >= 0 && readQueueNums <= writeQueueNums)
      delete spec['readQueues']
  }

  /** Converts `name`, `+name` and `-name`. With `isComplete`, the other attributes are removed. */
  #attributes<C extends Config>(
    subject: string,
    { settings }: SettingsTable<C>,
    config: C,
    isComplete: boolean
  ): Spec {
    const known = Object.entries(settings).filter(([, { source }]) => source.includes('.'))
    const signed = [...config.attributes]
    const attributes = new Map(
      signed.filter(([key]) => key[0] !== '-').map(([key, text]) => [key.replace(/^\+/, ''), text])
    )
    const names = signed.map(([key]) => key.replace(/^[+-]/, ''))
    this.#checkKeys(
      `${subject}: attributes`,
      names,
      known.map(([, { source }]) => source)
    )
    const spec: Spec = {}
    for (const [key, { source, read, isName, isSticky }] of known)
      if (attributes.has(source)) spec[key] = read({ ...config, attributes })
      else if (names.includes(source) || (isComplete && isSticky !== true))
        spec[key] = isName === true ? '' : DEFAULT
    return spec
  }

  /** Returns the fields that have a value, in their usual spelling. */
  #namedFields(subject: string, item: JsonValue, codec: Codec<unknown>): Set<string> {
    const fields = Object.keys(codec.parts && 'fields' in codec.parts ? codec.parts.fields : {})
    const written = Object.entries(isMap(item) ? item : {})
      .filter(([key, value]) => value !== null && !DERIVED_FIELD.test(key))
      .map(([key]) => fields.find(each => plain(each) === plain(key)) ?? key)
    this.#checkKeys(subject, written, fields)
    return new Set(written)
  }

  #checkKeys(subject: string, keys: readonly string[], known: readonly string[]): void {
    for (const key of keys.filter(each => !known.includes(each))) {
      const meant = nearestName(key, known)
      const hint = meant ? `Did you mean ${meant}?` : `The keys are ${known.join(', ')}`
      this.problems.push(`${subject}: unknown key ${key}. ${hint}`)
    }
  }

  #users(users: [string, JsonValue][], acls: [string, JsonValue][]): Map<string, Spec> {
    const specs = new Map<string, Spec>()
    for (const [at, item] of users) {
      const { username, password, userType, userStatus } = UserInfo.read(item, `users.${at}`)
      this.#namedFields(`user ${username}`, item, UserInfo)
      specs.set(username, {
        ...(password && { password }),
        ...(userType && { super: userType.toLowerCase() === 'super' }),
        ...(userStatus && { disabled: userStatus.toLowerCase() === 'disable' })
      })
    }
    for (const [at, item] of acls) {
      const { subject = '', policies } = AclInfo.read(item, `acls.${at}`)
      this.#namedFields(`policies of ${subject}`, item, AclInfo)
      const name = subject.replace(/^user:/i, '')
      const all = policies.flatMap(({ policyType: type, entries }) =>
        entries.map(({ resource, ...rule }) => ({ resources: [resource], ...rule, type }))
      )
      specs.set(name, { ...specs.get(name), policies: all })
    }
    return specs
  }
}
