// tier: thorough (a long series of cases)
/** After a fork of the log, no reader skips a message (R-F1 to R-F5). */
import { rm } from 'node:fs/promises'
import t, { type Test } from 'tap'
import { findings, recordBackup } from '../../../src/broker/admin/conditions/index.ts'
import {
  ConsumeStats,
  decodeStoredMessages,
  offsetIdOf,
  RequestCode,
  ResponseCode
} from '../../../src/protocol/index.ts'
import { nextEpoch } from '../../../src/store/epochs/epochs.ts'
import { unpack } from '../../store/archive.ts'
import { newDirectory, TestClient, until } from '../helpers.ts'
import { LiteClient } from '../liteClient.ts'
import { PopClient } from '../popClient.ts'
import { Forking, named } from './forking.ts'

const SUSPEND = 2
const OLD = named('old', 3)
const LOST = named('lost', 4)
const NEW = named('new', 6)

/** Keeps its offset by itself, as a broadcasting consumer does, and follows the broker's advice. */
class Reader {
  offset = 0
  readonly #invoke: () => TestClient
  readonly #topic: string

  constructor(t: Test, site: Forking, topic = 'T') {
    this.#invoke = () => new TestClient(t, site.broker.address)
    this.#topic = topic
  }

  /** Reads to the end of the queue. */
  async read(): Promise<string[]> {
    const client = this.#invoke()
    const bodies: string[] = []
    for (;;) {
      const { code, body, extFields } = await client.pull(this.#topic, 0, this.offset)
      this.offset = Number(extFields!['nextBeginOffset'])
      if (code === ResponseCode.PULL_NOT_FOUND) return bodies
      if (body !== null) bodies.push(...decodeStoredMessages(body).map(each => String(each.body)))
    }
  }
}

/** Starts a broker whose topic `T` has `OLD` in the copy, and `LOST` after it. */
async function withTail(t: Test, attributes = ''): Promise<{ site: Forking; copy: string }> {
  const site = await Forking.start(t)
  await site.topic('T', attributes)
  await site.send('T', OLD)
  const copy = await site.backUp()
  await site.send('T', LOST)
  return { site, copy }
}

async function moved({ broker }: Forking): Promise<string | undefined> {
  return (await findings(broker)).find(({ condition }) => condition.name === 'consumersMoved')
    ?.details
}

async function measuredLag({ broker }: Forking, group: string): Promise<number | undefined> {
  const families = await broker.metrics()
  const lags = families.find(({ name }) => name === 'rocketmq_consumer_lag_messages')?.values
  return lags?.find(({ labels }) => labels['consumer_group'] === group && labels['topic'] === 'T')
    ?.value
}

t.test('with uniqueQueueOffsets, a group that starts over skips no reader', async t => {
  const site = await Forking.start(t, { uniqueQueueOffsets: 'true' })
  const reader = new Reader(t, site)
  await site.topic('T')
  await site.send('T', OLD)
  t.strictSame(await reader.read(), OLD)
  const { current } = site.broker.store.tables.epochs
  await site.restart()
  t.strictSame(site.broker.store.tables.epochs.current, current, 'a restart begins no epoch')

  await site.restart(() => rm(site.directory, { recursive: true }))
  await site.topic('T')
  await site.send('T', NEW)
  t.strictSame(await reader.read(), NEW)
  const unforked = new Reader(t, site)
  unforked.offset = OLD.length
  t.strictSame(await unforked.read(), NEW, 'the earlier group began at 0')
})

t.test('readers that keep their own offsets', async t => {
  const { site, copy } = await withTail(t)
  const readers = Array.from({ length: 5 }, () => new Reader(t, site))
  const [early, waiting, late, twice, away] = readers as [Reader, Reader, Reader, Reader, Reader]
  for (const reader of readers) await reader.read()
  await site.topic('Lost')
  await site.send('Lost', LOST)
  const ofLostTopic = new Reader(t, site, 'Lost')
  await ofLostTopic.read()
  await site.restore(copy)

  t.strictSame(await new Reader(t, site).read(), OLD)
  t.equal(await moved(site), undefined, 'nobody is reported for reading to the end')
  t.strictSame(await early.read(), [])
  t.equal(await moved(site), 'G in T')
  const client = new TestClient(t, site.broker.address)
  const held = client.pull('T', 0, waiting.offset, { sysFlag: SUSPEND, suspendMs: 60_000 })
  await until(() => site.broker.holds.size === 1)
  await site.send('T', NEW)
  t.equal(String(decodeStoredMessages((await held).body!)[0]!.body), 'new0', 'a held pull')
  t.strictSame(await early.read(), NEW, 'back before the first new message')
  t.strictSame(await twice.read(), NEW, 'back after it')
  t.strictSame(await new Reader(t, site).read(), [...OLD, ...NEW], 'from the start')
  const lines = site.logger.lines.filter(({ message }) => message.startsWith('LMQ3056'))
  t.match(lines, [{ fields: { group: 'G', topic: 'T', queueId: 0, from: 7, client: /127/ } }])
  t.equal(lines.length, 1)

  await site.topic('Lost')
  await site.send('Lost', NEW)
  t.strictSame(await ofLostTopic.read(), NEW, 'a topic that only the lost log had')

  await site.restart(async () => {
    for (const name of ['state', 'consumequeue', 'index'])
      await rm(`${site.directory}/${name}`, { recursive: true })
  })
  await site.send('T', ['more'])
  t.strictSame(await late.read(), [...NEW, 'more'], 'after the queues were rebuilt')

  await site.restore(await site.backUp())
  await site.send('T', ['second'])
  t.strictSame(await away.read(), [...NEW, 'more', 'second'], 'away during two forks')

  await site.restore(copy)
  await site.send('T', named('again', 12))
  t.strictSame(await twice.read(), [...OLD, ...named('again', 12)], 'one backup, restored twice')
})

t.test('a reader of a restored log skips nothing in the original', async t => {
  const { site, copy } = await withTail(t)
  const original = site.directory
  await site.restore(copy)
  await site.send('T', NEW)
  const reader = new Reader(t, site)
  await reader.read()
  await site.restart(async () => {
    site.directory = original
  })
  t.strictSame(await reader.read(), [...OLD, ...LOST])
})

t.test('a group skips nothing when a later backup replaces an earlier one', async t => {
  const { site, copy } = await withTail(t)
  await site.queue().commit(OLD.length)
  const later = await site.backUp()
  await site.restore(copy)
  await site.send('T', ['mistake'])
  const reader = new Reader(t, site)
  await reader.read()
  await site.restore(later)
  await site.send('T', NEW)
  await site.queue().commit(reader.offset)
  t.strictSame(await reader.read(), [...LOST, ...NEW])
})

t.test('nor does a reader without a stored offset', async t => {
  const { site, copy } = await withTail(t)
  const later = await site.backUp()
  await site.restore(copy)
  await site.send('T', ['mistake'])
  const [reader, ofAliases] = [new Reader(t, site), new Reader(t, site)]
  await reader.read()
  ofAliases.offset = (await site.queue().min()) + 1
  site.platform.advance(60_000)
  await site.restore(later)
  await site.send('T', NEW)
  for (const each of [reader, ofAliases]) t.strictSame(await each.read(), [...OLD, ...LOST, ...NEW])
  await site.send('T', ['more'])
  t.strictSame(await reader.read(), ['more'], 'it goes back only once')
})

t.test("a group skips nothing if another branch's epoch began just above this one", async t => {
  const { site } = await withTail(t)
  await site.queue().commit(OLD.length)
  await site.restore(await site.backUp())
  await site.send('T', NEW)
  const reader = new Reader(t, site)
  reader.offset = site.broker.store.queues.maxOffset('T', 0) + 500
  await site.queue().commit(reader.offset)
  t.strictSame(await reader.read(), [...LOST, ...NEW])
})

t.test('a recovery election begins an epoch, and a restart does not', async t => {
  const { site, copy } = await withTail(t)
  const reader = new Reader(t, site)
  await reader.read()
  t.equal(site.broker.store.tables.epochs.current, null)
  // A copied directory may lack acknowledged entries, like one after a power loss (R-D7).
  await site.restart(async () => {
    site.directory = copy
  })
  await site.send('T', NEW)
  t.strictSame(await reader.read(), NEW)
})

t.test('offsets increase regardless of the clock', async t => {
  const nowMs = Date.UTC(2030, 0)
  const known = { highest: 500, longest: 100, untilMs: nowMs }
  for (const timeMs of [0, nowMs - 60_000, nowMs + 5_000, Date.UTC(2400, 0)]) {
    const { firstOffset } = nextEpoch(timeMs, known)
    t.ok(firstOffset > 1_000_000 && firstOffset < 2 ** 52, `at ${timeMs}`)
    t.ok(nextEpoch(timeMs + 1_000, known).firstOffset - firstOffset > 100_000)
  }
})

t.test('offsets leap by what a queue can have received since the last known message', async t => {
  const known = { highest: 500, longest: 100, untilMs: Date.UTC(2030, 0) }
  t.equal(nextEpoch(known.untilMs + 60_000, known).firstOffset, 60_000_700)
})

t.test('offsets of groups, and their lag', async t => {
  const { site, copy } = await withTail(t)
  await site.restore(copy)
  const client = new TestClient(t, site.broker.address)
  const queue = { topic: 'T', queueId: 0 }
  const lagOf = async (consumerGroup: string): Promise<number> => {
    const { body } = await client.invoke(RequestCode.GET_CONSUME_STATS, {
      consumerGroup,
      topic: 'T'
    })
    const [, { brokerOffset, consumerOffset }] = ConsumeStats.decode(body!).offsetTable[0]!
    return brokerOffset - consumerOffset
  }
  const next = async (consumerGroup: string): Promise<string> => {
    const fields = { ...queue, consumerGroup }
    const { extFields } = await client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, fields)
    return String((await client.read('T', 0, Number(extFields!['offset'])))[0]!.body)
  }
  await site.queue('Behind').commit(1)
  await site.queue('Before').commit(7)
  t.strictSame([await lagOf('Behind'), await lagOf('Before')], [2, 0])
  await site.send('T', NEW)
  await site.queue('After').commit(7)
  const groups = ['Behind', 'Before', 'After']
  t.strictSame(await Promise.all(groups.map(lagOf)), [8, 6, 6])
  t.strictSame(await Promise.all(groups.map(next)), ['old1', 'new0', 'new0'])
  t.equal(await moved(site), 'Before in T, After in T')
  t.equal(await measuredLag(site, 'Behind'), 8)
  t.match(site.broker.store.lossesOfTopic('T'), [{ messages: 8 }])

  const { lookups } = site.broker.store
  const [first] = await client.read('T', 0, 3)
  t.equal(await lookups.offsetByTime('T', 0, first!.storeTimestamp), first!.queueOffset)
  t.equal(await lookups.offsetByTime('T', 0, first!.storeTimestamp - 1, 'upper'), 2)
  t.equal(await lookups.unit('T', 0, 7), null)
})

