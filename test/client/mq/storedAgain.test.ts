// tier: thorough (a long series of cases)
import t from 'tap'
import { resentMsOf } from '../../../src/admin/index.ts'
import { Admin, connect, DeadLetter, RetryLater } from '../../../src/client/index.ts'
import { tagSubscription } from '../../../src/client/message/subscription.ts'
import { ClientInstance, resolveOptions } from '../../../src/client/parts.ts'
import { acknowledge } from '../../../src/client/read/acks.ts'
import { type PoppedMessage, pop } from '../../../src/client/read/pop.ts'
import { RequestCode } from '../../../src/protocol/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { eventually } from '../../broker/helpers.ts'
import { thorough } from '../../helpers/needs.ts'
import { mqadmin } from '../../launch/programs.ts'
import { Collector, TIMEOUT_MS } from '../cluster.ts'

const HOUR_MS = 3_600_000
const BY_KEY = { 'order.by': 'KEY' }
const LITE = { 'message.type': 'LITE' }
const consumeFrom = 'first'

async function start(test: Pick<typeof t, 'teardown'>, settings: Record<string, string> = {}) {
  const messageDelayLevel = Array(18).fill('10h').join(' ')
  const cluster = await startCluster({ settings: { messageDelayLevel, ...settings } })
  const warnings: string[] = []
  const none = (): void => {}
  const mq = await connect(cluster.address, {
    callTimeoutMs: TIMEOUT_MS,
    sendTimeoutMs: TIMEOUT_MS,
    compressFromBytes: Number.POSITIVE_INFINITY,
    logger: { debug: none, info: none, error: none, warn: text => void warnings.push(text) }
  })
  const admin = new Admin({ nameServers: cluster.address, callTimeoutMs: TIMEOUT_MS })
  test.teardown(async () => {
    await Promise.all([mq.close(), admin.close()])
    await cluster.close()
  })
  const broker = (await admin.leaders('TestCluster'))[0]!
  const tool = (...argv: string[]) => mqadmin(...argv, '-n', cluster.address)
  const create = (topic: string, attributes = {}, queues = 1) =>
    admin.createTopic('TestCluster', topic, { queues, attributes })
  const collect = async (topic: string, orderly = false): Promise<Collector<unknown>> => {
    const got = new Collector<unknown>()
    await mq.consume(topic, { group: topic, orderly, consumeFrom }, value => got.add(value))
    return got
  }
  const bindLite = (groupName: string, topic: string) =>
    admin.topics.putGroup(broker, { groupName, attributes: new Map([['+lite.bind.topic', topic]]) })
  return { cluster, mq, admin, broker, warnings, tool, create, collect, bindLite }
}

