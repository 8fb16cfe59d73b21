// tier: thorough (changes a cluster many times)
/** Export, wipe, apply and export give the same file, whatever the brokers store. */
import fc from 'fast-check'
import t from 'tap'
import { GROUP_TABLE, TOPIC_TABLE } from '../../../src/admin/apply/settings.ts'
import type { NamespaceResource } from '../../../src/admin/apply/state.ts'
import {
  ACTIONS,
  compareText,
  type GroupAttribute,
  GroupRetryPolicy,
  kindConflict,
  QUOTA_KINDS,
  RequestCode,
  TOPIC_TYPES,
  type TopicAttribute
} from '../../../src/protocol/index.ts'
import type { Cluster } from '../../client/cluster.ts'
import { type Operator, twoGroups } from './operator.ts'

const RUNS = Number(process.env['RUNS'] ?? 12)
const SEED = Number(process.env['SEED'] ?? 1)
const WIPE = 'owns: []\ntopics:\nconsumerGroups:\nusers:\nquotas:\ndefaultQuotas:\n'

const oneOf = fc.constantFrom
const between = (min: number, max: number) => fc.integer({ min, max })
const numeral = (min: number, max: number) => between(min, max).map(String)
const truth = oneOf('true', 'false', 'TRUE')
const some = <T>(model: { [K in keyof T]: fc.Arbitrary<T[K]> }) =>
  fc.record(model, { requiredKeys: [], noNullPrototype: true })
/** YAML takes several of these for numbers, booleans or syntax, and objects inherit one. */
const name = oneOf(
  'Orders',
  'a-b',
  '007',
  '1e3',
  'true',
  'no',
  'null',
  'x|y',
  '-',
  'default',
  'constructor'
)
const named = <T>(value: fc.Arbitrary<T>) =>
  fc.uniqueArray(fc.tuple(name, value), { selector: ([key]) => key, minLength: 2, maxLength: 5 })
const namespaces = fc.subarray(['prod', 'test'])

// The types make a new attribute fail the build until it is generated here.
const topicAttributes = some<Record<TopicAttribute, string>>({
  'message.type': oneOf(...TOPIC_TYPES),
  'order.by': oneOf('QUEUE', 'KEY'),
  'order.keyless': oneOf('QUEUE', 'NONE'),
  'cleanup.policy': oneOf('DELETE', 'COMPACTION'),
  'queue.type': oneOf('SimpleCQ', 'BatchCQ'),
  'reserve.time': numeral(-1, 10_000),
  'lite.topic.expiration': numeral(-1, 43_200)
}).filter(attributes => kindConflict({ topicName: 'T', attributes }) === null)

const groupAttributes = some<Record<GroupAttribute, string>>({
  'backlog.protected': truth,
  'backlog.released.topics': oneOf('A', 'B;B@17;A'),
  'priority.factor': numeral(0, 100),
  'key.max.inflight': numeral(1, 32),
  'key.max.rate': numeral(0, 2 ** 31 - 1),
  'key.on.exhausted': oneOf('SKIP', 'HOLD'),
  'lite.bind.topic': name,
  'lite.sub.model': oneOf('Shared', 'Exclusive'),
  'lite.sub.client.quota': numeral(-1, 5_000),
  'lite.sub.client.max.event.cnt': numeral(10, 5_000),
  'lite.sub.reset.offset.exclusive': truth,
  'lite.sub.reset.offset.unsubscribe': truth,
  'lite.sub.wildcard': fc.constant('true')
})

const localSettings = fc.record({
  writeQueueNums: between(0, 5),
  readQueueNums: between(5, 6),
  perm: between(0, 7),
  topicSysFlag: between(0, 3),
  topicFilterType: oneOf('SINGLE_TAG' as const, 'MULTI_TAG' as const)
})

const topic = fc.record({
  hosts: oneOf([0], [1], [0, 1]),
  local: fc.tuple(localSettings, localSettings),
  attributes: topicAttributes,
  order: fc.boolean(),
  staticQueues: oneOf(0, 0, 0, 3),
  namespaces
})

