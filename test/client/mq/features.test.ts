// tier: default
import t from 'tap'
import { type Delivery, RetryLater, topic } from '../../../src/client/index.ts'
import { retryPolicyOf } from '../../../src/client/mq/backoff.ts'
import { eventually } from '../../broker/helpers.ts'
import { thorough } from '../../helpers/needs.ts'
import { Collector } from '../cluster.ts'
import { HOUR_MS, newGate, startFixture } from './fixture.ts'

const { cluster, mq, admin, problems, client } = await startFixture(t)
const KINDS = {
  plain: { queues: 1 },
  ranked: { priorities: 3 },
  keyed: { orderBy: 'key' }
} as const
const BAD = { code: 'BAD_ARGUMENT' }

t.test('a declared topic is created at first use, and one that differs is rejected', async t => {
  const Mails = topic<number>('Mails', { priorities: 10 })
  await Promise.all([0, 9, 4].map(priority => mq.send(Mails, priority, { priority })))
  const got = new Collector<number>()
  await mq.consume(Mails, { group: 'mails', concurrency: 1 }, value => got.add(value))
  t.strictSame(await got.reach(3), [9, 4, 0])
  await t.rejects(
    mq.send(topic('Mails', { priorities: 5 }), 1),
    /has 10 priorities, but it is declared with 5/
  )
  const byKey = mq.consume(topic('Mails', { orderBy: 'key' }), { group: 'other' }, () => {})
  await t.rejects(byKey, /is a priority topic, but it is declared as a topic ordered by key/)
  await mq.send(topic('Prices', { compacted: true, queues: 2 }), 1, { keys: 'tea' })
  const [leader] = await admin.leaders('TestCluster')
  const { attributes, writeQueueNums } = await admin.topics.config(leader!, 'Prices')
  t.strictSame([attributes.get('cleanup.policy'), writeQueueNums], ['COMPACTION', 2])
  await t.rejects(mq.send(topic('Wide', { queues: 65 }), 1), /1 to 64 queues/)
  t.throws(() => topic('Both', { priorities: 2, orderBy: 'key' }), /cannot both overtake/)
  // @ts-expect-error: misspelt
  t.throws(() => topic('Typo', { prioritys: 2 }), /priorities/)
  // @ts-expect-error: misspelt
  const typo = admin.createTopic('TestCluster', 'Typo', { attributes: { 'message.typ': 'LITE' } })
  await t.rejects(typo)
})

t.test('a declared compacted topic keeps each key in one queue, and in order', async t => {
  const Stock = topic<number>('Stock', { compacted: true })
  const sent = []
  for (const value of [1, 2]) sent.push(await mq.send(Stock, value, { keys: 'lamp' }))
  t.strictSame(sent[1]!.queue, sent[0]!.queue)
  await t.rejects(mq.send(Stock, 3), /pass the option keys/)
  await t.rejects(mq.send(topic('Stock', { queues: 9 }), 3), /or use another name$/)
  const { messages } = await mq.cancel(Stock, { messageId: sent[1]!.messageId })
  t.match(messages, [{ outcome: 'tooLate', reason: /compacted topic/ }])
  const got = new Collector<number>()
  await mq.consume(Stock, { group: 'stock', backoff: 0 }, (value, { attempt }) => {
    if (value === 1 && attempt === 1) throw new RetryLater()
    got.add(value)
  })
  t.strictSame(await got.reach(2), [1, 2])
  t.strictSame(topic('Plain', {}), topic('Plain'))
})

t.test('a consumer follows the order by key, or reports that it does not', async t => {
  const Commands = topic<number>('Commands', { orderBy: 'key' })
  for (let n = 0; n < 6; n++) await mq.send(Commands, n, { shardingKey: 'device' })
  const ended = new Collector<number>()
  await mq.consume('Commands', { group: 'commands', backoff: 0 }, async (n, { attempt }) => {
    if (n === 1 && attempt === 1) throw new RetryLater()
    ended.add(n as number)
  })
  t.strictSame(await ended.reach(6), [0, 1, 2, 3, 4, 5])
  await mq.consume(Commands, { group: 'careless', orderly: false }, () => {})
  await eventually(async () => problems.items.some(text => text.includes('run concurrently')))
})

