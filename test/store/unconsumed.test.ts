// tier: fast
/** Compares the losses of every possible trim of two queues with a count of single messages. */
import t from 'tap'
import { newGroup } from '../../src/broker/metadata/groups/unusedGroups.ts'
import { newTopic } from '../../src/broker/metadata/topics/index.ts'
import { popRetryTopics } from '../../src/protocol/index.ts'
import { oldestByReader, readersDebts } from '../../src/store/retention/debts.ts'
import {
  type CountingHost,
  lossesOfTopic,
  lossesOfTrim
} from '../../src/store/retention/unconsumed.ts'
import { ALL_ACTIVE } from '../../src/store/state/activity.ts'
import { createTables } from '../../src/store/tables/tables.ts'

const MESSAGES = 4
const OFFSETS = [0, 1, 2, 3, 4]

/** Queues whose message n is at position n. Only `T` has groups. */
function hostWith(groups: Record<string, number>): CountingHost {
  const tables = createTables('boot')
  const offsets = Object.entries(groups).map(([group, offset]) => ({
    group,
    topic: 'T',
    queueId: 0,
    offset
  }))
  tables.apply({ type: 'setOffsets', offsets }, 0, 0, 0)
  const queue = { minOffset: 0, maxOffset: MESSAGES, builtOffset: 0 }
  const readable = {
    topics: () => ['T', 'Unread', 'SCHEDULE_TOPIC_XXXX'],
    queueIds: () => [0],
    find: (topic: string) => ({ ...queue, topic, queueId: 0 }),
    minOffset: () => 0,
    maxOffset: () => MESSAGES,
    count: (_topic: string, _queueId: number, from: number, to: number) => Math.max(0, to - from)
  }
  const lookups = {
    offsetAt: async (_queue: unknown, position: number) => position,
    unitOf: async (_queue: unknown, offset: number) => ({ physicalOffset: offset })
  }
  return { tables, readable, lookups, activity: () => ALL_ACTIVE } as unknown as CountingHost
}

/** Resolves to the topic, group and position of each backlog. */
async function backlogsOf(host: CountingHost) {
  const settings = { cleanFileForcibly: null, protectsAllGroups: true }
  const query = { from: 0, before: MESSAGES, byWallClock: false }
  const { all } = await readersDebts(host, settings, query)
  return oldestByReader(all).map(({ topic, group, position }) => [topic, group, position])
}

/** Returns the loss of those messages in [from, to) that a group has not consumed. */
function lost(
  cause: string,
  topic: string,
  groups: Record<string, number>,
  from: number,
  to: number
) {
  const readers = Object.entries(groups).sort((a, b) => a[1] - b[1])
  const unread = OFFSETS.slice(from, to).filter(offset => offset >= (readers[0]?.[1] ?? 0))
  const behind = readers.filter(([, offset]) => offset < to).map(([group]) => group)
  return unread.length === 0 ? [] : [{ cause, topic, groups: behind, messages: unread.length }]
}

for (const groups of [
  { a: 3, b: 1 },
  { a: 4, b: 4 }
])
  t.test(`losses are the unconsumed messages, at offsets ${Object.values(groups)}`, async t => {
    const host = hostWith(groups)
    const found = []
    const expected = []
    for (const to of OFFSETS)
      for (const early of OFFSETS.slice(0, to + 1))
        for (const from of OFFSETS.slice(0, early + 1)) {
          found.push(await lossesOfTrim(host, { from, early, to }))
          expected.push([
            ...lost('early', 'T', {}, early, to),
            ...lost('expired', 'T', groups, from, early),
            ...lost('disk', 'T', groups, early, to),
            ...lost('early', 'Unread', {}, early, to),
            ...lost('noGroup', 'Unread', {}, from, early),
            ...lost('disk', 'Unread', {}, early, to)
          ])
        }
    t.strictSame(found, expected)
    t.strictSame(lossesOfTopic(host, 'T'), lost('command', 'T', groups, 0, MESSAGES))
    const behind = [
      ['T', 'b', 1],
      ['T', 'a', 3]
    ]
    t.strictSame(await backlogsOf(host), groups.b < MESSAGES ? behind : [])
  })

t.test('a POP retry topic belongs to its group before that has read it', async t => {
  const host = hostWith({ a: MESSAGES })
  const names = popRetryTopics('T', 'a')
  for (const topicName of names)
    host.tables.apply({ type: 'putTopic', topic: newTopic(topicName, 1) }, 0, 0, 0)
  Object.assign(host.readable, { topics: () => names })
  t.strictSame(
    await backlogsOf(host),
    names.map(name => [name, 'a', 0])
  )
})

t.test('of the groups that are bound to a topic, only wildcard ones await all of it', async t => {
  const host = hostWith({})
  const bound = { 'lite.bind.topic': 'Unread' }
  for (const [name, attributes] of [
    ['selective', bound],
    ['wildcard', { ...bound, 'lite.sub.wildcard': 'true' }]
  ] as const)
    host.tables.apply({ type: 'putGroup', group: { ...newGroup(name), attributes } }, 0, 0, 0)
  t.strictSame(await backlogsOf(host), [['Unread', 'wildcard', 0]])
})