const group = fc.record({
  settings: some({
    consumeEnable: fc.boolean(),
    consumeBroadcastEnable: fc.boolean(),
    consumeFromMinEnable: fc.boolean(),
    consumeMessageOrderly: fc.boolean(),
    notifyConsumerIdsChangedEnable: fc.boolean(),
    retryMaxTimes: between(0, 2 ** 31 - 1),
    retryQueueNums: between(0, 4),
    consumeTimeoutMinute: between(0, 100),
    brokerId: between(0, 3),
    whichBrokerWhenConsumeSlowly: between(0, 3),
    groupSysFlag: between(0, 3),
    groupRetryPolicy: some({
      type: oneOf('CUSTOMIZED' as const, 'EXPONENTIAL' as const),
      customizedRetryPolicy: fc.record({ next: fc.array(between(1, 9_000), { maxLength: 3 }) }),
      exponentialRetryPolicy: fc.record({
        initial: between(1, 9),
        max: between(9, 99),
        multiplier: oneOf(1, 1.5)
      })
    }).map(policy => GroupRetryPolicy.of(policy)),
    subscriptionDataSet: fc.array(
      fc.record({
        topic: name,
        expression: oneOf('*', 'a || b', "x = '#'"),
        expressionType: oneOf('TAG', 'SQL92'),
        version: between(0, 9)
      }),
      { minLength: 1, maxLength: 2 }
    )
  }),
  attributes: groupAttributes,
  mode: fc.option(
    fc.record({ mode: oneOf('PULL' as const, 'POP' as const), popShareQueueNum: between(-1, 2) })
  ),
  isForbidden: fc.boolean(),
  deadLetterHours: oneOf(0, 0, 24),
  namespaces
})

const limits = fc.dictionary(oneOf(...QUOTA_KINDS), oneOf(-1, 1_000, 1_024, 3 * 2 ** 30), {
  noNullPrototype: true
})
const entry = fc.record({
  resource: oneOf('Topic:Orders', 'Topic:a*', 'Group:*', 'Group:007', 'Namespace:prod'),
  actions: fc.subarray(['All', ...ACTIONS], { minLength: 1 }),
  decision: oneOf('Allow', 'Deny'),
  sourceIps: fc.subarray(['10.0.0.0/8', '::1'])
})
const user = fc.record({
  password: oneOf('0123', ' spaced ', 'pä#ss: "x"'),
  isSuper: fc.boolean(),
  userStatus: oneOf('enable', 'disable'),
  policies: fc.subarray(['Custom', 'Default']).chain(types =>
    fc.tuple(
      ...types.map(policyType =>
        fc.record({
          policyType: fc.constant(policyType),
          entries: fc.array(entry, { minLength: 1, maxLength: 3 })
        })
      )
    )
  ),
  limits
})

const content = fc.record({
  topics: named(topic),
  groups: named(group),
  users: named(user),
  limits
})
type Content = typeof content extends fc.Arbitrary<infer T> ? T : never

