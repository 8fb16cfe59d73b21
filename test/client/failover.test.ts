// tier: thorough (waits for elections in real time)
import t from 'tap'
import { Producer, PushConsumer, type ReceivedMessage } from '../../src/client/index.ts'
import { hostText, parseOffsetMessageId } from '../../src/protocol/index.ts'
import { thorough } from '../helpers/needs.ts'
import { QueueReader } from '../helpers/readers.ts'
import { Collector, startCluster, TIMEOUT_MS } from './cluster.ts'

t.test('a failover passes unnoticed (3 brokers)', async t => {
  const cluster = await startCluster(t, 3)
  const leader = await cluster.settled()
  await cluster.topic('Moving', 4)
  const producer = new Producer({
    producerGroup: 'PG',
    nameServers: cluster.nameServer,
    retryWithinMs: TIMEOUT_MS,
    // A failed send must trigger the lookup of the new leader.
    routePollIntervalMs: 2 * TIMEOUT_MS
  })
  await producer.start()
  t.teardown(() => producer.close())
  const got = new Collector<ReceivedMessage>()
  const consumer = new PushConsumer({
    group: 'G',
    nameServers: cluster.nameServer,
    consumeFrom: 'first',
    listener: messages => {
      for (const message of messages) got.add(message)
    }
  })
  consumer.subscribe('Moving')
  t.teardown(() => consumer.close())
  await consumer.start()

  const sent: string[] = []
  const failures: unknown[] = []
  let stop = false
  t.teardown(() => {
    stop = true
  })
  let firstId: string | null = null
  const sending = (async () => {
    for (let i = 0; !stop; i++) {
      try {
        const result = await producer.send({ topic: 'Moving', body: `m${i}` })
        firstId ??= result.offsetMessageId
        sent.push(`m${i}`)
      } catch (error) {
        failures.push(error)
      }
      await new Promise(resolve => setTimeout(resolve, 2))
    }
  })()
  await got.reach(50)
  const before = leader.address
  await cluster.kill(leader)
  const after = await cluster.settled()
  t.not(after.address, before)
  const sentAtChange = sent.length
  await got.reach(sentAtChange + 50)
  stop = true
  await sending
  t.strictSame(failures, [])
  // Not by their number, which includes repetitions.
  const missing = (): string[] => {
    const received = new Set(got.items.map(message => message.body.toString()))
    return sent.filter(text => !received.has(text))
  }
  while (missing().length > 0) await got.reach(got.items.length + 1)
  const first = await cluster.admin.messages.byOffsetId(firstId!)
  t.equal(first.body.toString(), 'm0', 'an id of the former leader still leads to its message')
  // Not always the one that was killed: on a busy machine the leader may have changed before.
  t.equal(first.storeHost, hostText(parseOffsetMessageId(firstId!)!.host))
  t.strictSame(missing(), [], 'nothing acknowledged is missing')
})

t.test('requests, times and shared queues outlive a leader (3 brokers)', thorough(), async t => {
  const cluster = await startCluster(t, 3, { recallMessageEnable: 'true' })
  const leader = await cluster.settled()
  for (const topic of ['Asked', 'Timed', 'Pulled']) await cluster.topic(topic, 2)
  const options = { nameServers: cluster.nameServer, retryWithinMs: TIMEOUT_MS }
  const producer = new Producer({ ...options, producerGroup: 'PG', trace: { topic: 'Traces' } })
  const responder = new Producer({ ...options, producerGroup: 'Answerers' })
  t.teardown(() => Promise.all([producer.close(), responder.close()]))
  await Promise.all([producer.start(), responder.start()])
  const timed = new Collector<string>()
  const consumer = new PushConsumer({
    ...options,
    group: 'G',
    consumeFrom: 'first',
    listener: async ([message]) => {
      if (message!.topic === 'Timed') timed.add(message!.body.toString())
      else await responder.reply(message!, message!.body)
    }
  })
  t.teardown(() => consumer.close())
  consumer.subscribe('Asked')
  consumer.subscribe('Timed')
  const reader = new QueueReader({ ...options, group: 'Readers' })
  t.teardown(() => reader.close())
  await Promise.all([consumer.start(), reader.start()])
  const read = async (count: number): Promise<string[]> => {
    const found: string[] = []
    const untilMs = Date.now() + TIMEOUT_MS
    while (found.length < count && Date.now() < untilMs) {
      for (const queue of await reader.queues('Pulled')) {
        const from = (await reader.committed(queue)) ?? 0
        const { messages, nextOffset } = await reader.fetch(queue, from)
        found.push(...messages.map(message => message.body.toString()))
        await reader.commitOffset(queue, nextOffset)
      }
    }
    return found
  }
  const invoke = async (body: string): Promise<string> =>
    (await producer.request({ topic: 'Asked', body }, { timeoutMs: TIMEOUT_MS })).body.toString()

  t.equal(await invoke('before'), 'before')
  await producer.send({ topic: 'Timed', body: 'soon', delayMs: 2_000 })
  const far = await producer.send({ topic: 'Timed', body: 'far', delayMs: 3_600_000 })
  const early = Array.from({ length: 10 }, (_, i) => `early ${i}`)
  for (const body of early) await producer.send({ topic: 'Pulled', body })
  t.strictSame(new Set(await read(10)), new Set(early))

  await cluster.kill(leader)
  t.equal(await invoke('after'), 'after', 'the reply finds its way from the new leader')
  t.equal(await producer.recall('Timed', far.recallHandle!), far.messageId)
  t.strictSame(await timed.reach(1), ['soon'])
  const late = Array.from({ length: 10 }, (_, i) => `late ${i}`)
  for (const body of late) await producer.send({ topic: 'Pulled', body })
  t.strictSame(new Set(await read(10)), new Set(late), 'and nothing of what was read before')
  t.strictSame(timed.items, ['soon'])
})
