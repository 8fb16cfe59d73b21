// tier: fast
import t from 'tap'
import { BrokerStats } from '../../../src/broker/core/stats/index.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'

t.test('statistics show a minute, an hour and a day as the original samples them', async t => {
  const clock = new FakeClock()
  const stats = new BrokerStats(clock, 'C')
  stats.start()
  for (let i = 0; i < 30; i++) {
    stats.put('T', 0, 10, 1_000)
    clock.advance(1_000)
  }
  const item = stats.find('TOPIC_PUT_NUMS', 'T')!
  t.strictSame(item.spans().minute, { sum: 300, tps: 10, avgpt: 10 })
  t.equal(item.spans().day.sum, 0, 'no hour is over yet')
  clock.advance(600_000)
  t.equal(item.spans().hour.sum, 300)
  t.equal(item.spans().minute.sum, 0)
  t.equal(stats.find('QUEUE_PUT_SIZE', 'T@0')?.value, 30_000)
  t.equal(stats.find('TOPIC_PUT_NUMS', 'U'), null)
  t.equal(stats.putTotal, 300)
  stats.removeTopic('T')
  t.equal(stats.find('QUEUE_PUT_SIZE', 'T@0'), null)
  stats.stop()
})

t.test('items that are idle for a day are evicted', async t => {
  const clock = new FakeClock()
  const stats = new BrokerStats(clock, 'C')
  stats.start()
  const read = { messages: 1, bytes: 10, tookMs: 1, lastStoreMs: 0 }
  stats.put('Idle', 0, 1, 10)
  stats.recordGet('job-1', 'Idle', 0, read)
  for (let hour = 0; hour < 27; hour++) {
    stats.put('Busy', 0, 1, 10)
    clock.advance(3_600_000)
  }
  t.equal(stats.find('TOPIC_PUT_NUMS', 'Idle'), null)
  t.equal(stats.find('GROUP_GET_NUMS', 'Idle@job-1'), null)
  t.equal(stats.find('TOPIC_PUT_NUMS', 'Busy')?.value, 27)
  stats.put('Idle', 0, 1, 10)
  stats.recordGet('job-1', 'Idle', 0, read)
  t.equal(stats.find('QUEUE_PUT_NUMS', 'Idle@0')?.value, 1, 'it counts from anew')
  t.equal(stats.find('QUEUE_GET_NUMS', 'Idle@0@job-1')?.value, 1)
  t.equal(stats.find('BROKER_PUT_NUMS', 'C')?.value, 29)
  stats.stop()
})

t.test('the items of many queues leave capacity for topics and groups', async t => {
  const stats = new BrokerStats(new FakeClock(), 'C')
  for (let queueId = 0; queueId < 60_000; queueId++) stats.put('Wide', queueId, 1, 10)
  stats.put('Late', 0, 3, 10)
  t.equal(stats.find('TOPIC_PUT_NUMS', 'Late')?.value, 3)
})

t.test('the sizes of an idle topic are evicted too, even if samples were skipped', async t => {
  const clock = new FakeClock()
  const stats = new BrokerStats(clock, 'C', clock, true)
  stats.start()
  stats.put('Idle', 0, 1, 10)
  for (let hour = 0; hour < 28; hour++) {
    stats.put('Busy', 0, 1, 10)
    clock.stall(3_600_000)
  }
  t.strictSame([...stats.items('TOPIC_PUT_NUMS').keys()], ['Busy'])
  t.strictSame([...stats.sizes.keys()], ['Busy'])
  stats.stop()
})

t.test('the delivery latency is reported for the time between two samples', async t => {
  const clock = new FakeClock()
  const stats = new BrokerStats(clock, 'C')
  const p99After = (...deliveries: [messages: number, ageMs: number][]): number => {
    for (const [messages, ageMs] of deliveries) {
      const read = { messages, bytes: 1, tookMs: 0 }
      stats.recordGet('G', 'T', 0, { ...read, lastStoreMs: clock.wallMs() - ageMs })
    }
    stats.sample()
    return stats.deliveryLatency99Ms
  }
  t.strictSame([p99After([98, 3], [2, 150]), p99After([199, 3], [1, 150]), p99After()], [200, 5, 0])
})
