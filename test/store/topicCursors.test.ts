// tier: fast
import t from 'tap'
import { TopicCursor } from '../../src/store/append/topicCursor.ts'
import { TopicCursors } from '../../src/store/append/topicCursors.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

const NOTHING_PENDING = Number.POSITIVE_INFINITY

function cursorsOf(clock: FakeClock, topics: readonly string[]): TopicCursors {
  const cursors = new TopicCursors(clock)
  for (const topic of topics) cursors.add(new TopicCursor(topic, Buffer.from(topic)))
  return cursors
}

t.test('an unused cursor is evicted, although other batches are always pending', async t => {
  const clock = new FakeClock()
  const cursors = cursorsOf(clock, ['Idle', 'Busy'])
  const busy = cursors.find('Busy')
  for (let minute = 0; minute < 3; minute++) {
    t.equal(cursors.use('Busy'), busy)
    cursors.find('Idle')
    clock.advance(60_000)
    cursors.sweep(clock.monotonicMs() - 5)
  }
  t.equal(cursors.find('Idle'), undefined)
  t.equal(cursors.size, 1)
})

t.test('a cursor stays until the batch that it wrote to is applied', async t => {
  const clock = new FakeClock()
  const cursors = cursorsOf(clock, ['T'])
  for (let minute = 0; minute < 5; minute++) {
    clock.advance(60_000)
    cursors.sweep(0)
  }
  t.ok(cursors.find('T'))
  for (let minute = 0; minute < 2; minute++) {
    clock.advance(60_000)
    cursors.sweep(NOTHING_PENDING)
  }
  t.equal(cursors.size, 0)
})

t.test('too many cursors are evicted within seconds', async t => {
  const clock = new FakeClock()
  const topics = Array.from({ length: 20_001 }, (_, number) => `T${number}`)
  const cursors = cursorsOf(clock, topics)
  for (let second = 0; second < 2; second++) {
    clock.advance(1_000)
    cursors.sweep(NOTHING_PENDING)
  }
  t.equal(cursors.size, 0)
})
