// tier: default
import t from 'tap'
import { parseAmqpSettings } from '../../src/amqp/index.ts'
import { groupOf } from '../../src/amqp/message.ts'
import type { ReceivedMessage } from '../../src/client/index.ts'
import { LEADER_WITHIN_MS, tagSubscription } from '../../src/client/parts.ts'
import {
  type Added,
  type Consumer,
  type Engine,
  Feed,
  type FeedOptions,
  GroupOrigin,
  type Item,
  type Origin,
  type OriginPart,
  SharedBytes,
  Tail,
  Tails
} from '../../src/gateway/index.ts'
import { FeedMemory } from '../../src/gateway/memory/feedMemory.ts'
import { MemoryShare, pause, silentLogger } from '../../src/platform/index.ts'
import { platform } from '../broker/helpers.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

const body = Buffer.alloc(0)
const memoryOf = (mib = 1_024): SharedBytes => new SharedBytes(new MemoryShare(mib * 2 ** 20))

t.test('a consumer that leaves does not make the others rescan all messages', async t => {
  const waiting = Array.from({ length: 10 }, (_, commitLogOffset) => ({
    properties: new Map(),
    reconsumeTimes: 0,
    body,
    keys: [],
    storeSizeBytes: 1,
    storeTimestamp: 0,
    commitLogOffset
  }))
  const reads = [waiting as unknown as ReceivedMessage[], null]
  const part: OriginPart = { read: async () => reads.shift() ?? null }
  const origin = { ends: true, open: async (add: (part: OriginPart) => void) => add(part) }
  const { clock } = platform
  const options = {
    clock,
    logger: silentLogger,
    skipsUnmatched: false,
    deliveriesMax: 16,
    deliveries: memoryOf()
  }
  const feed = new Feed(origin as unknown as Origin, options)
  let checks = 0
  const consumer = (): Consumer => ({
    isReady: true,
    selector: 'no',
    seen: 0,
    matches: () => {
      checks += 1
      return false
    },
    take: () => {},
    idle: () => {}
  })
  const [stays, leaves] = [consumer(), consumer()]
  feed.join(stays)
  feed.join(leaves)
  await feed.drain(stays)
  t.equal(checks, 20)
  feed.leave(leaves)
  feed.offer()
  t.equal(checks, 20)
})

/** A feed of `count` messages, the first two in one group, and a consumer of those it `selects`. */
async function fed(count: number, more: Partial<FeedOptions>, selects = (_: number) => true) {
  let next = 0
  const message = () => ({
    properties: new Map(next < 2 ? [['__SHARDINGKEY', 'g']] : []),
    ...{
      reconsumeTimes: 0,
      body,
      keys: [],
      storeSizeBytes: 1,
      storeTimestamp: 0,
      commitLogOffset: next++
    }
  })
  const read = async () =>
    next === count ? null : Array.from({ length: Math.min(32, count - next) }, message)
  const dead: number[] = []
  const origin = {
    open: async (add: (part: unknown) => void) => add({ read }),
    dead: ({ position }: Item) => dead.push(position)
  }
  const clock = new FakeClock()
  const options = {
    clock,
    logger: silentLogger,
    skipsUnmatched: false,
    deliveriesMax: 16,
    deliveries: memoryOf()
  }
  const feed = new Feed(origin as unknown as Origin, { ...options, groupOf, ...more })
  const taken: Item[] = []
  feed.join({
    ...{ isReady: true, selector: 'some', seen: 0, idle: () => {} },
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
  feed.requeue([bad], true)
  t.strictSame(taken.splice(0), [bad], 'the second try comes at once')
  feed.requeue([bad], true)
  feed.requeue([sameGroup, other], false)
  t.strictSame(taken.splice(0), [other])
  clock.advance(1_000)
  t.strictSame(taken.splice(0), [bad, sameGroup])
  let seconds = 1
  for (feed.requeue([bad], true); dead.length === 0 && seconds < 1_000; seconds++) {
    clock.advance(1_000)
    feed.requeue(taken.splice(0), true)
  }
  t.strictSame([dead, bad.failures, seconds], [[0], 16, 540])
})

t.test(
  'only the message that a lost consumer was processing fails, not its prefetched ones',
  async t => {
    const { feed, taken, dead } = await fed(3, {})
    for (let i = 0; i < 16; i++) {
      const items = taken.splice(0)
      feed.interrupted(items, items[0])
    }
    t.strictSame([dead, taken.map(({ failures }) => failures)], [[0], [1, 1]])
  }
)

t.test(
  'a selector keeps scanning while the gateway has memory, and reports when it runs out',
  async t => {
    const isLast = (position: number): boolean => position === 30_000
    t.equal((await fed(30_001, { deliveries: memoryOf(128) }, isLast)).taken.length, 1)
    const output: string[] = []
    const logger = { ...silentLogger, warn: (line: string) => void output.push(line) }
    t.equal((await fed(30_001, { deliveries: memoryOf(32), logger }, isLast)).taken.length, 0)
    t.match(output, [/^LMQ6101: A selector is stalled/])
  }
)

const turn = (): Promise<void> => new Promise(resolve => setImmediate(resolve))
const never = (): Promise<never> => new Promise(() => {})

async function pass(clock: FakeClock, ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 50) {
    await turn()
    clock.advance(50)
  }
  await turn()
}

