// tier: thorough (a long series of cases)
import t, { type Test } from 'tap'
import type { Broker } from '../../src/broker/index.ts'
import { ServedQueues } from '../../src/migration/files/servedQueues.ts'
import { offsetsIn } from '../../src/migration/files/sourceSettings.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { RequestCode, ResponseCode, response } from '../../src/protocol/index.ts'
import { halt, newDirectory, platform, startBroker, TestClient } from '../broker/helpers.ts'
import { thorough } from '../helpers/needs.ts'
import { caughtUp, copyOf, copySettings, mqadmin } from './copies.ts'
import { RocketMqMaster } from './rocketmqMaster.ts'

const TOPIC = 'Fill1'

/** Stores one message in each of the queues, and returns the bodies of all queues so far. */
function adder(master: RocketMqMaster): (...queueIds: number[]) => string[][] {
  const bodies: string[][] = [[], [], [], []]
  let count = 0
  return (...queueIds) => {
    for (const queueId of queueIds) {
      const body = `new ${count++}`
      master.add(TOPIC, queueId, Buffer.from(body), '')
      bodies[queueId]!.push(body)
    }
    return bodies
  }
}

async function cutOver(t: Test, broker: Broker): Promise<string[][]> {
  t.match(await mqadmin('migrate', 'cutover', '-b', broker.address, '-a'), /has replaced/)
  const client = new TestClient(t, broker.address)
  const queues = await Promise.all([0, 1, 2, 3].map(queueId => client.read(TOPIC, queueId)))
  // The recorded log has delayed messages for the topic, which are overdue.
  return queues.map(messages =>
    messages.flatMap(({ body, properties }) => (properties.has('REAL_TOPIC') ? [] : String(body)))
  )
}

t.test('a topic that was recreated before the copy has exactly its new messages', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  master.log.deleteQueues(TOPIC)
  // The log shows the deletion only at the last of them, and never in queue 0.
  master.add(TOPIC, 3, Buffer.from('deleted too'), '')
  master.log.deleteQueues(TOPIC)
  const expected = adder(master)(1, 2, 1, 2, 3)
  t.strictSame(await cutOver(t, await copyOf(t, master.address)), expected)
})

t.test('a queue that had no messages before the deletion keeps its new ones', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  master.log.deleteQueues(TOPIC)
  master.add(TOPIC, 0, Buffer.from('deleted too'), '')
  master.log.deleteQueues(TOPIC)
  const expected = adder(master)(1, 2, 3, 1, 2, 3, 0)
  t.strictSame(await cutOver(t, await copyOf(t, master.address)), expected)
})

t.test('a topic may be recreated during the copy, and while the group is stopped', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const settings = { storePathRootDir: newDirectory() }
  const broker = await copyOf(t, master.address, settings)
  await caughtUp(broker)
  master.log.deleteQueues(TOPIC)
  adder(master)(0, 0)
  await caughtUp(broker)
  await halt(broker)
  master.log.deleteQueues(TOPIC)
  const expected = adder(master)(2, 1, 2)
  t.strictSame(await cutOver(t, await copyOf(t, master.address, settings)), expected)
})

t.test('a queue that begins again leaves the other queues of its topic complete', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const client = new TestClient(t, master.address)
  const kept = (await client.read(TOPIC, 0)).map(({ body }) => String(body))
  master.log.deleteQueues(TOPIC, 2)
  const expected = adder(master)(2, 2)
  const found = await cutOver(t, await copyOf(t, master.address))
  t.equal(kept.length, 32)
  t.strictSame([found[0], found[2]], [kept, expected[2]])
})

t.test('a queue whose messages have all expired continues at its next offset', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  master.minOffset = master.log.end
  const expected = adder(master)(0)
  const broker = await copyOf(t, master.address)
  await cutOver(t, broker)
  const client = new TestClient(t, broker.address)
  t.strictSame((await client.read(TOPIC, 0, 50))[0]?.body.toString(), expected[0]![0])
  t.equal(broker.store.queues.minOffset(TOPIC, 3), master.ends.get(`${TOPIC}/3`))
})

for (const release of [4, 5])
  t.test(
    `messages that such a queue has ignored are not copied after older ones expire: ${release}.x`,
    async t => {
      const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
      master.listsExpired = release === 4
      const add = adder(master)
      master.log.deleteQueues(TOPIC, 0)
      add(0)
      master.minOffset = master.log.end
      add(0, 0)
      master.log.dispatchAsReplica(TOPIC, 0)
      add(0)
      const broker = await copyOf(t, master.address)
      await cutOver(t, broker)
      t.equal(broker.store.queues.minOffset(TOPIC, 0), 51)
    }
  )

t.test('an elected replica may have a queue that only a consumer offset names', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const settings = { storePathRootDir: newDirectory() }
  master.log.deleteQueues(TOPIC)
  master.add(TOPIC, 7, Buffer.from('kept by the replica'), '')
  master.log.deleteQueues(TOPIC)
  const expected = adder(master)(0, 1)
  const before = await copyOf(t, master.address, settings)
  await caughtUp(before)
  await halt(before)
  master.log.dispatchAsReplica(TOPIC, 7)
  const offsets = Buffer.from(`{"offsetTable":{"${TOPIC}@Readers":{7:0}}}`)
  master.handle(RequestCode.GET_ALL_CONSUMER_OFFSET, () => response(0, null, null, offsets))
  const broker = await copyOf(t, master.address, settings)
  t.strictSame(await cutOver(t, broker), expected)
  t.equal(broker.store.queues.maxOffset(TOPIC, 7), 1)
})

