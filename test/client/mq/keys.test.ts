// tier: default
import t from 'tap'
import { keyBatchesOf } from '../../../src/client/consume/keyed/keyBatch.ts'
import {
  type ConsumeOptions,
  connect,
  type Handler,
  RetryLater
} from '../../../src/client/index.ts'
import type { PoppedMessage } from '../../../src/client/read/pop.ts'
import { movedPlatform } from '../../broker/helpers.ts'
import { Collector, startCluster, until } from '../cluster.ts'

t.test('a topic that orders by key, with one queue', async t => {
  const moved = movedPlatform()
  const cluster = await startCluster(t, 1, {}, { platform: moved })
  const { address } = await cluster.settled()
  const mq = await connect(cluster.nameServer, { onError() {} })
  t.teardown(() => mq.close())
  const { admin } = cluster
  /** Makes the topic and sends `lines`, whose key is their first word. */
  const fill = async (topic: string, lines: readonly string[]): Promise<void> => {
    await admin.createTopic('C', topic, { queues: 1, attributes: { 'order.by': 'KEY' } })
    await Promise.all(lines.map(line => mq.send(topic, line, { shardingKey: line.split(' ')[0]! })))
  }
  const work = (topic: string, options: Partial<ConsumeOptions>, handler: Handler<string>) =>
    mq.consume(topic, { group: topic, orderly: true, ...options }, handler as Handler<unknown>)
  const progress = (topic: string) => admin.offsets.keyProgress(address, { group: topic, topic })

  t.test('is handled fifty keys at once by two members, each key in order', async t => {
    const keys = Array.from({ length: 60 }, (_, i) => `k${i}`)
    await fill(
      'Wide',
      [0, 1, 2].flatMap(number => keys.map(key => `${key} ${number}`))
    )
    const got = new Collector<string>()
    const running = new Set<string>()
    const full = new Collector<string>()
    let most = 0
    const handler = async (line: string): Promise<void> => {
      const key = line.split(' ')[0]!
      if (running.has(key)) t.fail(`${key} is handled twice at once`)
      most = Math.max(most, running.add(key).size)
      full.add(key)
      await full.reach(50)
      running.delete(key)
      got.add(line)
    }
    await work('Wide', { concurrency: 40 }, handler)
    await work('Wide', { concurrency: 10 }, handler)
    await got.reach(180)
    t.equal(most, 50)
    t.strictSame(
      keys.flatMap(key => got.items.filter(line => line.startsWith(`${key} `))),
      keys.flatMap(key => [0, 1, 2].map(number => `${key} ${number}`))
    )
  })

  t.test('holds up a failing key alone, until its message is a dead letter', async t => {
    await fill('Failing', ['bad 0', 'bad 1', 'good 0', 'good 1'])
    const got = new Collector<string>()
    await work('Failing', { concurrency: 1, retries: 1 }, (line, { attempt }) => {
      got.add(`${line} #${attempt}`)
      if (line === 'bad 0') throw new RetryLater({ afterMs: 600_000, cause: 'no good' })
    })
    t.strictSame(await got.reach(3), ['bad 0 #1', 'good 0 #1', 'good 1 #1'])
    while ((await progress('Failing')).lag > 2);
    moved.advance(601_000)
    t.strictSame((await got.reach(5)).slice(3), ['bad 0 #2', 'bad 1 #1'])
    const { value: letter } = await mq.deadLetters('Failing', 'Failing').next()
    t.match(letter, { value: 'bad 0', reason: 'no good' })
  })

  t.test('passes the keys of a member that closes on at once, without counting', async t => {
    await fill('Leaving', ['a 0', 'a 1'])
    const signals = new Collector<AbortSignal>()
    const first = await work('Leaving', { closeTimeoutMs: 0 }, (_, { signal }) => {
      signals.add(signal)
      return new Promise(() => {})
    })
    await signals.reach(1)
    await first.close()
    t.ok(signals.items[0]!.aborted)
    t.match(await progress('Leaving'), { lag: 2, inFlight: 0 })
    const got = new Collector<string>()
    await work('Leaving', {}, (line, { attempt }) => got.add(`${line} #${attempt}`))
    t.strictSame(await got.reach(2), ['a 0 #1', 'a 1 #1'])
  })

  t.test('stays with a handler that takes longer than its invisible time', async t => {
    await fill('Slow', ['a 0'])
    // Its clock is the broker's, and its timers are the test's to move.
    const renewals: (() => void)[] = []
    const clock = {
      ...moved.clock,
      every: (ms: number, run: () => void) => {
        if (ms === 5_000) renewals.push(run)
        return { cancel() {} }
      }
    }
    await using own = await connect(cluster.nameServer, { platform: { ...moved, clock } })
    const signals = new Collector<AbortSignal>()
    const released = new Collector<null>()
    await own.consume('Slow', { group: 'Slow', orderly: true }, async (_, { signal }) => {
      signals.add(signal)
      await released.reach(1)
    })
    await signals.reach(1)
    const dueMs = async () => (await progress('Slow')).list[0]!.nextDeliveryTimestamp
    for (let round = 0; round < 3; round++) {
      const beforeMs = await dueMs()
      moved.advance(12_000)
      for (const renew of renewals) renew()
      while ((await dueMs()) < beforeMs + 6_000);
    }
    t.match((await progress('Slow')).list, [{ state: 'SLOW', deliveries: 1 }])
    t.notOk(signals.items[0]!.aborted)
    released.add(null)
  })

  t.test('handles the messages of one MQTT topic sequentially', async t => {
    const message = (originMqttTopic: string) =>
      ({ properties: new Map(Object.entries({ originMqttTopic })) }) as unknown as PoppedMessage
    const senders = keyBatchesOf(['a', 'b', 'a'].map(message), false)
    t.strictSame(
      Array.from(senders, ({ messages }) => messages.length),
      [2, 1]
    )
  })

  t.test('begins at the time of consumeFrom', async t => {
    await fill('Timed', ['a old'])
    moved.advance(60_000)
    const timestampMs = moved.clock.wallMs() - 30_000
    await until(() => cluster.leader().store.storeClock.storeMs() > timestampMs)
    await mq.send('Timed', 'a new', { shardingKey: 'a' })
    const got = new Collector<string>()
    await work('Timed', { consumeFrom: { timestampMs } }, line => got.add(line))
    t.strictSame(await got.reach(1), ['a new'])
  })
})
