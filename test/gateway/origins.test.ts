// tier: thorough (takes seconds)
import t from 'tap'
import { type ClientInstance, readReceived, tagSubscription } from '../../src/client/parts.ts'
import {
  type Added,
  type Engine,
  GatewayPops,
  GroupOrigin,
  type Origin,
  type OriginPart,
  ReadingOrigin,
  Routes,
  Tail,
  Tails
} from '../../src/gateway/index.ts'
import { CLOCK_SLACK_MS } from '../../src/gateway/tail.ts'
import { RequestCode } from '../../src/protocol/index.ts'
import { platform } from '../broker/helpers.ts'
import { backendOf, producerOf, startCluster, until } from '../client/cluster.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

const REQUEST = { isSearching: false }

function engineOf(backend: ClientInstance) {
  return {
    backend,
    routes: new Routes(backend),
    pops: new GatewayPops(backend),
    tails: new Tails(backend)
  }
}

t.test('subscriptions get no old messages from a broker group that is added later', async t => {
  const a = await startCluster(t, 1, { brokerName: 'a' })
  // It is not seen yet, like a group that starts later than the others.
  const b = await startCluster(t, 1, { brokerName: 'b' })
  await Promise.all([a.settled(), b.settled()])
  await Promise.all([a.topic('News', 1), b.topic('News', 1)])
  const queue = { topic: 'News', brokerName: 'b', queueId: 0 }
  const old = await producerOf(t, b)
  await old.send({ topic: 'News', body: 'old' }, { queue })

  // Its clock is a minute ahead.
  const engine = engineOf(backendOf(t, a))
  const { clock } = platform
  const oldMs = clock.wallMs()
  await until(() => clock.wallMs() > oldMs + 1)
  // It may deliver what was sent shortly before.
  const sinceMs = oldMs + 1 + CLOCK_SLACK_MS
  const group = (name: string, subscribed: number | 'now'): Origin =>
    new GroupOrigin(engine, { group: name, user: '', topic: 'News', subscribed })
  const origins: Origin[] = [
    new ReadingOrigin(engine, tagSubscription('News', '*', 0)),
    group('JMS-new', 'now'),
    group('JMS-durable', sinceMs)
  ]
  const parts: OriginPart[][] = origins.map(() => [])
  await Promise.all(origins.map((origin, i) => origin.open(part => parts[i]!.push(part))))
  // A durable subscription whose consumers were offline when the group was added.
  const later = group('JMS-away', sinceMs)
  b.leader().config.update([['namesrvAddr', a.nameServer]])
  await until(() => parts.every(({ length }) => length === 2))
  const producer = await producerOf(t, a)
  await producer.send({ topic: 'News', body: 'new' }, { queue })
  origins.push(later)
  parts.push([])
  await later.open(part => parts.at(-1)!.push(part))
  for (const [i, [, part]] of parts.entries()) {
    const messages = (await part!.read(REQUEST)) ?? []
    t.strictSame(
      messages.map(({ body }) => String(body)),
      ['new']
    )
    for (const message of messages)
      origins[i]!.accepted?.({
        message,
        priority: 0,
        group: null,
        storedMs: 0,
        position: 0,
        failures: 0,
        stamp: 0
      })
  }
  for (const origin of origins) origin.close?.()
  await engine.pops.settled()
})

t.test('a broker group that is added while a subscription starts is read', async t => {
  const a = await startCluster(t, 1, { brokerName: 'a' })
  const b = await startCluster(t, 1, { brokerName: 'b' })
  await Promise.all([a.settled(), b.settled()])
  await Promise.all([a.topic('News', 1), b.topic('News', 1)])
  const backend = backendOf(t, a)
  const { caller, routes } = backend
  const call = caller.call.bind(caller)
  const hasBoth = (): boolean => routes.known('News')?.brokers.length === 2
  caller.call = async (address, code, ...rest) => {
    if (code === RequestCode.GET_MAX_OFFSET && !hasBoth()) {
      b.leader().config.update([['namesrvAddr', a.nameServer]])
      await until(() => {
        routes.refreshSoon('News')
        return hasBoth()
      })
    }
    return call(address, code, ...rest)
  }
  const origin = new ReadingOrigin(engineOf(backend), tagSubscription('News', '*', 0))
  const parts: OriginPart[] = []
  await origin.open(part => parts.push(part))
  await until(() => parts.length === 2)
  origin.close()
  t.equal(parts.length, 2)
})

