// tier: default
import { inflateSync } from 'node:zlib'
import t, { type Test } from 'tap'
import { Producer, type ProducerOptions, PushConsumer } from '../../src/client/index.ts'
import { pause, silentLogger } from '../../src/platform/index.ts'
import {
  BatchReader,
  compareText,
  decodeProperties,
  isOneway,
  type RemotingCommand,
  RequestCode,
  response
} from '../../src/protocol/index.ts'
import { platform, TIMEOUT_MS, until } from '../broker/helpers.ts'
import {
  reject,
  type ScriptedBroker,
  type ScriptedNameServer,
  scripted,
  stored
} from './scriptedCluster.ts'

type Tap = Pick<typeof t, 'teardown'>

async function start(
  test: Tap,
  nameServer: ScriptedNameServer,
  given: Partial<ProducerOptions> = {}
): Promise<Producer> {
  const producer = new Producer({
    producerGroup: 'PG',
    nameServers: nameServer.address,
    // Tests count sends and delay responses: a stall must not cause a retry.
    sendTimeoutMs: TIMEOUT_MS,
    callTimeoutMs: TIMEOUT_MS,
    retryWithinMs: TIMEOUT_MS,
    ...given
  })
  test.teardown(() => producer.close())
  await producer.start()
  return producer
}

function propertiesOf(request: RemotingCommand): Record<string, string> {
  return Object.fromEntries(decodeProperties(Buffer.from(request.extFields!['i']!)))
}

t.test('a message is sent with all its attributes, in the short header format', async t => {
  for (const serialization of ['JSON', 'ROCKETMQ'] as const) {
    const { nameServer, brokers } = await scripted(t, 1)
    const producer = await start(t, nameServer, { serialization })
    const result = await producer.send({
      topic: 'T',
      body: 'héllo',
      tag: 'A',
      keys: ['k1', 'k2'],
      properties: { own: 'thing' },
      delayLevel: 3,
      shardingKey: 's',
      flag: 7
    })
    const [request] = brokers[0]!.sends
    t.equal(request!.code, RequestCode.SEND_MESSAGE_V2)
    t.equal(request!.body!.toString(), 'héllo')
    t.match(request!.extFields, {
      a: 'PG',
      b: 'T',
      c: 'TBW102',
      f: '0',
      h: '7',
      m: 'false',
      n: 'b'
    })
    t.strictSame(propertiesOf(request!), {
      own: 'thing',
      KEYS: 'k1 k2',
      UNIQ_KEY: result.messageId,
      WAIT: 'true',
      TAGS: 'A',
      __SHARDINGKEY: 's',
      DELAY: '3'
    })
    t.equal(result.queue.queueId, Number(request!.extFields!['e']))
    t.match(result.messageId, /^[0-9A-F]{32}$/)
  }
})

t.test(
  'messages go to the queues round robin, or to the queue that the caller selects',
  async t => {
    const { nameServer, brokers } = await scripted(t, 1)
    const producer = await start(t, nameServer)
    for (let i = 0; i < 8; i++) await producer.send({ topic: 'T', body: 'x' })
    const counts = new Map<string, number>()
    for (const { extFields } of brokers[0]!.sends) {
      counts.set(extFields!['e']!, (counts.get(extFields!['e']!) ?? 0) + 1)
    }
    t.strictSame(
      [...counts].sort((a, b) => compareText(`${a}`, `${b}`)),
      [
        ['0', 2],
        ['1', 2],
        ['2', 2],
        ['3', 2]
      ]
    )
    const queue = { topic: 'T', brokerName: 'b', queueId: 2 }
    t.strictSame((await producer.send({ topic: 'T', body: 'x' }, { queue })).queue, queue)
    const selected = await producer.send(
      { topic: 'T', body: 'x', keys: '7' },
      { selectQueue: (queues, message) => queues[Number(message.keys) % queues.length]! }
    )
    t.equal(selected.queue.queueId, 3)
    await t.rejects(producer.send({ topic: 'T', body: 'x' }, { queue: { ...queue, queueId: 9 } }), {
      code: 'BAD_ARGUMENT',
      message: 'T has no queue 9 at b that can be written to'
    })
  }
)

