// tier: thorough (starts many brokers)
import { execFile } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import t from 'tap'
import {
  Admin,
  connect,
  Producer,
  RetryLater,
  TransactionProducer,
  topic
} from '../../src/client/index.ts'
import { endOfTick } from '../../src/platform/index.ts'
import { startCluster, TestCluster } from '../../src/testing/cluster.ts'
import { AdvanceableClock } from '../../src/testing/movedClock.ts'
import { Collector, TIMEOUT_MS } from '../client/cluster.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import { PopReader } from '../helpers/readers.ts'

const DAY_MS = 86_400_000

t.test('a message sent to a new cluster is received', async t => {
  await using cluster = await startCluster()
  await using mq = await connect(cluster.address)
  const got = new Collector<unknown>()
  await mq.consume('Greetings', { group: 'readers', consumeFrom: 'first' }, text => got.add(text))
  await mq.send('Greetings', 'hello')
  t.strictSame(await got.reach(1), ['hello'])
})

t.test('messages that fall due when the clock is advanced are delivered immediately', async t => {
  await using cluster = await startCluster()
  await using mq = await connect(cluster.address)
  const got = new Collector<unknown>()
  await mq.consume('Reminders', { group: 'readers', consumeFrom: 'first' }, text => got.add(text))
  await mq.send('Reminders', 'in two days', { delayMs: 2 * DAY_MS })
  await mq.send('Reminders', 'now')
  t.strictSame(await got.reach(1), ['now'])
  const beganMs = cluster.nowMs
  cluster.advance(DAY_MS)
  t.ok(cluster.nowMs - beganMs >= DAY_MS)
  await mq.send('Reminders', 'a day later')
  t.strictSame(await got.reach(2), ['now', 'a day later'])
  cluster.advance(DAY_MS)
  t.strictSame(await got.reach(3), ['now', 'a day later', 'in two days'])
  t.throws(() => cluster.advance(-1), /not negative/)
})

t.test('the reminder is delivered three days later', async t => {
  await using cluster = await startCluster()
  await using mq = await connect(cluster.address)
  const reminded = new Promise(resolve => {
    void mq.consume('Reminders', { group: 'mail' }, resolve)
  })
  await mq.send('Reminders', 'renew the passport', { delayMs: 3 * DAY_MS })
  cluster.advance(3 * DAY_MS)
  t.equal(await reminded, 'renew the passport')
})

t.test('retries are delivered when they are due', async t => {
  await using cluster = await startCluster()
  await using mq = await connect(cluster.address, { onError: () => {} })
  const attempts = new Collector<number>()
  await mq.consume('Jobs', { group: 'workers', consumeFrom: 'first' }, (_, { attempt }) => {
    attempts.add(attempt)
    if (attempt < 3) throw new Error('not yet')
  })
  await mq.send('Jobs', 1)
  t.strictSame(await cluster.advanceUntil(attempts.reach(3)), [1, 2, 3])
  const failed = Promise.reject(new Error('an event that fails'))
  await t.rejects(cluster.advanceUntil(failed), /an event that fails/)
})

t.test('the clock jumps to each due time, however far, and no further', async t => {
  await using cluster = await startCluster()
  await using mq = await connect(cluster.address)
  const got = new Collector<unknown>()
  const Later = topic<string>('Later')
  await mq.consume(Later, { group: 'readers' }, (text, { attempt }) => {
    got.add(text)
    if (attempt === 1) throw new RetryLater({ afterMs: DAY_MS })
  })
  const beganMs = cluster.nowMs
  const advances = t.capture(cluster, 'advance', cluster.advance)
  await mq.send(Later, 'in three days', { delayMs: 3 * DAY_MS })
  await cluster.advanceUntil(got.reach(2), 1)
  const steps = advances().map(({ args: [ms] }) => Math.round(ms / DAY_MS))
  t.strictSame(
    steps.filter(days => days > 0),
    [3, 1]
  )
  t.equal(Math.round((cluster.nowMs - beganMs) / 3_600_000), 4 * 24)
})

