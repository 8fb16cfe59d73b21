// tier: thorough (takes seconds)
import { connect as connectTls } from 'node:tls'
import t, { type Test } from 'tap'
import { createWebSocketStream, WebSocket } from 'ws'
import type { MqttGateway } from '../../src/mqtt/index.ts'
import { platform } from '../broker/helpers.ts'
import { type Cluster, provide, startCluster } from '../client/cluster.ts'
import { MqttClient, startGateway } from './mqttClient.ts'

let cluster: Cluster
let gateway: MqttGateway

t.before(async () => {
  cluster = await startCluster(t, 1)
  await cluster.settled()
  await provide(cluster, 'Ways', 'Greed')
  gateway = await startGateway(t, cluster.nameServer, {
    receiveMaximum: 3,
    packetBytesMax: 2_048,
    topicAliasMaximum: 32
  })
})

async function open(
  test: Pick<Test, 'teardown'>,
  clientId: string,
  properties: NonNullable<Parameters<MqttClient['connect']>[0]>['properties'] = {}
): Promise<MqttClient> {
  const client = new MqttClient(test, gateway.port)
  await client.connect({ clientId, properties })
  return client
}

t.test('messages are delivered over TLS and WebSockets too', async t => {
  const { port, tlsPort, webSocketPort } = gateway
  const ways = [
    () => connectTls({ port: tlsPort, host: '127.0.0.1', rejectUnauthorized: false }),
    () => createWebSocketStream(new WebSocket(`ws://127.0.0.1:${webSocketPort}/mqtt`, 'mqtt')),
    () => port
  ]
  for (const [i, way] of ways.entries()) {
    const client = new MqttClient(t, way())
    await client.connect({ clientId: `way${i}` })
    await client.subscribe(`Ways/${i}`)
    await client.publish(`Ways/${i}`, 'x'.repeat(1_500))
    t.equal((await client.message()).text.length, 1_500)
  }
})

t.test('a client gets as many open messages as it takes', async t => {
  const slow = await open(t, 'slow', { receiveMaximum: 2 })
  const quick = await open(t, 'quick')
  await slow.subscribe('Flow')
  await quick.subscribe('Flow')
  for (const text of ['1', '2', '3']) await quick.publish('Flow', text)
  for (const text of ['1', '2', '3']) t.equal((await quick.message()).text, text)
  const first = await slow.next('publish')
  await slow.next('publish')
  t.strictSame(slow.packets, [], 'nothing more before an acknowledgement')
  slow.send({ cmd: 'puback', messageId: first.messageId ?? 0 })
  t.equal(String((await slow.next('publish')).payload), '3')
})

t.test('a client that exceeds its send limit is notified', async t => {
  const greedy = await open(t, 'greedy')
  for (let messageId = 1; messageId <= 4; messageId++)
    greedy.send({
      cmd: 'publish',
      topic: 'Greed',
      payload: '',
      qos: 2,
      messageId,
      dup: false,
      retain: false
    })
  t.match(await greedy.next('disconnect'), { reasonCode: 0x93 })
  const large = await open(t, 'large')
  large.send({
    cmd: 'publish',
    topic: 'Greed',
    payload: 'x'.repeat(3_000),
    qos: 0,
    dup: false,
    retain: false
  })
  t.match(await large.next('disconnect'), { reasonCode: 0x95 })
})

t.test('names of topics are sent once in both directions', async t => {
  const client = await open(t, 'short', { topicAliasMaximum: 5 })
  await client.subscribe('Alias/#')
  await client.publish('Alias/a', '1', { properties: { topicAlias: 7 } })
  await client.publish('', '2', { properties: { topicAlias: 7 } })
  t.match(await client.message(), { topic: 'Alias/a', text: '1', properties: { topicAlias: 1 } })
  t.match(await client.message(), { topic: '', text: '2', properties: { topicAlias: 1 } })
})

t.test('expired messages are skipped, others include their remaining lifetime', async t => {
  const request = { sessionExpiryInterval: 100 }
  const first = await open(t, 'away', request)
  await first.subscribe({ topic: 'Expiry', qos: 1 })
  first.drop()
  const other = await open(t, 'other')
  await other.publish('Expiry', 'short', { properties: { messageExpiryInterval: 1 } })
  await other.publish('Expiry', 'long', { properties: { messageExpiryInterval: 50 } })
  await new Promise(resolve => setTimeout(resolve, 1_100))
  const again = new MqttClient(t, gateway.port)
  await again.connect({ clientId: 'away', clean: false, properties: request })
  const { text, properties } = await again.message()
  t.equal(text, 'long')
  t.ok(Number(properties?.messageExpiryInterval) < 50)
})

t.test('a will waits for its delay, and a reconnect cancels it', async t => {
  let aheadMs = 0
  const clock = { ...platform.clock, wallMs: () => platform.clock.wallMs() + aheadMs }
  const { port } = await startGateway(t, cluster.nameServer, {}, { ...platform, clock })
  const watcher = new MqttClient(t, port)
  await watcher.connect({ clientId: 'watcher' })
  await watcher.subscribe('Delayed/#')
  const request = (id: string) => ({
    clientId: id,
    clean: false,
    properties: { sessionExpiryInterval: 100 },
    will: {
      topic: `Delayed/${id}`,
      payload: Buffer.from('gone'),
      qos: 1 as const,
      retain: false,
      properties: { willDelayInterval: 60 }
    }
  })
  for (const id of ['back', 'lost']) {
    const client = new MqttClient(t, port)
    await client.connect(request(id))
    client.drop()
  }
  const back = new MqttClient(t, port)
  await back.connect(request('back'))
  aheadMs = 61_000
  const { topic, properties } = await watcher.message()
  t.equal(topic, 'Delayed/lost')
  t.equal(properties, undefined, 'the delay is no property of the message')
  t.strictSame(watcher.packets, [])
})

t.test('options of a subscription hold', async t => {
  const client = await open(t, 'options')
  client.send({
    cmd: 'subscribe',
    messageId: 1,
    properties: { subscriptionIdentifier: 9 },
    subscriptions: [{ topic: 'Options/+', qos: 1, rap: true, nl: false, rh: 0 }]
  })
  await client.next('suback')
  await client.subscribe({ topic: 'Options/own', qos: 0, nl: true })
  await client.publish('Options/a', 'kept', { retain: true })
  t.match(await client.message(), { retain: true, properties: { subscriptionIdentifier: 9 } })
  const local = await open(t, 'local')
  await local.subscribe({ topic: 'Options/+', nl: true, rh: 2 })
  await local.publish('Options/b', 'own')
  await client.publish('Options/b', "another's")
  t.equal((await local.message()).text, "another's")
})