t.test('large bodies are compressed and marked so, small ones are not', async t => {
  const { nameServer, brokers } = await scripted(t, 1)
  const producer = await start(t, nameServer)
  const big = Buffer.alloc(4_096, 'b')
  await producer.send({ topic: 'T', body: big })
  await producer.send({ topic: 'T', body: big.subarray(1) })
  const [first, second] = brokers[0]!.sends
  t.equal(first!.extFields!['f'], String(0x301))
  t.strictSame(inflateSync(first!.body!), big)
  t.equal(second!.extFields!['f'], '0')
  t.equal(second!.body!.length, 4_095)
})

t.test('a batch is one request, and its header contains no per-message data', async t => {
  const { nameServer, brokers } = await scripted(t, 1)
  const producer = await start(t, nameServer)
  const result = await producer.sendBatch(
    ['a', 'b'].map(body => ({ topic: 'T', body, keys: `k${body}`, flag: 5 }))
  )
  const [request] = brokers[0]!.sends
  t.equal(request!.code, RequestCode.SEND_BATCH_MESSAGE)
  t.equal(request!.extFields!['m'], 'true')
  t.strictSame(propertiesOf(request!), { WAIT: 'true' })
  const reader = new BatchReader(request!.body!)
  const ids: string[] = []
  for (const body of ['a', 'b']) {
    t.ok(reader.next())
    t.equal(reader.body.toString(), body)
    t.equal(reader.flag, 5)
    const properties = decodeProperties(reader.properties)
    t.equal(properties.get('KEYS'), `k${body}`)
    ids.push(properties.get('UNIQ_KEY')!)
  }
  t.notOk(reader.next())
  t.equal(result.messageId, ids.join(','))
  await t.rejects(producer.sendBatch([]), { code: 'BAD_ARGUMENT' })
  for (const bad of [{ topic: 'U' }, { delayLevel: 1 }]) {
    const messages = [
      { topic: 'T', body: 'x' },
      { topic: 'T', body: 'x', ...bad }
    ]
    await t.rejects(producer.sendBatch(messages), { code: 'BAD_ARGUMENT' })
  }
})

t.test('with batching, concurrent sends share a request and each gets its own offset', async t => {
  const { nameServer, brokers } = await scripted(t, 1)
  const producer = await start(t, nameServer, { batching: { messagesMax: 10 } })
  await producer.queues('T')
  const results = await Promise.all(
    Array.from({ length: 25 }, (_, i) => producer.send({ topic: 'T', body: `m${i}` }))
  )
  t.strictSame(
    brokers[0]!.sends.map(send => send.code),
    [RequestCode.SEND_BATCH_MESSAGE, RequestCode.SEND_BATCH_MESSAGE, RequestCode.SEND_BATCH_MESSAGE]
  )
  for (const at of [0, 10, 20]) {
    const offsets = results.slice(at, at + 10).map(result => result.queueOffset)
    t.strictSame(
      offsets,
      offsets.map((_, i) => offsets[0]! + i)
    )
  }
  t.equal(new Set(results.map(result => result.messageId)).size, 25)
  t.equal(new Set(results.map(result => result.offsetMessageId)).size, 25)
  await producer.send({ topic: 'T', body: 'x', delayLevel: 1 })
  t.equal(brokers[0]!.sends[3]!.code, RequestCode.SEND_MESSAGE_V2, 'a delayed one goes alone')
})

t.test('a one-way send expects no response', async t => {
  const { nameServer, brokers } = await scripted(t, 1)
  const producer = await start(t, nameServer)
  await producer.sendOneway({ topic: 'T', body: 'x' })
  await until(() => brokers[0]!.sends.length === 1)
  t.ok(isOneway(brokers[0]!.sends[0]!))
})

t.test('a broker that is not ready is asked again until it is, under the same key', async t => {
  const { nameServer, brokers } = await scripted(t, 1)
  const producer = await start(t, nameServer)
  const broker = brokers[0]!
  broker.answer = request => (broker.sends.length < 6 ? reject(14)(request) : stored(request))
  const result = await producer.send({ topic: 'T', body: 'x' })
  t.equal(result.status, 'SEND_OK')
  t.equal(broker.sends.length, 6)
  const keys = new Set(broker.sends.map(send => propertiesOf(send)['UNIQ_KEY']))
  t.strictSame([...keys], [result.messageId])
})