/** A feed of several broker groups, and a client that takes one message at a time. */
async function shared(brokerNames: string[]) {
  const clock = new FakeClock()
  const popped: string[] = []
  const pop = async (_: string, { brokerName }: { brokerName: string }) => {
    if (brokerName === 'silent') await never()
    if (brokerName === 'empty') return []
    const handle = `0 1 1 0 0 b 0 ${popped.push(brokerName)}`
    return [
      { handle, queue: { brokerName }, properties: new Map(), body, keys: [], storeSizeBytes: 1 }
    ]
  }
  const pops = {
    clock,
    leases: { hold: () => ({}), end() {} },
    addHolder() {},
    pop,
    notified: never,
    ordersByKey: async () => false
  }
  const follow = (_: string, found: (added: Added) => Promise<void>) => ({
    opened: found({ queues: [], brokerNames, sinceMs: null })
  })
  const engine = { pops, routes: { follow } } as unknown as Engine
  const origin = new GroupOrigin(engine, { group: 'G', user: '', topic: 'T', subscribed: null })
  const options = {
    clock,
    logger: silentLogger,
    skipsUnmatched: true,
    deliveriesMax: 16,
    deliveries: memoryOf()
  }
  const client = {
    ...{ isReady: true, selector: '', seen: 0, matches: () => true },
    take: () => {
      client.isReady = false
    }
  }
  const feed = new Feed(origin, { ...options, consumerCapacity: () => Number(client.isReady) })
  feed.join(client)
  await turn()
  const acknowledge = (): Promise<void> => {
    client.isReady = true
    feed.offer()
    return turn()
  }
  return { clock, popped, acknowledge }
}

t.test("broker groups fill a client's capacity round robin, and pop no more than that", async t => {
  const { clock, popped, acknowledge } = await shared(['empty', 'a', 'b', 'c'])
  t.strictSame(popped, ['a'], 'a group that waits for messages keeps no room')
  await pass(clock, 1_000)
  t.strictSame(popped, ['a'])
  for (let i = 0; i < 4; i++) await acknowledge()
  t.strictSame(popped, ['a', 'b', 'c', 'a', 'b'])
})

t.test('an unresponsive broker group does not withhold capacity from the others', async t => {
  const { clock, popped } = await shared(['silent', 'a'])
  await pass(clock, 1_000)
  t.strictSame(popped, ['a'])
})

t.test('a drain takes neither a slow nor a failed read for the end of the queue', async t => {
  const clock = new FakeClock()
  // The tail waits at offset 1, and reads before it fail slowly.
  const tails = new Tails({} as Engine['backend'])
  const queue = { topic: 'T', brokerName: 'b', queueId: 0 }
  const reader = { queue, subscription: tagSubscription('T', '*', 0), tag: '', offset: 0 }
  const { readNew, readOld } = Tail.prototype
  t.teardown(() => void Object.assign(Tail.prototype, { readNew, readOld }))
  Object.assign(Tail.prototype, {
    readNew: never,
    readOld: () => pause(clock, 300).then(() => null)
  })
  void tails.read({ ...reader, offset: 1 })
  const drained = async (offset: number, ms: number): Promise<boolean> => {
    const origin: Origin = {
      reread: async () => null,
      open: async add => add({ read: ({ waits }) => tails.read({ ...reader, offset }, waits) })
    }
    const options = {
      clock,
      logger: silentLogger,
      skipsUnmatched: true,
      deliveriesMax: 16,
      deliveries: memoryOf()
    }
    const feed = new Feed(origin, options)
    const client = { isReady: true, selector: '', seen: 0, matches: () => true, take() {} }
    feed.join(client)
    let isIdle = false
    void feed.drain(client).then(() => {
      isIdle = true
    })
    await pass(clock, ms)
    feed.close()
    return isIdle
  }
  t.ok(await drained(1, 200), 'a reader at the end')
  t.notOk(await drained(0, LEADER_WITHIN_MS - 1_000))
  t.ok(await drained(0, LEADER_WITHIN_MS + 1_000), 'it gives up after the time for a new leader')
})

