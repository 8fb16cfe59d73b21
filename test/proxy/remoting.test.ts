// tier: thorough (waits for elections in real time)
import { type AddressInfo, createServer } from 'node:net'
import t, { type Test } from 'tap'
import { Admin, Producer, PushConsumer, TransactionProducer } from '../../src/client/index.ts'
import { TLS_DEFAULTS } from '../../src/platform/index.ts'
import { RequestCode, ResponseCode } from '../../src/protocol/index.ts'
import { ProxyServer, parseProxySettings } from '../../src/proxy/index.ts'
import { eventually, platform, TestClient } from '../broker/helpers.ts'
import { Collector, startCluster, until } from '../client/cluster.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'
import { register, startNameServer } from '../namesrv/helpers.ts'
import { RpcClient, startProxy } from './rpcClient.ts'

t.test('a client that only reaches the proxy sends, consumes, and is asked by brokers', async t => {
  const cluster = await startCluster(t, 1, {
    transactionTimeOut: '1',
    transactionCheckInterval: '50'
  })
  await cluster.settled()
  await cluster.topic('T', 2)
  const proxy = await startProxy(t, cluster.nameServer)
  const nameServers = `127.0.0.1:${proxy.remotingPort}`

  const admin = new Admin({ nameServers })
  t.teardown(() => admin.close())
  t.strictSame(await admin.addresses('C'), [nameServers], 'the only address that it is told')
  await t.rejects(admin.route('Nowhere'), { code: 'REFUSED', responseCode: 17 })

  const { consumer, received } = await startConsumer(t, nameServers)
  const producer = new TransactionProducer({
    nameServers,
    producerGroup: 'P',
    listener: { executeLocal: () => 'unknown', checkLocal: () => 'commit' }
  })
  t.teardown(() => producer.close())
  await producer.start()
  for (const body of ['a', 'b', 'c']) await producer.send({ topic: 'T', body })
  await producer.sendInTransaction({ topic: 'T', body: 'asked about' })
  t.strictSame(new Set(await received.reach(4)), new Set(['a', 'b', 'c', 'asked about']))

  const broker = cluster.leader()
  t.equal(broker.consumers.find('G')?.members.size, 1, 'the broker knows the client itself')
  await consumer.close()
  await until(() => broker.consumers.find('G') === undefined)
})

t.test('consumers share the queues of several broker groups', async t => {
  const a = await startCluster(t, 1, { brokerName: 'a' })
  const b = await startCluster(t, 1, { brokerName: 'b', namesrvAddr: a.nameServer })
  const other = { brokerName: 'other', brokerClusterName: 'Other', namesrvAddr: a.nameServer }
  const c = await startCluster(t, 1, other)
  await Promise.all([a.settled(), b.settled(), c.settled()])
  for (const cluster of [a, b]) await cluster.topic('T', 1)
  const proxy = await startProxy(t, a.nameServer, { rocketMQClusterName: 'C' })
  const nameServers = `127.0.0.1:${proxy.remotingPort}`
  const { received } = await startConsumer(t, nameServers, { orderly: true })
  const producer = new Producer({ nameServers, producerGroup: 'P' })
  t.teardown(() => producer.close())
  await producer.start()
  for (const brokerName of ['a', 'b'])
    await producer.send(
      { topic: 'T', body: brokerName },
      { queue: { topic: 'T', brokerName, queueId: 0 } }
    )
  t.strictSame(new Set(await received.reach(2)), new Set(['a', 'b']))
  t.equal(
    c.leader().groups.find('G'),
    undefined,
    'another cluster of the name servers is left alone'
  )
})