t.test('permanent errors are not retried; transient ones are, a few times', async t => {
  const { nameServer, brokers } = await scripted(t, 1)
  let asked = Number.POSITIVE_INFINITY
  // Time runs out between two attempts: one that it cuts short would end with TIMEOUT.
  const monotonicMs = (): number =>
    platform.clock.monotonicMs() + (nameServer.asked > asked ? 60_000 : 0)
  const clock = { ...platform.clock, monotonicMs }
  const producer = await start(t, nameServer, { sendRetries: 2, platform: { ...platform, clock } })
  const broker = brokers[0]!
  broker.answer = reject(13, 'the message is illegal')
  await t.rejects(producer.send({ topic: 'T', body: 'x' }), {
    code: 'REFUSED',
    responseCode: 13,
    retryable: false,
    message: 'the message is illegal',
    address: broker.address
  })
  t.equal(broker.sends.length, 1)
  broker.answer = reject(1, 'who knows')
  await t.rejects(producer.send({ topic: 'T', body: 'x' }), {
    code: 'REFUSED',
    responseCode: 1,
    retryable: true
  })
  t.equal(broker.sends.length, 4)
  broker.answer = request => {
    if (broker.sends.length === 9) asked = nameServer.asked
    return reject(14)(request)
  }
  await t.rejects(producer.send({ topic: 'T', body: 'x' }), { code: 'REFUSED', responseCode: 14 })
  t.equal(broker.sends.length, 9, 'a broker that is not ready is asked until the time is over')
})

t.test('no attempt is made after the timeout', async t => {
  const { nameServer, brokers } = await scripted(t, 1)
  let asked = Number.POSITIVE_INFINITY
  // The next leader lookup takes a minute.
  const isOver = (): boolean => nameServer.asked > asked
  const monotonicMs = (): number => platform.clock.monotonicMs() + (isOver() ? 60_000 : 0)
  const clock = { ...platform.clock, monotonicMs }
  const producer = await start(t, nameServer, { platform: { ...platform, clock } })
  await producer.send({ topic: 'T', body: 'x' })
  let late = 0
  brokers[0]!.answer = request => {
    if (isOver()) late += 1
    return reject(14)(request)
  }
  asked = nameServer.asked
  await t.rejects(producer.send({ topic: 'T', body: 'y' }), { code: 'REFUSED', responseCode: 14 })
  t.equal(late, 0)
})

t.test('statuses that mean "stored, but" are results', async t => {
  const { nameServer, brokers } = await scripted(t, 1)
  const producer = await start(t, nameServer)
  const codes = { FLUSH_DISK_TIMEOUT: 10, SLAVE_NOT_AVAILABLE: 11, FLUSH_SLAVE_TIMEOUT: 12 }
  for (const [status, code] of Object.entries(codes)) {
    brokers[0]!.answer = () => response(code, null, { msgId: 'X', queueId: '1', queueOffset: '5' })
    const result = await producer.send({ topic: 'T', body: 'x' })
    t.match(result, { status, queueOffset: 5, queue: { queueId: 1 } })
  }
})

t.test('a key keeps its queue while the broker group elects a leader', async t => {
  const { nameServer, brokers } = await scripted(t, 3)
  const [former, other, next] = brokers as [ScriptedBroker, ScriptedBroker, ScriptedBroker]
  nameServer.others.set('c', other.address)
  const producer = await start(t, nameServer)
  const send = () =>
    producer.send({ topic: 'T', body: 'x' }, { selectQueue: queues => queues[9 % queues.length]! })
  t.match((await send()).queue, { brokerName: 'b', queueId: 1 })
  await former.server.stop()
  nameServer.leader = null
  const sending = send()
  const asked = nameServer.asked
  await until(() => nameServer.asked > asked + 2)
  nameServer.leader = next.address
  t.match((await sending).queue, { brokerName: 'b', queueId: 1 })
  t.strictSame([other.sends.length, next.sends.length], [0, 1])
})

