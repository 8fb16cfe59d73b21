// tier: default
import t from 'tap'
import { connect, next, startGateway as startJms } from '../amqp/amqpClient.ts'
import { TestClient, until } from '../broker/helpers.ts'
import { provide, startCluster } from '../client/cluster.ts'
import { MqttClient, startGateway as startMqtt } from '../mqtt/mqttClient.ts'
import { RpcClient, startProxy } from '../proxy/rpcClient.ts'

t.test('MQTT, JMS and gRPC clients get all messages of a recreated topic', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const { address, config } = cluster.leader()
  const producer = new TestClient(t, address)
  await provide(cluster, 'T')
  await producer.send('T', 'first')
  const [mqtt, jms, proxy] = await Promise.all([
    startMqtt(t, cluster.nameServer),
    startJms(t, cluster.nameServer),
    startProxy(t, cluster.nameServer)
  ])
  const got = { mqtt: new Set(), topic: new Set(), queue: new Set(), grpc: new Set() }

  const online = new MqttClient(t, mqtt.port, 4)
  await online.connect({ clientId: 'online' })
  await online.subscribe('T/#')
  const session = { clientId: 'away', clean: false }
  const away = new MqttClient(t, mqtt.port, 4)
  await away.connect(session)
  await away.subscribe('T/#')
  away.send({ cmd: 'disconnect' })
  await away.ended()

  const connection = await connect(t, jms.port)
  for (const kind of ['topic', 'queue'] as const) {
    const receiver = connection.open_receiver({ source: { address: 'T', capabilities: [kind] } })
    receiver.on('message', ({ message }) =>
      got[kind].add(String(message?.body.content ?? message?.body))
    )
    await next(receiver, 'receiver_open')
  }

  await cluster.leader().groups.ensure('G')
  const rpc = new RpcClient(proxy.port, 'one')
  t.teardown(() => rpc.close())
  const receive = async (): Promise<void> => {
    const parts = await rpc.receive({
      group: { name: 'G' },
      messageQueue: { topic: { name: 'T' }, broker: { name: config.settings.brokerName } },
      batchSize: 32,
      invisibleDuration: { seconds: 600, nanos: 0 },
      longPollingTimeout: { seconds: 5, nanos: 0 }
    })
    for (const { message } of parts) if (message) got.grpc.add(Buffer.from(message.body).toString())
  }
  const allGet = async (bodies: string[]): Promise<void> => {
    // Queue 1 is empty in the old topic, so its readers are positioned before the new topic's first
    // offset.
    for (const body of bodies) await producer.send('T', body, { queueId: body === 'other' ? 1 : 0 })
    const hasAll = (seen: Set<unknown>): boolean => bodies.every(body => seen.has(body))
    while (!hasAll(got.mqtt)) got.mqtt.add((await online.message()).text)
    while (!hasAll(got.grpc)) await receive()
    await until(() => hasAll(got.topic) && hasAll(got.queue))
  }

  await allGet(['old0', 'old1'])
  await cluster.admin.topics.delete(address, 'T')
  await provide(cluster, 'T')
  const fresh = ['new0', 'new1', 'new2', 'new3', 'other']
  await allGet(fresh)

  const back = new MqttClient(t, mqtt.port, 4)
  await back.connect(session)
  const texts: string[] = []
  while (texts.length < fresh.length) texts.push((await back.message()).text)
  t.strictSame(new Set(texts), new Set(fresh), 'a session that was away gets the new messages only')
})
