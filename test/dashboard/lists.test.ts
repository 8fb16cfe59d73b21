// tier: default
import t, { type Test } from 'tap'
import type { Broker } from '../../src/broker/index.ts'
import { newTopic } from '../../src/broker/metadata/topics/index.ts'
import { drainSection } from '../../src/dashboard/cluster/drain.ts'
import type { GroupRow } from '../../src/dashboard/groups/groups.ts'
import { translator } from '../../src/dashboard/texts/texts.ts'
import type { TopicRow } from '../../src/dashboard/topics/topicList.ts'
import { RequestCode, ResponseCode, response, SystemTopic } from '../../src/protocol/index.ts'
import { eventually, movedPlatform, platform, TestClient } from '../broker/helpers.ts'
import { LiteClient } from '../broker/liteClient.ts'
import { startCluster } from '../client/cluster.ts'
import { message, send } from '../store/helpers.ts'
import { openConsole, withoutSamples } from './console.ts'

const HOUR_MS = 3_600_000

/** Opens a console whose time passes only with `advance`. */
async function open(t: Test, nameServer: string) {
  let nowMs = platform.clock.monotonicMs()
  const clock = { ...withoutSamples, monotonicMs: () => nowMs }
  const client = { callTimeoutMs: HOUR_MS }
  const console = await openConsole(t, nameServer, { client, platform: { ...platform, clock } })
  const advance = (ms: number): void => {
    nowMs += ms
  }
  /** Loads a list until the brokers have measured its rows. */
  const rows = <R>(path: string, isMeasured: (row: R) => boolean = () => true): Promise<R[]> =>
    eventually(async () => {
      advance(2_000)
      const { rows } = await console.json<{ rows: R[] }>(path)
      return rows.length > 0 && rows.every(isMeasured) && rows
    })
  return { console, clock, advance, rows }
}

const hasSize = ({ bytes, isEstimate }: TopicRow): boolean => bytes !== null && !isEstimate
const hasOldest = ({ messages, oldestMs }: TopicRow): boolean => messages === 0 || oldestMs !== null
const hasAge = ({ ageMs }: GroupRow): boolean => ageMs !== null

/** Stores messages. Resolves to their bytes in the log. */
async function fill({ store, topics }: Broker, topic: string, count: number, length = 10) {
  await topics.ensure(newTopic(topic, 1))
  const input = message(topic, 0, 'x'.repeat(length))
  const sent = await Promise.all(Array.from({ length: count }, () => send(store, input)))
  return count * (await store.lookups.messageAt(sent[0]!.physicalOffset))!.length
}

async function commit({ groups, store }: Broker, group: string, topic: string, offset: number) {
  await groups.ensure(group)
  await store.execute({ type: 'commitOffsets', offsets: [{ group, topic, queueId: 0, offset }] })
}