t.test('a send goes on at the new leader as soon as the name server knows it', async t => {
  t.test('when the old one is gone', async t => {
    const { nameServer, brokers } = await scripted(t, 2)
    const producer = await start(t, nameServer)
    await producer.send({ topic: 'T', body: 'x' })
    await brokers[0]!.server.stop()
    nameServer.leader = null
    const sending = producer.send({ topic: 'T', body: 'y' })
    const asked = nameServer.asked
    await until(() => nameServer.asked > asked + 2)
    nameServer.leader = brokers[1]!.address
    t.equal((await sending).status, 'SEND_OK')
    t.equal(brokers[1]!.sends.length, 1)
  })
  t.test('when the old one hangs', async t => {
    const { nameServer, brokers } = await scripted(t, 2)
    const producer = await start(t, nameServer, { sendTimeoutMs: 60_000, retryWithinMs: 60_000 })
    brokers[0]!.answer = () => null
    const sending = producer.send({ topic: 'T', body: 'y' })
    await until(() => brokers[0]!.sends.length === 1)
    nameServer.leader = brokers[1]!.address
    t.equal((await sending).status, 'SEND_OK')
    t.equal(brokers[1]!.sends.length, 1)
  })
  t.test('but not while the old one may still respond: it would be stored twice', async t => {
    const { nameServer, brokers } = await scripted(t, 2)
    const producer = await start(t, nameServer, { routePollIntervalMs: 20 })
    const held: (() => void)[] = []
    brokers[0]!.server.handle(RequestCode.SEND_MESSAGE_V2, request => {
      return new Promise(resolve => held.push(() => resolve(stored(request))))
    })
    const sending = producer.send({ topic: 'T', body: 'y' })
    await until(() => held.length === 1)
    const asked = nameServer.asked
    nameServer.leader = brokers[1]!.address
    await until(() => nameServer.asked > asked + 2)
    held[0]!()
    t.equal((await sending).status, 'SEND_OK')
    t.equal(brokers[1]!.sends.length, 0)
  })
})

t.test('the route of a topic that the name server has lost', async t => {
  t.jobs = 4
  /** Returns a producer whose route names the first broker, and the template the second. */
  const afterLoss = async (t: Test) => {
    const { nameServer, brokers } = await scripted(t, 2)
    const producer = await start(t, nameServer, { routePollIntervalMs: 100 })
    await producer.send({ topic: 'T', body: 'x' })
    Object.assign(nameServer, { topic: '', brokerName: 'new', leader: brokers[1]!.address })
    return { producer, old: brokers[0]!, recreated: brokers[1]! }
  }
  t.test('stays while its broker responds', async t => {
    const { producer, old, recreated } = await afterLoss(t)
    const endMs = platform.clock.monotonicMs() + 6_000
    old.answer = request => (platform.clock.monotonicMs() < endMs ? reject(2) : stored)(request)
    t.equal((await producer.send({ topic: 'T', body: 'y' })).queue.brokerName, 'b')
    t.equal(recreated.sends.length, 0)
  })
  t.test("gives way to the template's once its broker is gone", async t => {
    const { producer, old } = await afterLoss(t)
    await old.server.stop()
    t.equal((await producer.send({ topic: 'T', body: 'y' })).queue.brokerName, 'new')
  })
  t.test('stays if the template has no new broker group', async t => {
    const { nameServer, brokers } = await scripted(t, 2)
    nameServer.others.set('c', brokers[1]!.address)
    const producer = await start(t, nameServer)
    nameServer.others.clear()
    await producer.send({ topic: 'T', body: 'x' })
    Object.assign(nameServer, { topic: '', brokerName: 'c', leader: brokers[1]!.address })
    await brokers[0]!.server.stop()
    await t.rejects(producer.send({ topic: 'T', body: 'y' }, { retryWithinMs: 6_000 }))
    t.equal(brokers[1]!.sends.length, 0)
  })
  t.test('gives way for one-way sends too', async t => {
    const { producer, old, recreated } = await afterLoss(t)
    await old.server.stop()
    await until(() => {
      producer.sendOneway({ topic: 'T', body: 'y' }).catch(() => {})
      return recreated.sends.length > 0
    })
    t.equal(recreated.sends[0]!.extFields!['b'], 'T')
  })
})

