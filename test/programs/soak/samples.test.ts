// tier: fast
import t from 'tap'
import { DeliveryChecker } from './deliveryChecker.ts'
import { problemsOf, type Run, type Sample } from './samples.ts'

function runOf(heapAt: (day: number) => number, last: Partial<Sample> = {}): Run {
  const samples = Array.from({ length: 91 }, (_, at) => ({
    at,
    values: { heap: { broker: heapAt(at) } },
    counts: { plain: { acknowledged: at, failed: 0, lost: 0 } },
    trimmedBytes: at,
    ...(at === 90 ? { isLast: true, ...last } : {})
  }))
  return { title: '', unit: 'days', length: 90, commit: '', samples }
}

t.test('a heap that warms up and has spikes has levelled off', async t => {
  const run = runOf(day => Math.min(20 + day, 40) + (day % 7 === 0 ? day : 0))
  t.strictSame(problemsOf(run, true), [])
})

t.test('a heap that keeps growing fails a run that is long enough', async t => {
  const run = runOf(day => 30 + day / 10)
  t.strictSame(problemsOf(run, true), [
    'Heap after garbage collection, MB: broker grew from 34.5 to 37.5'
  ])
  t.strictSame(problemsOf(run, false), [])
})

t.test('one pooled buffer of 8 KB that each of 720 rounds retains fails a run', async t => {
  const run = runOf(() => 30)
  const samples = run.samples.map(sample => {
    const leaked = (8 * sample.at * 8192) / 1e6
    const values = { buffers: { n0: 30 + leaked }, smallBuffers: { n0: 3 + leaked } }
    return { ...sample, values }
  })
  t.strictSame(problemsOf({ ...run, samples }, true), [
    'Buffers without large blocks and caches, MB: n0 grew from 5.9 to 7.9'
  ])
})

t.test('a loss, a kind that stalls and a missing end fail a run', async t => {
  const counts = { plain: { acknowledged: 60, failed: 30, lost: 2 } }
  const run = runOf(() => 30, { counts, isLast: false })
  t.strictSame(problemsOf(run, true), [
    'the run has not ended',
    '2 acknowledged messages were lost: plain',
    'nothing was acknowledged in the last third: plain'
  ])
})

t.test('only an acknowledged message that never arrives is lost', async t => {
  const checker = new DeliveryChecker()
  await checker.send('early', async payload => checker.receive(payload))
  await checker.send('rejected', () => Promise.reject(new Error('no leader')))
  t.ok(checker.isComplete())
  await checker.send('lost', async () => {})
  t.notOk(checker.isComplete())
  void checker.send('slow', () => new Promise(() => {}))
  t.strictSame(checker.waits(), ['the response to 0/slow/3', 'the delivery of 0/lost/2'])
  t.strictSame(checker.endRound(), ['0/lost/2'])
})
