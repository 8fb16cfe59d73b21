// tier: thorough (takes seconds)
import t from 'tap'
import { Producer } from '../../src/client/index.ts'
import type { Clock, Timer } from '../../src/platform/index.ts'
import { Code } from '../../src/proxy/wire/index.ts'
import { platform } from '../broker/helpers.ts'
import { startCluster, until } from '../client/cluster.ts'
import { RpcClient, startProxy } from './rpcClient.ts'

const MINUTE_MS = 60_000

/** The real clock, ahead by a time that can grow. */
class ClockAhead implements Clock {
  aheadMs = 0
  wallMs(): number {
    return platform.clock.wallMs() + this.aheadMs
  }
  monotonicMs(): number {
    return platform.clock.monotonicMs() + this.aheadMs
  }
  after(delayMs: number, callback: () => void): Timer {
    return platform.clock.after(delayMs, callback)
  }
  every(periodMs: number, callback: () => void): Timer {
    return platform.clock.every(periodMs, callback)
  }
  atTickEnd(callback: () => void): void {
    platform.clock.atTickEnd(callback)
  }
}

t.test('a consumer that works long acknowledges at any proxy, also after a failover', async t => {
  const cluster = await startCluster(t, 3)
  await cluster.settled()
  await cluster.topic('Work', 1)
  const clocks = [new ClockAhead(), new ClockAhead()] as const
  const [first, second] = await Promise.all(
    clocks.map(clock => startProxy(t, cluster.nameServer, {}, clock))
  )
  const [before, after] = [first!, second!].map(({ port }) => new RpcClient(port, 'c'))
  const producer = new Producer({ producerGroup: 'PG', nameServers: cluster.nameServer })
  await producer.start()
  t.teardown(() => Promise.all([before!.close(), after!.close(), producer.close()]))
  const count = 4
  for (let i = 0; i < count; i++) await producer.send({ topic: 'Work', body: String(i) })

  const named = { group: { name: 'G' }, topic: { name: 'Work' } }
  const parts = await before!.receive(
    {
      group: named.group,
      messageQueue: { topic: named.topic, broker: { name: 'b' } },
      batchSize: 32,
      autoRenew: true,
      longPollingTimeout: { seconds: 5, nanos: 0 }
    },
    // The clock may move before the ping that confirms the response is back.
    { deadlineMs: 2 * MINUTE_MS }
  )
  const receipts = parts.flatMap(part => part.message?.systemProperties?.receiptHandle ?? [])
  t.equal(receipts.length, count)
  /** Whether every member has so many batches in flight. */
  const inFlight = (batches: number): boolean =>
    cluster.brokers.every(({ store }) => store.tables.pops.count === batches)
  const acknowledge = async (receiptHandle: string): Promise<unknown> => {
    const request = { ...named, entries: [{ receiptHandle }] }
    return (await after!.call('AckMessage', request, 2 * MINUTE_MS)).status?.code
  }

  t.comment('the proxy renews them in the last seconds of their first minute')
  clocks[0].aheadMs = MINUTE_MS - 9_000
  await until(() => inFlight(count))
  t.comment('for the other proxy the time that the receipts name is over')
  clocks[1].aheadMs = MINUTE_MS + 1_000
  t.equal(await acknowledge(receipts[1]!), Code.OK, 'the first proxy still has it')
  await first!.stop()
  t.equal(await acknowledge(receipts[2]!), Code.OK)
  t.equal(await acknowledge(receipts[2]!), Code.INVALID_RECEIPT_HANDLE, 'once')
  await cluster.kill(await cluster.settled())
  await cluster.settled()
  for (const i of [0, 3]) t.equal(await acknowledge(receipts[i]!), Code.OK)
  t.comment('nothing is left that could come again, and nothing did')
  await until(() => inFlight(0))
  for (const { store } of cluster.brokers) t.equal(store.queues.maxOffset('%RETRY%G_Work', 0), 0)
})