t.test('the lists show sizes, lags and ages, sort all rows, and read no messages', async t => {
  const cluster = await startCluster(t, 1)
  const broker = await cluster.settled()
  const { store, topics } = broker
  const beforeMs = store.storeClock.wallMs()
  let bytes = await fill(broker, 'Orders', 10)
  const afterMs = store.storeClock.wallMs()
  await store.execute({ type: 'beginEpoch', firstOffset: 2e14, timeMs: Date.now() })
  bytes += await fill(broker, 'Orders', 5, 100)
  await topics.ensure({ ...newTopic('A0', 1), attributes: { 'reserve.time': '5' } })
  const videoBytes = await fill(broker, 'Videos', 3, 800_000)
  await fill(broker, '%DLQ%slow', 2)
  await Promise.all(Array.from({ length: 60 }, (_, i) => topics.ensure(newTopic(`A${i}`, 1))))
  await commit(broker, 'slow', 'Orders', 1)
  await commit(broker, 'fast', 'Orders', 9)
  const { console, advance, rows } = await open(t, cluster.nameServer)
  // The brokers' status caches the time of the log's first message.
  await store.lookups.earliestLogTime()
  const { log } = store.raft
  const cached = t.intercept(log, 'cachedPosition', { value: log.committedPosition })
  const reads = (['peek', 'read', 'readSpans', 'readEntries'] as const).map(name =>
    t.capture(log, name, log[name])
  )
  const countReads = (): number => reads.flatMap(calls => calls()).length

  t.match(await rows('/topics', hasSize), [
    { name: 'Videos', bytes: videoBytes, messages: 3, lag: null },
    { name: 'Orders', bytes, messages: 15, lag: 14, lagGroup: 'slow', retentionMs: 72 * HOUR_MS },
    { name: 'A0', bytes: 0, messages: 0, isPartial: false, retentionMs: 5 * HOUR_MS }
  ])
  t.match(await rows('/topics', hasOldest), [
    { name: 'Videos', owedBytes: 0 },
    { name: 'Orders', oldestMs: Number }
  ])
  // The index may lack the time of a topic's oldest message. Its header is then read, once.
  t.ok(countReads() <= 2 * 3)
  const youngestMs = store.storeClock.wallMs() - afterMs
  const groups = await rows('/groups', hasAge)
  t.match(groups, [
    { name: 'slow', lag: 14, outlook: 'notCatchingUp', caughtUpInMs: null },
    { name: 'fast', lag: 6 }
  ])
  const ageMs = groups[0]!.ageMs!
  t.ok(ageMs >= youngestMs - 2 && ageMs <= store.storeClock.wallMs() - beforeMs + 2)
  t.equal(countReads(), 0)
  await store.lookups.messageAt((await store.lookups.unit('Orders', 0, 0))!.physicalOffset)
  t.ok(countReads() > 0, 'a read is counted')
  cached.restore()

  for (const sort of ['-messages', 'lag', '-lag'])
    t.match(await rows(`/topics?sort=${sort}`), [{ name: 'Orders' }], sort)
  t.match(await rows('/topics?sort=constructor'), [{ name: 'Videos' }])
  t.match(await rows('/groups?sort=lag'), [{ name: 'fast' }])
  const page = await console.text('/topics?sort=name&q=A')
  t.match(page, 'aria-sort="ascending"><a href="?sort=-name&amp;q=A"')
  t.match(page, 'href="?page=2&amp;q=A&amp;sort=name"')
  t.match(page, 'name="sort" value="name"')
  t.match(page, /dead letters: \d+ B/, 'the totals include the topics that are not listed')
  t.match(await console.text('/topics?kind=dead+letters'), 'until resolved')

  const messages = t.capture(store.lookups, 'messageAtOrThrow', store.lookups.messageAtOrThrow)
  const client = new TestClient(t, broker.address)
  await client.send('Orders', 'later', { props: { TIMER_DELAY_SEC: '3600' } })
  t.match(await rows('/topics?kind=system', hasSize), [{ name: SystemTopic.TIMER, messages: 1 }])
  await topics.ensure(newTopic('%RETRY%slow', 1))
  await client.send('%RETRY%slow', 'x', { props: { DELAY: '18', RETRY_TOPIC: 'Orders' } })
  const oneRetry = '<strong class="warn">1</strong>'
  // The dead letters come in the same response as the retries.
  const listed = () =>
    eventually(async () => {
      const text = await console.text('/groups')
      return text.includes('/dead-letters/slow') && text
    })
  t.match(await console.text('/groups?sort=-retries'), oneRetry)
  advance(10_000)
  t.match(await listed(), oneRetry)
  await eventually(async () => (await rows<GroupRow>('/groups'))[0]!.lag === 15)
  t.equal(messages().length, 2, 'each delayed message is read once, to find the retries in the lag')
})