t.test('no route, no leader and no name server each have an error of their own', async t => {
  const { nameServer } = await scripted(t, 1)
  nameServer.leader = null
  const producer = await start(t, nameServer)
  await t.rejects(producer.send({ topic: 'New', body: 'x' }, { retryWithinMs: 50 }), {
    code: 'NO_LEADER',
    retryable: true
  })
  const lost = new Producer({ producerGroup: 'PG', nameServers: '127.0.0.1:1', retryWithinMs: 200 })
  await t.rejects(lost.start(), { code: 'NO_NAME_SERVER' })
  await lost.close()
})

t.test('a request waits for a leader, as every send does', async t => {
  const { nameServer, brokers } = await scripted(t, 1)
  const { leader } = nameServer
  nameServer.leader = null
  const producer = await start(t, nameServer)
  const request = producer.request({ topic: 'T', body: 'x' }, { timeoutMs: TIMEOUT_MS })
  const ended = t.rejects(request, { code: 'CLOSED' }, 'nobody replies here')
  const { asked } = nameServer
  await until(() => nameServer.asked > asked + 1)
  nameServer.leader = leader
  await until(() => brokers[0]!.sends.length === 1)
  await producer.close()
  await ended
})

t.test('a second name server is asked when the first is gone', async t => {
  const { nameServer, brokers } = await scripted(t, 1)
  const producer = new Producer({
    producerGroup: 'PG',
    nameServers: ['127.0.0.1:1', nameServer.address]
  })
  t.teardown(() => producer.close())
  await producer.start()
  await producer.send({ topic: 'T', body: 'x' })
  t.equal(brokers[0]!.sends.length, 1)
})

t.test('the number of messages in flight has a limit', async t => {
  const { nameServer, brokers } = await scripted(t, 1)
  const producer = await start(t, nameServer, { inFlightMax: 3 })
  const held: (() => void)[] = []
  brokers[0]!.server.handle(RequestCode.SEND_MESSAGE_V2, request => {
    return new Promise(resolve => held.push(() => resolve(stored(request))))
  })
  const sends = [1, 2, 3].map(() => producer.send({ topic: 'T', body: 'x' }))
  await until(() => held.length === 3)
  t.equal(producer.inFlight, 3)
  await t.rejects(producer.send({ topic: 'T', body: 'x' }), {
    code: 'TOO_MANY_IN_FLIGHT',
    retryable: true
  })
  for (const release of held) release()
  await Promise.all(sends)
  t.equal(producer.inFlight, 0)
})

t.test('close() waits for sends in flight and unregisters', async t => {
  const { nameServer, brokers } = await scripted(t, 1)
  const producer = await start(t, nameServer)
  await until(() => brokers[0]!.requests.some(r => r.code === RequestCode.HEART_BEAT))
  let release: () => void = () => {}
  brokers[0]!.server.handle(RequestCode.SEND_MESSAGE_V2, request => {
    return new Promise(resolve => {
      release = () => resolve(stored(request))
    })
  })
  const sending = producer.send({ topic: 'T', body: 'x' })
  const entered = release
  await until(() => release !== entered)
  const closing = producer.close()
  release()
  t.equal((await sending).status, 'SEND_OK')
  await closing
  const goodbye = brokers[0]!.requests.find(r => r.code === RequestCode.UNREGISTER_CLIENT)
  t.match(goodbye?.extFields, { clientID: producer.clientId, producerGroup: 'PG' })
  await t.rejects(producer.send({ topic: 'T', body: 'x' }), { code: 'CLOSED' })
  await producer.close()
})

t.test('a consumer unregisters only after the response to its last heartbeat', async t => {
  const { nameServer, brokers } = await scripted(t, 1)
  const { server, requests } = brokers[0]!
  const consumer = new PushConsumer({
    nameServers: nameServer.address,
    group: 'G',
    heartbeatIntervalMs: 100,
    logger: silentLogger,
    listener: () => {}
  })
  consumer.subscribe('T')
  await consumer.start()
  const held = await new Promise<(response: RemotingCommand) => void>(entered =>
    server.handle(RequestCode.HEART_BEAT, () => new Promise(entered))
  )
  const hasLeft = () => requests.some(({ code }) => code === RequestCode.UNREGISTER_CLIENT)
  const closing = consumer.close()
  await Promise.race([closing, pause(platform.clock, 200)])
  t.notOk(hasLeft())
  held(response(0))
  await closing
  t.ok(hasLeft())
})