t.test('temporary queues wait with one pull, and miss nothing', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  await cluster.topic('Replies', 1)
  const backend = backendOf(t, cluster)
  await backend.routes.refresh('Replies')
  let waiting = 0
  const { caller } = backend
  const call = caller.call.bind(caller)
  caller.call = async (address, code, ...rest) => {
    const isPull = code === RequestCode.PULL_MESSAGE
    if (isPull) waiting += 1
    try {
      return await call(address, code, ...rest)
    } finally {
      if (isPull) waiting -= 1
    }
  }
  const queue = {
    topic: 'Replies',
    brokerName: cluster.leader().config.values.brokerName,
    queueId: 0
  }
  const tails = new Tails(backend)
  const producer = await producerOf(t, cluster)
  const send = (i: number, body: string): Promise<unknown> =>
    producer.send({ topic: 'Replies', tag: `t${i}`, body }, { queue })
  const got: string[][] = []
  const readers = Array.from({ length: 100 }, (_, i) => {
    got.push([])
    return { queue, offset: 0, tag: `t${i}`, subscription: tagSubscription('Replies', `t${i}`, 0) }
  })
  const read = async (i: number): Promise<void> => {
    for (const { body } of await tails.read(readers[i]!)) got[i]!.push(String(body))
  }
  const first = readers.map((_, i) => read(i))
  await until(() => waiting > 0)
  t.equal(waiting, 1)
  await send(7, 'a')
  await first[7]
  // No consumer reads these when they arrive.
  for (const body of ['b', 'c']) await send(7, body)
  await send(8, 'd')
  await first[8]
  while (got[7]!.length < 3) await read(7)
  t.strictSame([got[7], got[8], got[9]], [['a', 'b', 'c'], ['d'], []])
  for (const reader of readers) tails.leave(reader)
  await Promise.all(first)
})

t.test('a reader from another branch goes back, also beside others and in an outage', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  await cluster.topic('News', 1)
  const { brokerName } = cluster.leader().config.values
  const queue = { topic: 'News', brokerName, queueId: 0 }
  await (await producerOf(t, cluster)).send({ topic: 'News', body: 'missed' }, { queue })
  const tails = new Tails(backendOf(t, cluster))
  const waiting = { queue, offset: 1, tag: '', subscription: tagSubscription('News', '*', 0) }
  const returning = { ...waiting, offset: 50_000_000 }
  const { readOld } = Tail.prototype
  let failures = 2
  t.capture(
    Tail.prototype,
    'readOld',
    async function (this: typeof Tail.prototype, ...read: [number]) {
      return failures-- > 0 ? null : await readOld.apply(this, read)
    }
  )
  void tails.read(waiting)
  void tails.read(returning)
  await until(() => returning.offset === 0)
  t.equal(String((await tails.read(returning))[0]?.body), 'missed')
  tails.leave(waiting)
})

t.test('readers of single old messages share their pulls', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  await cluster.topic('Fleet', 1)
  const { brokerName } = cluster.leader().config.values
  const queue = { topic: 'Fleet', brokerName, queueId: 0 }
  const producer = await producerOf(t, cluster)
  const offsets = Array.from({ length: 50 }, (_, offset) => offset)
  for (const n of offsets) await producer.send({ topic: 'Fleet', body: String(n) }, { queue })
  const backend = backendOf(t, cluster)
  const { caller } = backend
  const call = caller.call.bind(caller)
  let pulls = 0
  caller.call = (address, code, ...rest) => {
    if (code === RequestCode.PULL_MESSAGE) pulls += 1
    return call(address, code, ...rest)
  }
  const tail = new Tail(backend, queue, offsets.length, readReceived)
  const expected = [...offsets, ...offsets].reverse()
  const found = await Promise.all(expected.map(offset => tail.messageAt(offset)))
  t.strictSame(
    found.map(message => Number(message?.body)),
    expected
  )
  t.equal(pulls, 1)
})

