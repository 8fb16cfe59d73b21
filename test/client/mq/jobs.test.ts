// tier: thorough (a long series of cases)
import t from 'tap'
import { Admin, connect, type Delivery, RetryLater } from '../../../src/client/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { eventually } from '../../broker/helpers.ts'
import { mqadmin } from '../../launch/programs.ts'
import { Collector, TIMEOUT_MS } from '../cluster.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
/** For large messages, and a thousand sends at a time. */
const LONG_TIMEOUT = { callTimeoutMs: TIMEOUT_MS, sendTimeoutMs: TIMEOUT_MS }

t.test('jobs in the cluster for tests', async t => {
  // No retry falls due unless the test moves the clock.
  const messageDelayLevel = Array(18).fill('1h').join(' ')
  const cluster = await startCluster({ settings: { maxRepeatingJobs: '20', messageDelayLevel } })
  const problems = new Collector<string>()
  const mq = await connect(cluster.address, {
    ...LONG_TIMEOUT,
    onError: error => problems.add(error.message)
  })
  const admin = new Admin({ nameServers: cluster.address, callTimeoutMs: TIMEOUT_MS })
  t.teardown(async () => {
    await Promise.all([mq.close(), admin.close()])
    await cluster.close()
  })
  const tool = (...argv: string[]) => mqadmin(...argv, '-n', cluster.address)
  const create = (topic: string, queues = 1, attributes = {}) =>
    admin.createTopic('TestCluster', topic, { queues, attributes })
  const collect = async (topic: string): Promise<Collector<unknown>> => {
    const got = new Collector<unknown>()
    await mq.consume(topic, { group: topic, consumeFrom: 'first' }, value => got.add(value))
    return got
  }
  /** Resolves to the waiting retry of a message, when there is one with this number. */
  const retryOf = (topic: string, messageId: string, number = 1) =>
    eventually(async () => {
      const [found] = await admin.jobs.waiting(topic, { messageId })
      return found?.reconsumeTimes === number && found
    })

  t.test('ten replicas define one job, which is changed and removed by its name', async t => {
    const options = { name: 'report', timeZone: 'Asia/Tokyo', tag: 'daily' }
    const define = () => mq.every('0 7 * * *', 'Reports', 'old', options)
    const [job] = await Promise.all(Array.from({ length: 10 }, define))
    t.strictSame(await mq.repeatingJobs('Reports'), [job])
    t.equal(job!.nextAtMs % DAY_MS, 22 * HOUR_MS)
    const got = new Collector<Delivery>()
    await mq.consume('Reports', { group: 'reports', tags: 'daily' }, (_, each) => got.add(each))
    cluster.advance(job!.nextAtMs - cluster.nowMs + DAY_MS)
    await got.reach(2)
    await mq.every('0 8 * * *', 'Reports', 'new', options)
    cluster.advance(HOUR_MS)
    const ticks = (await got.reach(3)).map(each => [
      each.scheduledAtMs! - job!.nextAtMs,
      each.value
    ])
    t.strictSame(
      ticks.sort(([a], [b]) => Number(a) - Number(b)),
      [
        [0, 'old'],
        [DAY_MS, 'old'],
        [DAY_MS + HOUR_MS, 'new']
      ]
    )
    t.match((await tool('listRepeatingJobs')).text, /Reports +report +0 8 \* \* \* +Asia\/Tokyo/)
    t.equal((await tool('removeRepeatingJob', '-t', 'Reports', '--name', 'report')).status, 0)
    t.equal(await mq.removeRepeatingJob('Reports', 'report'), false)
    t.strictSame(await mq.repeatingJobs(), [])
  })

  t.test('a job makes up for a hundred ticks, and ends with its topic', async t => {
    await create('Often')
    await mq.every('0 * * * *', 'Often', 1)
    cluster.advance(200 * HOUR_MS)
    await eventually(async () => (await mq.repeatingJobs('Often'))[0]!.nextAtMs > cluster.nowMs)
    t.equal(await admin.messages.maxOffset({ topic: 'Often', brokerName: 'test', queueId: 0 }), 100)
    await admin.deleteTopic('TestCluster', 'Often')
    await eventually(async () => (await mq.repeatingJobs()).length === 0)
  })

  t.test('jobs are rejected with the reason, and one topic leaves capacity for others', async t => {
    await t.rejects(mq.every('0 25 * * *', 'Bad', 1), {
      code: 'REFUSED',
      message: /not a cron expression/
    })
    await t.rejects(mq.every('@daily', 'Bad', 1, { timeZone: 'Nowhere' }), /not a time zone/)
    await t.rejects(mq.every('@daily', 'Bad', 'x'.repeat(65_536)), /recurring job is 65536/)
    await t.rejects(mq.every('*/3 0 0 1 1 *', 'Greedy', 1), /too many/, 'each tick a minute counts')
    await mq.every('*/6 0 0 1 1 *', 'Greedy', 1, { name: 'a' })
    await t.rejects(mq.every('@yearly', 'Greedy', 1), /Greedy has too many recurring jobs/)
    await mq.every('*/6 0 0 1 1 *', 'Greedy', 2, { name: 'a' })
    await mq.every('@yearly', 'Modest', 1, { name: 'a' })
    for (const topic of ['Greedy', 'Modest']) t.ok(await mq.removeRepeatingJob(topic, 'a'))
  })

  t.test('sends with one deduplication key store one message within the time', async t => {
    const once = { deduplicationKey: 'order 17', deduplicationWindowMs: HOUR_MS }
    const sent = await Promise.all([1, 2, 3, 4, 5].map(() => mq.send('Once', 'first', once)))
    const first = sent.find(({ isDuplicate }) => !isDuplicate)!
    t.strictSame(
      sent.filter(each => each !== first),
      Array(4).fill({ ...first, isDuplicate: true })
    )
    const later = { deduplicationKey: 'later', delayMs: HOUR_MS }
    const delayed = await mq.send('Once', 'delayed', later)
    t.strictSame(await mq.send('Once', 'again', later), { ...delayed, isDuplicate: true })
    t.equal((await mq.send('Other', 1, once)).isDuplicate, false, 'a key belongs to its topic')
    cluster.advance(HOUR_MS)
    await mq.send('Once', 'second', once)
    const got = await collect('Once')
    t.strictSame(
      (await got.reach(3)).sort((a, b) => String(a).localeCompare(String(b))),
      ['delayed', 'first', 'second']
    )
    await t.rejects(
      mq.send('Once', 1, { ...once, deduplicationWindowMs: 99 * DAY_MS }),
      /deduplicationReservedTime/
    )
  })

  t.test('deduplication holds in every kind of topic', async t => {
    await create('Lite', 2, { 'message.type': 'LITE' })
    await create('Keyed', 2, { 'order.by': 'KEY' })
    await create('Levels', 2)
    for (const [topic, given] of [
      ['Lite', { liteTopic: 'chat' }],
      ['Keyed', { shardingKey: 'k' }],
      ['Levels', { delayLevel: 1 }]
    ] as const) {
      const send = () => mq.send(topic, 1, { ...given, deduplicationKey: 'k' })
      t.strictSame([(await send()).isDuplicate, (await send()).isDuplicate], [false, true], topic)
    }
  })

  t.test('a deduplication key ends with the topic that held its message', async t => {
    const send = (key: string) => mq.send('Renewed', key, { deduplicationKey: key })
    await create('Renewed')
    for (const key of ['a', 'b']) await send(key)
    await admin.deleteTopic('TestCluster', 'Renewed')
    await create('Renewed')
    t.equal((await send('b')).isDuplicate, false, 'its offset is behind the end of the queue')
    t.equal((await send('a')).isDuplicate, false, 'another message has its offset')
    t.equal((await send('a')).isDuplicate, true)
  })

  t.test('higher priorities are consumed first, and retried as any message', async t => {
    await create('Ranked', 4, { 'message.type': 'PRIORITY' })
    for (const priority of [1, 3, 2, 3]) await mq.send('Ranked', priority, { priority })
    for (let i = 0; i < 4; i++) await mq.send('Ranked', 0)
    const late = await mq.send('Ranked', 'late', { priority: 2, delayMs: HOUR_MS })
    t.equal(late.queue.queueId, 2, 'a delayed message keeps its priority')
    await mq.cancel('Ranked', { messageId: late.messageId })
    const got = new Collector<unknown>()
    const options = { group: 'ranked', concurrency: 1, retries: 1 }
    await mq.consume('Ranked', options, (value, { attempt }) => {
      got.add(attempt === 1 ? value : `${value} again`)
      if (value === 'bad') throw new Error('no luck')
    })
    t.strictSame(await got.reach(8), [3, 3, 2, 1, 0, 0, 0, 0])
    const deadLettered = new Promise(resolve =>
      mq.on('deadLetter', ({ reason }) => resolve(reason))
    )
    const { messageId } = await mq.send('Ranked', 'bad', { priority: 1 })
    await retryOf('Ranked', messageId)
    await admin.jobs.retryNow('Ranked', 'ranked', messageId)
    t.equal(await deadLettered, 'no luck')
    t.strictSame(got.items.slice(8), ['bad', 'bad again'])
  })

  t.test('a retry shares the concurrency limit with priority messages', async t => {
    await create('Narrow', 2, { 'message.type': 'PRIORITY' })
    const got = new Collector<string>()
    const release = new Collector<true>()
    await mq.consume('Narrow', { group: 'narrow', concurrency: 1 }, async (given, { attempt }) => {
      const value = String(given)
      got.add(`${value} ${attempt}`)
      if (value === 'failing' && attempt === 1) throw new Error('not yet')
      if (value === 'slow') got.add(`released ${await release.reach(1)}`)
    })
    const { messageId } = await mq.send('Narrow', 'failing')
    await retryOf('Narrow', messageId)
    await mq.send('Narrow', 'slow')
    await got.reach(2)
    await admin.jobs.retryNow('Narrow', 'narrow', messageId)
    // The held pull completed before this request, so the consumer has the retry.
    await admin.jobs.waiting('Narrow', { messageId })
    release.add(true)
    t.strictSame(await got.reach(4), ['failing 1', 'slow 1', 'released true', 'failing 2'])
  })

  t.test('a message released by a closed consumer is retried under its topic', async t => {
    await create('Handed', 2, { 'message.type': 'PRIORITY' })
    const got = new Collector<string>()
    const first = await mq.consume('Handed', { group: 'handed', closeTimeoutMs: 1 }, () => {
      got.add('held')
      return new Promise(() => {})
    })
    const { messageId } = await mq.send('Handed', 1, { deduplicationKey: 'k' })
    await got.reach(1)
    await first.close()
    await mq.consume('Handed', { group: 'handed' }, (_, { attempt, message }) => {
      got.add(`${message.topic} ${attempt}`)
      if (attempt === 1) throw new Error('not yet')
    })
    await got.reach(2)
    await retryOf('Handed', messageId)
    await admin.jobs.retryNow('Handed', 'handed', messageId)
    t.strictSame(await got.reach(3), ['held', 'Handed 1', 'Handed 2'])
  })

  t.test('a priority that would not count is rejected', async t => {
    await t.rejects(mq.send('Once', 1, { priority: 1 }), /Once has no priorities.*updateTopic/)
    await t.rejects(mq.every('@daily', 'Missing', 1, { priority: 1 }), /has no priorities/)
    await t.rejects(mq.send('Ranked', 1, { priority: 4 }), /priorities 0 to 3, not 4/)
    await t.rejects(mq.send('Ranked', 1, { priority: 1, shardingKey: 'k' }), {
      code: 'BAD_ARGUMENT'
    })
    problems.items.length = 0
    const orderly = await mq.consume('Ranked', { group: 'inOrder', orderly: true }, () => {})
    t.match(await problems.reach(1), [/read a topic by queue/])
    await orderly.close()
  })

  t.test('a message is cancelled while it waits, and too late afterwards', async t => {
    await create('Remind')
    const send = (value: string, options = {}) => mq.send('Remind', value, options)
    const timed = await send('timed', { delayMs: HOUR_MS })
    await send('by level', { delayLevel: 17, keys: 'order-1' })
    await send('queued', { keys: 'order-1' })
    await send('once', { deduplicationKey: 'd', delayMs: HOUR_MS })
    await mq.send('Other', 'foreign', { delayMs: HOUR_MS, keys: 'order-1' })
    const kept = await send('kept', { delayLevel: 17 })
    const { messageId } = timed
    const cancelled = {
      inTime: true,
      messages: [{ messageId, group: null, outcome: 'cancelled', reason: null }]
    }
    t.strictSame(await mq.cancel('Other', { messageId }), { inTime: false, messages: [] })
    t.strictSame(await mq.cancel('Remind', { messageId }), cancelled)
    t.strictSame(await mq.cancel('Remind', { messageId }), cancelled, 'and again')
    const byKey = await mq.cancel('Remind', { key: 'order-1' })
    t.strictSame([byKey.inTime, byKey.messages.length], [true, 2])
    t.ok((await mq.cancel('Remind', { deduplicationKey: 'd' })).inTime)
    await send('once more', { deduplicationKey: 'd' })
    const got = await collect('Remind')
    await got.reach(1)
    cluster.advance(HOUR_MS)
    await got.reach(2)
    const late = await mq.cancel('Remind', { messageId: kept.messageId })
    t.match(late, { inTime: false, messages: [{ outcome: 'tooLate' }] })
    t.strictSame(got.items, ['once more', 'kept'])
    t.strictSame(await mq.cancel('Remind', { key: 'order-1' }), byKey, 'when it was read past')
    t.equal(await admin.messages.maxOffset(kept.queue), 3, 'no other one has reached the queue')
    await t.rejects(mq.cancel('Remind', messageId as never), { code: 'BAD_ARGUMENT' })
  })

  t.test('a key cancels any number of messages, and only those of its topic', async t => {
    const options = { delayMs: 2 * DAY_MS, keys: 'tenant' }
    await mq.send('Remind', 'own', options)
    await Promise.all(Array.from({ length: 1_001 }, () => mq.send('Other', 'foreign', options)))
    t.ok((await mq.cancel('Remind', { key: 'tenant' })).inTime)
    await t.rejects(mq.deliverNow('Other', { key: 'tenant' }), /too many messages/)
    for (const more of [{}, { delayLevel: 1 }])
      await mq.send('Other', 1, { ...more, keys: 'tenant' })
    const { inTime, messages } = await mq.cancel('Other', { key: 'tenant' })
    t.strictSame([inTime, messages.length], [true, 1_003])
    const delayed = await mq.delayed('Other')
    t.strictSame(
      delayed.filter(({ dueAtMs }) => dueAtMs > cluster.nowMs + DAY_MS),
      []
    )
  })

  t.test('a large message is found after many retries', async t => {
    await create('Large')
    const calls = new Collector<null>()
    await mq.consume('Large', { group: 'large' }, () => {
      calls.add(null)
      throw new Error('no')
    })
    const large = await connect(cluster.address, { ...LONG_TIMEOUT, compressFromBytes: 4_194_304 })
    t.teardown(() => large.close())
    const { messageId } = await large.send('Large', 'x'.repeat(4_000_000))
    for (let number = 1; number <= 5; number++) {
      // Each search for the retry reads all copies.
      await calls.reach(number)
      await retryOf('Large', messageId, number)
      if (number < 5) await admin.jobs.retryNow('Large', 'large', messageId)
    }
    t.ok((await mq.cancel('Large', { messageId })).inTime)
  })

  for (const [topic, error] of [
    ['ByLevel', new Error('refused')],
    ['ByTime', new RetryLater({ afterMs: HOUR_MS })]
  ] as const)
    t.test(`a retry is delivered early, skipped or cancelled: ${topic}`, async t => {
      await create(topic)
      const got = new Collector<string>()
      await mq.consume(topic, { group: topic }, (value, { attempt }) => {
        got.add(`${value} ${attempt}`)
        if (value !== 'c' || attempt === 1) throw error
      })
      const { messageId } = await mq.send(topic, 'a')
      t.match(await retryOf(topic, messageId), { group: topic, isCancelled: false })
      t.equal(await admin.jobs.retryNow(topic, 'another', messageId), false)
      const named = ['-t', topic, '-g', topic, '-i', messageId]
      t.equal((await tool('retryMessage', ...named)).status, 0)
      await retryOf(topic, messageId, 2)
      t.equal(await admin.jobs.skipRetry(topic, topic, messageId), true)
      t.match(await tool('skipMessage', ...named), { status: 1, text: /has no pending retry/ })
      t.match(await retryOf(topic, messageId, 2), { isCancelled: true })
      const b = await mq.send(topic, 'b')
      await retryOf(topic, b.messageId)
      t.strictSame(await mq.cancel(topic, { messageId: b.messageId }), {
        inTime: true,
        messages: [{ messageId: b.messageId, group: topic, outcome: 'cancelled', reason: null }]
      })
      await retryOf(topic, (await mq.send(topic, 'c')).messageId)
      cluster.advance(HOUR_MS)
      t.strictSame(await got.reach(5), ['a 1', 'a 2', 'b 1', 'c 1', 'c 2'])
      const retries = { topic: `%RETRY%${topic}`, brokerName: 'test', queueId: 0 }
      t.equal(await admin.messages.maxOffset(retries), 2)
    })
})

t.test('a new group starts with the next message in every priority', async t => {
  // As for a topic whose first messages are gone.
  const cluster = await startCluster({ settings: { initPopOffsetByCheckMsgInMem: 'false' } })
  const mq = await connect(cluster.address)
  const admin = new Admin({ nameServers: cluster.address })
  t.teardown(async () => {
    await Promise.all([mq.close(), admin.close()])
    await cluster.close()
  })
  const attributes = { 'message.type': 'PRIORITY' }
  await admin.createTopic('TestCluster', 'T', { queues: 2, attributes })
  await mq.send('T', 'old', { priority: 1 })
  const got = new Collector<unknown>()
  const release = new Collector<true>()
  await mq.consume('T', { group: 'new', concurrency: 1, consumeFrom: 'last' }, async value => {
    got.add(value)
    await release.reach(1)
  })
  await mq.send('T', 'high', { priority: 1 })
  for (const value of ['a', 'b', 'last']) await mq.send('T', value)
  release.add(true)
  while (!got.items.includes('last')) await got.reach(got.items.length + 1)
  t.strictSame(got.items, ['high', 'a', 'b', 'last'])
})