t.test('a group whose offsets were lost does not start at the end', async t => {
  const { site, copy } = await withTail(t)
  await site.restore(copy)
  await site.topic('Fresh')
  await site.send('Fresh', NEW)
  await site.send('T', NEW)
  // As if retention had deleted the start of the queue.
  const { queues } = site.broker.store
  const isUntrimmed = queues.isUntrimmed.bind(queues)
  queues.isUntrimmed = (topic, queueId) => topic !== 'T' && isUntrimmed(topic, queueId)
  const client = new PopClient(t, site.broker.address)
  await client.heartbeat('G', { T: {}, Fresh: {} })
  for (const topic of ['T', 'Fresh']) {
    const fields = { consumerGroup: 'G', topic, queueId: 0 }
    const { extFields } = await client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, fields)
    t.equal((await client.read(topic, 0, Number(extFields!['offset']))).length, NEW.length)
    t.strictSame(await client.drain(topic, { group: 'Pops', initMode: 1 }), NEW)
  }
})

t.test('such a group may be away for as long as the fork is retained', async t => {
  const site = await Forking.start(t)
  await site.topic('T')
  await site.send('T', OLD)
  await site.restore(await site.backUp())
  await site.send('T', NEW)
  const start = async (consumerGroup: string): Promise<number> => {
    // As if much had been written since.
    site.broker.store.lookups.isInDisk = async () => true
    const client = new TestClient(t, site.broker.address)
    await client.heartbeat(consumerGroup, { T: {} })
    const fields = { consumerGroup, topic: 'T', queueId: 0 }
    const { extFields } = await client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, fields)
    return Number(extFields?.['offset'] ?? -1)
  }
  await site.pause(400)
  t.equal(await start('Late'), site.broker.store.queues.epochStart('T', 0))
  const pops = new PopClient(t, site.broker.address)
  t.strictSame(await pops.drain('T', { group: 'Pops', initMode: 1 }), NEW)
  const first = site.broker.store.queues.epochStart('T', 0)
  await site.restore(await site.backUp())
  t.equal(await start('Later'), first, 'after a second fork')
  await site.send('T', NEW)
  await site.pause(8)
  t.equal(await start('Latest'), first, 'and after new messages')
  const { queues } = site.broker.store
  const second = queues.epochStart('T', 0) + 1
  queues.minOffset = () => second
  t.equal(
    await start('New'),
    -1,
    'once retention has passed the fork, groups start where they ask to'
  )
})

