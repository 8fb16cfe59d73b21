// tier: thorough (fills tables and buffers to their limits)
import { constants, deflateSync } from 'node:zlib'
import t, { type Test } from 'tap'
import type { Broker } from '../../../src/broker/index.ts'
import { tagSubscription } from '../../../src/broker/metadata/clients/index.ts'
import { newTopic } from '../../../src/broker/metadata/topics/index.ts'
import { RouteTable } from '../../../src/namesrv/routeTable.ts'
import type { Registration, TopicQueues } from '../../../src/namesrv/routeTypes.ts'
import {
  encodeBatch,
  encodeCommand,
  LockBatchRequestBody,
  LockBatchResponseBody,
  type RemotingCommand,
  RequestCode,
  ResponseCode
} from '../../../src/protocol/index.ts'
import type { Connection } from '../../../src/remoting/index.ts'
import { serving, startBroker, TestClient, until } from '../../broker/helpers.ts'
import { thorough } from '../../helpers/needs.ts'
import { RawPeer } from '../../helpers/rawPeer.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'
import { invoke, register, seen, startNameServer } from '../../namesrv/helpers.ts'

async function startServing(t: Test, settings: Record<string, string> = {}): Promise<Broker> {
  const broker = await startBroker(t, settings)
  await serving(broker)
  return broker
}

t.test('a batch does not multiply its properties beyond what a log entry holds', async t => {
  const broker = await startServing(t)
  const client = new TestClient(t, broker.address)
  await client.send('T', 'x')
  const message = { flag: 0, body: Buffer.from('b'), properties: Buffer.alloc(0) }
  const body = encodeBatch(Array.from({ length: 30_000 }, () => message))
  const properties = `common\u0001${'k'.repeat(32_000)}`
  const before = process.memoryUsage().rss
  const fields = client.sendFields('T', { batch: true, properties })
  const response = await client.invoke(RequestCode.SEND_BATCH_MESSAGE, fields, body)
  t.equal(response.code, ResponseCode.MESSAGE_ILLEGAL)
  t.match(response.remark, /the batch with its properties on each message has more than \d+ bytes/)
  const grown = (process.memoryUsage().rss - before) / 1_048_576
  t.ok(grown < 300, `${Math.round(grown)} MiB more for ${body.length} bytes`)
})

t.test('a heartbeat can not fill the tables', async t => {
  const logger = new RecordingLogger()
  const broker = await startBroker(t, {}, logger)
  await serving(broker)
  const client = new TestClient(t, broker.address)
  const beat = (data: object): Promise<RemotingCommand> =>
    client.invoke(RequestCode.HEART_BEAT, null, Buffer.from(JSON.stringify(data)))
  const groups = (count: number): object[] =>
    Array.from({ length: count }, (_, n) => ({ groupName: `g${n}` }))
  const huge = await beat({ clientID: 'c', producerDataSet: groups(100_000) })
  t.equal(huge.code, ResponseCode.SYSTEM_ERROR)
  t.match(huge.remark, /^the heartbeat has \d+ bytes, limit \d+$/)
  const many = await beat({ clientID: 'c', producerDataSet: groups(5_000) })
  t.equal(many.code, ResponseCode.SYSTEM_ERROR)
  t.match(many.remark, /4000 groups of this heartbeat were rejected/)
  t.equal(broker.producers.groups().length, 1_000)
  const consumers = await beat({ clientID: 'c', consumerDataSet: groups(5_000) })
  t.equal(consumers.code, ResponseCode.SYSTEM_ERROR)
  t.equal(broker.consumers.groups().length, 1_000)
  const subscriptionDataSet = Array.from({ length: 6_000 }, (_, n) => ({
    topic: `t${n}`,
    subString: '*'
  }))
  const wide = { clientID: 'd', consumerDataSet: [{ groupName: 'wide', subscriptionDataSet }] }
  const another = new TestClient(t, broker.address)
  const body = Buffer.from(JSON.stringify(wide))
  t.match(await another.invoke(RequestCode.HEART_BEAT, null, body), {
    code: ResponseCode.SYSTEM_ERROR,
    remark: /wide subscribes to 6000 topics; raise maxSubscriptionsPerGroup \(5000\)/
  })
  t.equal(broker.consumers.find('wide'), undefined)
  t.match((await beat({ clientID: 'c'.repeat(1_000) })).remark, /the client id has 1000 characters/)
  const long = { clientID: 'c', producerDataSet: [{ groupName: 'g'.repeat(256) }] }
  t.equal((await beat(long)).code, ResponseCode.SYSTEM_ERROR)
  // Another client is not affected.
  const other = new TestClient(t, broker.address, 'other')
  t.equal((await other.heartbeat('Fine', { T: {} }, { producers: ['P'] })).code, 0)
  t.strictSame(
    [...broker.consumers.find('Fine')!.members.values()].map(member => member.clientId),
    ['other']
  )
  t.equal(logger.messages('error').length, 0)
})

