import t from 'tap'
import { parseAmqpSettings } from '../../src/amqp/index.ts'
import { groupOf } from '../../src/amqp/message.ts'
import type { ReceivedMessage } from '../../src/client/index.ts'
import {
  type Consumer,
  Feed,
  type FeedOptions,
  type Item,
  type Origin,
  type OriginPart
} from '../../src/gateway/index.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { platform } from '../broker/helpers.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

t.test('a consumer that leaves does not make the others look at all messages again', async t => {
  const waiting = Array.from({ length: 10 }, (_, commitLogOffset) => ({
    properties: new Map(),
    reconsumeTimes: 0,
    storeSizeBytes: 1,
    storeTimestamp: 0,
    commitLogOffset
  }))
  const reads = [waiting as unknown as ReceivedMessage[], null]
  const part: OriginPart = { read: async () => reads.shift() ?? null }
  const origin = { ends: true, open: async (add: (part: OriginPart) => void) => add(part) }
  const { clock } = platform
  const options = { clock, logger: silentLogger, skipsUnwanted: false, deliveriesMax: 16 }
  const feed = new Feed(origin as unknown as Origin, options)
  let looks = 0
  const consumer = (): Consumer => ({
    wants: true,
    selector: 'no',
    seen: 0,
    matches: () => {
      looks += 1
      return false
    },
    take: () => {},
    idle: () => {}
  })
  const [stays, leaves] = [consumer(), consumer()]
  feed.join(stays)
  feed.join(leaves)
  await feed.drain(stays)
  t.equal(looks, 20)
  feed.leave(leaves)
  feed.offer()
  t.equal(looks, 20)
})

/** A feed of `count` messages, the first two in one group, and a consumer of those it `selects`. */
async function fed(count: number, more: Partial<FeedOptions>, selects = (_: number) => true) {
  let next = 0
  const message = () => ({
    properties: new Map(next < 2 ? [['__SHARDINGKEY', 'g']] : []),
    ...{ reconsumeTimes: 0, storeSizeBytes: 1, storeTimestamp: 0, commitLogOffset: next++ }
  })
  const read = async () =>
    next === count ? null : Array.from({ length: Math.min(32, count - next) }, message)
  const dead: number[] = []
  const origin = {
    open: async (add: (part: unknown) => void) => add({ read }),
    dead: ({ position }: Item) => dead.push(position)
  }
  const clock = new FakeClock()
  const options = { clock, logger: silentLogger, skipsUnwanted: false, deliveriesMax: 16 }
  const feed = new Feed(origin as unknown as Origin, { ...options, groupOf, ...more })
  const taken: Item[] = []
  feed.join({
    ...{ wants: true, selector: 'some', seen: 0, idle: () => {} },
    matches: ({ commitLogOffset }) => selects(commitLogOffset),
    take: item => taken.push(item)
  })
  await new Promise(resolve => setImmediate(resolve))
  return { feed, clock, taken, dead }
}

t.test('the tries of a message that fails span minutes, and only its group waits', async t => {
  const { settings } = parseAmqpSettings('redeliveryPausesMs.com.acme = 5, 10')
  t.strictSame([...settings.pausesMsByTopic], [['com%2Eacme', [5, 10]]])
  t.throws(() => parseAmqpSettings('redeliveryPausesMs.orders=soon'), /redeliveryPausesMs.orders/)
  const { feed, clock, taken, dead } = await fed(3, { pausesMs: settings.redeliveryPausesMs })
  const [bad, sameGroup, other] = taken.splice(0) as [Item, Item, Item]
  feed.returned([bad], true)
  t.strictSame(taken.splice(0), [bad], 'the second try comes at once')
  feed.returned([bad], true)
  feed.returned([sameGroup, other], false)
  t.strictSame(taken.splice(0), [other])
  clock.advance(1_000)
  t.strictSame(taken.splice(0), [bad, sameGroup])
  let seconds = 1
  for (feed.returned([bad], true); dead.length === 0 && seconds < 1_000; seconds++) {
    clock.advance(1_000)
    feed.returned(taken.splice(0), true)
  }
  t.strictSame([dead, bad.failures, seconds], [[0], 16, 540])
})

t.test('of what a lost consumer had fetched, only the message in its hands fails', async t => {
  const { feed, taken, dead } = await fed(3, {})
  for (let i = 0; i < 16; i++) {
    const items = taken.splice(0)
    feed.interrupted(items, items[0])
  }
  t.strictSame([dead, taken.map(({ failures }) => failures)], [[0], [1, 1]])
})

t.test(
  'a selector searches on while the gateway has memory, and says when it has none',
  async t => {
    const isLast = (position: number): boolean => position === 30_000
    t.equal((await fed(30_001, { maySearch: () => true }, isLast)).taken.length, 1)
    const said: string[] = []
    const logger = { ...silentLogger, warn: (line: string) => void said.push(line) }
    t.equal((await fed(30_001, { maySearch: () => false, logger }, isLast)).taken.length, 0)
    t.match(said, [/^A selector finds nothing/])
  }
)