t.test('a fork counts for seven days, also if another follows it', async t => {
  const site = await Forking.start(t)
  await site.topic('T')
  await site.restore(await site.backUp())
  await site.send('T', OLD)
  const trimmedTo = site.broker.store.queues.epochStart('T', 0) + 1
  await site.restore(await site.backUp())
  await site.send('T', NEW)
  const start = async (): Promise<number> => {
    site.broker.store.queues.minOffset = () => trimmedTo
    const fields = { setZeroIfNotFound: false, followsFork: true }
    const { extFields } = await site.queue().call(RequestCode.QUERY_CONSUMER_OFFSET, fields)
    return Number(extFields!['offset'])
  }
  t.equal(await start(), trimmedTo)
  await site.pause(8)
  t.equal(await start(), site.broker.store.queues.epochStart('T', 0), 'then the second one does')
})

for (const [kind, attributes, order] of [
  ['POP', '', false],
  ['ordered POP', '', true],
  ['order by key', '+order.by=KEY', true]
] as const)
  t.test(`${kind}: handles of the lost log acknowledge nothing`, async t => {
    const { site, copy } = await withTail(t, attributes)
    let client = new PopClient(t, site.broker.address)
    // By key, the first pop may get one of the two keys only.
    const stale = [
      ...(await client.popped('T', { order })),
      ...(await client.popped('T', { order }))
    ]
    t.ok(stale.some(({ body }) => body === 'lost0'))
    await site.restore(copy)
    await site.send('T', NEW)
    client = new PopClient(t, site.broker.address)
    const bodies: string[] = []
    for (;;) {
      const batch = await client.popped('T', { order })
      if (batch.length === 0) break
      for (const popped of stale) await client.ack(popped)
      t.equal(await measuredLag(site, 'G'), OLD.length + NEW.length - bodies.length)
      for (const popped of batch) {
        bodies.push(popped.body)
        await client.ack(popped)
      }
    }
    const ofKey = (key: string): string[] => bodies.filter(body => body.startsWith(key))
    t.strictSame([ofKey('old'), ofKey('new'), bodies.length], [OLD, NEW, 9])
    t.equal(
      site.broker.store.tables.consumerOffset('G', 'T', 0),
      site.broker.store.queues.maxOffset('T', 0)
    )
  })

