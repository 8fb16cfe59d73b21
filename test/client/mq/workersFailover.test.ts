// tier: thorough (waits at a rate limit in real time)
import t from 'tap'
import { connect, RetryLater } from '../../../src/client/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import { startProxy } from '../../proxy/rpcClient.ts'
import { Collector, startCluster, TIMEOUT_MS, until } from '../cluster.ts'

const RATE = 20
const MESSAGES = 60

t.test('a rate limit, progress and the reason of a key outlast the counting leader', async t => {
  const first = await startCluster(t, 3, { brokerName: 'a' })
  const second = await startCluster(t, 1, { brokerName: 'b', namesrvAddr: first.nameServer })
  await Promise.all([first.settled(), second.settled()])
  await first.topic('Mail', 2)
  await second.topic('Mail', 2)
  const { admin } = first
  await admin.createTopic('C', 'Keys', { queues: 1, attributes: { 'order.by': 'KEY' } })
  const mq = await connect(first.nameServer, {
    logger: silentLogger,
    retryWithinMs: TIMEOUT_MS,
    // The client must find the new leader without its periodic poll.
    routePollIntervalMs: 3_600_000
  })
  t.teardown(() => mq.close())

  const released = new Collector<null>()
  const running = new Collector<null>()
  await mq.consume('Keys', { group: 'keys', orderly: true }, async (line, { progress, signal }) => {
    if (line === 'fails') throw new RetryLater({ afterMs: 3_600_000, cause: 'card rejected' })
    progress(40)
    running.add(null)
    await Promise.race([
      released.reach(1),
      new Promise(end => signal.addEventListener('abort', end))
    ])
  })
  const queue = { topic: 'Keys', brokerName: 'a', queueId: 0 }
  await mq.send('Keys', 'fails', { queue, shardingKey: 'bad' })
  const { messageId } = await mq.send('Keys', 'runs', { queue, shardingKey: 'slow' })
  const pause = () => new Promise(resolve => setTimeout(resolve, 50))
  const reason = async (): Promise<string | undefined> => {
    const asked = { group: 'keys', topic: 'Keys', key: 'bad' }
    return (await admin.offsets.keyProgress((await first.settled()).address, asked)).list[0]?.reason
  }
  await running.reach(1)
  while (!(await reason()) || (await mq.progress('Keys', messageId)) === null) await pause()

  await Promise.all(Array.from({ length: MESSAGES }, (_, i) => mq.send('Mail', i)))
  const beganMs = performance.now()
  const calls = new Collector<number>()
  const seen = new Set<unknown>()
  const distinct = new Collector<unknown>()
  for (let member = 0; member < 3; member++)
    await mq.consume('Mail', { group: 'mail', ratePerSecond: RATE }, (value, { attempt }) => {
      if (attempt > 1) t.fail(`${value} lost an attempt`)
      calls.add(performance.now() - beganMs)
      if (seen.size < seen.add(value).size) distinct.add(value)
    })
  await calls.reach(MESSAGES / 2)
  await first.kill(await first.settled())
  await distinct.reach(MESSAGES)
  // A slow machine can only make calls later.
  t.strictSame(
    calls.items.filter((atMs, i) => atMs < ((i - 2) * 1_000) / RATE),
    []
  )
  t.equal(await reason(), 'card rejected')
  while ((await mq.progress('Keys', messageId)) === null) await pause()
  t.match(await mq.progress('Keys', messageId), { value: 40, state: 'running' })
  released.add(null)
})

t.test('the next broker group counts when the first one has lost its majority', async t => {
  const first = await startCluster(t, 3, { brokerName: 'a', forwardHoldMillis: '100' })
  const second = await startCluster(t, 1, { brokerName: 'b', namesrvAddr: first.nameServer })
  await Promise.all([first.settled(), second.settled()])
  await first.topic('Mail', 1)
  await second.topic('Mail', 1)
  const proxy = await startProxy(t, first.nameServer)
  const options = { logger: silentLogger, retryWithinMs: TIMEOUT_MS }
  const direct = await connect(first.nameServer, options)
  const proxied = await connect(`127.0.0.1:${proxy.remotingPort}`, options)
  const clients = Object.entries({ direct, proxied })
  t.teardown(() => Promise.all([direct.close(), proxied.close()]))
  const calls = new Collector<number>()
  for (const [group, mq] of clients)
    await mq.consume('Mail', { group, ratePerSecond: RATE }, (_, { progress }) => {
      progress(40)
      calls.add(performance.now())
    })

  const lostMs = performance.now()
  await first.kill(await first.settled())
  await first.kill(first.brokers[0]!)
  await until(() => !first.brokers[0]!.term.isActive)
  const queue = { topic: 'Mail', brokerName: 'b', queueId: 0 }
  const { messageId } = await direct.send('Mail', 1, { queue })
  for (const atMs of await calls.reach(2)) t.ok(atMs - lostMs >= 10_000)
  for (const [group, mq] of clients)
    while ((await mq.progress('Mail', messageId, { group })) === null)
      await new Promise(resolve => setTimeout(resolve, 50))
})