t.test('messages that are stored again', async t => {
  const { cluster, mq, admin, broker, warnings, tool, create, collect, bindLite } = await start(t)
  const letterOf = (group: string) =>
    eventually(async () => {
      for await (const letter of mq.deadLetters(group)) return letter
      return false
    })
  const deadLetterFirst = async (topic: string, group: string): Promise<void> => {
    const queue = {
      topic,
      brokerName: (await admin.route(topic)).brokers[0]!.brokerName,
      queueId: 0
    }
    const [message] = (await admin.messages.pull(queue, 0)).messages
    const fields = { group, offset: message!.commitLogOffset, delayLevel: -1 }
    await admin.invoke(broker, RequestCode.CONSUMER_SEND_MSG_BACK, fields)
  }

  t.test('a resent dead letter takes its turn in its key, and blocks no other', async t => {
    await create('Turns', BY_KEY)
    const calls = new Collector<unknown>()
    const busy = new Collector<'released'>()
    let isRepaired = false
    await mq.consume('Turns', { group: 'turns', orderly: true, consumeFrom }, async value => {
      if (value === 'a1' && !isRepaired) throw new DeadLetter('not now')
      calls.add(value)
      if (value === 'a2') await busy.reach(1)
    })
    for (const value of ['a1', 'a2', 'a3']) await mq.send('Turns', value, { shardingKey: 'a' })
    await calls.reach(1)
    isRepaired = true
    await (await letterOf('turns')).resend()
    await mq.send('Turns', 'b1', { shardingKey: 'b' })
    await calls.reach(2)
    busy.add('released')
    t.strictSame(await calls.reach(4), ['a2', 'b1', 'a1', 'a3'])
  })

  t.test('a message that was delivered by key is not cancelled once the order is gone', async t => {
    await create('Unordered', BY_KEY)
    const calls = new Collector<unknown>()
    const options = { group: 'unordered', orderly: true, consumeFrom } as const
    const consumer = await mq.consume('Unordered', options, value => {
      calls.add(value)
      // The group's offset stays before this message.
      if (value === 'a') throw new RetryLater({ afterMs: 30_000 })
    })
    await mq.send('Unordered', 'a', { shardingKey: 'a' })
    const { messageId } = await mq.send('Unordered', 'b', { shardingKey: 'b' })
    await calls.reach(2)
    await consumer.close()
    await tool(
      'updateTopic',
      '-b',
      broker,
      '-t',
      'Unordered',
      '-r',
      '1',
      '-w',
      '1',
      '-a',
      '-order.by'
    )
    const { messages } = await mq.cancel('Unordered', { messageId })
    t.match(messages, [{ outcome: 'uncertain' }])
  })

  t.test('a resent dead letter that fails again ends as a dead letter', async t => {
    await create('Again', BY_KEY)
    const dead = new Collector<string>()
    t.teardown(mq.on('deadLetter', ({ group }) => dead.add(group)))
    let calls = 0
    await mq.consume('Again', { group: 'again', orderly: true, retries: 1, consumeFrom }, () => {
      calls += 1
      throw new RetryLater({ afterMs: 1 })
    })
    await mq.send('Again', 'fails', { shardingKey: 'a' })
    await dead.reach(1)
    await (await letterOf('again')).resend()
    await dead.reach(2)
    t.equal(calls, 4)
  })

  t.test('a corrected dead letter takes its turn too, and counts as resent', async t => {
    await create('Mended', BY_KEY)
    const calls = new Collector<unknown>()
    const busy = new Collector<'released'>()
    await mq.consume('Mended', { group: 'mended', orderly: true, consumeFrom }, async value => {
      if (value === 'a1') throw new DeadLetter('wrong')
      calls.add(value)
      if (value === 'a2') await busy.reach(1)
    })
    for (const value of ['a1', 'a2', 'a3']) await mq.send('Mended', value, { shardingKey: 'a' })
    await calls.reach(1)
    const { message } = await letterOf('mended')
    const { messageId: uniqueId, bornTimestamp: bornMs, storeTimestamp: storeMs } = message
    cluster.advance(10)
    await tool('resendMessage', '-t', 'Mended', '-g', 'mended', '-i', uniqueId, '-p', '"mended"')
    t.ok(await resentMsOf(admin, 'mended', { topic: 'Mended', uniqueId, bornMs, storeMs }))
    await mq.send('Mended', 'b1', { shardingKey: 'b' })
    await calls.reach(2)
    busy.add('released')
    t.strictSame(await calls.reach(4), ['a2', 'b1', 'mended', 'a3'])
  })

  t.test('a resent dead letter takes its turn in a queue that is popped in order', async t => {
    await create('Fifo', {}, 2)
    const send = (value: string) => mq.send('Fifo', value, { selectQueue: all => all[1]! })
    const names = { consumerGroup: 'fifo', topic: 'Fifo' }
    const instance = new ClientInstance(resolveOptions({ nameServers: cluster.address }), {
      producerGroups: [],
      consumer: null
    })
    t.teardown(() => instance.close())
    const next = async () => {
      const subscription = tagSubscription('Fifo', '*', 0)
      const call = { subscription, maxMessages: 1, invisibleMs: HOUR_MS, waitMs: 0, attemptId: '' }
      const group = { group: 'fifo', popFrom: 'first', orderly: true } as const
      return (await pop(instance, group, { topic: 'Fifo', brokerName: 'test' }, call))[0]
    }
    const done = (message: PoppedMessage | undefined) =>
      acknowledge(instance, names.consumerGroup, { topic: names.topic, handle: message!.handle })
    for (const value of ['letter', 'running', 'waiting']) await send(value)
    const letter = await next()
    const fields = { group: 'fifo', offset: letter!.commitLogOffset, delayLevel: -1 }
    await admin.invoke(broker, RequestCode.CONSUMER_SEND_MSG_BACK, fields)
    await done(letter)
    const running = await next()
    await (await letterOf('fifo')).resend()
    t.equal(await next(), undefined, 'it waits for the message in flight')
    await done(running)
    const resent = await next()
    t.equal(String(resent?.body), '"letter"')
    t.equal(await next(), undefined, 'the queue waits for it')
    await done(resent)
    t.equal(String((await next())?.body), '"waiting"')
  })

  t.test('a resent dead letter reaches only the subscriber of its lite topic', async t => {
    await create('Chats', LITE)
    await Promise.all([bindLite('screens', 'Chats'), bindLite('archive', 'Chats')])
    await mq.send('Chats', 'hello', { liteTopic: 'chat-1' })
    await deadLetterFirst('Chats', 'screens')
    await (await letterOf('screens')).resend()
    await mq.send('Chats', 'bye', { liteTopic: 'chat-1' })
    const subscribe = async (group: string, liteTopic: string) => {
      const got = new Collector<string>()
      await mq.consume('Chats', { group, liteTopics: [liteTopic] }, (value, delivery) =>
        got.add(`${delivery.message.topic} ${delivery.liteTopic} ${value}`)
      )
      return got
    }
    const other = await subscribe('screens', 'chat-2')
    const [hello, bye] = ['Chats chat-1 hello', 'Chats chat-1 bye']
    t.strictSame(await (await subscribe('screens', 'chat-1')).reach(3), [hello, hello, bye])
    t.strictSame(await (await subscribe('archive', 'chat-1')).reach(2), [hello, bye])
    t.strictSame(other.items, [])
  })

  t.test("a lite group's offsets are cloned, and only to a lite group", thorough(), async t => {
    await create('Feeds', LITE)
    await Promise.all([bindLite('blue', 'Feeds'), bindLite('green', 'Feeds')])
    const read = async (group: string): Promise<unknown> => {
      const got = new Collector<unknown>()
      const consumer = await mq.consume('Feeds', { group, liteTopics: ['f'] }, v => got.add(v))
      const [first] = await got.reach(1)
      await eventually(async () => {
        const { waiting, running } = await mq.counts('Feeds', group)
        return waiting + running === 0
      })
      await consumer.close()
      return first
    }
    await mq.send('Feeds', 'old', { liteTopic: 'f' })
    await read('blue')
    await mq.send('Feeds', 'new', { liteTopic: 'f' })
    const clone = (to: string) => tool('cloneGroupOffset', '-s', 'blue', '-d', to, '-t', 'Feeds')
    t.match(await clone('unbound'), { status: 1, text: '+lite.bind.topic=Feeds' })
    t.match(await clone('green'), { status: 0 })
    t.equal(await read('green'), 'new')
  })

  t.test('a dead letter of a deleted topic is rejected if nobody would read it', async t => {
    await create('Gone')
    await mq.send('Gone', 'letter')
    await deadLetterFirst('Gone', 'gone')
    const letter = await letterOf('gone')
    await tool('deleteTopic', '-c', 'TestCluster', '-t', 'Gone')
    await t.rejects(letter.resend(), /topic Gone no longer exists/)
  })

  t.test('queryMsgByKey finds messages by tag', async t => {
    await create('Tagged')
    const { messageId } = await mq.send('Tagged', 1, { tag: 'paid' })
    const query = (...more: string[]) =>
      tool('queryMsgByKey', '-t', 'Tagged', '-k', 'paid', ...more)
    t.match((await query('--keyType', 'T')).text, messageId)
    t.match((await query()).text, 'has the key paid')
    t.match((await query('-p', 'X')).text, 'use K for a key, or T for a tag')
  })

  t.test("the group's lower retry limit is reported, and so is the dead letter", async t => {
    await create('Limited', BY_KEY)
    await admin.topics.putGroup(broker, { groupName: 'limited', retryMaxTimes: 1 })
    const dead = new Collector<string>()
    t.teardown(mq.on('deadLetter', ({ group }) => dead.add(group)))
    await mq.consume(
      'Limited',
      { group: 'limited', orderly: true, retries: 20, consumeFrom },
      () => {
        throw new RetryLater({ afterMs: 1 })
      }
    )
    await mq.send('Limited', 'fails', { shardingKey: 'a' })
    t.strictSame(await dead.reach(1), ['limited'])
    t.equal(warnings.filter(text => text.startsWith('LMQ5041')).length, 1)
  })

  t.test('a transactional message waits for its rate limit in the broker', async t => {
    await create('Booked')
    const send = mq.transactional('Booked', () => true, { producerGroup: 'shop' })
    await send(1, () => {}, { shardingKey: 'a' })
    await send(2, () => {}, { shardingKey: 'a', keys: 'second' })
    await mq.consume('Booked', { group: 'booked', consumeFrom, rateByKey: 1 / 60 }, () => {})
    const waiting = () => admin.jobs.waiting('Booked', { key: 'second' })
    t.match(await eventually(async () => (await waiting())[0] ?? false), { group: 'booked' })
  })

  t.test(
    'copies keep their key, lite topic and order, and cancelled ones are left out',
    async t => {
      const to = await start(t)
      for (const each of [create, to.create]) {
        await each('Keys', BY_KEY, 2)
        await each('Rooms', LITE)
        await each('Mails')
      }
      for (const value of [1, 2, 3])
        await mq.send('Keys', value, { shardingKey: 'a', selectQueue: all => all[value % 2]! })
      await mq.send('Rooms', 'hello', { liteTopic: 'room-1' })
      await mq.cancel('Mails', { messageId: (await mq.send('Mails', 'cancelled')).messageId })
      await mq.send('Mails', 'wanted')
      const copy = (topic: string) => tool('copyMessages', '-d', to.cluster.address, '-t', topic)
      const [, , mails] = await Promise.all(['Keys', 'Rooms', 'Mails'].map(copy))
      t.match(mails!.text, /copied: 1\b/)
      const got = new Collector<string>()
      await to.mq.consume(
        'Keys',
        { group: 'keys', orderly: true, consumeFrom },
        (value, { message }) => got.add(`${message.properties.get('__SHARDINGKEY')}${value}`)
      )
      await got.reach(3)
      await to.bindLite('rooms', 'Rooms')
      await to.mq.consume('Rooms', { group: 'rooms', liteTopics: ['room-1'] }, v => got.add(`${v}`))
      t.strictSame(await got.reach(4), ['a1', 'a2', 'a3', 'hello'])
    }
  )

  t.test('a cancelled message stays cancelled when its topic becomes ordered by key', async t => {
    await create('Later')
    const { messageId } = await mq.send('Later', 'cancelled', { shardingKey: 'a' })
    await mq.send('Later', 'wanted', { shardingKey: 'a' })
    t.ok((await mq.cancel('Later', { messageId })).inTime)
    await create('Later', BY_KEY)
    t.strictSame(await (await collect('Later', true)).reach(1), ['wanted'])
  })

  t.test('a cancelled retry does not return with a consumer that starts before it', async t => {
    await create('Restart')
    await mq.send('Restart', 'slow')
    const { messageId } = await mq.send('Restart', 'failing')
    await mq.send('Restart', 'last')
    const options = { group: 'Restart', consumeFrom, closeTimeoutMs: 1 } as const
    const old = await mq.consume('Restart', options, value => {
      if (value === 'failing') throw new Error('later')
      return new Promise<void>(() => {})
    })
    await eventually(async () => (await admin.jobs.waiting('Restart', { messageId })).length > 0)
    t.ok((await mq.cancel('Restart', { messageId })).inTime)
    await old.close()
    t.strictSame(await (await collect('Restart')).reach(2), ['slow', 'last'])
  })

  t.test('a reused deduplication key cancels all its messages that are pending', async t => {
    await create('Carts')
    const got = new Collector<unknown>()
    const consumer = await mq.consume('Carts', { group: 'carts', consumeFrom }, v => got.add(v))
    const once = { deduplicationKey: 'cart', deduplicationWindowMs: 1_000 }
    await mq.send('Carts', 'consumed', once)
    await got.reach(1)
    await consumer.close()
    for (const value of ['first', 'second']) {
      cluster.advance(10_000)
      await mq.send('Carts', value, { ...once, delayMs: HOUR_MS })
    }
    const { inTime, messages } = await mq.cancel('Carts', { deduplicationKey: 'cart' })
    t.strictSame([inTime, messages.length], [true, 2])
  })
})