t.test('consumer offsets that the master has lost are deleted in the copy', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  let table = `"${TOPIC}@Readers":{0:3,1:4},"${TOPIC}@Others":{0:5}`
  master.handle(RequestCode.GET_ALL_CONSUMER_OFFSET, () =>
    response(0, null, null, Buffer.from(`{"offsetTable":{${table}}}`))
  )
  const broker = await copyOf(t, master.address)
  await caughtUp(broker)
  t.equal(offsetsIn(broker.store.tables.offsets).length, 3)
  table = `"${TOPIC}@Readers":{1:4}`
  await cutOver(t, broker)
  t.strictSame(offsetsIn(broker.store.tables.offsets), [
    { group: 'Readers', topic: TOPIC, queueId: 1, offset: 4 }
  ])
})

for (const [count, isExpired, isCopiedBefore] of [
  [3, false, false],
  [3, true, false],
  [3, false, true],
  [60, false, true],
  [60, true, false]
] as const)
  t.test(
    `a queue that an elected replica has kept is copied as it is served: ${count} new messages, old ones expired: ${isExpired}, copied before the election: ${isCopiedBefore}`,
    count === 3 ? {} : thorough(),
    async t => {
      const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
      const settings = { storePathRootDir: newDirectory() }
      const add = adder(master)
      master.log.deleteQueues(TOPIC, 0)
      if (isExpired) master.minOffset = master.log.end
      add(...Array<number>(count).fill(0))
      if (isCopiedBefore) {
        const broker = await copyOf(t, master.address, settings)
        await caughtUp(broker)
        await halt(broker)
      }
      master.log.dispatchAsReplica(TOPIC, 0)
      add(0)
      const broker = await copyOf(t, master.address, settings)
      await cutOver(t, broker)
      const bodies = async (address: string): Promise<string[]> =>
        (await new TestClient(t, address).read(TOPIC, 0, 50)).map(({ body }) => String(body))
      const served = await bodies(master.address)
      t.strictSame(served.slice(0, 2), ['new 0', count === 3 ? 'new 3' : 'new 51'])
      t.strictSame(await bodies(broker.address), served)
    }
  )

// Found by seed 19 of the rehearsal, in controller mode.
for (const count of [0, 2])
  t.test(`such a queue may be deleted later, with its gap: ${count} messages since`, async t => {
    const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
    master.log.deleteQueues(TOPIC)
    master.minOffset = master.log.end
    adder(master)(0, 0, 0)
    master.log.dispatchAsReplica(TOPIC, 0)
    adder(master)(0)
    master.log.deleteQueues(TOPIC)
    const expected = adder(master)(...Array<number>(count).fill(0))
    t.strictSame(await cutOver(t, await copyOf(t, master.address)), expected)
  })

t.test('a topic that the master has just deleted does not rewind the copy', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const lines: string[] = []
  const logger = { ...silentLogger, info: (line: string) => void lines.push(line) }
  const broker = await startBroker(t, copySettings(master.address), logger)
  await mqadmin('migrate', 'copy', '-b', broker.address)
  master.handle(RequestCode.GET_TOPIC_STATS_INFO, () => response(ResponseCode.TOPIC_NOT_EXIST))
  master.add(TOPIC, 0, Buffer.from('after a gap'), '', { queueOffset: 1_000 })
  master.log.deleteQueues(TOPIC)
  await caughtUp(broker)
  t.equal(broker.store.queues.maxOffset(TOPIC, 0), 0)
  t.equal(lines.filter(line => line === 'Copying a RocketMQ master').length, 1)
})

// Found by seed 16 of the rehearsal, with a DLedger group of 5.5.0.
t.test('such a queue is also copied as it is served if its topic is write-only', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  master.log.deleteQueues(TOPIC, 0)
  master.minOffset = master.log.end
  // All have one store time, so only their contents tell them apart.
  const nowMs = platform.clock.wallMs()
  const frozen = t.capture(platform.clock, 'wallMs', () => nowMs)
  adder(master)(...Array<number>(60).fill(0))
  frozen.restore()
  master.log.dispatchAsReplica(TOPIC, 0)
  master.rejects = ({ code, extFields }) =>
    code === RequestCode.PULL_MESSAGE && extFields?.['topic'] === TOPIC ? 'forbidden' : null
  const broker = await copyOf(t, master.address)
  await caughtUp(broker)
  await mqadmin('migrate', 'verify', '-b', broker.address)
  master.rejects = () => null
  await cutOver(t, broker)
  const [first] = await new TestClient(t, broker.address).read(TOPIC, 0, 50)
  t.equal(String(first?.body), 'new 0')
})

t.test('an import places the messages of such a queue where the replica has them', async t => {
  const place = (start: { offset: number; position: number }): (number | null)[] => {
    const served = new ServedQueues(new Map([[TOPIC, new Map([[0, start]])]]))
    return [0, 1, 2, 0, 1, 4, 7].map((queueOffset, physicalOffset) =>
      served.place(TOPIC, { queueId: 0, queueOffset, physicalOffset })
    )
  }
  t.strictSame(place({ offset: 0, position: 0 }), [0, 1, 2, 3, null, 4, 5])
  t.strictSame(place({ offset: 3, position: 3 }), [null, null, null, 3, null, 4, 5], 'expired')
})