/** Returns the CPU time of this process, which does not grow while others have the machine. */
function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

t.test('tags are taken apart in a time that grows with their number only', t => {
  const distinct = Array.from({ length: 999 }, (_, n) => `tag${n}`).join('||')
  const repeated = `${distinct}||${'tag998||'.repeat(7_000)}`
  const startMs = cpuMs()
  for (let n = 0; n < 50; n++) tagSubscription('T', repeated, 1)
  const tookMs = cpuMs() - startMs
  t.ok(tookMs < 1_000, `${Math.round(tookMs)} ms`)
  t.throws(() => tagSubscription('T', 'a||'.repeat(1_000_000), 1), {
    name: 'SubscriptionSyntaxError'
  })
  t.end()
})

t.test('offsets and locks of names that do not exist are not kept', async t => {
  const broker = await startServing(t)
  const client = new TestClient(t, broker.address)
  await client.send('T', 'x')
  const commit = async (topic: string, group: string, queueId: number, offset: string) =>
    await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, {
      consumerGroup: group,
      topic,
      queueId,
      commitOffset: offset
    })
  const before = broker.store.tables.offsets.size
  t.equal((await commit('Nowhere', 'G', 0, '1')).code, ResponseCode.TOPIC_NOT_EXIST)
  const longGroup = 'g'.repeat(70_000)
  t.equal((await commit('T', longGroup, 0, '1')).code, ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST)
  for (const queueId of [-1, 4, 65_536, 2_147_483_647]) {
    const response = await commit('T', 'G', queueId, '1')
    t.equal(response.code, ResponseCode.SYSTEM_ERROR)
    t.equal(response.remark, `queueId[${queueId}] is illegal`)
  }
  for (const offset of ['-1', '9223372036854775807'])
    t.match((await commit('T', 'G', 0, offset)).remark, /^commitOffset\[.*\] is illegal$/)
  t.equal(broker.store.tables.offsets.size, before)
  t.equal((await commit('T', 'G', 0, '1')).code, 0)
  const lock = async (group: string, mqSet: object[]): Promise<number> => {
    const body = LockBatchRequestBody.encode({
      clientId: 'c',
      consumerGroup: group,
      mqSet: mqSet as never,
      onlyThisBroker: false
    })
    const response = await client.invoke(RequestCode.LOCK_BATCH_MQ, null, body)
    t.equal(response.code, 0)
    return LockBatchResponseBody.decode(response.body).lockOKMQSet.length
  }
  const brokerName = 'b'
  const strange = [
    { brokerName, topic: 'Nowhere', queueId: 0 },
    { brokerName, topic: 'T', queueId: -1 },
    { brokerName, topic: 'T', queueId: 70_000 }
  ]
  t.equal(await lock('G', strange), 0)
  t.equal(await lock(longGroup, [{ brokerName, topic: 'T', queueId: 0 }]), 0)
  t.equal(await lock('G', [{ brokerName, topic: 'T', queueId: 0 }]), 1)
})