for (const [kind, features] of Object.entries(KINDS)) {
  const depth = () => (kind === 'plain' ? {} : thorough())
  t.test(`a job that has not begun can be cancelled: ${kind}`, depth(), async t => {
    const Jobs = topic<number>(`Cancel-${kind}`, features)
    const ids: string[] = []
    for (let n = 0; n < 40; n++) ids.push((await mq.send(Jobs, n, { shardingKey: 'k' })).messageId)
    const got = new Collector<number>()
    const gate = newGate()
    await mq.consume(Jobs, { group: Jobs.name, concurrency: 1 }, n => {
      got.add(n)
      return gate.opened
    })
    await got.reach(1)
    const outcomes = []
    for (const at of [0, 1, 2, 38])
      outcomes.push((await mq.cancel(Jobs, { messageId: ids[at]! })).messages[0]?.outcome)
    t.strictSame(outcomes, ['tooLate', 'cancelled', 'cancelled', 'cancelled'])
    t.match(await mq.state(Jobs, ids[1]!), { state: 'cancelled' })
    t.match(await mq.counts(Jobs, Jobs.name), { running: 1, waiting: 36 })
    gate.open()
    t.strictSame(
      await got.reach(37),
      [...ids.keys()].filter(n => ![1, 2, 38].includes(n))
    )
  })

  t.test(`a job is unique until it begins: ${kind}`, depth(), async t => {
    const Jobs = topic<string>(`Unique-${kind}`, features)
    const send = async (value: string) =>
      (
        await mq.send(Jobs, value, {
          deduplicationKey: 'k',
          shardingKey: 'k',
          uniqueWhileWaiting: true
        })
      ).isDuplicate
    t.strictSame(await Promise.all(['first', 'x', 'x'].map(send)), [false, true, true])
    const got = new Collector<string>()
    const gate = newGate()
    await mq.consume(Jobs, { group: Jobs.name, concurrency: 1 }, value => {
      got.add(value)
      return gate.opened
    })
    await got.reach(1)
    t.strictSame([await send('cancelled'), await send('x')], [false, true])
    t.equal((await mq.cancel(Jobs, { deduplicationKey: 'k' })).inTime, true)
    t.strictSame([await send('second'), await send('x')], [false, true])
    gate.open()
    t.strictSame(await got.reach(2), ['first', 'second'])
  })

  t.test(`globalConcurrency limits the handlers of all members: ${kind}`, thorough(), async t => {
    const Jobs = topic<number>(`Limited-${kind}`, kind === 'plain' ? { queues: 4 } : features)
    const done = new Collector<number>()
    const gate = newGate()
    let running = 0
    let most = 0
    const handle = async (n: number): Promise<void> => {
      most = Math.max(most, ++running)
      if (running === 3) gate.open()
      await gate.opened
      await mq.counts(Jobs, Jobs.name)
      running--
      done.add(n)
    }
    const members = [await client(), await client()]
    for (const each of members)
      await each.consume(Jobs, { group: Jobs.name, globalConcurrency: 3 }, handle)
    for (let n = 0; n < 30; n++)
      void mq.send(Jobs, n, kind === 'ranked' ? {} : { shardingKey: `${n}` })
    await eventually(async () => new Set(done.items).size === 30)
    t.equal(most, 3)
    await Promise.all(members.map(each => each.close()))
  })
}

t.test('a job that a closed worker had fetched can be cancelled', async t => {
  const Jobs = topic<number>('Handed', { queues: 1 })
  await mq.send(Jobs, 0)
  const { messageId } = await mq.send(Jobs, 1)
  const [begun, closing] = [newGate(), newGate()]
  const worker = await mq.consume(Jobs, { group: 'handed', concurrency: 1 }, () => {
    begun.open()
    return closing.opened
  })
  await begun.opened
  await Promise.all([worker.close(), closing.open()])
  t.equal((await mq.cancel(Jobs, { messageId })).inTime, true)
})

