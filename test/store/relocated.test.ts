// tier: fast
import { join } from 'node:path'
import t from 'tap'
import { decodeStoredMessage } from '../../src/protocol/index.ts'
import { type PopCheckpointRef, relocatedCopy, type WritableStore } from '../../src/store/index.ts'
import { HOST, message, openFake, openLeader, send } from './helpers.ts'

const POPPED: PopCheckpointRef = {
  group: 'G',
  topic: 'T',
  queueId: 0,
  startOffset: 0,
  popTime: 1_000
}

/** An in-doubt half message, and two popped messages of a queue, one of them delivered twice. */
async function prepare(store: WritableStore): Promise<{ half: number; popped: number[] }> {
  const topic = { topicName: 'T', readQueueNums: 1, writeQueueNums: 1, perm: 6 }
  const settings = { topicFilterType: 'SINGLE_TAG', topicSysFlag: 0, order: false } as const
  await store.execute({ type: 'putTopic', topic: { ...topic, ...settings } })
  await store.execute({ type: 'putGroup', group: { groupName: 'G' } as never })
  const positions = { REAL_TOPIC: 'T', REAL_QID: '0' }
  const half = await send(store, message('RMQ_SYS_TRANS_HALF_TOPIC', 0, 'half', positions))
  const popped: number[] = []
  for (const body of ['a', 'b'])
    popped.push((await send(store, message('T', 0, body))).physicalOffset)
  const take = { ...POPPED, invisibleMs: 500, offsets: [0, 1], position: popped[0]! }
  await store.execute({ type: 'popTake', take: { ...take, expectedOffset: -1, nextOffset: 2 } })
  return { half: half.physicalOffset, popped }
}

async function relocate(
  store: WritableStore,
  at: number,
  owner: PopCheckpointRef | null
): Promise<number> {
  const original = await store.lookups.messageAt(at)
  return (await send(store, relocatedCopy(original!, owner, HOST))).physicalOffset
}

const checkpointsOf = (store: WritableStore): unknown[] =>
  [...store.tables.pops.all()].map(checkpoint => checkpoint.record)

t.test('a copy replaces a message that is about to be trimmed', async t => {
  const directory = t.testdir()
  const leader = await openLeader(join(directory, 'leader'))
  const { store, log, state } = leader
  const { half, popped } = await prepare(store)
  const original = await store.lookups.messageAt(half)
  const behind = log.endPosition
  const trim = { type: 'trimPrefix', index: 12, position: behind } as const
  t.equal((await store.execute(trim)).changed, false, 'all of them are needed')
  await relocate(store, half, null)
  await relocate(store, popped[0]!, POPPED)
  t.equal((await store.execute(trim)).changed, false, 'one of them still is')
  const position = await relocate(store, popped[1]!, POPPED)

  const replica = await openFake(join(directory, 'replica'), { log: log.fork() })
  replica.log.learn(log)
  replica.node.apply()
  t.strictSame(checkpointsOf(replica.store), checkpointsOf(store))
  t.strictSame([...replica.store.tables.transactions], [...store.tables.transactions])
  await Promise.all([store.stop(), replica.store.stop()])

  const { store: again } = await openLeader(join(directory, 'leader'), { log, state })
  t.equal((await again.execute(trim)).changed, true, 'after a restart too')
  t.strictSame(await again.lookups.messageAt(half), original, 'under its old place, byte for byte')
  const checkpoint = again.tables.pops.find(POPPED)!
  t.equal(checkpoint.copyOf(1), position)
  const second = decodeStoredMessage((await again.lookups.messageAt(position))!)
  t.match(second, { topic: 'T', queueOffset: 1, physicalOffset: popped[1] })
  t.equal(second.body.toString(), 'b')
  t.equal(again.queues.maxOffset('T', 0), 2, 'a copy is in no queue')
  t.strictSame(again.queues.queueIds('rmq_sys_carried'), [])
  await again.stop()
})

t.test('a late or duplicate copy changes only the position', async t => {
  const { store } = await openLeader(t.testdir())
  const { half, popped } = await prepare(store)
  await relocate(store, half, null)
  const newest = await relocate(store, half, null)
  t.equal(store.tables.transactions.get(half)?.copyPosition, newest)
  const change = { ...POPPED, offset: 1, newPopTime: 2_000, newInvisibleMs: 9_000 }
  await relocate(store, popped[1]!, POPPED)
  await store.execute({ type: 'popChange', change })
  const changed = { ...POPPED, startOffset: 1, popTime: 2_000 }
  t.ok(store.tables.pops.find(changed)?.copyOf(1), 'the copy goes along with a new handle')
  await store.execute({ type: 'popAcks', acks: [{ ...POPPED, offsets: [0] }] })
  await store.execute({ type: 'closeTransaction', physicalOffset: half })
  await relocate(store, popped[0]!, POPPED)
  t.equal(store.tables.pops.count, 1)
  t.equal(store.tables.transactions.size, 0)
  await store.stop()
})