t.test('a group that is down neither blocks the others nor is replaced by them', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  await cluster.topic('T', 1)
  const { server, connect } = await startNameServer(t)
  const peer = await connect()
  const silent = createServer(socket =>
    socket
      .on('error', () => {})
      .resume()
      .unref()
  )
  await new Promise<void>(resolve => silent.listen(0, '127.0.0.1', resolve))
  t.teardown(() => void silent.close())
  const { address, config } = cluster.leader()
  const groups = {
    A: '127.0.0.1:1',
    B: `127.0.0.1:${(silent.address() as AddressInfo).port}`,
    [config.settings.brokerName]: address
  }
  for (const [name, addr] of Object.entries(groups))
    await register(peer, { id: 0, name, addr, topics: { T: {} } })
  const proxy = await startProxy(t, `127.0.0.1:${server.port}`)
  const client = new TestClient(t, `127.0.0.1:${proxy.remotingPort}`)
  const heartbeat = { clientID: 'me', consumerDataSet: [{ groupName: 'G' }] }
  const body = Buffer.from(JSON.stringify(heartbeat))
  t.equal((await client.invoke(RequestCode.HEART_BEAT, null, body)).code, ResponseCode.SUCCESS)
  const members = await eventually(
    async () =>
      (await client.invoke(RequestCode.GET_CONSUMER_LIST_BY_GROUP, { consumerGroup: 'G' })).body
  )
  t.match(String(members), '"me"')
  const queue = { topic: 'T', queueId: 0, bname: 'gone' }
  t.match((await client.invoke(RequestCode.GET_MAX_OFFSET, queue)).remark, 'no broker of gone')
  const grpc = new RpcClient(proxy.port, 'me')
  t.teardown(() => grpc.close())
  const endpoints = { scheme: 1, addresses: [{ host: '127.0.0.1', port: proxy.port }] }
  const route = await grpc.call('QueryRoute', { topic: { name: 'T' }, endpoints })
  t.equal(route.messageQueues.length, 12)
})

t.test('a new leader is found, and knows who is connected', async t => {
  const cluster = await startCluster(t, 3)
  const former = await cluster.settled()
  await cluster.topic('T', 1)
  const proxy = await startProxy(t, cluster.nameServer)
  const nameServers = `127.0.0.1:${proxy.remotingPort}`
  const { received } = await startConsumer(t, nameServers)
  const producer = new Producer({ nameServers, producerGroup: 'P' })
  t.teardown(() => producer.close())
  await producer.start()
  await producer.send({ topic: 'T', body: 'before' })
  await received.reach(1)
  await cluster.kill(former)
  for (;;) {
    const sent = await producer.send({ topic: 'T', body: 'after' }).catch(() => null)
    if (sent !== null) break
  }
  await until(() => received.items.includes('after'))
  const leader = await cluster.settled()
  t.not(leader, former)
  await until(() => leader.consumers.find('G')?.members.size === 1)
  t.pass('without waiting for the next heartbeat')
})

t.test('a port that is taken costs only the clients that would use it', async t => {
  const cluster = await startCluster(t, 1)
  const taken = createServer()
  await new Promise<void>(resolve => taken.listen(0, resolve))
  t.teardown(() => taken.close())
  const { port } = taken.address() as { port: number }
  const logger = new RecordingLogger()
  const text = JSON.stringify({ grpcServerPort: 0, remotingListenPort: port })
  const proxy = new ProxyServer({
    nameServers: cluster.nameServer,
    settings: parseProxySettings(text).settings,
    platform,
    logger,
    tls: TLS_DEFAULTS
  })
  t.teardown(() => proxy.stop())
  await proxy.start()
  t.ok(proxy.port > 0)
  t.match(logger.messages('warn'), ['LMQ6004: Remoting proxy disabled: cannot listen on its port'])
})

/** Consumes topic T from its first message. */
async function startConsumer(
  t: Test,
  nameServers: string,
  more: { orderly?: boolean } = {}
): Promise<{ consumer: PushConsumer; received: Collector<string> }> {
  const received = new Collector<string>()
  const consumer = new PushConsumer({
    nameServers,
    group: 'G',
    consumeFrom: 'first',
    ...more,
    listener: messages => {
      for (const { body } of messages) received.add(String(body))
    }
  })
  consumer.subscribe('T')
  t.teardown(() => consumer.close())
  await consumer.start()
  return { consumer, received }
}

t.test("a proxy's own authentication covers a client's first send", async t => {
  const cluster = await startCluster(t, 1)
  const broker = await cluster.settled()
  await cluster.topic('T', 1)
  const proxy = await startProxy(t, cluster.nameServer, { authenticationEnabled: true })
  const client = new TestClient(t, `127.0.0.1:${proxy.remotingPort}`)
  // Sends bypass the broker's dispatcher until the proxy has announced its demands.
  t.equal((await client.send('T', 'unsigned', { queueId: 0 })).code, ResponseCode.NO_PERMISSION)
  t.equal(broker.store.queues.maxOffset('T', 0), 0)
})
