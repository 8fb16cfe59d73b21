// tier: thorough (a cluster for each case)
/** Where leases end or do not apply, a worker neither loses nor doubles a message. */
import t, { type Test } from 'tap'
import { connect, DeadLetter } from '../../../src/client/index.ts'
import { RequestCode, ResponseCode, retryTopic } from '../../../src/protocol/index.ts'
import type { Entry } from '../../../src/raft/index.ts'
import { smallSegments, TableClient } from '../../broker/compacted.ts'
import { eventually, TestClient } from '../../broker/helpers.ts'
import { commandsOf } from '../../helpers/entryCommands.ts'
import { Collector, startCluster, TIMEOUT_MS } from '../cluster.ts'
import { newGate } from './fixture.ts'

const cluster = await startCluster(t, 1, {
  ...smallSegments,
  brokerName: 'a',
  cleanFileForciblyEnable: 'true'
})
const broker = await cluster.settled()
const raw = new TableClient(t, broker.address)

async function connected(t: Test) {
  const timeouts = { callTimeoutMs: TIMEOUT_MS, sendTimeoutMs: TIMEOUT_MS }
  const mq = await connect(cluster.nameServer, { ...timeouts, onError() {} })
  t.teardown(() => mq.close())
  return mq
}

function countOf(topic: string): number {
  return broker.store.queues.maxOffset(topic, 0)
}

function popCommandsOf(entry: Entry): string[] {
  return commandsOf(entry)
    .map(({ type }) => type)
    .filter(type => type.startsWith('pop'))
}

t.test(
  'a value that a closing worker has not finished keeps its place in a compacted topic',
  async t => {
    await raw.create('Prices')
    await eventually(() => cluster.admin.route('Prices').catch(() => null))
    const mq = await connected(t)
    const options = { group: 'Prices', concurrency: 1, closeTimeoutMs: 0 }
    const begun = new Collector<unknown>()
    await mq.send('Prices', 1, { keys: 'tea' })
    const first = await mq.consume('Prices', options, value => {
      begun.add(value)
      return new Promise(() => {})
    })
    await begun.reach(1)
    await first.close()
    await eventually(async () => broker.store.tables.pops.count === 0)
    await raw.nextTick(broker)
    await mq.send('Prices', 2, { keys: 'rice' })
    const got = new Collector<unknown>()
    await mq.consume('Prices', options, (value, { message }) =>
      got.add([message.queueOffset, value])
    )
    t.strictSame((await got.reach(1))[0], [0, 1])
  }
)

t.test(
  'an orderly consumer dead-letters a message that retention has deleted meanwhile',
  async t => {
    await cluster.topic('Old', 1)
    const mq = await connected(t)
    const calls = new Collector<unknown>()
    const gate = newGate()
    await mq.send('Old', 'bad')
    await mq.consume('Old', { group: 'Old', orderly: true }, async value => {
      calls.add(value)
      await gate.opened
      if (value === 'bad') throw new DeadLetter('bad')
    })
    await calls.reach(1)
    await raw.nextTick(broker)
    gate.open()
    await mq.send('Old', 'next')
    t.strictSame(await calls.reach(2), ['bad', 'next'])
    t.equal(countOf('%DLQ%Old'), 1)
  }
)

t.test('a job that fails as its worker closes is not released too', async t => {
  await cluster.topic('Closing', 1)
  const mq = await connected(t)
  const calls = new Collector<unknown>()
  const gate = newGate()
  await mq.send('Closing', 'job')
  const worker = await mq.consume('Closing', { group: 'Closing', closeTimeoutMs: 0 }, async job => {
    calls.add(job)
    await gate.opened
    throw new DeadLetter('bad')
  })
  await calls.reach(1)
  gate.open()
  await worker.close()
  await eventually(async () => broker.store.tables.pops.count === 0)
  t.strictSame([countOf('%DLQ%Closing'), countOf(retryTopic('Closing'))], [1, 0])
})

t.test('a worker receives the retries in a broker group that does not have its topic', async t => {
  const other = await startCluster(t, 1, { brokerName: 'b', namesrvAddr: cluster.nameServer })
  const left = new TableClient(t, (await other.settled()).address)
  await cluster.topic('Moved', 1)
  for (const each of [cluster, other]) await each.topic(retryTopic('Moved'), 1)
  const { code } = await left.send(retryTopic('Moved'), '1', { props: { RETRY_TOPIC: 'Moved' } })
  t.equal(code, 0)
  const mq = await connected(t)
  const got = new Collector<string>()
  const worker = await mq.consume('Moved', { group: 'Moved' }, (_, { message }) =>
    got.add(`${message.topic} in ${message.queue.brokerName}`)
  )
  t.strictSame(await got.reach(1), ['Moved in b'])
  t.strictSame(worker.assignment, [{ topic: retryTopic('Moved'), brokerName: 'b', queueId: 0 }])
  await worker.close()
})