t.test('a reader of an old message does not wait for all scattered ones before it', async t => {
  const tail = new Tail(
    {} as ClientInstance,
    { topic: 'T', brokerName: 'b', queueId: 0 },
    1e6,
    readReceived
  )
  const pulls: (() => void)[] = []
  tail.readOld = queueOffset =>
    new Promise(resolve => pulls.push(() => resolve({ messages: [{ queueOffset }] } as never)))
  const got: number[] = []
  const fetch = async (offset: number) => got.push((await tail.messageAt(offset))!.queueOffset)
  const turn = () => new Promise(resolve => setImmediate(resolve))
  for (let n = 0; n < 100; n++) void fetch(n * 1_000)
  await turn()
  t.equal(pulls.length, 8)
  void fetch(500_000)
  for (const response of pulls) {
    response()
    await turn()
  }
  t.equal(got.length, 101)
  t.ok(got.indexOf(500_000) < 10)
})

t.test('a subscription fails if no name server reports whether its topic exists', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  await cluster.topic('News', 1)
  const backend = backendOf(t, cluster)
  const restore = t.capture(backend.routes, 'refresh', () => Promise.reject(new Error('down')))
  const origin = new ReadingOrigin(engineOf(backend), tagSubscription('News', '*', 0))
  const parts: OriginPart[] = []
  await t.rejects(
    origin.open(part => parts.push(part)),
    { message: 'down' }
  )
  restore.restore()
  // A reader that stays gets the queues later.
  await until(() => parts.length === 1)
  origin.close()
})

t.test('a reader that fails at a new topic is called again', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const routes = new Routes(backendOf(t, cluster))
  const calls: unknown[] = []
  const followed = routes.follow('Later', async ({ queues, sinceMs }) => {
    if (calls.push([queues.length, sinceMs === null]) === 1) throw new Error('no leader')
  })
  await followed.opened
  t.equal(followed.exists, false)
  await cluster.topic('Later', 2)
  await until(() => followed.exists)
  await followed.ready()
  followed.close()
  t.strictSame(calls, [
    [2, false],
    [2, false]
  ])
})

t.test('a search doubles its pops while they are full, and needs few round trips', async t => {
  let left = 10_000
  let asked = 0
  const pop = async () => {
    asked += 1
    const count = Math.min(left, 32)
    left -= count
    return Array.from({ length: count }, (_, n) => ({
      handle: `0 1 1 0 0 b 0 ${left + n}`,
      queue: { brokerName: 'b' },
      keys: [],
      storeSizeBytes: 500
    }))
  }
  const no = async (): Promise<boolean> => false
  const pops = {
    clock: new FakeClock(),
    leases: { hold: () => ({}), end() {} },
    addHolder() {},
    pop,
    notified: no,
    ordersByKey: no
  }
  const follow = (_: string, found: (added: Added) => Promise<void>) => ({
    opened: found({ queues: [], brokerNames: ['b'], sinceMs: null })
  })
  const parts: OriginPart[] = []
  const engine = { pops, routes: { follow } } as unknown as Engine
  await new GroupOrigin(engine, { group: 'G', user: '', topic: 'T', subscribed: null }).open(part =>
    parts.push(part)
  )
  const widths: number[] = []
  for (let round = 0; round < 11; round++) {
    asked = 0
    await parts[0]!.read({ isSearching: true })
    widths.push(asked)
  }
  t.strictSame([widths, left], [[1, 2, 4, 8, 16, 32, 64, 64, 64, 64, 1], 0])
})
