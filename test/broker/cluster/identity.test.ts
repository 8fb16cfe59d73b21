// tier: thorough (restarts brokers)
/** A broker keeps its name, and serves nothing that is meant for another group. */
import { cp, rm } from 'node:fs/promises'
import t, { type Test } from 'tap'
import {
  OUTDATED_ROUTES_MS,
  otherGroups,
  recordedGroups
} from '../../../src/broker/cluster/registration/index.ts'
import type { Broker } from '../../../src/broker/index.ts'
import { Producer } from '../../../src/client/index.ts'
import { type Platform, silentLogger } from '../../../src/platform/index.ts'
import {
  BatchAckMessageRequestBody,
  LanguageCode,
  LockBatchRequestBody,
  LockBatchResponseBody,
  PullSysFlag,
  RequestCode,
  ResponseCode,
  SerializeType
} from '../../../src/protocol/index.ts'
import { freePorts } from '../../helpers/freePorts.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import {
  eventually,
  halt,
  movedPlatform,
  newDirectory,
  platform,
  type Settings,
  serving,
  startBroker,
  TestClient,
  until
} from '../helpers.ts'

const { SUCCESS, SERVICE_NOT_AVAILABLE, PULL_OFFSET_MOVED, PULL_RETRY_IMMEDIATELY } = ResponseCode
const QUEUE = { consumerGroup: 'G', topic: 'T', queueId: 0 }
const OUTDATED = { code: SERVICE_NOT_AVAILABLE, remark: /this address belongs to b, not to a/ }

async function nameServer(t: Test): Promise<string> {
  const { server } = await startNameServer(t)
  return `127.0.0.1:${server.port}`
}

async function start(t: Test, settings: Settings = {}, on: Platform = platform): Promise<Broker> {
  const broker = await startBroker(t, settings, { platform: on })
  await serving(broker)
  await until(() => !broker.clusterMetadata.isJoining)
  return broker
}

function clientOf(t: Test, { address }: Broker, language: number): TestClient {
  return Object.assign(new TestClient(t, address), { language })
}

function commit(client: TestClient, commitOffset: number, more = {}) {
  return client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, { ...QUEUE, commitOffset, ...more })
}

function pull(client: TestClient, offset: number, more = {}) {
  const fields = client.pullFields('T', 0, offset, {
    sysFlag: PullSysFlag.commitOffset,
    commitOffset: offset
  })
  return client.invoke(RequestCode.PULL_MESSAGE, { ...fields, ...more })
}

/** Gives the queue ten messages, of which the group has consumed four. */
async function backlog(t: Test, broker: Broker): Promise<void> {
  const client = new TestClient(t, broker.address)
  for (let n = 0; n < 10; n++) await client.send('T', `m${n}`)
  await commit(client, 4)
}

const storedOffset = (broker: Broker): Promise<number> => broker.offsets.query('G', 'T', 0)
const end = (broker: Broker): number => broker.store.queues.maxOffset('T', 0)

function onHost(name: string): Platform {
  return { ...platform, host: { ...platform.host, name: () => name } }
}

t.test('a default name stays with the store, and a configured one replaces it', async t => {
  const storePathRootDir = newDirectory()
  const nameOn = async (host: string, brokerName = ''): Promise<string> => {
    const broker = await start(t, { storePathRootDir, brokerName }, onHost(host))
    const { raftGroup } = broker.config.settings
    broker.config.update([['fileReservedTime', '100']])
    t.equal(broker.config.settings.raftGroup, raftGroup, 'names the folder in a bucket')
    await halt(broker)
    return broker.config.settings.brokerName
  }
  t.equal(await nameOn('first'), 'first')
  t.equal(await nameOn('second'), 'first')
  t.equal(await nameOn('second', 'broker-a'), 'broker-a')
  t.equal(await nameOn('third'), 'broker-a')
})

t.test(
  'an older or restored store has its name from the log, and a copy needs another',
  async t => {
    const settings = {
      storePathRootDir: newDirectory(),
      brokerName: '',
      namesrvAddr: await nameServer(t)
    }
    const first = await start(t, settings, onHost('first'))
    await until(() => recordedGroups(first).size === 1)
    await halt(first)
    await rm(`${settings.storePathRootDir}/identity.json`)
    const copy = { ...settings, storePathRootDir: newDirectory() }
    await cp(settings.storePathRootDir, copy.storePathRootDir, { recursive: true })

    const second = await start(t, settings, onHost('second'))
    t.equal(second.config.settings.brokerName, 'first')
    const routes = new TestClient(t, settings.namesrvAddr)
    await eventually(async () =>
      (await routes.invoke(RequestCode.GET_BROKER_CLUSTER_INFO)).body?.includes(second.address)
    )
    await t.rejects(start(t, copy, onHost('third')), /belongs to the broker first, which runs at/)
    const renamed = await start(t, { ...copy, brokerName: 'copy' }, onHost('third'))
    t.equal(renamed.config.settings.brokerName, 'copy')
  }
)

