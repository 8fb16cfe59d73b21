// tier: fast
import t from 'tap'
import { newTopic } from '../../src/broker/metadata/topics/index.ts'
import { SystemTopic } from '../../src/protocol/index.ts'
import { DELETED_NAMES_MAX } from '../../src/store/features/tiered/tiered.ts'
import type { Command } from '../../src/store/tables/commands.ts'
import { createTables } from '../../src/store/tables/tables.ts'

t.test('tiered storage that never expires keeps a limited number of deleted names', async t => {
  const tables = createTables()
  const { tiered } = tables
  let position = 0
  const apply = (command: Command): number => {
    position += 100
    tables.apply(command, 0, position)
    return position
  }
  const create = (topic: string): number => apply({ type: 'putTopic', topic: newTopic(topic, 1) })
  const remove = (topic: string): number => apply({ type: 'deleteTopic', topic })
  const begin = { folder: 'f', after: null, logId: 'id', segmentBytes: 1000 }
  apply({ type: 'tiered', change: { kind: 'begin', ...begin } })
  create('Old')
  const againAt = remove('Again')
  create('Again')
  const goneAt = remove('Gone')
  for (let number = 0; number < DELETED_NAMES_MAX + 50; number++) remove(`T${number}`)

  t.equal(
    tables.values('historyDeleted').size,
    DELETED_NAMES_MAX + 1,
    'one for a topic that exists'
  )
  t.equal(tiered.topicStartPosition('Again'), againAt)
  t.equal(tiered.topicStartPosition(`T${DELETED_NAMES_MAX + 49}`), position)
  t.ok(tiered.topicStartPosition('Gone') >= goneAt, 'the messages of a forgotten name stay deleted')
  const createdAt = create('Gone')
  t.ok(tiered.topicStartPosition('Gone') >= goneAt, 'also when the name is used again')
  // Simulates as many later deletions, which would take seconds.
  for (let number = 0; number < DELETED_NAMES_MAX; number++)
    tables.valueTable.put('historyDeleted', `T${number + 50}`, String(createdAt + 1))
  remove('Last')
  t.ok(tiered.topicStartPosition('Never') > createdAt)
  t.ok(tiered.topicStartPosition('Gone') <= createdAt, 'the new topic keeps its messages')
  create('Old')
  create(SystemTopic.SCHEDULE)
  for (const topic of ['Old', SystemTopic.SCHEDULE, SystemTopic.TIMER, '%LMQ%a'])
    t.equal(tiered.topicStartPosition(topic), 0, `${topic} keeps its whole history`)

  apply({ type: 'tiered', change: { kind: 'end' } })
  t.equal(tables.values('historyDeleted').size + tables.values('history').size, 0)
})