/** Fills the cluster by single requests, so that the planner has no part in it. */
async function fill(operator: Operator, clusters: readonly Cluster[], all: Content): Promise<void> {
  const { admin } = clusters[0]!
  const addresses = clusters.map(each => each.leader().address)
  const first = addresses[0]!
  const assign = async (option: string, key: string, names: readonly string[], at: string) => {
    const fields = {
      ...((option === 'topic' ? { topic: key } : { consumerGroup: key }) as NamespaceResource),
      namespaces: names.join(',')
    }
    if (names.length > 0) await admin.caller.request(at, RequestCode.SET_NAMESPACES, fields)
  }
  for (const [key, { hosts, local, attributes, order, staticQueues, namespaces }] of all.topics) {
    const brokers = hosts.map(at => 'bc'[at]).join(',')
    if (staticQueues > 0)
      await operator.output(`updateStaticTopic -b ${brokers} -t ${key} -qn ${staticQueues}`)
    else
      for (const at of hosts)
        await admin.topics.change(addresses[at]!, key, { ...local[at], order, attributes })
    await assign('topic', key, namespaces, addresses[hosts[0]!]!)
  }
  const [topic, { hosts }] = all.topics[0]!
  const host = addresses[hosts[0]!]!
  for (const [
    key,
    { settings, attributes, mode, isForbidden, deadLetterHours, namespaces }
  ] of all.groups) {
    await admin.changeGroup('C', key, { ...settings, attributes })
    if (mode !== null)
      await admin.brokers.setRequestMode(host, { topic, consumerGroup: key, ...mode })
    if (isForbidden)
      await admin.caller.request(host, RequestCode.UPDATE_AND_GET_GROUP_FORBIDDEN, {
        group: key,
        topic,
        readable: false
      })
    if (deadLetterHours > 0)
      await admin.topics.change(first, `%DLQ%${key}`, {
        attributes: { 'reserve.time': String(deadLetterHours) }
      })
    await assign('consumerGroup', key, namespaces, first)
  }
  for (const [username, { password, isSuper, userStatus, policies, limits }] of all.users) {
    await admin.auth.createUser(first, {
      username,
      password,
      userStatus,
      userType: isSuper ? 'Super' : 'Normal'
    })
    if (policies.length > 0) await admin.auth.createAcl(first, `User:${username}`, { policies })
    await admin.quotas.set(first, username, limits)
  }
  await admin.quotas.set(first, null, all.limits)
}

/** Returns what the brokers store, as far as the file describes it, without the help of the export. */
function stored(clusters: readonly Cluster[], all: Content): unknown {
  const spelled = (value: unknown): unknown =>
    JSON.parse(
      JSON.stringify(value ?? null, (key, each: unknown) => {
        if (key === 'mapping') return 'static'
        if (key === 'backlog.released.topics')
          return String(each)
            .split(';')
            .filter(topic => !topic.includes('@'))
            .sort(compareText)
        return each === 'TRUE' ? 'true' : each
      })
    )
  return clusters.map(cluster => {
    const { topics, groups, auth } = cluster.leader()
    return [
      all.topics.map(([key]) => spelled(topics.find(key))),
      all.groups.map(([key]) => spelled([groups.find(key), topics.find(`%DLQ%${key}`)])),
      all.users.map(([key]) => auth.user(key))
    ]
  })
}

t.test('export, wipe, apply and export give the same file', { timeout: 600_000 }, async t => {
  const [operator, ...clusters] = await twoGroups(t, { enableMixedMessageType: 'true' })
  const exported = async (): Promise<string> => {
    await operator.output('export -f DIR/all.yml --passwords DIR/secrets')
    return operator.read('all.yml')
  }
  const empty = await exported()
  const wipe = async (all: Content): Promise<void> => {
    const owns = JSON.stringify(['*', ...all.users.map(([key]) => key)])
    await operator.applied(WIPE.replace(/\[.*\]/, owns), '--prune --allowDataLoss')
    t.equal(await exported(), empty, 'the cluster is empty')
  }
  const keys = new Set<string>()
  for (const all of fc.sample(content, { numRuns: RUNS, seed: SEED })) {
    await fill(operator, clusters, all)
    const [file, before] = [await exported(), stored(clusters, all)]
    t.match(await operator.applied(file, '--prune --diff'), /^(Note.*\n)*No changes.\n$/)
    await wipe(all)
    await operator.applied(file)
    t.equal(await exported(), file)
    t.same(stored(clusters, all), before, 'the brokers store what they stored before')
    t.match(await operator.applied(file, '--prune'), /^(Note.*\n)*No changes.\n$/)
    for (const [, key] of file.matchAll(/^ {4,}(\w+):/gm)) keys.add(key!)
    await wipe(all)
    if (!t.passing()) return void t.fail(`with this file:\n${file}`)
  }
  const settings = Object.keys({ ...TOPIC_TABLE.settings, ...GROUP_TABLE.settings })
  const others = [
    'static',
    'brokerGroups',
    'overrides',
    'namespaces',
    'consumeModes',
    'forbiddenTopics',
    'super',
    'disabled',
    'policies'
  ]
  t.same(
    [...settings, ...others, ...QUOTA_KINDS].filter(key => !keys.has(key)),
    [],
    'all keys occurred'
  )
})
