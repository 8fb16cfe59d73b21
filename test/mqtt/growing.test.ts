// tier: default
import t from 'tap'
import { GatewayPops, GatewayStorages, Routes, SharedBytes } from '../../src/gateway/index.ts'
import { ReadTopics } from '../../src/mqtt/delivery/readTopics.ts'
import { groupOfShare, SharedSubscriptions } from '../../src/mqtt/delivery/sharedSubscriptions.ts'
import { MqttSession } from '../../src/mqtt/sessions/session.ts'
import { RequestCode } from '../../src/protocol/index.ts'
import { TestClient } from '../broker/helpers.ts'
import { backendOf, producerOf, startCluster, until } from '../client/cluster.ts'
import { thorough } from '../helpers/needs.ts'
import { registration } from '../namesrv/helpers.ts'
import { MqttClient, startGateway } from './mqttClient.ts'

const SHARED = { share: 'crew', qos: 1, noLocal: false, retainAsPublished: false } as const

t.test('a broker group that is added later is read too, without its old messages', async t => {
  const a = await startCluster(t, 1, { brokerName: 'a' })
  // It is not seen yet, like a group that starts later than the others.
  const b = await startCluster(t, 1, { brokerName: 'b' })
  await Promise.all([a.settled(), b.settled()])
  await Promise.all([a.topic('Plant', 1), b.topic('Plant', 1)])
  const queue = { topic: 'Plant', brokerName: 'b', queueId: 0 }
  const old = await producerOf(t, b)
  await old.send({ topic: 'Plant', body: 'old' }, { queue })

  const backend = backendOf(t, a)
  const storages = await GatewayStorages.open(backend, 'MQTT_GATEWAY')
  const routes = new Routes(backend)
  const read: string[] = []
  const readTopics = new ReadTopics<MqttSession>({
    backend,
    storages,
    routes,
    arrived: (_source, _offset, { payload }) => read.push(String(payload)),
    missed: () => {}
  })
  t.equal(await readTopics.add('Plant/#'), true)

  const shares = new SharedSubscriptions(
    {
      backend,
      routes,
      pops: new GatewayPops(backend),
      deliveries: new SharedBytes(backend.platform.memory.shares.deliveries)
    },
    storages.home
  )
  const taken: string[] = []
  const session = new MqttSession('worker', {
    save: async () => {},
    onCapacity: () => {},
    linked: () => {},
    readRetained: async () => null,
    mayRead: async () => true
  })
  session.link = {
    receiveMaximum: 1,
    isBackpressured: false,
    publish: ({ payload }, { id }) => {
      taken.push(String(payload))
      setImmediate(() => session.outbox.acknowledged(id))
      return true
    },
    release: () => {},
    takenOver: () => {},
    confirm: () => {}
  }
  await shares.join(session, { ...SHARED, filter: 'Plant/#', identifiers: [] })
  b.leader().config.update([['namesrvAddr', a.nameServer]])
  const group = groupOfShare('crew', 'Plant/#')
  await until(
    () =>
      [...readTopics.of('Plant/#')].flatMap(read => [...read.sources]).length === 2 &&
      b.leader().store.tables.consumerOffset(group, 'Plant', 0) === 1
  )
  const producer = await producerOf(t, a)
  await producer.send({ topic: 'Plant', body: 'new' }, { queue })
  await until(() => read.length > 0 && taken.length > 0)
  t.strictSame([read, taken], [['new'], ['new']])
  readTopics.close()
  shares.close()
  storages.close()
})

t.test("gateways leave RocketMQ's own brokers alone, and stay where their state is", async t => {
  const b = await startCluster(t, 1, { brokerName: 'b' })
  const c = await startCluster(t, 1, { brokerName: 'c', namesrvAddr: b.nameServer })
  await Promise.all([b.settled(), c.settled()])
  await Promise.all([b.topic('Mixed', 1), c.topic('Mixed', 1)])
  // A name server responds to gateway requests as RocketMQ's brokers do: the code is unknown to it.
  const peer = new TestClient(t, b.nameServer)
  const topics = { Mixed: {}, SELF_TEST_TOPIC: {} }
  const { fields, body } = registration({ id: 0, addr: b.nameServer, name: 'a', topics })
  t.equal((await peer.invoke(RequestCode.REGISTER_BROKER, fields, body)).code, 0)

  await b.admin.nameServers.putKv('LEDGERMQ_GATEWAYS', 'MQTT_GATEWAY', 'c')
  const { port } = await startGateway(t, b.nameServer)
  t.ok(c.leader().topics.find('MQTT_GATEWAY'), 'as noted')
  t.notOk(b.leader().topics.find('MQTT_GATEWAY'))
  const device = new MqttClient(t, port)
  await device.connect()
  for (let n = 0; n < 12; n++) t.match(await device.publish(`Mixed/${n}`, 'x'), { cmd: 'puback' })
  const stored = [b, c].map(group => group.leader().store.queues.maxOffset('Mixed', 0))
  t.equal(stored[0]! + stored[1]!, 12)
})

t.test('a late session is past the message that it takes', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  await cluster.topic('Plant', 1)
  const backend = backendOf(t, cluster)
  const storages = await GatewayStorages.open(backend, 'MQTT_GATEWAY')
  /** Offsets of messages, and the reader's position while it took them. */
  const taken: [number, number][] = []
  const readTopics = new ReadTopics<string>({
    backend,
    storages,
    routes: new Routes(backend),
    arrived: () => {},
    missed: (source, offset, _message, wants) => {
      if (wants('reader')) taken.push([offset, source.positionOf('reader')])
    }
  })
  t.equal(await readTopics.add('Plant/#'), true)
  const producer = await producerOf(t, cluster)
  for (const body of ['a', 'b', 'c']) await producer.send({ topic: 'Plant', body })
  const [source] = [...readTopics.sourcesOf('Plant/#')]
  await until(() => source?.position === 3)
  source?.continueAt('reader', 0, false)
  await until(() => source?.isLate('reader') === false)
  t.strictSame(taken, [
    [0, 1],
    [1, 2],
    [2, 3]
  ])
  readTopics.close()
  storages.close()
})

t.test("one account's filters leave topics for other accounts", thorough(), async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const backend = backendOf(t, cluster)
  const storages = await GatewayStorages.open(backend, 'MQTT_GATEWAY')
  const ignore = (): void => {}
  const host = { backend, storages, routes: new Routes(backend), arrived: ignore, missed: ignore }
  const readTopics = new ReadTopics<string>(host)
  t.teardown(() => {
    readTopics.close()
    storages.close()
  })
  const filters = Array.from({ length: 5_001 }, (_, i) => `shop${i}/#`)
  const added = await Promise.all(filters.map(filter => readTopics.add(filter, 'shop')))
  t.equal(added.indexOf(false), 5_000)
  readTopics.remove('shop0/#')
  t.ok(await readTopics.add('shop5000/#', 'shop'))
  t.ok(await readTopics.add('bank/#', 'bank'))
})
