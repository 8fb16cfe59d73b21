// tier: default
import t from 'tap'
import { Reads } from '../../../src/raft/node/reads.ts'
import { NotLeaderError } from '../../../src/raft/types.ts'
import { HandClock } from '../../helpers/manualClock.ts'

t.test('reads', async t => {
  const clock = new HandClock()
  const asked: number[] = []
  const reads = new Reads(clock, id => asked.push(id))
  const responses: unknown[] = []
  const invoke = (): void => {
    reads.readIndex().then(
      index => responses.push(index),
      (error: Error) => responses.push(error)
    )
  }
  invoke()
  invoke()
  clock.endTick()
  invoke()
  clock.endTick()
  t.strictSame(asked, [1, 2], 'one question a turn')
  reads.confirmed(1, 10, 9)
  await null
  t.strictSame(responses, [], 'not before it is applied')
  reads.applied(10)
  await null
  t.strictSame(responses, [10, 10])
  invoke()
  reads.failAll('n2')
  await null
  t.equal(responses.length, 4, 'the end of leadership answers all')
  for (const error of responses.slice(2)) t.match(error, new NotLeaderError('n2'))
  reads.confirmed(2, 11, 11)
  clock.endTick()
  t.strictSame(asked, [1, 2], 'nothing is asked for those')
})
