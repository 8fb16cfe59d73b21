// tier: thorough (starts a broker and both gateways)
import t from 'tap'
import { GatewayStorage } from '../../src/gateway/index.ts'
import { encodeHost, type GatewayMessage, ResponseCode } from '../../src/protocol/index.ts'
import * as amqp from '../amqp/amqpClient.ts'
import { backendOf, type Cluster, consume, provide, startCluster } from '../client/cluster.ts'
import { MqttClient, startGateway } from '../mqtt/mqttClient.ts'

let cluster: Cluster

t.before(async () => {
  cluster = await startCluster(t, 1)
  await cluster.settled()
  await provide(cluster, 'Devices', 'Orders', 'Mixed')
})

const LONG = 'x'.repeat(35_000)
const EMPTY = Buffer.alloc(0)

t.test('MQTT: long properties are rejected alone, and PUBACKs keep their order', async t => {
  const client = new MqttClient(t, (await startGateway(t, cluster.nameServer)).port)
  await client.connect()
  const all = [
    {},
    { userProperties: { stack: LONG, log: LONG } },
    { correlationData: Buffer.alloc(50_000) },
    { userProperties: { stack: LONG } },
    {}
  ]
  for (const [at, properties] of all.entries()) {
    const flags = { qos: 1, dup: false, retain: true, messageId: at + 1 } as const
    client.send({ cmd: 'publish', topic: `Devices/${at}`, payload: 'p', properties, ...flags })
  }
  for (const [at, expected] of [0, 0x83, 0x83, 0x83, 0].entries()) {
    const { messageId, reasonCode } = await client.next('puback')
    t.strictSame([messageId, reasonCode], [at + 1, expected])
  }
  await client.subscribe('Devices/1', 'Devices/2', 'Devices/3', 'Devices/4')
  t.equal((await client.message()).topic, 'Devices/4', 'a rejected message is not retained')
})

t.test('AMQP: a long subject or id is rejected, and later messages are stored', async t => {
  const connection = await amqp.connect(t, (await amqp.startGateway(t, cluster.nameServer)).port)
  const sender = connection.open_sender('Orders')
  for (const field of ['subject', 'message_id', 'group_id'])
    t.equal(
      await amqp.send(sender, { [field]: LONG + LONG, body: 'long' }),
      'amqp:precondition-failed'
    )
  t.equal(await amqp.send(sender, { body: 'plain' }), 'accepted')
})

t.test(
  'a message that fails its whole request is isolated, and the others keep their order',
  async t => {
    const { brokerName } = (await cluster.settled()).config.settings
    const storage = new GatewayStorage(backendOf(t, cluster), brokerName, 'g', () => {})
    t.teardown(() => storage.close())
    const { got } = await consume(t, cluster, 'Mixed')
    const messageOf = (body: string, fault: Partial<GatewayMessage> = {}): GatewayMessage => ({
      topic: 'Mixed',
      spread: 0,
      bornTimestamp: 1,
      bornHost: encodeHost('10.0.0.1', 1),
      properties: EMPTY,
      body: Buffer.from(body),
      account: '',
      ...fault
    })
    const send = (message: GatewayMessage): Promise<number> =>
      new Promise(resolve =>
        storage.send(message, [], {
          stored: () => resolve(0),
          rejected: ({ code }) => resolve(code)
        })
      )
    const outcomes = await Promise.all(
      [
        messageOf('a'),
        messageOf('the broker cannot decode it', { spread: -1 }),
        messageOf('b'),
        messageOf('the log rejects it', { bornHost: Buffer.alloc(3) }),
        messageOf('it cannot be encoded', { topic: LONG + LONG }),
        messageOf('c')
      ].map(send)
    )
    const illegal = ResponseCode.MESSAGE_ILLEGAL
    t.strictSame(outcomes, [0, illegal, 0, illegal, illegal, 0])
    const messages = [messageOf('lost'), messageOf('long', { properties: Buffer.alloc(70_000) })]
    t.match(await storage.transact({ messages, acks: [] }), {
      reason: /properties have 70000 bytes/
    })
    await send(messageOf('d'))
    t.strictSame(
      (await got.reach(4)).map(({ body }) => String(body)),
      ['a', 'b', 'c', 'd']
    )
  }
)