t.test('an urgent job gets the next permit of a rate limit', async t => {
  const Jobs = topic<string>('Rated', { priorities: 10 })
  for (let n = 0; n < 4; n++) await mq.send(Jobs, 'low')
  const got = new Collector<string>()
  const consumer = await mq.consume(Jobs, { group: 'rated', ratePerSecond: 1 / 3_600 }, each =>
    got.add(each)
  )
  await got.reach(1)
  await mq.counts(Jobs, 'rated')
  await mq.send(Jobs, 'urgent', { priority: 9 })
  cluster.advance(HOUR_MS)
  t.strictSame(await got.reach(2), ['low', 'urgent'])
  await consumer.close()
})

t.test('a debounced job replaces the last one that is still delayed', async t => {
  const send = (value: number) =>
    mq.send('Saves', value, { deduplicationKey: 'k', debounceMs: HOUR_MS })
  const [first] = await Promise.all([1, 2, 3].map(send))
  t.match(await mq.state('Saves', first!.messageId), { state: 'cancelled' })
  cluster.advance(HOUR_MS / 2)
  await send(4)
  cluster.advance(HOUR_MS / 2 + 1_000)
  t.match(await mq.delayed('Saves'), { length: 1, 0: { value: 4 } })
  const got = new Collector<unknown>()
  await mq.consume('Saves', { group: 'saves' }, value => got.add(value))
  cluster.advance(HOUR_MS)
  await got.reach(1)
  await send(5)
  cluster.advance(HOUR_MS + 1_000)
  t.strictSame(await got.reach(2), [4, 5])
  const replaced = await send(6)
  await mq.send('Saves', 7, { deduplicationKey: 'k', debounceMs: 0 })
  t.strictSame(await got.reach(3), [4, 5, 7])
  t.match(await mq.state('Saves', replaced.messageId), { state: 'cancelled' })
  await t.rejects(mq.send('Saves', 1, { debounceMs: 5 }), BAD)
  await t.rejects(
    mq.send('Saves', 1, { deduplicationKey: 'k', debounceMs: 5, deduplicationWindowMs: 5 }),
    BAD
  )
  const unique = { deduplicationKey: 'k', uniqueWhileWaiting: true, keys: 'k' }
  await t.rejects(
    mq.send(topic('Prices', { compacted: true }), 1, unique),
    /must replace the waiting one/
  )
})

t.test('backoff chooses the delay of a retry', async t => {
  const delays = (backoff: Parameters<typeof retryPolicyOf>[0], error: unknown = 'failed') =>
    [1, 2, 3].map(
      attempt => (retryPolicyOf(backoff, () => 1)(attempt, error) as RetryLater).afterMs
    )
  t.strictSame(delays({ type: 'exponential', delayMs: 10, maxDelayMs: 30 }), [10, 20, 30])
  t.strictSame(delays({ type: 'fixed', delayMs: 10, jitter: 0.5 }), [5, 5, 5])
  t.strictSame(
    delays(attempt => attempt * 7),
    [7, 14, 21]
  )
  t.strictSame(delays(10, new RetryLater({ afterMs: 3 })), [3, 3, 3])
  t.throws(() => delays({ type: 'fixed', delay: 10 } as never), BAD)
  await mq.consume('Flaky', { group: 'flaky', backoff: 5 * HOUR_MS }, () =>
    Promise.reject(new Error('down'))
  )
  await mq.send('Flaky', 1)
  const retry = await eventually(async () => (await mq.retrying('Flaky', 'flaky'))[0])
  t.match(retry, { reason: 'down' })
  t.equal(Math.round((retry.dueAtMs - cluster.nowMs) / HOUR_MS), 5)
})