t.test('relocated messages keep their deduplication key and their order', async t => {
  const { cluster, mq, admin, broker, create, collect } = await start(t, {
    fileReservedTime: '1',
    mappedFileSizeCommitLog: '1048576',
    maxMessageSize: '262144'
  })
  const fill = async (): Promise<void> => {
    for (let i = 0; i < 12; i++) await mq.send('Other', 'x'.repeat(200_000))
  }
  const expire = async (
    afterMs: number,
    { queueOffset }: { queueOffset: number }
  ): Promise<void> => {
    cluster.advance(afterMs)
    await eventually(async () => {
      await admin.brokers.deleteExpiredCommitLog(broker)
      const { offsetTable } = await admin.topics.stats(broker, 'Other')
      return offsetTable.some(([, { minOffset }]) => minOffset > queueOffset)
    })
  }
  await Promise.all([create('Lamps'), create('Other')])
  const deliverAtMs = cluster.nowMs + 24 * HOUR_MS
  await mq.send('Lamps', 'timed', { deliverAtMs, deduplicationKey: 'timed' })
  await mq.send('Lamps', 'delayed', { delayLevel: 1, deduplicationKey: 'delayed' })
  await mq.send('Lamps', 'on', { deliverAtMs })
  const first = await mq.send('Other', 'first')
  await fill()
  cluster.advance(3_000_000)
  await fill()
  await mq.send('Lamps', 'off', { deliverAtMs })
  // A minute after the deduplication window, its keys no longer hold the log.
  await expire(660_000, first)
  const second = await mq.send('Other', 'second')
  await fill()
  await expire(2 * HOUR_MS, second)
  for (const deduplicationKey of ['timed', 'delayed'])
    t.ok((await mq.cancel('Lamps', { deduplicationKey })).inTime, deduplicationKey)
  const got = await collect('Lamps', true)
  cluster.advance(24 * HOUR_MS)
  t.strictSame(await got.reach(2), ['on', 'off'])
})
