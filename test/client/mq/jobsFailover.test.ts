// tier: default
import t from 'tap'
import { connect, topic } from '../../../src/client/index.ts'
import { compareText } from '../../../src/protocol/index.ts'
import { COMPLETED } from '../../../src/store/index.ts'
import { kill } from '../../broker/helpers.ts'
import { thorough } from '../../helpers/needs.ts'
import { Collector, startCluster, until } from '../cluster.ts'
import { newGate } from './fixture.ts'

const patient = { onError() {}, retryWithinMs: 30_000 }

t.test('steps and globalConcurrency hold when the leader dies', thorough(), async t => {
  const cluster = await startCluster(t, 3, {}, { isMortal: true })
  const first = await cluster.settled()
  const clients = await Promise.all([0, 1].map(() => connect(cluster.nameServer, patient)))
  t.teardown(() => Promise.all(clients.map(each => each.close())))
  const Jobs = topic<number>('Jobs', { queues: 4 })
  const Next = topic<number>('Next', { queues: 1 })
  const failedOver = newGate()
  const done = new Collector<number>()
  let running = 0
  let most = 0
  for (const mq of clients)
    await mq.consume(
      Jobs,
      { group: 'jobs', globalConcurrency: 3, backoff: 10 },
      async (n, { complete }) => {
        most = Math.max(most, ++running)
        try {
          // One slot is held across the failover, and the others are in use during it.
          if (n === 0) await failedOver.opened
          await complete({ send: [{ topic: Next, value: n }] })
          done.add(n)
        } finally {
          running--
        }
      }
    )
  for (let n = 0; n < 60; n++) await clients[0]!.send(Jobs, n)
  await Promise.all(Array.from({ length: 140 }, (_, n) => clients[0]!.send(Jobs, 60 + n)))
  await done.reach(5)
  cluster.brokers.splice(cluster.brokers.indexOf(first), 1)
  await kill(first)
  const leader = await cluster.settled()
  await until(() => new Set(done.items).size === 199)
  failedOver.open()
  await until(() => new Set(done.items).size === 200)
  t.equal(most, 3)
  t.equal(leader.store.queues.maxOffset('Next', 0), 200)
  await Promise.all(clients.map(each => each.close()))
  await until(() => leader.store.tables.valueUsage(COMPLETED).total === 0)
  t.pass('the marks are removed once the offsets are committed')
})

t.test('a step stays in the broker group of its message', thorough(), async t => {
  const a = await startCluster(t, 1, { brokerName: 'a' })
  const b = await startCluster(t, 1, { brokerName: 'b', namesrvAddr: a.nameServer })
  for (const each of [a, b]) await each.settled()
  await b.topic('OnlyB', 1)
  const mq = await connect(a.nameServer, patient)
  t.teardown(() => mq.close())
  const [Jobs, Both] = [topic('Jobs', { queues: 1 }), topic('Both', { queues: 1 })]
  await mq.send(Jobs, 1, { selectQueue: queues => queues.find(each => each.brokerName === 'b')! })
  await mq.send(Jobs, 1, { selectQueue: queues => queues.find(each => each.brokerName === 'a')! })
  const outcomes = new Collector<string>()
  await mq.consume(
    Jobs,
    { group: 'jobs', backoff: 0 },
    async (_, { complete, message, attempt }) => {
      if (attempt === 1) throw new Error('the retry must not move')
      const outcome = await complete({ send: [{ topic: 'OnlyB', value: 1 }] }).then(
        () => 'stored',
        (error: Error) => complete({ send: [{ topic: Both, value: 1 }] }).then(() => error.message)
      )
      outcomes.add(`${message.queue.brokerName}: ${outcome}`)
    }
  )
  t.strictSame((await outcomes.reach(2)).sort(compareText), [
    'a: OnlyB has no writable queue in a (see mqadmin updateTopic), and one step is atomic only within the broker group of its message, a',
    'b: stored'
  ])
  t.strictSame(
    [a, b].map(each => each.leader().store.queues.maxOffset('Both', 0)),
    [1, 0]
  )
})
