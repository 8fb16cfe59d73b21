// tier: fast
import t from 'tap'
import {
  chooseSacrifices,
  debtHeadroom,
  keptFrom,
  marksOf,
  type TopicBytes
} from '../../../src/store/retention/decision.ts'

const NONE = Number.POSITIVE_INFINITY
const MIB = 1024 * 1024

function topic(name: string, parts: Partial<TopicBytes>): TopicBytes {
  return { topic: name, hasReader: true, expired: 0, idle: 0, departed: 0, owed: 0, ...parts }
}

function chosen(topics: TopicBytes[], neededBytes: number, unusedBytes = 0) {
  return Object.fromEntries(chooseSacrifices(topics, { neededBytes, unusedBytes, logBytes: 1000 }))
}

const MIX = [
  topic('Loud', { idle: 100 }),
  topic('Quiet', { idle: 5, owed: 300 }),
  topic('Unread', { hasReader: false, idle: 200 }),
  topic('SmallUnread', { hasReader: false, idle: 10 }),
  topic('Left', { departed: 300 }),
  topic('SmallLeft', { departed: 10 })
]

t.test('consumed messages yield first, then unread ones, then departed debts', async t => {
  const consumed = { Loud: 'idle', Quiet: 'idle' }
  const idle = { ...consumed, Unread: 'idle', SmallUnread: 'idle' }
  t.strictSame(chosen(MIX, 100), { Loud: 'idle' })
  t.strictSame(chosen(MIX, 105), consumed)
  t.strictSame(chosen(MIX, 106), { ...consumed, Unread: 'idle' })
  t.strictSame(chosen(MIX, 315), idle)
  t.strictSame(chosen(MIX, 316), { ...idle, Left: 'departed' })
  t.strictSame(chosen(MIX, 9999), { ...idle, Left: 'departed', SmallLeft: 'departed' })
})

t.test('similar topics shrink together, and at least half of a class yields', async t => {
  const sized = (...sizes: number[]) => sizes.map((idle, n) => topic(`T${n}`, { idle }))
  t.strictSame(Object.keys(chosen(sized(49, 100, 50), 1)), ['T1', 'T2'])
  t.strictSame(Object.keys(chosen(sized(30, 10, 10, 10, 10, 10), 1)), ['T0', 'T1'])
})

t.test(
  'unused bytes spare a debt, and an unread topic only if they are half of the log',
  async t => {
    t.match(chosen(MIX, 200, 499), { Unread: 'idle' })
    t.notOk('Unread' in chosen(MIX, 200, 500))
    t.notOk('Left' in chosen(MIX, 400, 85))
    t.ok('Left' in chosen(MIX, 400, 84))
  }
)

t.test('the expired messages of an unread topic do not cost it the others', async t => {
  const clicks = topic('Clicks', { hasReader: false, expired: 500, idle: 100 })
  t.strictSame(chosen([clicks, topic('Orders', { idle: 100 })], 50), {})
})

t.test('no sacrifice and no cut passes an owed message', async t => {
  const positions = [0, 10, 20, 30, NONE]
  for (const [unexpired, departed, owed, cut] of positions.flatMap(a =>
    positions.flatMap(b => positions.flatMap(c => positions.map(d => [a, b, c, d] as const)))
  )) {
    const marks = marksOf(10, unexpired, departed, owed)
    const found = [undefined, 'idle', 'departed'].map(part => keptFrom(marks, part as never, cut))
    const expected = [
      Math.min(unexpired, departed, owed),
      Math.min(Math.max(unexpired, cut), departed, owed),
      Math.max(Math.min(unexpired, departed, owed), Math.min(cut, owed))
    ].map(position => Math.max(10, position))
    if (found.join() !== expected.join()) t.strictSame(found, expected)
  }
  t.equal(keptFrom(marksOf(10, NONE, 20, 30), 'departed', NONE), 30)
})

t.test('one backlog gets 8/9 of the capacity, and the next 8/9 of the rest', async t => {
  const rejected = (...owed: number[]) => {
    const topics = owed.map((mib, n) => topic(`T${n}`, { owed: mib * MIB }))
    return [...debtHeadroom(topics, 810 * MIB)].flatMap(([name, left]) => (left > 0 ? [] : name))
  }
  t.strictSame(rejected(719), [])
  t.strictSame(rejected(720, 0), ['T0'])
  t.strictSame(rejected(720, 79), ['T0'])
  t.strictSame(rejected(720, 80), ['T0', 'T1'])
  t.strictSame(rejected(900, 0.5), ['T0'], 'messages in flight are no debt to reject')
})