t.test('one connection cannot take all slots for held pulls', thorough(), async t => {
  const broker = await startServing(t)
  const client = new TestClient(t, broker.address)
  await client.send('T', 'x')
  const peer = await RawPeer.connect(broker.server.port)
  const count = 17_000
  const pull = client.command(RequestCode.PULL_MESSAGE, {
    consumerGroup: 'G',
    topic: 'T',
    queueId: 0,
    queueOffset: 1,
    maxMsgNums: 32,
    sysFlag: 6,
    commitOffset: 0,
    suspendTimeoutMillis: 300_000,
    subscription: '*',
    subVersion: 0
  })
  for (let opaque = 0; opaque < count; opaque++)
    peer.write(Buffer.concat(encodeCommand({ ...pull, opaque })))
  await peer.frames(count - 16_384)
  t.equal(broker.holds.size, 16_384)
  t.ok(
    peer.received.every(response => response.code === ResponseCode.SYSTEM_BUSY),
    'clients wait before they ask again'
  )
  const waiting = client.pull('T', 0, 1, { sysFlag: 2, suspendMs: 30_000 })
  await until(() => broker.holds.size === 16_385)
  await client.send('T', 'y')
  t.equal((await waiting).code, 0)
  await peer.frames(count)
  t.equal(broker.holds.size, 0)
  peer.destroy()
})

t.test('sending to a thousand new topics makes as many as one client may have', async t => {
  const broker = await startServing(t, { maxTopics: '200', maxGroups: '200' })
  const client = new TestClient(t, broker.address)
  const responses = await Promise.all(
    Array.from({ length: 1_000 }, (_, n) => client.send(`Topic-${n}`, 'x'))
  )
  const rejected = responses.filter(response => response.code !== 0)
  const { size } = broker.store.tables.topics
  t.ok(size > 100 && size < 110, `${size}: half of what the broker's own leave`)
  t.ok(rejected.length > 900 && rejected.length < 1_000)
  t.ok(rejected.every(({ code }) => code === ResponseCode.SYSTEM_ERROR))
  t.ok(rejected.every(({ remark }) => remark?.includes('was not created: maxTopics is 200')))
  t.equal((await client.send('Topic-0', 'x')).code, 0)
})

t.test('a name server stores nothing that is too long, and no more than its capacity', async t => {
  const { connect } = await startNameServer(t)
  const peer = await connect()
  const fields = {
    brokerName: 'b',
    brokerAddr: '127.0.0.1:1',
    clusterName: 'C',
    haServerAddr: '127.0.0.1:2',
    brokerId: '0',
    compressed: 'false',
    bodyCrc32: '0'
  }
  const register = (given: Record<string, string>, body: string | Buffer | null) =>
    invoke(peer, RequestCode.REGISTER_BROKER, { ...fields, ...given }, body)
  const rejections: [string, Promise<RemotingCommand>, RegExp][] = [
    ['id', register({ brokerId: '-1' }, null), /brokerId is -1/],
    ['name', register({ brokerName: 'n'.repeat(256) }, null), /brokerName has 256 characters/],
    ['no name', register({ clusterName: '' }, null), /clusterName has 0 characters/],
    ['ha', register({ haServerAddr: 'h'.repeat(10_000) }, null), /haServerAddr has 10000/],
    ['crc', register({ bodyCrc32: '17' }, '{}'), /^crc32 not match$/],
    ['garbage', register({ compressed: 'true' }, Buffer.alloc(100, 1)), /./],
    [
      'bomb',
      register(
        { compressed: 'true' },
        deflateSync(Buffer.alloc(300_000_000), { strategy: constants.Z_RLE })
      ),
      /^the zlib stream is corrupt or expands to over \d+ bytes$/
    ],
    ['no JSON', register({}, '{"topicConfigSerializeWrapper":'), /invalid JSON/],
    [
      'filter servers',
      register({}, JSON.stringify({ filterServerList: Array(65).fill('f') })),
      /more than 64 filter servers/
    ]
  ]
  for (const [what, response, remark] of rejections) {
    const { code, remark: output } = await response
    t.equal(code, ResponseCode.SYSTEM_ERROR, what)
    t.match(output, remark, what)
  }
  const kv = await invoke(peer, RequestCode.PUT_KV_CONFIG, { namespace: 'n' })
  t.equal(kv.remark, 'namespace or key is null')
  const route = await invoke(peer, RequestCode.GET_ROUTEINFO_BY_TOPIC, {})
  t.match(route.remark, /the header field topic is missing/)
  const settings = await invoke(
    peer,
    RequestCode.UPDATE_NAMESRV_CONFIG,
    null,
    'enableTopicList=maybe'
  )
  t.equal(settings.code, ResponseCode.SYSTEM_ERROR)
  t.match(settings.remark, /enableTopicList/)
  t.equal((await register({}, null)).code, 0)
})

