// tier: fast
import t from 'tap'
import { LeaderTerm } from '../../../src/broker/core/leaderTerm.ts'
import type { Broker } from '../../../src/broker/index.ts'
import { RequestCode } from '../../../src/protocol/index.ts'
import { NotLeaderError } from '../../../src/raft/index.ts'
import { CLUSTER, type MessageInput } from '../../../src/store/index.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import {
  eventually,
  leaderOf,
  memberSettings,
  serving,
  startBroker,
  TestClient,
  until
} from '../helpers.ts'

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
  const lost = { cause: 'command', topic: message.topic, groups: [], messages: 2 } as const
  const events: string[] = []
  term.hold(new Counter())
  term.every(10, () => events.push('every'))
  term.after(5, () => events.push('early'))
  term.after(15, () => events.push('late'))
  term.onApplied('arrivals', ({ arrivals }) => {
    term.get(Counter).count += arrivals.length
    if (arrivals.length > 0) events.push('applied')
  })
  term.onEnd(() => events.push('first'))
  term.onEnd(() => events.push('second'))
  clock.advance(10)
  t.match(await term.append([message], { payer: CLUSTER }), {
    stored: true,
    positions: { queueOffset: 0 }
  })
  t.equal(term.get(Counter).count, 1)

  term.end()
  term.every(10, () => events.push('after the end'))
  t.equal(clock.timers, 0)
  t.match(
    await broker.term.append([message], { payer: CLUSTER }),
    { stored: true },
    'the store has a leader'
  )
  t.strictSame(events, ['early', 'every', 'applied', 'second', 'first'])
  t.type(term.signal.reason, NotLeaderError)
  t.throws(() => term.get(Counter), NotLeaderError)
  t.equal(term.tryAppend([message], { payer: CLUSTER }), 'notLeader')
  await t.rejects(term.append([message], { payer: CLUSTER }), NotLeaderError)
  await t.rejects(
    term.execute({ type: 'deleteTopic', topic: message.topic }, CLUSTER),
    NotLeaderError
  )
  await t.rejects(
    term.executeDeletion({ type: 'deleteTopic', topic: message.topic }, CLUSTER, [lost]),
    NotLeaderError
  )
  await t.rejects(term.barrier(CLUSTER), NotLeaderError)
  await t.rejects(term.upgradeFeatureLevel(), NotLeaderError)
  t.equal(term.commitOffset({ group: 'G', topic: message.topic, queueId: 0, offset: 1 }), false)
  await broker.term.barrier(CLUSTER)
  t.equal(store.queues.maxOffset(message.topic, 0), 2)
  t.equal(store.losses.of('command'), null)
})

t.test('a request that spans two terms does not write what it computed in the first', async t => {
  const brokers = await Promise.all((await memberSettings(3)).map(each => startBroker(t, each)))
  const first = await leaderOf(brokers)
  const second = brokers.find(broker => broker !== first)!
  const update = (at: Broker, queues: number, attributes: string) =>
    new TestClient(t, at.address).invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, {
      topic: 'T',
      readQueueNums: queues,
      writeQueueNums: queues,
      perm: 6,
      attributes
    })
  const transfer = async (from: Broker, to: Broker): Promise<void> => {
    await eventually(() => from.store.raft.transferLeadership(to.config.settings.selfId))
    await until(() => to.term.isActive)
  }
  await update(first, 1, '')

  // A request that adds queues waits here, after it has merged the topic's attributes.
  const { offsets } = first.store
  const awaitApplied = offsets.awaitApplied.bind(offsets)
  let resume: (() => void) | undefined
  offsets.awaitApplied = () => {
    offsets.awaitApplied = awaitApplied
    return new Promise(resolve => {
      resume = resolve
    })
  }
  const { term } = first
  const enlarged = update(first, 2, '')
  await until(() => resume !== undefined)
  await transfer(first, second)
  await update(second, 1, '+message.type=FIFO')
  await transfer(second, first)
  t.strictSame([term.isActive, first.term.isActive], [false, true])
  resume!()
  t.equal((await enlarged).code, 0)
  t.match(first.topics.find('T'), { readQueueNums: 2, attributes: { 'message.type': 'FIFO' } })
})