t.test('figures are summed over broker groups, and marked if one is old or down', async t => {
  const cluster = await startCluster(t, 1)
  const second = await startCluster(t, 1, { namesrvAddr: cluster.nameServer, brokerName: 'c' })
  const first = await cluster.settled()
  const other = await second.settled()
  let bytes = 0
  for (const broker of [first, other]) {
    bytes = await fill(broker, 'Orders', 100)
    await commit(broker, 'G', 'Orders', 0)
  }
  await fill(other, 'Remote', 1)
  const { console, clock, advance, rows } = await open(t, cluster.nameServer)
  t.match(await rows<TopicRow>('/topics', row => hasSize(row) && !row.isPartial), [
    { bytes: 2 * bytes, messages: 200, lag: 200 }
  ])

  other.server.handle(RequestCode.GET_OVERVIEW, () =>
    response(ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
  )
  t.match(await rows('/topics'), [
    { bytes, messages: 100, isPartial: true, lag: 200, isLagPartial: false },
    { name: 'Remote', bytes: null, messages: null, retentionMs: null }
  ])
  advance(HOUR_MS)
  t.match(await rows('/groups'), [{ lag: 200, mayBeOlder: true, outlook: 'unknown' }])
  for (const broker of [first, other]) await commit(broker, 'G', 'Orders', 20)
  advance(58_000)
  t.match(await rows('/groups'), [{ lag: 160, outlook: 'catchingUp' }])
  t.match(await console.text('/groups'), '≈ 4 min')
  t.equal((await console.post('resumeGroup', { group: 'G' })).status, 200)
  t.match(await console.text('/groups'), '≈ 4 min', 'also after an action')
  advance(60_000)
  t.match(await console.text('/groups/G'), 'not catching up')

  other.server.handle(RequestCode.GET_OPEN_MESSAGES, () => null)
  advance(2_000)
  t.match(await console.text('/groups'), 'not catching up', 'without waiting for the retries')

  other.server.handle(RequestCode.GET_BROKER_RUNTIME_INFO, () => null)
  t.match(await rows('/groups'), [{ lag: 80, isPartial: true, outlook: 'unknown' }])
  // No timeout ends from here on, so a page that waited for that member would never appear.
  clock.after = () => ({ cancel() {} })
  t.match(await console.text('/topics'), /≥ 100<.*≥ 80</s)

  for (const code of [RequestCode.GET_OVERVIEW, RequestCode.GET_BROKER_CONSUME_STATS])
    first.server.handle(code, () => response(ResponseCode.NO_PERMISSION))
  t.match(await rows('/topics'), [{ name: 'Orders', bytes: null, lag: null }])
})

t.test("the metrics have an old message's own time, not that of its page", async t => {
  const platform = movedPlatform()
  const broker = await (await startCluster(t, 1, {}, { platform })).settled()
  const { storeClock, raft } = broker.store
  await fill(broker, 'Orders', 1)
  platform.advance(10_000)
  const beforeMs = storeClock.wallMs()
  await fill(broker, 'Orders', 1)
  await commit(broker, 'G', 'Orders', 1)
  await fill(broker, 'Videos', 3, 800_000)
  const cached = t.intercept(raft.log, 'cachedPosition', { value: raft.log.committedPosition })
  const age = (await broker.metrics()).find(({ name }) => name.endsWith('lag_latency_milliseconds'))
  cached.restore()
  t.ok(age!.values[0]!.value < storeClock.wallMs() - beforeMs + 5_000)
})

t.test('figures cover lite and compacted topics, broadcasts, and a new leader', async t => {
  const cluster = await startCluster(t, 3)
  const broker = await cluster.settled()
  const client = new LiteClient(t, broker.address)
  await client.parent()
  await client.liteGroup('G')
  await client.subscribe(['a'])
  await client.sendLite('a', '0', '1')
  await client.sendLite('b', '2')
  const attributes = { 'cleanup.policy': 'COMPACTION' }
  await broker.topics.ensure({ ...newTopic('Prices', 1), attributes })
  for (const KEYS of ['a', 'b']) await client.send('Prices', 'x', { props: { KEYS } })
  const { console, rows } = await open(t, cluster.nameServer)
  const topics = () => rows('/topics?sort=name', hasSize)
  const before = await topics()
  t.match(before, [
    { name: 'P', messages: 3, lag: 2, lagGroup: 'G' },
    { name: 'Prices', messages: 2, retentionMs: 0 }
  ])
  t.match(await console.json('/groups/G'), { lag: 2 }, 'although no member pops')

  await cluster.kill(broker)
  const next = await cluster.settled()
  t.match(
    await topics(),
    before.map(({ bytes, lag }) => ({ bytes, lag }))
  )
  t.match(await rows('/groups', hasAge), [{ name: 'G', lag: 2 }])
  await commit(next, 'all', 'Prices', 0)
  await new TestClient(t, next.address).heartbeat(
    'all',
    { Prices: {} },
    { messageModel: 'BROADCASTING' }
  )
  t.match(await rows('/groups?q=all'), [{ lag: 0, ageMs: null, outlook: 'unknown' }])
})

t.test(
  "a drain's list counts the items that it omits, also those that the broker sums",
  async t => {
    const subjects = ['(76 more)', ...Array.from({ length: 12 }, (_, i) => `T${i}`)]
    const pending = subjects.map(subject => ({
      kind: 'lag',
      subject,
      count: 1,
      action: 'wait' as const,
      reason: ''
    }))
    const drain = { state: 'draining' as const, left: 88, moved: 0, pending, problems: [] }
    const view = {
      translate: translator('en'),
      query: { of: () => '' },
      mayChange: false,
      nowMs: 0,
      to: String
    }
    const text = String(await drainSection('b-1', drain, view))
    t.strictSame(text.match(/\d+ more/g), ['78 more'])
    t.match(text, '<code>mqadmin drainBrokerGroup -b b-1</code>')
  }
)

t.test('the page of a topic has its figures, and its tail has skipped nothing', async t => {
  const cluster = await startCluster(t, 1)
  const { store } = await cluster.settled()
  await cluster.topic('Orders', 3)
  await Promise.all(
    Array.from({ length: 90 }, (_, i) => send(store, message('Orders', i % 3, 'x')))
  )
  const { console } = await open(t, cluster.nameServer)
  t.match(await console.json('/messages/tail?topic=Orders'), { rows: { length: 64 }, skipped: 0 })
  t.match(await console.text('/topics/Orders'), /<dt>Size<.*<dd>90<.*<dt>Retention</s)
})