t.test('running jobs end as their handlers say after retention has relocated them', async t => {
  for (const name of ['Aged', 'AgedNext']) await cluster.topic(name, 1)
  const mq = await connected(t)
  const calls = new Collector<string>()
  const gate = newGate()
  await mq.consume('Aged', { group: 'Aged', backoff: 1 }, async (job, { attempt, complete }) => {
    calls.add(`${job} ${attempt}`)
    await gate.opened
    if (job === 'dead') throw new DeadLetter('bad')
    if (job === 'retried' && attempt === 1) throw new Error('failed')
    await complete({ send: [{ topic: 'AgedNext', value: job }] })
  })
  for (const job of ['done', 'dead', 'retried']) await mq.send('Aged', job)
  await calls.reach(3)
  await raw.nextTick(broker)
  t.equal((await mq.running('Aged', 'Aged')).length, 3)
  gate.open()
  await eventually(async () => countOf('AgedNext') === 2 && countOf('%DLQ%Aged') === 1)
  t.strictSame(calls.items, ['done 1', 'dead 1', 'retried 1', 'retried 2'])
})

t.test('a pull consumer without a retry topic begins at the oldest unfinished job', async t => {
  await cluster.topic('Lite', 1)
  const mq = await connected(t)
  const calls = new Collector<unknown>()
  const worker = await mq.consume('Lite', { group: 'Lite', closeTimeoutMs: 0 }, job => {
    calls.add(job)
    return job === 1 ? new Promise(() => {}) : null
  })
  for (const job of [0, 1, 2]) await mq.send('Lite', job)
  await calls.reach(3)
  await worker.close()
  const puller = new TestClient(t, broker.address)
  const queue = { consumerGroup: 'Lite', topic: 'Lite', queueId: 0 }
  const offset = async () =>
    (await puller.invoke(RequestCode.QUERY_CONSUMER_OFFSET, queue)).extFields?.['offset']
  t.equal(await offset(), '1', 'before its first heartbeat')
  await puller.heartbeat('Lite', { Lite: {} }, { consumeType: 'CONSUME_ACTIVELY' })
  await eventually(async () => broker.store.tables.pops.usage.of('Lite') === 0)
  t.equal(await offset(), '1', 'after it')
  const lease = { leases: true, initMode: 0, maxMsgNums: 2, invisibleTime: 60_000, pollTime: 0 }
  await raw.invoke(RequestCode.POP_MESSAGE, { ...queue, queueId: -1, ...lease })
  t.equal(await offset(), '1', 'and after the pop of a worker that has not noticed it')
  await puller.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, { ...queue, commitOffset: 3 })
  t.strictSame([await offset(), countOf(retryTopic('Lite'))], ['3', 0])
})

t.test('outcomes share the entry of the next pop, and may be repeated', async t => {
  await cluster.topic('Raw', 1)
  for (let job = 0; job < 4; job++) await raw.send('Raw', String(job))
  const fields = { consumerGroup: 'Raw', topic: 'Raw', queueId: -1, leases: true, initMode: 0 }
  const pop = (maxMsgNums: number, outcomes?: object[]) =>
    raw.invoke(
      RequestCode.POP_MESSAGE,
      { ...fields, maxMsgNums, invisibleTime: 60_000, pollTime: 0 },
      outcomes ? Buffer.from(JSON.stringify({ retries: 1, outcomes })) : null
    )
  const popTime = Number((await pop(3)).extFields!['popTime'])
  const lease = { topic: 'Raw', queueId: 0, startOffset: 0, popTime }
  const outcomes = [
    { ...lease, offsets: [0], kind: 'DONE' },
    { ...lease, offsets: [1], kind: 'RETRY', delayMs: 5_000, reason: 'failed', positions: [1] }
  ]
  const { raft } = broker.store
  const before = raft.status().commitIndex
  t.match(await pop(1, outcomes), { code: 0, extFields: { deadLetters: '00' } })
  // The leader also writes entries of its own, such as the placement of the new topic.
  const entries = (await raft.log.readEntries(before + 1, 1 << 20))
    .map(entry => popCommandsOf(entry).sort((a, b) => a.localeCompare(b)))
    .filter(types => types.length > 0)
  t.strictSame(entries, [['popAcks', 'popChange', 'popTake']])
  const exhausted = [{ ...lease, offsets: [2], kind: 'RETRY', failures: 1, reason: 'failed' }]
  for (const time of ['first', 'second']) {
    t.match((await pop(0, exhausted)).extFields, { deadLetters: '1' }, time)
    t.equal(countOf('%DLQ%Raw'), 1)
  }
  for (const wrong of [[], [{ ...lease, topic: 'Other', offsets: [0] }]])
    t.equal((await pop(0, wrong)).code, ResponseCode.INVALID_PARAMETER)
})

t.test('an offset commit does not end a job that it cannot have consumed or repeated', async t => {
  await cluster.topic('Kept', 1)
  const mq = await connected(t)
  const calls = new Collector<unknown>()
  const worker = await mq.consume('Kept', { group: 'Kept', closeTimeoutMs: 0 }, job => {
    calls.add(job)
    return new Promise(() => {})
  })
  await mq.send('Kept', 'job')
  await calls.reach(1)
  const queue = { consumerGroup: 'Kept', topic: 'Kept', queueId: 0 }
  const commit = (commitOffset: number) =>
    raw.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, { ...queue, commitOffset })
  // As a member does that has begun to pull after the job.
  await commit(1)
  await worker.close()
  await raw.nextTick(broker)
  await commit(0)
  await mq.consume('Kept', { group: 'Kept' }, job => calls.add(job))
  t.strictSame(await calls.reach(2), ['job', 'job'])
})