t.test('the clock does not jump while a client is at work', async t => {
  await using cluster = await startCluster()
  await using mq = await connect(cluster.address)
  await mq.send('Later', 'in a day', { delayMs: DAY_MS })
  const admin = new Admin({ nameServers: cluster.address })
  t.teardown(() => admin.close())
  const read = () => admin.messages.maxOffset({ topic: 'Later', brokerName: 'test', queueId: 0 })
  await read()
  const advances = t.capture(cluster, 'advance', cluster.advance)
  // Reads add nothing to the log. They take more event loop ticks than the clock waits when idle.
  const work = async (): Promise<void> => {
    for (let i = 0; i < 12; i++) {
      await read()
      for (let turn = 0; turn < 3; turn++) await sleep(1)
    }
  }
  await cluster.advanceUntil(work())
  t.equal(advances().length, 0)
})

t.test('the clock does not jump during a delivery that a timer of the broker begins', async t => {
  const interrupted: number[] = []
  for (let delayMs = 1; delayMs <= 50; delayMs++) {
    const real = new FakeClock()
    const clock = new AdvanceableClock(real)
    const cluster = new TestCluster(
      '',
      clock,
      () => 0,
      async () => {}
    )
    let isDelivered: boolean = false
    const deliver = async (): Promise<void> => {
      await new Promise<void>(resolve => real.after(delayMs, resolve))
      const { aheadMs } = clock
      for (let tick = 0; tick < 3; tick++) await endOfTick(clock)
      if (clock.aheadMs !== aheadMs) interrupted.push(delayMs)
      isDelivered = true
    }
    const advancing = cluster.advanceUntil(deliver())
    do {
      await endOfTick(real)
      real.advance(1)
    } while (!isDelivered)
    await advancing
  }
  t.strictSame(interrupted, [])
})

t.test('a popped message is redelivered, and an open transaction is checked', async t => {
  await using cluster = await startCluster()
  const nameServers = cluster.address
  await using producer = new Producer({ nameServers, producerGroup: 'p' })
  await producer.start()
  await producer.send({ topic: 'Popped', body: 'x' })
  const consumer = new PopReader({ nameServers, group: 'g', topic: 'Popped' })
  await consumer.start()
  const [first] = await consumer.receive({ invisibleMs: 3_600_000 })
  t.equal(first?.body.toString(), 'x')
  cluster.advance(3_601_000)
  const [second] = await consumer.receive({ waitMs: 5_000 })
  t.equal(second?.messageId, first?.messageId)
  await consumer.close()

  const checked = new Collector<string>()
  await using shop = new TransactionProducer({
    nameServers,
    producerGroup: 't',
    listener: {
      executeLocal: () => 'unknown',
      checkLocal: message => {
        checked.add(message.body.toString())
        return 'commit'
      }
    }
  })
  await shop.start()
  await shop.sendInTransaction({ topic: 'Booked', body: 'order 1' })
  cluster.advance(60_000)
  t.strictSame(await checked.reach(1), ['order 1'])
})

t.test('a cluster starts and stops with little work', async t => {
  const clusters = 5
  const before = process.cpuUsage()
  for (let i = 0; i < clusters; i++) await (await startCluster()).close()
  const { user, system } = process.cpuUsage(before)
  const eachMs = (user + system) / 1000 / clusters
  t.ok(eachMs < 600, `${eachMs.toFixed(0)} ms of CPU each`)
})

t.test(
  'a process with fake timers gets its messages, and ends without closing the cluster',
  async t => {
    const program = `
    import { mock } from 'node:test'
    import { connect } from 'ledgermq'
    import { startCluster } from 'ledgermq/testing'
    mock.timers.enable()
    const cluster = await startCluster()
    const mq = await connect(cluster.address)
    await mq.send('Later', 'received', { delayMs: ${DAY_MS} })
    const got = new Promise(resolve => mq.consume('Later', { group: 'readers' }, resolve))
    console.log(await cluster.advanceUntil(got))
    await mq.close()
    await (await startCluster()).close()
    console.log('closed another one')`
    const given = ['--no-warnings', '--input-type=module', '--eval', program]
    // It loads a whole broker first.
    const limit = { timeout: 4 * TIMEOUT_MS }
    const { stdout } = await promisify(execFile)(process.execPath, given, limit)
    t.equal(stdout, 'received\nclosed another one\n')
  }
)
