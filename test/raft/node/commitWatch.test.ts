// tier: default
import t from 'tap'
import { CommitLatencyTracker } from '../../../src/raft/node/commitWatch.ts'
import { HandClock } from '../../helpers/manualClock.ts'

t.test('commit times count each own entry once', async t => {
  const clock = new HandClock()
  const watch = new CommitLatencyTracker(clock)
  for (let index = 5; index <= 8; index += 1) {
    watch.appended(index)
    clock.nowMs += 10
  }
  watch.committed(4)
  t.equal(watch.commits, 0)
  watch.committed(6)
  t.strictSame([watch.commits, watch.sumMs], [2, 40 + 30])
  watch.committed(6)
  watch.committed(8)
  t.strictSame([watch.commits, watch.sumMs], [4, 40 + 30 + 20 + 10])
})

t.test('commit times stay exact while some entry is always uncommitted', async t => {
  const clock = new HandClock()
  const watch = new CommitLatencyTracker(clock)
  for (let index = 1; index <= 3_000; index += 1) {
    watch.appended(index)
    watch.committed(index - 1)
    clock.nowMs += 10
  }
  t.strictSame([watch.commits, watch.sumMs], [2_999, 29_990])
})
