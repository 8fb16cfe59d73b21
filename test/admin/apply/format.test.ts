// tier: fast
import { readFileSync } from 'node:fs'
import t from 'tap'
import { parseClusterFile } from '../../../src/admin/apply/parseFile.ts'
import type { ClusterFileError } from '../../../src/admin/apply/problems.ts'
import { GROUP_TABLE, type SettingsTable, TOPIC_TABLE } from '../../../src/admin/apply/settings.ts'
import {
  compareText,
  GROUP_ATTRIBUTES,
  SubscriptionGroupConfig,
  TOPIC_ATTRIBUTES,
  TopicConfig
} from '../../../src/protocol/index.ts'

const problemsOf = (text: string): Promise<readonly string[]> =>
  parseClusterFile(text).then(
    () => [],
    (error: ClusterFileError) => error.problems
  )

t.test('the format has a key for each field and attribute that brokers store', async t => {
  const sourcesOf = <C>({ settings }: SettingsTable<C>): Set<string> =>
    new Set(Object.values(settings).map(({ source }) => source))
  const fieldsOf = (config: object): string[] =>
    Object.keys(config).filter(name => !/^(attributes|topicName|groupName)$/.test(name))
  const group = SubscriptionGroupConfig.of({ subscriptionDataSet: [] })
  t.same(
    [...sourcesOf(TOPIC_TABLE)].sort(compareText),
    [...fieldsOf(TopicConfig.of()), ...TOPIC_ATTRIBUTES].sort(compareText)
  )
  t.same(
    [...sourcesOf(GROUP_TABLE)].sort(compareText),
    [...fieldsOf(group), ...GROUP_ATTRIBUTES].sort(compareText)
  )
})

t.test('the example of the guide is valid', async t => {
  const [, example] = /```yaml\n(.*?)```/s.exec(
    readFileSync('docs/operating/cluster-file.md', 'utf8')
  )!
  t.match(await parseClusterFile(example!), { topics: { Orders: { queues: 16, type: 'FIFO' } } })
})

t.test('all mistakes of a file are reported with their lines', async t => {
  const text = `topics:
  Orders:
    queue: 4
    retentionHours: 3d
    type: fifo
  bad name: {}
consumerGroups:
  g: { retries: -1, paused: yes }
users:
  shop:
    password: 123456
    policies:
      - resources: [Orders]
        action: [Pub]
quotas:
  shop: { storedBytes: much }
`
  const problems = (await problemsOf(text)).join('\n')
  for (const expected of [
    'line 3: topics.Orders.queue: unknown key. Did you mean queues?',
    'line 4: topics.Orders.retentionHours: needs a',
    'line 5: topics.Orders.type: needs one of NORMAL, FIFO',
    'line 6: topics.bad name: a topic name has',
    'line 8: consumerGroups.g.retries: needs 0 or more',
    'line 8: consumerGroups.g.paused: needs true or false',
    'line 11: users.shop.password: needs a text (put it in quotes)',
    'line 13: users.shop.policies.0.resources.0: write one resource',
    'line 14: users.shop.policies.0.action: unknown key. Did you mean actions?',
    'line 16: quotas.shop.storedBytes: storedBytes needs a size'
  ])
    t.match(problems, expected)
  t.notMatch(problems, '123456', 'no password is shown')
})

t.test('a file that would be misread is rejected with its cause', async t => {
  const cases: [string, RegExp][] = [
    ['', /has none of topics/],
    ['{}', /has none of topics/],
    ['{"name": "x"}', /name: unknown key/],
    ['owns: [*]\ntopics:\n', /in quotes/],
    ['topics:\n  %DLQ%g: {}\n', /in quotes/],
    ['just text', /the file: needs a map/],
    ['topics:\n  A: {}\n  A: {}\n', /line 3: A is there twice/],
    ['topics:\n  - name: A\n', /line 1: topics: needs a map by name/],
    ['topics:\n  A: {}\n---\ntopics:\n  B: {}\n', /several documents/],
    ['topics:\n\tA: {}\n', /Tabs/],
    ['topics:\n  A:\n    queues：4\n    type: FIFO\n', /line 3: replace the full-width/],
    ['topics:\n  A:\n    queues:4\n', /line 2: topics.A: needs a map/],
    ['topics:\n  A\u200B: {}\n', /A<U\+200B>/],
    ['t\0o\0p\0', /UTF-16/],
    ['owns: [shop-*]\ntopics:\n  Orders:\n', /line 3: topics.Orders: the name is outside of owns/],
    [
      '[{"topicName":"A","writeQueueNum":4}]',
      /unknown key writeQueueNum. Did you mean writeQueueNums/
    ],
    ['[{"topicName":"A","attributes":{"+reserve.tim":"1"}}]', /Did you mean reserve.time/],
    ['[{"perm":6}]', /topicName is missing/],
    ['[{"topicName":"A"', /./],
    ['{"topicConfigTable":{},"topics":{}}', /unknown key topics/]
  ]
  for (const [text, expected] of cases) t.match((await problemsOf(text)).join('\n'), expected, text)
})

t.test('names stay text, and anchors and line ends of any system work', async t => {
  const text = 'topics:\n  007: &usual { queues: 2 }\n  1e3: { <<: *usual, type: FIFO }\n  true:\n'
  const topics = { '007': { queues: 2 }, '1e3': { queues: 2, type: 'FIFO' }, true: null }
  for (const end of ['\n', '\r\n', '\r', '  \n'])
    t.same((await parseClusterFile(text.replaceAll('\n', end))).topics, topics)
})

t.test("RocketMQ's lists name only the fields that they have", async t => {
  const list =
    '[{"topicName":"A","perm":"4","attributes":{"message.type":"FIFO","-reserve.time":""}}]'
  t.same((await parseClusterFile(list)).topics, {
    A: {
      type: 'FIFO',
      retentionHours: 'default',
      readable: true,
      writable: false,
      inheritable: false
    }
  })
})