t.test('a message of the lost log is not sent back instead of a new one', async t => {
  const site = await Forking.start(t)
  await site.topic('T')
  const copy = await site.backUp()
  await site.restore(copy)
  await site.send('T', ['new'], { UNIQ_KEY: 'NEW' })
  const client = new TestClient(t, site.broker.address)
  const [message] = await client.read('T', 0, 0)
  const sendBack = async (originMsgId: string): Promise<number> => {
    const fields = { offset: message!.physicalOffset, group: 'G', delayLevel: -1, originMsgId }
    return (await client.invoke(RequestCode.CONSUMER_SEND_MSG_BACK, fields)).code
  }
  t.equal(await sendBack('LOST'), ResponseCode.SYSTEM_ERROR, 'the client resends its own copy')
  t.equal(site.broker.store.queues.maxOffset('%DLQ%G', 0), 0)
  for (const id of ['NEW', offsetIdOf(message!)]) t.equal(await sendBack(id), ResponseCode.SUCCESS)
})

t.test('light message queues', async t => {
  const site = await Forking.start(t, { enableLmq: 'true', enableMultiDispatch: 'true' })
  const both = { INNER_MULTI_DISPATCH: '%LMQ%old,%LMQ%lost' }
  await site.topic('T')
  await site.send('T', OLD, { INNER_MULTI_DISPATCH: '%LMQ%old' })
  const copy = await site.backUp()
  await site.send('T', LOST, both)
  const readers = [new Reader(t, site, '%LMQ%old'), new Reader(t, site, '%LMQ%lost')]
  for (const reader of readers) await reader.read()
  await site.restore(copy)
  await site.send('T', NEW.slice(0, 3), both)
  await site.broker.store.checkpoint()
  await site.send('T', NEW.slice(3, 5), both)
  await site.restart()
  await site.send('T', NEW.slice(5), both)
  for (const reader of readers) t.strictSame(await reader.read(), NEW)
  t.equal(await moved(site), 'G in %LMQ%old, G in %LMQ%lost')
  t.strictSame(await new Reader(t, site, '%LMQ%old').read(), [...OLD, ...NEW])
})