for (const kind of ['plain', 'keyed'] as const)
  t.test(`a retry waits the brokers' longest delay at most: ${kind}`, thorough(), async t => {
    const Jobs = topic<number>(`Patient-${kind}`, KINDS[kind])
    const options = { group: Jobs.name, backoff: 168 * HOUR_MS }
    const consumer = await mq.consume(Jobs, options, () => Promise.reject(new Error('down')))
    await mq.send(Jobs, 1, { shardingKey: 'k' })
    const retry = await eventually(async () => (await mq.retrying(Jobs, Jobs.name))[0])
    t.equal(Math.round((retry.dueAtMs - cluster.nowMs) / HOUR_MS), 72)
    t.match(problems.items.splice(0).join(), /exceeds the brokers' timerMaxDelaySec/)
    await consumer.close()
  })

t.test('a computed delay is accepted, and one that is too long names its setting', async t => {
  await mq.send('Computed', 'now', { delayMs: 0 })
  await mq.send('Computed', 'later', { delayMs: HOUR_MS + 0.5 })
  t.match(await mq.counts('Computed', 'none'), { waiting: 1, delayed: 1 })
  await t.rejects(mq.send('Computed', 1, { delayMs: 168 * HOUR_MS }), /timerMaxDelaySec/)
})

t.test("recurring jobs take Spring's expressions, intervals and bounds", async t => {
  const DAY_MS = 24 * HOUR_MS
  const startDate = (Math.floor(cluster.nowMs / (7 * DAY_MS)) + 2) * 7 * DAY_MS + 1
  const firstOf = async (cron: string) =>
    (await mq.every(cron, 'Spring', 1, { name: 'k', startDate })).nextAtMs - startDate + 1
  t.equal(await firstOf('0 0/5 * * * ?'), 300_000)
  t.equal(await firstOf('0 0 0 ? * FRI *'), DAY_MS, 'the weeks since 1970 begin on Thursday')
  const { nextAtMs } = await mq.every('0 15 10 L-2 * ?', 'Spring', 1, {
    name: 'k',
    startDate: new Date('2099-02-01')
  })
  t.equal(new Date(nextAtMs).toISOString(), '2099-02-26T10:15:00.000Z')
  await t.rejects(mq.every('0 0 0 * * ? 2099', 'Spring', 1), /use startDate and endDate/)
  await t.rejects(mq.every({ everyMs: 500, startDate } as never, 'Spring', 1), BAD)
  await mq.removeRepeatingJob('Spring', 'k')
  await t.rejects(mq.every('@daily', 'Spring', 1, { endDate: new Date(1_000) }), /would never tick/)
  await t.rejects(mq.every({ everyMs: 5 }, 'Spring', 1), /at least 100/)

  const start = Math.round(cluster.nowMs) + HOUR_MS
  const bounds = { startDate: start, endDate: start + 4 * HOUR_MS }
  for (const missedTicks of ['all', 'once', 'skip'] as const)
    await mq.every({ everyMs: HOUR_MS }, 'Ticks', missedTicks, { ...bounds, missedTicks })
  const got = new Collector<Delivery>()
  await mq.consume('Ticks', { group: 'ticks' }, (_, each) => got.add(each))
  cluster.advance(3.5 * HOUR_MS)
  await got.reach(4)
  await eventually(async () =>
    (await mq.repeatingJobs('Ticks')).every(job => job.nextAtMs > cluster.nowMs)
  )
  cluster.advance(start + 3 * HOUR_MS - cluster.nowMs)
  await got.reach(7)
  cluster.advance(start + 4 * HOUR_MS - cluster.nowMs)
  const ticks = await got.reach(10)
  const hoursOf = (value: string) =>
    ticks
      .flatMap(each => (each.value === value ? (each.scheduledAtMs! - start) / HOUR_MS : []))
      .sort()
  t.strictSame(['all', 'once', 'skip'].map(hoursOf), [
    [0, 1, 2, 3, 4],
    [0, 3, 4],
    [3, 4]
  ])
  t.strictSame(await mq.repeatingJobs('Ticks'), [], 'a job is removed with its last tick')
})