t.test('a broker starts although another group with accounts has its listed address', async t => {
  const accounts = {
    authenticationEnabled: 'true',
    initAuthenticationUser: '{"username":"admin","password":"of-admin"}',
    innerClientAuthenticationCredentials: '{"accessKey":"inner","secretKey":"of-inner"}'
  }
  const settings = { ...accounts, storePathRootDir: newDirectory(), brokerName: '' }
  await halt(await start(t, settings, onHost('first')))
  const other = await start(t, { ...accounts, brokerName: 'other' })
  const namesrvAddr = await nameServer(t)
  const lost = { clusterName: 'DefaultCluster', brokerName: 'first', brokerId: 0 }
  const routes = new TestClient(t, namesrvAddr)
  const listed = await routes.invoke(RequestCode.REGISTER_BROKER, {
    ...lost,
    brokerAddr: other.address
  })
  t.equal(listed.code, SUCCESS)
  const second = await startBroker(t, { ...settings, namesrvAddr }, { platform: onHost('second') })
  t.equal(second.config.settings.brokerName, 'first')
})

t.test('requests for another group change nothing', async t => {
  const broker = await start(t)
  await backlog(t, broker)
  const client = new TestClient(t, broker.address)
  const bname = 'a'
  for (const serializeType of [SerializeType.JSON, SerializeType.ROCKETMQ]) {
    client.serializeType = serializeType
    // A repeated header is read from the cache.
    for (let n = 0; n < 20; n++)
      t.match(await client.send('T', 'x', { brokerName: bname }), OUTDATED)
    t.match(await pull(client, 8, { bname }), OUTDATED)
    t.match(await commit(client, 8, { bname }), OUTDATED)
  }
  client.serializeType = SerializeType.JSON
  const long = { producerGroup: 'P', topic: 'T', defaultTopic: 'TBW102', defaultTopicQueueNums: 4 }
  const send = { ...long, queueId: 0, sysFlag: 0, bornTimestamp: 1, flag: 0, bname }
  t.match(await client.invoke(RequestCode.SEND_MESSAGE, send, Buffer.from('x')), OUTDATED)
  for (const name of [
    'POP_MESSAGE',
    'ACK_MESSAGE',
    'CHANGE_MESSAGE_INVISIBLETIME',
    'END_TRANSACTION',
    'CONSUMER_SEND_MSG_BACK',
    'GET_MAX_OFFSET'
  ] as const)
    t.match(await client.invoke(RequestCode[name], { ...QUEUE, bname }), OUTDATED, name)
  const ack = { c: 'G', t: 'T', r: '0', so: 0, q: 0, rq: 0, pt: 1, it: 1, b: 'AQ==' }
  const acks = Buffer.from(JSON.stringify({ brokerName: bname, acks: [ack] }))
  t.equal(BatchAckMessageRequestBody.decode(acks).acks.length, 1)
  t.match(await client.invoke(RequestCode.BATCH_ACK_MESSAGE, null, acks), OUTDATED)
  const mqSet = ['a', 'b'].map((brokerName, queueId) => ({ topic: 'T', brokerName, queueId }))
  const locks = LockBatchRequestBody.of({ consumerGroup: 'G', clientId: 'c', mqSet })
  const locked = await client.invoke(
    RequestCode.LOCK_BATCH_MQ,
    null,
    LockBatchRequestBody.encode(locks)
  )
  t.strictSame(LockBatchResponseBody.decode(locked.body).lockOKMQSet, [mqSet[1]])

  const java = clientOf(t, broker, LanguageCode.JAVA)
  const again = { code: PULL_RETRY_IMMEDIATELY, extFields: { nextBeginOffset: '500' } }
  t.match(await pull(java, 500, { bname }), again, 'Java keeps its offset')
  await t.rejects(
    java.invoke(RequestCode.QUERY_CONSUMER_OFFSET, { ...QUEUE, bname }, null, 300),
    { code: 'LMQ_REQUEST_TIMEOUT' },
    'Java would take an error for "no offset"'
  )
  t.strictSame([end(broker), await storedOffset(broker)], [10, 4])
  for (const bname of ['b', '', '__syslo__global__'])
    t.equal((await pull(java, 4, { bname })).code, SUCCESS, `the name "${bname}"`)
})