t.test(
  'questions about all queues of a very wide topic keep nobody else waiting',
  thorough(),
  async t => {
    const broker = await startServing(t)
    const [curious, other] = [
      new TestClient(t, broker.address, 'curious'),
      new TestClient(t, broker.address, 'other')
    ]
    for (const [topic, queues] of [
      ['Wide', 20_000],
      ['Wider', 65_536]
    ] as const) {
      // Requests cannot create topics this wide; imported stores may contain them.
      await broker.store.execute({ type: 'putTopic', topic: newTopic(topic, queues) })
      const commit = { consumerGroup: 'G', topic, queueId: 0, commitOffset: 0 }
      t.equal((await curious.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, commit)).code, 0)
    }
    for (const [topic, code, remark] of [
      ['Wide', 0, null],
      ['New', ResponseCode.SYSTEM_ERROR, /readQueueNums 20000: use 0 to 4096/]
    ] as const) {
      const counts = { readQueueNums: 20_000, writeQueueNums: 20_000 }
      const changed = await curious.invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, {
        topic,
        ...counts,
        perm: 6
      })
      t.equal(changed.code, code, topic)
      if (remark !== null) t.match(changed.remark, remark)
    }
    let responded = 0
    const queries = Array.from({ length: 6 }, async (_, n) => {
      const response =
        n % 2 === 0
          ? await curious.invoke(RequestCode.GET_TOPIC_STATS_INFO, { topic: 'Wide' }, null, 60_000)
          : await curious.invoke(
              RequestCode.GET_CONSUME_STATS,
              { consumerGroup: 'G', topicList: 'Wide;'.repeat(1_000) },
              null,
              60_000
            )
      responded += 1
      t.equal(response.code, 0, response.remark ?? '')
      t.ok(response.body!.length > 20_000 * 50)
    })
    const sent = other.send('T', 'x')
    // Round trips that need no disk are counted: a send takes as long as its syncs.
    for (let n = 0; n < 3; n++)
      t.equal(
        (await other.invoke(RequestCode.GET_MAX_OFFSET, { topic: 'Wide', queueId: 0 })).code,
        0
      )
    t.ok(responded < 3, `${responded} large answers before three small ones`)
    t.equal((await sent).code, 0)
    await Promise.all(queries)
    for (const [code, fields] of [
      [RequestCode.GET_CONSUME_STATS, { consumerGroup: 'G' }],
      [RequestCode.GET_BROKER_CONSUME_STATS, { isOrder: 'false' }]
    ] as const) {
      const rejected = await curious.invoke(code, fields)
      t.equal(rejected.code, ResponseCode.SYSTEM_ERROR)
      t.match(rejected.remark, /^85536 queues do not fit into a response, the limit is 80000$/)
    }
  }
)

t.test(
  'one topic that a name server cannot take costs the others of its table nothing',
  async t => {
    const log = new RecordingLogger()
    const { connect } = await startNameServer(t, { logger: log })
    const peer = await connect()
    const tooLong = 't'.repeat(256)
    const topics = { Before: {}, [tooLong]: {}, After: {} }
    for (let n = 0; n < 3; n++)
      t.equal((await register(peer, { id: 0, addr: 'a:1', topics })).code, ResponseCode.SUCCESS)
    t.equal(await seen(peer, 'Before'), '0=a:1 / perm 6 queues 4')
    t.equal(await seen(peer, 'After'), '0=a:1 / perm 6 queues 4')
    t.equal(await seen(peer, tooLong), 'code 17')
    const output = log.lines.filter(
      ({ message }) => message === 'LMQ7024: Topics of a registration ignored'
    )
    t.equal(output.length, 1)
    t.match(output[0]!.fields, { brokerName: 'b', nameTooLong: 1 })
  }
)

