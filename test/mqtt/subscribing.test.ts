// tier: default
import t from 'tap'
import { type Cluster, startCluster } from '../client/cluster.ts'
import { sized } from '../helpers/needs.ts'
import { MqttClient, startGateway } from './mqttClient.ts'

let cluster: Cluster
let port: number
let elsewhere: number

t.before(async () => {
  cluster = await startCluster(t, 3)
  await cluster.settled()
  port = (await startGateway(t, cluster.nameServer)).port
  elsewhere = (await startGateway(t, cluster.nameServer)).port
})

async function unsubscribe(client: MqttClient, filter: string): Promise<void> {
  client.send({ cmd: 'unsubscribe', messageId: 9, unsubscriptions: [filter] })
  await client.next('unsuback')
}

for (const qos of [0, 1, 2] as const)
  t.test(`a QoS ${qos} subscription begins when it is made`, async t => {
    const devices = Array.from({ length: sized(6, 12) }, async (_, i) => {
      const device = new MqttClient(t, port)
      await device.connect({ clientId: `device${qos}-${i}` })
      const other = new MqttClient(t, i % 2 === 0 ? port : elsewhere)
      await other.connect({ clientId: `other${qos}-${i}` })
      // Some topics do not exist before, others are read for another subscriber all the time.
      const topic = i % 3 === 0 ? `Common/${qos}/${i}` : `Fresh${qos}-${i}/x`
      const request = { topic, qos }
      if (i % 3 === 1) await other.subscribe(request)
      await device.subscribe(request)
      await unsubscribe(device, topic)
      await other.publish(topic, 'between', { retain: true })
      await device.subscribe(request)
      t.match(await device.message(), { text: 'between', retain: true }, `retained, ${topic}`)
      await unsubscribe(device, topic)
      await other.publish(topic, 'again')
      await device.subscribe({ ...request, rh: 2 })
      await other.publish(topic, 'after', { qos: qos === 0 ? 1 : qos })
      t.match(await device.message(), { text: 'after', qos }, topic)
    })
    await Promise.all(devices)
  })

t.test('a subscription that is made again loses nothing', async t => {
  const device = new MqttClient(t, port)
  await device.connect({ clientId: 'again' })
  await device.subscribe('Renewed/#')
  const other = new MqttClient(t, elsewhere)
  await other.connect({ clientId: 'steady' })
  const count = sized(80, 300)
  const published = (async () => {
    for (let i = 0; i < count; i++) await other.publish('Renewed/x', String(i))
  })()
  const texts: string[] = []
  while (texts.length < count) {
    if (texts.length % 10 === 0) await device.subscribe({ topic: 'Renewed/#', rh: 2 })
    texts.push((await device.message()).text)
  }
  await published
  t.strictSame(
    texts,
    Array.from({ length: count }, (_, i) => String(i))
  )
})

t.test('a reconnecting device gets old messages for its old subscriptions only', async t => {
  await cluster.topic('Late', 1)
  const request = { clientId: 'late', clean: false, properties: { sessionExpiryInterval: 100 } }
  const first = new MqttClient(t, port)
  await first.connect(request)
  await first.subscribe('Late/own/#')
  first.drop()
  const other = new MqttClient(t, port)
  await other.connect({ clientId: 'other' })
  // More than a gateway notes for an absent client.
  const count = 400
  await Promise.all(
    Array.from({ length: count }, async (_, i) => {
      await other.publish('Late/own/x', String(i))
      await other.publish('Late/common', 'old')
    })
  )
  const second = new MqttClient(t, port)
  await second.connect({ ...request, properties: { ...request.properties, receiveMaximum: 1 } })
  await second.subscribe('Late/common')
  await other.publish('Late/common', 'new')
  const texts: string[] = []
  while (texts.at(-1) !== 'new') texts.push((await second.message()).text)
  t.strictSame(texts, [...Array.from({ length: count }, (_, i) => String(i)), 'new'])
})
