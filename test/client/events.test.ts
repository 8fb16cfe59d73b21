// tier: thorough (waits for elections in real time)
import t from 'tap'
import { type ClientEvents, connect, PushConsumer } from '../../src/client/index.ts'
import { eventually, platform } from '../broker/helpers.ts'
import { NO_ITEMS } from '../helpers/patterns.ts'
import { Collector, startCluster, until } from './cluster.ts'

t.test('a client reports the lost broker and the new leader, but no error', async t => {
  const cluster = await startCluster(t, 3)
  await cluster.settled()
  const { admin } = cluster
  await eventually(async () => (await admin.addresses('C')).length === 3)
  const errors: string[] = []
  const mq = await connect(cluster.nameServer, {
    onError: ({ message }) => errors.push(message),
    // However long the election takes, it is not an outage.
    platform: {
      ...platform,
      clock: { ...platform.clock, monotonicMs: () => performance.now() / 10 }
    }
  })
  t.teardown(() => mq.close())
  const lost = new Collector<ClientEvents['lost']>()
  const leaders = new Collector<ClientEvents['leaderChanged']>()
  const connected = new Collector<string>()
  const rebalanced = new Collector<ClientEvents['rebalanced']>()
  mq.on('lost', event => lost.add(event))
  mq.on('leaderChanged', event => leaders.add(event))
  mq.on('connected', ({ address }) => connected.add(address))
  const stop = mq.on('rebalanced', event => rebalanced.add(event))
  await mq.consume('Watched', { group: 'watching', orderly: true }, () => {})
  await mq.send('Watched', 1)
  await until(() => rebalanced.items.some(({ added }) => added[0]?.topic === 'Watched'))
  t.match(rebalanced.items[0], { group: 'watching', removed: NO_ITEMS })
  stop()
  // A stall may have changed the leader.
  await until(() => cluster.brokers.every(({ address }) => connected.items.includes(address)))
  const leader = await cluster.settled()
  await cluster.kill(leader)
  await cluster.settled()
  await mq.send('Watched', 2)
  await until(() =>
    cluster.brokers.some(
      now => now.term.isActive && leaders.items.some(({ address }) => address === now.address)
    )
  )
  await until(() => lost.items.some(({ address }) => address === leader.address))
  t.strictSame(errors, [])
})

t.test('a listener of events that throws is reported, and harms nobody', async t => {
  const lines: string[] = []
  const logger = { debug() {}, info() {}, warn() {}, error: (line: string) => lines.push(line) }
  const consumer = new PushConsumer({ group: 'G', listener: () => {}, logger })
  const seen: string[] = []
  consumer.on('closing', () => {
    throw new Error('broken')
  })
  consumer.on('closing', () => seen.push('closing'))
  await consumer.close()
  t.strictSame(seen, ['closing'])
  t.strictSame(lines, ['LMQ5017: An event listener failed'])
})
