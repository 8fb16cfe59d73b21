// tier: fast
import { join } from 'node:path'
import t from 'tap'
import { newTopic } from '../../src/broker/metadata/topics/index.ts'
import { createRealPlatform } from '../../src/platform/index.ts'
import { SystemTopic } from '../../src/protocol/index.ts'
import { LAST_BACKUP } from '../../src/store/append/topicChanges.ts'
import { dumpState, loadState } from '../../src/store/checkpoint/stateDump.ts'
import { FOREIGN_DISTANCE } from '../../src/store/epochs/epochs.ts'
import { DELETED_TOPICS_MAX } from '../../src/store/epochs/topicEpochs.ts'
import type { Command } from '../../src/store/tables/commands.ts'
import { createTables } from '../../src/store/tables/tables.ts'
import { MemoryState, message, openFake, openLeader, send, Waiter } from './helpers.ts'

t.test('records of deleted topics are bounded, and evicted names keep their promise', async t => {
  const tables = createTables()
  const epochs = tables.topicEpochs
  let position = 0
  const apply = (command: Command): void => {
    position += 100
    tables.apply(command, 0, position)
  }
  const create = (topic: string) => apply({ type: 'putTopic', topic: newTopic(topic, 1) })
  const remove = (topic: string, endOffset = 1) => apply({ type: 'deleteTopic', topic, endOffset })
  create('Old')
  remove('Again', 7)
  create('Again')
  remove('Gone', 50)
  const goneAt = position
  for (let number = 0; number < DELETED_TOPICS_MAX; number++) remove(`T${number}`)

  t.ok(tables.values('topicEpochs').size < DELETED_TOPICS_MAX)
  t.strictSame(epochs.firstOffsets('Again'), [7])
  for (const topic of ['Old', SystemTopic.TIMER, '%LMQ%a']) {
    t.strictSame(epochs.firstOffsets(topic), [0])
    t.notOk(epochs.isDeleted(topic, 0), `${topic} keeps its messages`)
  }
  t.strictSame(epochs.firstOffsets('Gone'), [50])
  create('Gone')
  t.strictSame(epochs.firstOffsets('Gone'), [50])
  t.ok(epochs.isDeleted('Gone', goneAt - 1))
  t.notOk(epochs.isDeleted('Gone', position))
})

t.test('a member that rebuilds its queues from a snapshot finds the same epoch', async t => {
  const platform = createRealPlatform()
  const directory = t.testdir()
  const { store, log, state } = await openLeader(join(directory, 'leader'))
  const topic = newTopic('T', 2)
  await store.execute({ type: 'putTopic', topic })
  await send(store, message('T', 1, 'old'))
  // The deletion shares an entry with these messages, and all that follows is still pending.
  const old = ['a', 'b'].map(body => send(store, message('T', 0, body)))
  const deleted = store.execute({ type: 'deleteTopic', topic: 'T' })
  t.equal(store.appendAtomic([message('T', 0, 'late')], [], new Waiter()), 'topicDeleted')
  const created = store.execute({ type: 'putTopic', topic })
  t.equal((await send(store, message('T', 0, 'new'))).queueOffset, 2)
  await Promise.all([deleted, created])
  for (const sent of await Promise.all(old))
    t.ok(store.tables.topicEpochs.isDeleted('T', sent.physicalOffset))
  await store.stop()

  const statePath = join(directory, 'dump')
  const { index } = await dumpState(platform.disk, state, statePath)
  const copy = new MemoryState()
  const install = { snapshotId: 's', index, firstIndex: 1, firstPosition: 0, statePath }
  await loadState(platform.disk, copy, install, await platform.host.bootId())
  const built = await openFake(join(directory, 'member'), { log: log.fork(), state: copy })
  const { queues } = built.store
  const range = (id: number): number[] => [queues.minOffset('T', id), queues.maxOffset('T', id)]
  t.strictSame(
    [range(0), range(1)],
    [
      [2, 3],
      [1, 1]
    ]
  )
  await built.store.stop()
})

t.test('after a backup, a recreated topic begins beyond the distance of a branch', async t => {
  const { store } = await openLeader(t.testdir())
  const put = { type: 'putTopic', topic: newTopic('T', 1) } as const
  await store.execute(put)
  const end = (await send(store, message('T', 0, 'old'))).queueOffset + 1
  await store.execute(LAST_BACKUP.put('last', 1))
  await store.execute({ type: 'deleteTopic', topic: 'T' })
  await store.execute(put)
  t.ok((await send(store, message('T', 0, 'new'))).queueOffset - end > FOREIGN_DISTANCE)
  await store.stop()
})