t.test(
  'an evicted body is read again, and an unreadable broker group holds up no other',
  async t => {
    const clock = new FakeClock()
    const messages = ['down', 'up', 'gone'].map((brokerName, commitLogOffset) => ({
      ...{ queue: { brokerName }, properties: new Map(), body: Buffer.alloc(2 ** 20, brokerName) },
      ...{
        reconsumeTimes: 0,
        keys: [],
        storeSizeBytes: 2 ** 20,
        storeTimestamp: 0,
        commitLogOffset,
        bodyCrc: 1
      }
    })) as unknown as ReceivedMessage[]
    const reads = [messages]
    const events: string[] = []
    let isDown = true
    const origin: Origin = {
      open: async add => add({ read: async () => reads.shift() ?? null }),
      released: ({ position }) => void events.push(`released ${position}`),
      async reread({ commitLogOffset: at }) {
        if (at === 0 && isDown) throw new Error('no leader')
        return at === 2 ? null : messages[at]!
      }
    }
    const deliveries = memoryOf(1)
    const feed = new Feed(origin, {
      clock,
      logger: silentLogger,
      skipsUnmatched: false,
      deliveriesMax: 16,
      deliveries
    })
    const take = (item: Item): void => {
      events.push(item.message.body.toString('latin1', 0, 4))
      feed.accepted(item)
    }
    const client = { isReady: false, selector: '', seen: 0, matches: () => true, take }
    feed.join(client)
    await turn()
    t.equal(deliveries.share.usedBytes, 3 * 2_048)
    client.isReady = true
    void feed.drain(client).then(() => events.push('drained'))
    await pass(clock, 500)
    isDown = false
    await pass(clock, 500)
    t.strictSame(
      [events, deliveries.share.usedBytes],
      [['upup', 'released 2', 'down', 'drained'], 0]
    )
  }
)

t.test('feeds that read at the same time ask for no more messages than fit', async t => {
  const clock = new FakeClock()
  const counts: number[] = []
  const pop = (_member: object, _target: object, count: number) => {
    counts.push(count)
    return never()
  }
  const follow = (_: string, found: (added: Added) => Promise<void>) => ({
    opened: found({ queues: [], brokerNames: ['b'], sinceMs: null })
  })
  const pops = { clock, pop, ordersByKey: async () => false }
  const engine = { pops, routes: { follow } } as unknown as Engine
  const deliveries = memoryOf(1)
  const options = {
    clock,
    logger: silentLogger,
    skipsUnmatched: true,
    deliveriesMax: 16,
    deliveries
  }
  for (let i = 0; i < 40; i++) {
    const origin = new GroupOrigin(engine, { group: 'G', user: '', topic: 'T', subscribed: null })
    new Feed(origin, options).join({
      isReady: true,
      selector: '',
      seen: 0,
      matches: () => true,
      take() {}
    })
  }
  await turn()
  t.strictSame([counts.length, counts[0], counts.at(-1)], [40, 32, 1])
  t.ok(deliveries.share.available >= 0)
})

t.test('many small properties or keys count with their decoded size', async t => {
  const names = Array.from({ length: 4_000 }, (_, n) => String(n))
  for (const fields of [
    { properties: new Map(names.entries()), keys: [] },
    { properties: new Map(), keys: names }
  ]) {
    const shared = memoryOf()
    const memory = new FeedMemory(shared)
    const item = { message: { ...fields, body, storeSizeBytes: 32_000 } } as unknown as Item
    memory.add(item)
    t.ok(shared.share.usedBytes > 10 * 32_000)
    memory.remove(item)
    t.equal(shared.share.usedBytes, 0)
  }
})