t.test('with more memory, a name server has the routes that it ignored', async t => {
  const topics = Object.fromEntries(Array.from({ length: 4_000 }, (_, n) => [`T${n}`, {}]))
  const directory = t.testdir()
  const routesWith = async (mib: number): Promise<string[]> => {
    const { connect, stop } = await startNameServer(t, { directory, memoryBytes: mib * 2 ** 20 })
    const peer = await connect()
    await register(peer, { id: 0, addr: 'a:1', topics })
    const routes = [await seen(peer, 'T0'), await seen(peer, 'T3999')]
    await stop()
    return routes
  }
  const route = '0=a:1 / perm 6 queues 4'
  t.strictSame(await routesWith(4), [route, 'code 17'])
  t.strictSame(await routesWith(64), [route, route])
})

t.test('a full name server accepts a new broker without the topics that exceed its capacity', t => {
  const table = new RouteTable({ deleteMissingTopics: () => false, topicsMax: 3 })
  t.equal(table.register(registrationOf('wide', ['topic-1', 'topic-2']), null, 0).overLimit, 0)
  const { outcome, overLimit } = table.register(
    registrationOf('next', ['new-1', 'topic-1', 'new-2']),
    null,
    0
  )
  t.strictSame([outcome, overLimit], ['new', 1])
  t.strictSame([...table.topics.get('topic-1')!.keys()], ['wide', 'next'])
  t.ok(table.topics.has('new-1'))
  table.deleteTopic('topic-2', null)
  t.equal(table.register(registrationOf('next', ['new-1', 'new-2']), null, 0).overLimit, 0)
  t.ok(table.topics.has('new-2'), 'with the next registration, there is room')
  t.end()
})

t.test('a name server stores no more routes than fit into its memory', async t => {
  const table = new RouteTable({ deleteMissingTopics: () => false, bytesMax: 1_000 })
  t.equal(table.register(registrationOf('wide', ['a', 'b', 'c']), null, 0).overLimit, 1)
  for (const topic of ['a', 'b']) table.deleteTopic(topic, null)
  t.equal(table.memoryBytes, 0)
})

function registrationOf(brokerName: string, topics: readonly string[]): Registration {
  const queues: TopicQueues = {
    brokerName,
    readQueueNums: 4,
    writeQueueNums: 4,
    perm: 6,
    topicSysFlag: 0
  }
  return {
    clusterName: 'C',
    brokerName,
    brokerAddr: `${brokerName}:1`,
    brokerId: 0,
    haServerAddr: '',
    leaderAddress: null,
    zoneName: null,
    enableActingMaster: null,
    heartbeatTimeoutMs: null,
    version: { stateVersion: 0, timestamp: 1, counter: 1 },
    topics: new Map(topics.map(topic => [topic, queues])),
    badTopics: [],
    filterServers: []
  }
}

t.test(
  'the end of a connection that registered many brokers costs what they had',
  thorough(),
  t => {
    const table = new RouteTable({ deleteMissingTopics: () => true })
    const outcomes = new Set<string>()
    const register = (
      brokerName: string,
      topics: string[],
      connection: Connection | null
    ): void => {
      const registration = registrationOf(brokerName, topics)
      outcomes.add(table.register(registration, connection, 0).outcome)
    }
    const many = Array.from({ length: 200_000 }, (_, n) => `topic-${n}`)
    register('wide', many, null)
    const connection = { attachment: null } as Connection
    for (let n = 0; n < 2_000; n++) register(`b${n}`, ['shared', `own-${n}`], connection)
    t.strictSame([...outcomes], ['new'])
    const startMs = cpuMs()
    t.equal(table.connectionLost(connection).length, 2_000)
    const tookMs = cpuMs() - startMs
    t.ok(tookMs < 2_000, `${Math.round(tookMs)} ms`)
    t.equal(table.topics.size, 200_000)
    t.equal(table.topics.has('shared'), false)
    t.strictSame([...table.groups.keys()], ['wide'])
    t.equal(
      table.changePermissions('wide', () => 4),
      200_000
    )
    table.deleteTopic('topic-7', null)
    t.equal(
      table.changePermissions('wide', () => 6),
      199_999
    )
    t.end()
  }
)
