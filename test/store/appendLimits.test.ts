// tier: thorough (fills tables and buffers to their limits)
/** The append path at its limits, behind a closed gate, and with copies from another log. */
import t, { type Test } from 'tap'
import { createRealPlatform } from '../../src/platform/index.ts'
import { APPEND_TIMEOUT_MS } from '../../src/store/append/append.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import { bodies, message, messagesOf, type Opened, openFake, pull, Waiter } from './helpers.ts'

const COMMAND = { type: 'deleteOffsets', group: 'other' } as const

/** Returns a leader that commits only on request. */
async function leader(t: Test): Promise<Opened & { clock: FakeClock }> {
  const clock = new FakeClock()
  const opened = await openFake(t.testdir(), { platform: { ...createRealPlatform(), clock } })
  opened.node.lead()
  t.teardown(() => {
    opened.node.follow()
    return opened.store.stop()
  })
  return { ...opened, clock }
}

t.test('a closed gate holds entries, rejects after the timeout, and then reopens', async t => {
  const { store, node, clock } = await leader(t)
  let isOpen = false
  store.fenceWrites(() => isOpen)
  const append = (body: string) => store.append(message('T', 0, body), new Waiter())
  t.equal(append('held'), null)
  t.equal(node.propose(true), 0)
  clock.advance(APPEND_TIMEOUT_MS)
  t.equal(append('held too'), null)
  clock.advance(1)
  t.equal(append('rejected'), 'busy')
  await t.rejects(store.execute(COMMAND), { name: 'StoreError', reason: 'busy' })
  const wakes = t.capture(node, 'wake')
  isOpen = true
  clock.advance(1000)
  t.equal(wakes().length, 1, 'the held entries are proposed without another send')
  node.commit()
  t.strictSame(bodies(await pull(store, {})), ['held', 'held too'])
})

t.test('sends are acknowledged in order while hundreds of entries stay pending', async t => {
  const { store, node, log } = await leader(t)
  const waiters = Array.from({ length: 600 }, () => new Waiter())
  for (const waiter of waiters) {
    store.append(message('T', 0, 'body'), waiter)
    node.propose(true)
  }
  for (const count of [300, 599, 600]) {
    node.commit(log.entries.length - 600 + count)
    t.equal(waiters.filter(({ result }) => result === 'stored').length, count)
    t.equal(waiters[count - 1]!.result, 'stored')
  }
})

t.test('copies keep their store times and get new positions; later times follow them', async t => {
  const source = await leader(t)
  source.log.timeMs += 60_000
  for (const body of ['a', 'b']) source.store.append(message('T', 0, body), new Waiter())
  source.node.propose(true)
  const { bytes, count, timeMs } = source.log.entries.at(-1)!
  await t.test('in another log', async t => {
    const { store, node } = await leader(t)
    store.append(message('U', 0, 'before'), new Waiter())
    t.equal(store.appendCopies({ bytes, count }, COMMAND, new Waiter()), null)
    node.commit()
    store.append(message('T', 0, 'c'), new Waiter())
    node.propose(true)
    node.commit()
    const stored = messagesOf(await pull(store, {}))
    t.strictSame(
      stored.map(({ body, storeTimestamp }) => [String(body), storeTimestamp]),
      ['a', 'b', 'c'].map(body => [body, timeMs])
    )
    node.follow()
    t.equal(store.appendCopies({ bytes, count }, COMMAND, new Waiter()), 'notLeader')
  })
})

t.test("a new leader's store times continue from the last applied message", async t => {
  const { store, node, log } = await leader(t)
  node.followNext()
  // Another leader stores a message while the clocks are an hour ahead.
  await t.test('on another member', async t => {
    const other = await openFake(t.testdir(), { log })
    other.node.wallAheadMs = 3_600_000
    other.node.lead()
    other.store.append(message('T', 0, 'ahead'), new Waiter())
    other.node.propose(true)
    other.node.commit()
    await other.store.stop()
  })
  node.lead()
  const waiter = new Waiter()
  store.append(message('T', 0, 'next'), waiter)
  node.propose(true)
  t.equal(waiter.storeTimestamp, log.timeMs + 3_600_000)
})

t.test('a topic counts as touched from its first pending message on', async t => {
  const { store, node } = await leader(t)
  t.equal(store.isUntouched('T'), true)
  store.append(message('T', 0, 'body'), new Waiter())
  t.equal(store.isUntouched('T'), false)
  node.commit()
  node.followNext()
  node.lead()
  t.equal(store.isUntouched('T'), false)
})

t.test(
  'a batch with an illegal topic, and a change of topics on a follower, are rejected',
  async t => {
    const { store, node } = await leader(t)
    const batch = [message('T', 0, 'legal'), message('..', 0, 'illegal')]
    t.equal(store.appendAtomic(batch, [], new Waiter()), 'illegal')
    node.follow()
    await t.rejects(store.execute({ type: 'deleteTopic', topic: 'T' }), { name: 'NotLeaderError' })
  }
)

t.test('a message may name more light message queues than the first buffer holds', async t => {
  const { store, node } = await leader(t)
  const begun = store.execute({ type: 'beginLight' })
  node.commit()
  await begun
  const names = Array.from({ length: 2100 }, (_, n) => `%LMQ%${n}`)
  const input = message('T', 0, 'body', { INNER_MULTI_DISPATCH: names.join() })
  const lmqNamesAt = Buffer.from(input.properties).indexOf('%LMQ%')
  t.equal(store.append({ ...input, lmqNamesAt }, new Waiter()), null)
  node.commit()
  t.strictSame(new Set(names.map(name => store.queues.maxOffset(name, 0))), new Set([1]))
})

t.test(
  '5 000 collected offsets are proposed at once; a query ends with the leadership',
  async t => {
    const { store, node } = await leader(t)
    const commit = (queueId: number) =>
      store.offsets.commit({ group: 'G', topic: 'T', queueId, offset: 1 })
    for (let queueId = 1; queueId < 5000; queueId++) commit(queueId)
    t.equal(node.propose(true), 0)
    commit(0)
    t.equal(node.propose(true), 1)
    const applied = store.offsets.awaitApplied()
    node.follow()
    await t.resolves(applied)
  }
)

t.test('an explicit commit of the stored offset is no reset, and writes nothing', async t => {
  const { store, node } = await leader(t)
  const offset = { group: 'G', topic: 'T', queueId: 0, offset: 5 }
  for (const entries of [1, 0]) {
    store.offsets.commit(offset, { mayGoBack: true })
    store.offsets.flush()
    t.equal(node.propose(true), entries)
    node.commit()
  }
})

t.test('at most 50 000 commits of offsets wait for their response', async t => {
  const { store, node } = await leader(t)
  const offset = { group: 'G', topic: 'T', queueId: 0, offset: 5 }
  const commit = () => store.offsets.commitAndWait(offset).catch(error => error.name)
  const results = Array.from({ length: 50_001 }, commit)
  node.follow()
  t.strictSame(await Promise.all(results.slice(-2)), ['NotLeaderError', 'StoreError'])
})

t.test("a batch replaces its waiter's lists, which may be shared", async t => {
  const { store } = await leader(t)
  const shared: number[] = []
  const waiter = Object.assign(new Waiter(), { physicalOffsets: shared, queueOffsets: shared })
  store.appendAtomic([message('T', 0, 'a'), message('T', 0, 'b')], [], waiter)
  t.strictSame([shared, waiter.queueOffsets], [[], [0, 1]])
})