t.test('lite topics', async t => {
  const site = await Forking.start(t)
  const connect = (): LiteClient => new LiteClient(t, site.broker.address)
  let client = connect()
  await client.parent()
  await client.liteGroup('G')
  await client.subscribe(['a', 'b'])
  await client.sendLite('a', ...OLD)
  const copy = await site.backUp()
  client = connect()
  await client.sendLite('a', ...LOST)
  const stale = await client.receive()
  await site.restore(copy)
  client = connect()
  await client.subscribe(['a', 'b'])
  await client.sendLite('a', ...NEW)
  await client.sendLite('b', 'other')
  for (const popped of stale) await client.ackLite(popped).catch(() => {})
  const bodies = await client.drain()
  t.strictSame(
    bodies.filter(body => body !== 'other'),
    [...OLD, ...NEW]
  )
  t.ok(bodies.includes('other'))
  await client.sendLite('a', 'last')
  await client.subscribe(['a'], { offsetOption: { type: 'OFFSET', value: 2 ** 40 } })
  t.ok((await client.drain()).includes('last'), 'from a checkpoint of another branch')
})

t.test('a topic that is deleted and created again after a fork', async t => {
  const { site, copy } = await withTail(t)
  const [before, after] = [new Reader(t, site), new Reader(t, site)]
  await before.read()
  await site.restore(copy)
  await site.send('T', NEW)
  await after.read()
  await site.broker.store.execute({ type: 'deleteTopic', topic: 'T' })
  await site.topic('T')
  await site.send('T', ['again'])
  await site.restart()
  for (const reader of [before, after]) t.strictSame(await reader.read(), ['again'])
})

t.test('a reader gets the messages that a restore brings back after a deletion', async t => {
  const { site, copy } = await withTail(t)
  await recordBackup(site.broker, Date.now())
  await site.broker.store.execute({ type: 'deleteTopic', topic: 'T' })
  await site.topic('T')
  await site.send('T', ['again'])
  const reader = new Reader(t, site)
  t.strictSame(await reader.read(), ['again'])
  await site.restore(copy)
  await site.send('T', NEW)
  t.strictSame(await reader.read(), [...OLD, ...NEW])
})

t.test('a store that 0.4.0 restored with dense offsets', async t => {
  const site = await Forking.start(t)
  // As after an upgrade in place: a copied store would fork at once.
  t.capture(site.platform.disk, 'identity', async () => '')
  await site.restart(async () => {
    site.directory = newDirectory()
    unpack('test/vectors/store/dense-fork-0.4.0.tgz', site.directory)
  })
  const all = [...named('old', 5), ...NEW, 'upgraded']
  await site.send('T', ['upgraded'])
  const [reader, ofGateway] = [new Reader(t, site), new Reader(t, site)]
  t.strictSame([await reader.read(), reader.offset], [all, all.length], 'it has no gap')
  const { tables } = site.broker.store
  t.equal(tables.consumerOffset('G', 'T', 0), 2)
  ofGateway.offset = tables.epochs.current!.firstOffset + 7
  t.strictSame(await ofGateway.read(), all, 'an offset as the gateways of 0.4.0 numbered it')
  await site.restore(await site.backUp())
  await site.send('T', ['restored'])
  t.strictSame(await reader.read(), ['restored'])
  t.ok(reader.offset > 1_000_000, 'the next fork leaps')
  await site.restart(async () => {
    for (const name of ['state', 'consumequeue', 'index'])
      await rm(`${site.directory}/${name}`, { recursive: true })
  })
  t.strictSame(await new Reader(t, site).read(), [...all, 'restored'], 'its log can be replayed')
})

t.test('a compacted topic', async t => {
  const { site, copy } = await withTail(t, '+cleanup.policy=COMPACTION')
  const reader = new Reader(t, site)
  await reader.read()
  await site.restore(copy)
  await site.send('T', NEW)
  t.strictSame(await reader.read(), NEW)
})
