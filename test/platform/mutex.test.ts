// tier: default
import t from 'tap'
import { KeyedMutex, Mutex } from '../../src/platform/index.ts'

const nextTurn = (): Promise<void> => new Promise(resolve => setImmediate(resolve))

t.test('tasks run one at a time and in order, also after a failure', async t => {
  const mutex = new Mutex()
  const events: string[] = []
  const task = (name: string) => async (): Promise<string> => {
    events.push(`${name} begins`)
    await nextTurn()
    events.push(`${name} ends`)
    if (name === 'a') throw new Error('a failed')
    return name
  }
  const failed = t.rejects(mutex.run(task('a')), /a failed/)
  const second = mutex.run(task('b'))
  t.equal(mutex.pending, 2)
  await mutex.settled()
  t.strictSame(events, ['a begins', 'a ends', 'b begins', 'b ends'])
  t.equal(mutex.pending, 0)
  t.equal(await second, 'b')
  await failed
})

t.test('coalesced calls share a task until it begins', async t => {
  const mutex = new Mutex()
  let runs = 0
  const task = async (): Promise<number> => {
    const run = ++runs
    await nextTurn()
    if (run === 1) throw new Error('the first failed')
    return run
  }
  const early = Promise.allSettled([mutex.coalesce(task), mutex.coalesce(task)])
  while (runs === 0) await Promise.resolve()
  const late = Promise.all([mutex.coalesce(task), mutex.coalesce(task)])
  t.match(await early, [{ status: 'rejected' }, { status: 'rejected' }])
  t.strictSame(await late, [2, 2])
})

t.test('keys do not wait for each other, and are forgotten when idle', async t => {
  const mutex = new KeyedMutex()
  const done: string[] = []
  void mutex.run('slow', nextTurn)
  void mutex.run('slow', () => done.push('slow'))
  await mutex.run('fast', () => done.push('fast'))
  t.strictSame([done, mutex.pending('slow'), mutex.size], [['fast'], 2, 1])
  await mutex.settled()
  t.strictSame([done, mutex.size], [['fast', 'slow'], 0])
})
