// tier: thorough (a long series of cases)
import t, { type Test } from 'tap'
import { findings } from '../../../src/broker/admin/conditions/index.ts'
import type { Broker } from '../../../src/broker/index.ts'
import { connect } from '../../../src/client/index.ts'
import { type Platform, silentLogger } from '../../../src/platform/index.ts'
import {
  LockBatchRequestBody,
  LockBatchResponseBody,
  MessageSysFlag,
  RequestCode
} from '../../../src/protocol/index.ts'
import type { StoreClock } from '../../../src/store/storeClock.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import {
  halt,
  newDirectory,
  platform,
  type Settings,
  serving,
  startBroker,
  until
} from '../helpers.ts'
import { PopClient } from '../popClient.ts'

const HOUR_MS = 3_600_000
const { clock } = platform

/** A broker whose wall clock is set by hand; how far it is ahead of the right one, ms. */
class SetClock {
  aheadMs = 0
  readonly host: Platform = {
    ...platform,
    clock: { ...clock, wallMs: () => clock.wallMs() + this.aheadMs }
  }

  async start(t: Test, settings: Settings = {}): Promise<{ broker: Broker; client: PopClient }> {
    const broker = await startBroker(t, settings, silentLogger, this.host)
    await serving(broker)
    const client = new PopClient(t, broker.address)
    client.version = 479
    return { broker, client }
  }
}

t.test(
  'a message delayed by a second is delivered in a second, however the wall clock was set',
  async t => {
    const set = new SetClock()
    const { broker, client } = await set.start(t)
    let storedMs = 0
    for (const jumpMs of [0, 24 * HOUR_MS, -24 * HOUR_MS, 8 * HOUR_MS, -28 * HOUR_MS]) {
      set.aheadMs += jumpMs
      const beganMs = set.host.clock.wallMs()
      const props = [
        { TIMER_DELAY_MS: '1000' },
        { TIMER_DELIVER_MS: String(set.host.clock.wallMs() + 1_000) },
        { DELAY: '1' }
      ]
      await Promise.all(
        props.map(async (request, queueId) => {
          const offset = broker.store.queues.maxOffset('T', queueId)
          await client.send('T', 'later', { queueId, props: request })
          const held = await client.pull('T', queueId, offset, { sysFlag: 2, suspendMs: 20_000 })
          t.equal(held.code, 0)
          const tookMs = set.host.clock.wallMs() - beganMs
          const wished = `${JSON.stringify(request)} after a jump of ${jumpMs / HOUR_MS} h`
          t.ok(tookMs >= 990, `${wished} took ${tookMs} ms`)
        })
      )
      const lastMs = await broker.store.lookups.storeTimeAt(
        'T',
        0,
        broker.store.queues.maxOffset('T', 0) - 1
      )
      t.ok(lastMs >= storedMs, 'store times never go back')
      t.ok(lastMs >= beganMs, 'nor do they lag')
      storedMs = lastMs
    }
  }
)

t.test('a wall clock that jumps lets nothing expire', async t => {
  const set = new SetClock()
  const { broker, client } = await set.start(t)
  const lock = async (clientId: string): Promise<number> => {
    const mqSet = [{ brokerName: 'b', topic: 'T', queueId: 0 }]
    const body = { clientId, consumerGroup: 'G', mqSet, onlyThisBroker: false }
    const bytes = LockBatchRequestBody.encode(body)
    const response = await client.invoke(RequestCode.LOCK_BATCH_MQ, null, bytes)
    return LockBatchResponseBody.decode(response.body).lockOKMQSet.length
  }
  await client.send('T', 'popped')
  await client.send('O', 'popped in order')
  await client.send('T', 'half', {
    sysFlag: MessageSysFlag.transactionPrepared,
    props: { TRAN_MSG: 'true', PGROUP: 'PG', UNIQ_KEY: 'U' }
  })
  t.equal((await client.popped('T')).length, 1)
  t.equal((await client.popped('O', { order: true })).length, 1)
  t.equal(await lock('one'), 1)
  const { tables } = broker.store
  for (const jumpMs of [100 * HOUR_MS, -200 * HOUR_MS, 100 * HOUR_MS]) {
    set.aheadMs += jumpMs
    const topic = `After${jumpMs > 0 ? set.aheadMs : 'back'}`
    await client.send(topic, 'short')
    const [askedMs, poppedMs] = [set.host.clock.wallMs(), clock.monotonicMs()]
    const response = await client.pop(topic, { invisibleMs: 800 })
    const popTime = Number(response.extFields!['popTime'])
    const isNow = popTime > askedMs - 5_000 && popTime < set.host.clock.wallMs() + 5_000
    t.ok(isNow, 'clients compare it with their time')
    await until(() => tables.pops.count === 1)
    const tookMs = clock.monotonicMs() - poppedMs
    t.ok(tookMs > 700, `what is hidden for 0.8 s came back after ${tookMs} ms`)
    t.strictSame(await client.popped('T'), [])
    t.strictSame(await client.popped('O', { order: true }), [])
    t.equal(await lock('two'), 0)
    t.strictSame(
      [...tables.transactions.values()].map(({ checks }) => checks),
      [0]
    )
  }
})