t.test('wrong arguments are rejected before anything is sent', async t => {
  const { nameServer, brokers } = await scripted(t, 1)
  const options = { nameServers: nameServer.address, producerGroup: 'G' }
  for (const nameServers of ['', 'host:', 'host:0', 'host:99999', []]) {
    t.throws(() => new Producer({ producerGroup: 'G', nameServers }), { code: 'BAD_ARGUMENT' })
  }
  for (const group of ['', 'a b', 'x'.repeat(256)]) {
    t.throws(() => new Producer({ ...options, producerGroup: group }), { code: 'BAD_ARGUMENT' })
  }
  t.throws(() => new Producer({ ...options, inFlightMax: 0 }), { code: 'BAD_ARGUMENT' })
  const listener = (): void => {}
  t.throws(
    () => new PushConsumer({ ...options, group: 'G', listener, messageModel: 'broadcasting' }),
    {
      code: 'BAD_ARGUMENT',
      message: /offsetDirectory/
    }
  )
  const producer = await start(t, nameServer)
  for (const bad of [
    { topic: '' },
    { topic: 'a/b' },
    { topic: 'x'.repeat(128) },
    { body: '' },
    { body: Buffer.alloc(4 * 1_048_576 + 1) },
    { delayLevel: -1 },
    { properties: { KEYS: 'x' } },
    { properties: { own: '' } },
    { properties: { own: 'a\u0002b' } },
    { properties: { own: 'x'.repeat(32_768) } }
  ]) {
    await t.rejects(producer.send({ topic: 'T', body: 'x', ...bad }), { code: 'BAD_ARGUMENT' })
  }
  t.equal(brokers[0]!.sends.length, 0)
  const unstarted = new Producer(options)
  await t.rejects(unstarted.send({ topic: 'T', body: 'x' }), { code: 'NOT_STARTED' })
  await unstarted.close()
})

t.test('sends above the limit wait for a permit if configured to', async t => {
  const { nameServer, brokers } = await scripted(t, 1)
  const producer = await start(t, nameServer, { inFlightMax: 3, whenFull: 'wait' })
  const held: (() => void)[] = []
  brokers[0]!.server.handle(RequestCode.SEND_MESSAGE_V2, request => {
    return new Promise(resolve => held.push(() => resolve(stored(request))))
  })
  const sends = Array.from({ length: 10 }, (_, i) => producer.send({ topic: 'T', body: `${i}` }))
  const timeout = new AbortController()
  const impatient = producer.send({ topic: 'T', body: 'late' }, { signal: timeout.signal })
  await until(() => held.length === 3)
  t.equal(producer.inFlight, 3)
  timeout.abort()
  await t.rejects(impatient, { code: 'ABORTED' })
  const closed = producer.close()
  for (let released = 0; released < 10; released++) {
    await until(() => held.length > released)
    t.ok(producer.inFlight <= 3)
    held[released]!()
  }
  await closed
  t.equal((await Promise.all(sends)).length, 10)
  t.equal(held.length, 10, 'nothing was sent for the one that gave up')
})

t.test('objects are sent as JSON, and a received message can be sent again', async t => {
  const { nameServer, brokers } = await scripted(t, 1)
  const producer = await start(t, nameServer)
  await producer.send({ topic: 'T', body: { id: 1 } })
  await producer.send({ topic: 'T', body: new Uint16Array([0x4241]).buffer })
  const properties = new Map([
    ['own', 'x'],
    ['UNIQ_KEY', 'old'],
    ['RETRY_TOPIC', 'T']
  ])
  await producer.send({ topic: 'T', body: 5, tag: null, keys: [], properties })
  const sent = brokers[0]!.sends
  t.strictSame(
    sent.map(({ body }) => body?.toString()),
    ['{"id":1}', 'AB', '5']
  )
  const text = sent[2]!.extFields!['i']!
  t.ok(text.includes('own\u0001x\u0002'))
  t.notMatch(text, /old|RETRY_TOPIC/)
  await t.rejects(producer.send({ topic: 'T', body: 'x', properties: { UNIQ_KEY: 'old' } }), {
    code: 'BAD_ARGUMENT',
    message: /as they are/
  })
})
