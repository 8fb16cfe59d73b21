// tier: thorough (a migration for each case)
import t, { type Test } from 'tap'
import { recordRollback } from '../../src/migration/live/state.ts'
import { RequestCode, ResponseCode, response } from '../../src/protocol/index.ts'
import type { RaftNode } from '../../src/raft/index.ts'
import { type Settings, TestClient, until } from '../broker/helpers.ts'
import { LiteClient } from '../broker/liteClient.ts'
import { json } from './controlledGroup.ts'
import { attempt, caughtUp, copyOf } from './copies.ts'
import { RocketMqMaster } from './rocketmqMaster.ts'

/** Starts a master, and a group that has replaced it. */
async function replaced(
  t: Test,
  settings: Settings = {},
  prepare?: (master: RocketMqMaster) => void
) {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  prepare?.(master)
  const broker = await copyOf(t, master.address, settings)
  await caughtUp(broker)
  const migrate = (step: string) => attempt('migrate', step, '-b', broker.address)
  t.match(await migrate('cutover'), { status: 0 })
  await until(() => master.settings.get('brokerPermission') === '0')
  const client = new TestClient(t, broker.address)
  return { master, broker, client, rollback: () => migrate('rollback') }
}

t.test('a group whose next message has expired skips none of the returned ones', async t => {
  const offsets: Record<string, Record<string, number>> = {}
  const settings = { mappedFileSizeCommitLog: '65536' }
  const { master, broker, client, rollback } = await replaced(t, settings, source =>
    source.handle(RequestCode.GET_ALL_CONSUMER_OFFSET, () => json({ offsetTable: offsets }))
  )
  const { store } = broker
  // An open transaction would keep its segment.
  for (const physicalOffset of [...store.tables.transactions.keys()])
    await store.execute({ type: 'closeTransaction', physicalOffset })
  master.handle(RequestCode.UPDATE_CONSUMER_OFFSET, ({ extFields }) => {
    const { topic, consumerGroup, queueId = '', commitOffset } = extFields!
    const key = `${topic}@${consumerGroup}`
    offsets[key] = { ...offsets[key], [queueId]: Number(commitOffset) }
    return response(ResponseCode.SUCCESS)
  })
  const end = master.ends.get('Fill0/0')!
  const consumed = { group: 'fill_g', topic: 'Fill0', queueId: 0, offset: end + 2 }
  for (let n = 0; n < 8; n++) await client.send('Fill0', Buffer.alloc(20_000))
  const { firstIndex: index, firstPosition: position } = (store.raft as RaftNode).segments().at(-1)!
  await store.execute({ type: 'trimPrefix', index, position })
  await until(() => store.queues.minOffset('Fill0', 0) > consumed.offset)
  await store.execute({ type: 'commitOffsets', offsets: [consumed] })
  await client.send('Fill0', 'last')
  t.match(await rollback(), { status: 0, text: /first messages since the cutover have expired/ })
  t.equal(offsets['Fill0@fill_g']?.[0], end)
})

// Found by seed 50 of the rehearsal, in controller mode.
t.test('a commit that RocketMQ has confirmed and lost is repeated', async t => {
  const offsets: Record<string, Record<string, number>> = {}
  const { master, broker, rollback } = await replaced(t, {}, source =>
    source.handle(RequestCode.GET_ALL_CONSUMER_OFFSET, () => json({ offsetTable: offsets }))
  )
  let commits = 0
  master.handle(RequestCode.UPDATE_CONSUMER_OFFSET, ({ extFields }) => {
    const { topic, consumerGroup, queueId = '', commitOffset } = extFields!
    const key = `${topic}@${consumerGroup}`
    // The second commit replaces the table that the first one has created.
    const kept = consumerGroup === 'fill_g' && ++commits === 2 ? {} : offsets[key]
    offsets[key] = { ...kept, [queueId]: Number(commitOffset) }
    return response(ResponseCode.SUCCESS)
  })
  const consumed = [0, 1].map(queueId => ({ group: 'fill_g', topic: 'Fill0', queueId, offset: 3 }))
  await broker.store.execute({ type: 'commitOffsets', offsets: consumed })
  t.match(await rollback(), { status: 0 })
  t.strictSame(offsets['Fill0@fill_g'], { 0: 3, 1: 3 })
})

t.test('RocketMQ leaves the routes again, even if it is down when the rollback fails', async t => {
  const { master, client, rollback } = await replaced(t)
  await client.send('Fill1', 'a')
  let rejections = 0
  master.rejects = ({ code }) =>
    (rejections > 0 || code === RequestCode.SEND_MESSAGE) && ++rejections ? 'down' : null
  t.match(await rollback(), { status: 1, text: /down/ })
  await until(() => rejections > 1)
  while ((await client.send('Fill1', 'b')).code !== ResponseCode.SUCCESS);
  t.equal(master.settings.get('brokerPermission'), '4')
  master.rejects = () => null
  await until(() => master.settings.get('brokerPermission') === '0')
  t.equal(master.settings.get('brokerRole'), 'SLAVE')
})

t.test('a leader that is deposed in a rollback changes nothing more in RocketMQ', async t => {
  const { master, broker, client, rollback } = await replaced(t)
  for (const body of ['a', 'b', 'c']) await client.send('Fill1', body, { props: { DELAY: '18' } })
  const sent: string[] = []
  master.rejects = ({ code, body }) => {
    if (code !== RequestCode.SEND_MESSAGE || body?.length !== 1) return null
    sent.push(String(body))
    broker.term.end()
    return null
  }
  t.match(await rollback(), { status: 1 })
  t.strictSame(sent, ['a'])
})

t.test('a send that was admitted before a rollback is not acknowledged during it', async t => {
  const { broker, client } = await replaced(t)
  const { topics, store } = broker
  const ensureRetry = topics.ensureRetry.bind(topics)
  topics.ensureRetry = async (...args) => {
    await store.execute(recordRollback({ stage: 'sending' }))
    return ensureRetry(...args)
  }
  t.match(await client.send('%RETRY%late', 'a'), { code: ResponseCode.SERVICE_NOT_AVAILABLE })
  t.equal(store.queues.maxOffset('%RETRY%late', 0), 0)
})

t.test('a consumer that connects while the rollback looks for RocketMQ ends it', async t => {
  const { master, broker, client, rollback } = await replaced(t)
  const { store } = broker
  const execute = store.execute.bind(store)
  store.execute = async command => {
    store.execute = execute
    await client.heartbeat('CG', { Fill1: {} })
    return execute(command)
  }
  t.match(await rollback(), { status: 1, text: /stop the consumers first.+CG/ })
  t.equal(master.settings.get('brokerPermission'), '0')
})

t.test('a lite topic prevents the rollback until it is deleted', async t => {
  const { broker, client, rollback } = await replaced(t)
  const lite = new LiteClient(t, broker.address)
  await lite.parent()
  await lite.sendLite('a', 'a0')
  t.match(await rollback(), { status: 1, text: /drain and delete P \(lite\)/ })
  await client.invoke(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'P' })
  t.match(await rollback(), { status: 0 })
})