t.test('jobs go on by the right time after clocks that were ahead', async t => {
  const set = new SetClock()
  const namesrvAddr = `127.0.0.1:${(await startNameServer(t)).server.port}`
  const settings = { namesrvAddr, storePathRootDir: newDirectory() }
  let { broker } = await set.start(t, settings)
  const setTo = (time: string): void => {
    set.aheadMs = Date.parse(`2090-01-${time}Z`) - clock.wallMs()
  }
  const mq = await connect(namesrvAddr, { logger: silentLogger })
  t.teardown(() => mq.close())
  const planned = (key: string, time: string) =>
    until(
      () =>
        broker.store.tables.values('repeatingTimes').get(`Jobs ${key}`) ===
        String(Date.parse(`2090-01-${time}Z`))
    )
  setTo('10T06:30')
  await mq.every('0 7 * * *', 'Jobs', 1, { name: 'ticked' })
  setTo('10T07:30')
  await planned('ticked', '11T07:00')
  await mq.every('0 7 * * *', 'Jobs', 1, { name: 'new' })
  await mq.every('*/10 * * * *', 'Jobs', 1, { name: 'often' })
  setTo('10T06:35')
  await planned('often', '10T06:40')
  await planned('new', '10T07:00')
  await planned('ticked', '11T07:00')
  t.match(JSON.stringify(await findings(broker)), /clocksSetBack/)

  await halt(broker)
  setTo('09T23:05')
  broker = (await set.start(t, settings)).broker
  await planned('often', '09T23:10')
  await planned('ticked', '10T07:00')
})

t.test('a delay that began by a clock that was ahead ends in time', async t => {
  const set = new SetClock()
  const { broker, client } = await set.start(t)
  await client.send('T', 'sent before', { props: { TIMER_DELAY_MS: String(8 * HOUR_MS + 60_000) } })
  set.aheadMs = 8 * HOUR_MS
  const date = String(Math.round(set.host.clock.wallMs()) + 60_000)
  await client.send('T', 'date', { props: { TIMER_DELIVER_MS: date } })
  await client.send('T', 'delay', { props: { TIMER_DELAY_SEC: '120' } })
  // Store times pass all three, and the clock is put right before the next delivery.
  await until(() => broker.store.tables.timers.count === 3)
  set.aheadMs += 180_000
  const stored = broker.store.storeClock as StoreClock
  stored.nextStoreMs(broker.store.raft.timeMs())
  set.aheadMs = 0
  await client.send('T', 'sent after', { props: { TIMER_DELAY_SEC: '600' } })
  await until(() => broker.store.queues.maxOffset('T', 0) > 0)
  t.strictSame(
    (await client.read('T', 0)).map(({ body }) => `${body}`),
    ['delay']
  )
})

t.test('so does one that began between two corrections', async t => {
  const set = new SetClock()
  const { broker, client } = await set.start(t)
  set.aheadMs = 8 * HOUR_MS
  await client.send('Other', 'moves the store time ahead')
  set.aheadMs = 4 * HOUR_MS
  const beganMs = clock.monotonicMs()
  await client.send('T', 'delay', { props: { TIMER_DELAY_SEC: '3' } })
  set.aheadMs = 0
  await until(() => broker.store.queues.maxOffset('T', 0) > 0)
  t.ok(clock.monotonicMs() - beganMs >= 2_000, 'and not at once')
})