t.test('an asynchronous Java send that has failed at another group is stored', async t => {
  const moved = movedPlatform()
  const broker = await start(t, {}, moved)
  const ordered = { topic: 'Fifo', defaultTopic: 'TBW102', readQueueNums: 1, writeQueueNums: 1 }
  const java = clientOf(t, broker, LanguageCode.JAVA)
  await java.invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, {
    ...ordered,
    perm: 6,
    order: true,
    topicFilterType: 'SINGLE_TAG'
  })
  await backlog(t, broker)
  t.match(await java.send('T', 'x', { brokerName: 'a' }), OUTDATED, 'its route may be outdated')
  await java.send('T', 'x', { brokerName: 'b' })
  t.equal((await java.send('T', 'x', { brokerName: 'a' })).code, SUCCESS, 'it knows this group')
  t.match(await java.send('Fifo', 'x', { brokerName: 'a' }), OUTDATED, 'never in an ordered topic')
  moved.advance(OUTDATED_ROUTES_MS + 1)
  const later = clientOf(t, broker, LanguageCode.JAVA)
  t.equal((await later.send('T', 'x', { brokerName: 'a' })).code, SUCCESS, 'routes are current')
})

t.test('an offset beyond the end skips no backlog', async t => {
  const lines: string[] = []
  const logger = { ...silentLogger, warn: (line: string) => void lines.push(line) }
  const broker = await startBroker(t, {}, { logger })
  await serving(broker)
  await backlog(t, broker)
  const go = clientOf(t, broker, LanguageCode.GO)
  const movedTo = (offset: number) => ({
    code: PULL_OFFSET_MOVED,
    extFields: { nextBeginOffset: RegExp(`^${offset}$`) }
  })
  t.match(await pull(go, 500), movedTo(4))
  t.match(await pull(go, 500, { commitOffset: 8 }), movedTo(4), 'its commit is foreign too')
  t.equal((await pull(go, 4, { commitOffset: 500 })).code, SUCCESS)
  t.match(await commit(go, 11), { code: ResponseCode.SYSTEM_ERROR, remark: /beyond the end/ })
  t.equal(await storedOffset(broker), 4)
  t.equal(lines.filter(line => line.startsWith('LMQ3632')).length, 3)
  t.equal((await commit(go, 10)).code, SUCCESS)

  await commit(go, 500, { bname: 'b' })
  t.match(await pull(go, 500), movedTo(0), 'the stored offset is beyond the end too')
  t.match(await go.pull('T', 0, 500, { group: 'Reader' }), movedTo(10), 'a reader without offsets')
  await go.heartbeat('All', { T: {} }, { messageModel: 'BROADCASTING' })
  t.match(await go.pull('T', 0, 500, { group: 'All' }), movedTo(0), 'a broadcasting consumer')
})

t.test(
  'after two groups swap addresses, clients are served once they have the new route',
  async t => {
    const namesrvAddr = await nameServer(t)
    const [one, other] = (await freePorts(2)).map(String)
    const stores = { a: newDirectory(), b: newDirectory() }
    const open = (brokerName: 'a' | 'b', listenPort = '', on: Platform = platform) =>
      start(t, { brokerName, namesrvAddr, listenPort, storePathRootDir: stores[brokerName] }, on)
    let [a, b] = [await open('a', one), await open('b', other)]
    for (const broker of [a, b]) await backlog(t, broker)
    await until(() => otherGroups(b).length === 1)
    const producer = new Producer({
      nameServers: namesrvAddr,
      producerGroup: 'P',
      logger: silentLogger
    })
    t.teardown(() => producer.close())
    await producer.start()
    const queue = { topic: 'T', brokerName: 'a', queueId: 0 }
    await producer.send({ topic: 'T', body: 'before' }, { queue })
    await Promise.all([halt(a), halt(b)])
    b = await open('b', one)
    await halt(b)
    const moved = movedPlatform()
    ;[a, b] = await Promise.all([open('a', other), open('b', one, moved)])

    const stale = clientOf(t, b, LanguageCode.GO)
    const again = { code: PULL_RETRY_IMMEDIATELY, extFields: { nextBeginOffset: '8' } }
    t.match(await pull(stale, 8), again, 'an offset within the queue, also after a second start')
    t.match(await commit(stale, 8), { code: SERVICE_NOT_AVAILABLE, remark: /has a new address/ })
    t.equal(await storedOffset(b), 4)
    t.equal((await pull(stale, 4, { bname: 'b' })).code, SUCCESS, 'a client that names the group')
    const fresh = clientOf(t, b, LanguageCode.GO)
    await fresh.invoke(RequestCode.QUERY_CONSUMER_OFFSET, QUEUE)
    t.equal((await pull(fresh, 4)).code, SUCCESS, 'a client that has its offset from here')
    await producer.send({ topic: 'T', body: 'after' }, { queue })
    t.strictSame([end(a), end(b)], [12, 10])

    moved.advance(OUTDATED_ROUTES_MS)
    await eventually(async () => (await pull(stale, 4)).code === SUCCESS)
    await halt(b)
    b = await open('b', one)
    t.equal((await pull(clientOf(t, b, LanguageCode.GO), 4)).code, SUCCESS, 'the address is known')
  }
)
