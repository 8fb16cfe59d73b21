import t from 'tap'
import { LeaderTerm } from '../../../src/broker/core/leaderTerm.ts'
import { NotLeaderError } from '../../../src/raft/index.ts'
import type { MessageInput } from '../../../src/store/index.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { serving, startBroker } from '../helpers.ts'

class Counter {
  count = 0
}

t.test('a term ends everything that was started in it, and writes no more', async t => {
  const broker = await startBroker(t)
  await serving(broker)
  const { store, storeHost } = broker
  const clock = new FakeClock()
  const term = new LeaderTerm(store, clock)
  const message: MessageInput = {
    topic: 'SELF_TEST_TOPIC',
    queueId: 0,
    flag: 0,
    sysFlag: 0,
    bornTimestamp: 1,
    bornHost: storeHost,
    storeHost,
    reconsumeTimes: 0,
    preparedTransactionOffset: 0,
    body: Buffer.from('x'),
    properties: Buffer.alloc(0)
  }
  const events: string[] = []
  term.hold(new Counter())
  term.every(10, () => events.push('every'))
  term.after(5, () => events.push('early'))
  term.after(15, () => events.push('late'))
  term.onApplied(({ arrivals }) => {
    term.get(Counter).count += arrivals.length
    if (arrivals.length > 0) events.push('applied')
  })
  term.onEnd(() => events.push('first'))
  term.onEnd(() => events.push('second'))
  clock.advance(10)
  t.match(await term.append([message]), { stored: true, positions: { queueOffset: 0 } })
  t.equal(term.get(Counter).count, 1)

  term.end()
  term.every(10, () => events.push('after the end'))
  t.equal(clock.timers, 0)
  t.match(await broker.term.append([message]), { stored: true }, 'the store has a leader')
  t.strictSame(events, ['early', 'every', 'applied', 'second', 'first'])
  t.type(term.signal.reason, NotLeaderError)
  t.throws(() => term.get(Counter), NotLeaderError)
  t.equal(term.tryAppend([message]), 'notLeader')
  await t.rejects(term.append([message]), NotLeaderError)
  await t.rejects(term.execute({ type: 'deleteTopic', topic: message.topic }), NotLeaderError)
  t.equal(store.queues.maxOffset(message.topic, 0), 2)
})
