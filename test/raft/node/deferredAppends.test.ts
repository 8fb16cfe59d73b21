// tier: fast
import t from 'tap'
import type { AppendMessage } from '../../../src/raft/core/index.ts'
import { DeferredAppends } from '../../../src/raft/node/deferredAppends.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'

/** A leader's appends to `n1`, which has just got entry 10 and is outside the last majority. */
function leader() {
  const clock = new FakeClock()
  const sent: string[] = []
  const deferred = new DeferredAppends(
    clock,
    (_, m) => sent.push(`${m.prevIndex}+${m.count} ${m.payloadBytes} B, commit ${m.commit}`),
    () => {}
  )
  let [lastIndex, commit, streamSeq] = [9, 10, 0]
  const submit = (fields: Partial<AppendMessage>, isNotice = false): void => {
    const message: AppendMessage = {
      ...{ type: 'append', term: 1, leaderId: 'n0', prevTerm: 1, count: 0, payloadBytes: 0 },
      ...{ readSeq: 0, logStart: 1, toIncarnation: 1, unfit: false, toUid: 'u1' },
      ...{ prevIndex: lastIndex, commit, streamSeq: ++streamSeq, ...fields }
    }
    lastIndex += message.count
    deferred.submit('n1', message, isNotice)
  }
  submit({ count: 1 })
  sent.length = 0
  deferred.committed(commit, ['n1'])
  return {
    deferred,
    submit,
    entry: (payloadBytes = 100) => submit({ count: 1, payloadBytes }),
    commit(unneeded = ['n1']): void {
      commit = lastIndex
      deferred.committed(commit, unneeded)
    },
    /** Resolves to what was sent since the last call. */
    async after(ms: number): Promise<string[]> {
      for (let passed = 0; passed < ms; passed++) {
        clock.advance(1)
        await new Promise(resolve => setImmediate(resolve))
      }
      return sent.splice(0)
    }
  }
}

t.test('a follower that commits do not need gets their entries in one append', async t => {
  const { entry, commit, after } = leader()
  for (let n = 0; n < 6; n++) {
    entry()
    t.strictSame(await after(3), [])
    commit()
  }
  t.strictSame(await after(3), ['10+6 600 B, commit 15'])
})

t.test(
  'it gets an entry at once every 20 ms, so that it can prove to be the faster one',
  async t => {
    const { entry, commit, after } = leader()
    await after(10)
    entry()
    commit()
    t.strictSame(await after(10), [])
    entry()
    t.strictSame(await after(0), ['10+2 200 B, commit 11'])
  }
)

t.test('steady commits keep its entries deferred, although one is always in flight', async t => {
  const { deferred, entry, after } = leader()
  for (let index = 10; index < 16; index++) {
    entry()
    deferred.committed(index, ['n1'])
    t.strictSame(await after(3), [])
  }
})

t.test('it gets each entry at once after a commit was late, or has needed it', async t => {
  const { entry, commit, after } = leader()
  entry()
  t.strictSame(await after(5), ['10+1 100 B, commit 10'])
  entry()
  commit([])
  entry()
  t.strictSame(await after(0), ['11+1 100 B, commit 10', '12+1 100 B, commit 12'])
})

t.test('no append overtakes a deferred one', async t => {
  for (const [what, fields, ...expected] of [
    ['a heartbeat or read', {}, '10+1 100 B'],
    ['a probe', { prevIndex: 5 }, '10+1 100 B', '5+0 0 B'],
    ['a later term', { term: 2 }, '10+1 100 B', '11+0 0 B'],
    ['enough bytes', { count: 1, payloadBytes: 65_500 }, '10+2 65600 B'],
    ['a large entry', { count: 1, payloadBytes: 1e6 }, '10+1 100 B', '11+1 1000000 B']
  ] as const) {
    const { entry, submit, after } = leader()
    entry()
    submit(fields)
    t.strictSame(
      await after(0),
      expected.map(text => `${text}, commit 10`),
      what
    )
  }
})

t.test('a commit notice waits to piggyback on an append', async t => {
  const { deferred, submit, entry, commit, after } = leader()
  commit([])
  submit({}, true)
  t.strictSame(await after(10), [])
  entry()
  t.strictSame(await after(30), ['10+1 100 B, commit 10'])
  commit()
  submit({}, true)
  t.strictSame(await after(21), ['11+0 0 B, commit 11'], 'and goes alone if none comes')
  deferred.expedite()
  submit({}, true)
  entry()
  t.equal((await after(0)).length, 2, 'nothing waits while clients read from followers')
  await after(1_000)
  submit({}, true)
  deferred.stop()
  t.strictSame(await after(30), [], 'nothing leaves a node that has stopped')
})
