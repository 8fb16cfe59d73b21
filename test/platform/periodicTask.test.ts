// tier: default
import t from 'tap'
import { PeriodicTask } from '../../src/platform/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

/** A task whose runs the test completes. */
function manualTask() {
  const clock = new FakeClock()
  const runs: ((delayMs: number | undefined) => void)[] = []
  const task = new PeriodicTask(clock, () => new Promise<number | undefined>(end => runs.push(end)))
  const finish = (delayMs?: number): Promise<void> => {
    runs.at(-1)!(delayMs)
    return new Promise(resolve => setImmediate(resolve))
  }
  return { clock, runs, task, finish }
}

t.test('runs that fall due during a slow one are skipped', async t => {
  const { clock, runs, task, finish } = manualTask()
  task.every(100)
  clock.advance(350)
  void task.run()
  t.equal(runs.length, 1)
  await finish()
  t.equal(runs.length, 1)
  clock.advance(50)
  t.equal(runs.length, 2)
})

t.test('the work chooses its next delay; a stop waits for it and is final', async t => {
  const { clock, runs, task, finish } = manualTask()
  task.after(10)
  clock.advance(10)
  await finish(500)
  clock.advance(499)
  t.equal(runs.length, 1)
  clock.advance(1)
  let isStopped = false
  void task.stop().then(() => {
    isStopped = true
  })
  await new Promise(resolve => setImmediate(resolve))
  t.notOk(isStopped)
  await finish(500)
  clock.advance(5_000)
  t.strictSame([isStopped, runs.length], [true, 2])
})

t.test('a failed run does not block the next', async t => {
  let calls = 0
  const task = new PeriodicTask(new FakeClock(), async () => {
    throw new Error(`run ${++calls}`)
  })
  await t.rejects(task.run(), /run 1/)
  await t.rejects(task.run(), /run 2/)
})
