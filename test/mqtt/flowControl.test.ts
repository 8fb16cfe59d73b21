// tier: default
import t from 'tap'
import { type Cluster, provide, startCluster } from '../client/cluster.ts'
import { MqttClient, startGateway } from './mqttClient.ts'

let cluster: Cluster
let port: number

t.before(async () => {
  cluster = await startCluster(t, 1)
  await cluster.settled()
  await provide(cluster, 'Burst', 'Window', 'Wills', 'Late')
  port = (await startGateway(t, cluster.nameServer)).port
})

/** Resolves when the gateway has handled everything that the client has sent. */
async function ping(client: MqttClient): Promise<void> {
  client.send({ cmd: 'pingreq' })
  await client.next('pingresp')
}

function sendAtQos2(client: MqttClient, messageId: number, dup = false): void {
  const payload = String(messageId)
  client.send({ cmd: 'publish', topic: 'Burst', payload, qos: 2, messageId, dup, retain: false })
}

for (const clean of [true, false])
  t.test(`a 3.1.1 client may send a burst at QoS 2 (clean: ${clean})`, async t => {
    const count = 2_500
    const [client, reader] = [new MqttClient(t, port, 4), new MqttClient(t, port)]
    await reader.connect({ clientId: `reader-${clean}` })
    await reader.subscribe('Burst')
    await client.connect({ clientId: `burst-${clean}`, clean })
    const ids = Array.from({ length: count }, (_, index) => index + 1)
    for (const id of ids) sendAtQos2(client, id)
    for (const _ of ids) await client.next('pubrec')
    sendAtQos2(client, count, true)
    await client.next('pubrec')
    for (const messageId of ids) client.send({ cmd: 'pubrel', messageId })
    for (const _ of ids) await client.next('pubcomp')
    await client.publish('Burst', '0')
    const texts: number[] = []
    while (texts.at(-1) !== 0) texts.push(Number((await reader.message()).text))
    t.equal(texts.join(), [...ids, 0].join())
  })

t.test('a persistent burst with scattered identifiers ends at the limit', async t => {
  const gateway = await startGateway(t, cluster.nameServer, { receiveMaximum: 3 })
  const client = new MqttClient(t, gateway.port, 4)
  await client.connect({ clientId: 'scattered', clean: false })
  for (const id of [1, 3, 5]) sendAtQos2(client, id)
  for (const id of [1, 3, 5]) t.equal((await client.next('pubrec')).messageId, id)
  sendAtQos2(client, 7)
  await t.rejects(client.next('pubrec'), /the connection ended/)
})

t.test('retransmissions keep to the Receive Maximum of the new connection', async t => {
  const session = (receiveMaximum: number) => ({
    clientId: 'window',
    clean: false,
    properties: { sessionExpiryInterval: 100, receiveMaximum }
  })
  const [first, second] = [new MqttClient(t, port), new MqttClient(t, port)]
  await first.connect(session(10))
  await first.subscribe('Window')
  const texts = ['1', '2', '3', '4', '5']
  for (const text of texts) await first.publish('Window', text)
  for (const _ of texts) await first.next('publish')
  await second.connect(session(2))
  const open = [await second.next('publish')]
  for (const text of texts.slice(1)) {
    open.push(await second.next('publish'))
    t.equal(String(open.at(-1)!.payload), text)
    // A send takes longer than the next retransmission would.
    await second.publish('Late/other', '')
    t.strictSame(second.packets, [], 'nothing more before an acknowledgement')
    second.send({ cmd: 'puback', messageId: open.shift()!.messageId! })
  }
})

t.test('a PUBCOMP does not acknowledge a message without a PUBREC', async t => {
  const session = { clientId: 'late', clean: false }
  const [first, second] = [new MqttClient(t, port, 4), new MqttClient(t, port, 4)]
  await first.connect(session)
  await first.subscribe('Late/own')
  await first.publish('Late/own', 'kept')
  first.send({ cmd: 'pubcomp', messageId: (await first.next('publish')).messageId! })
  await ping(first)
  await second.connect(session)
  await second.publish('Late/own', 'next')
  t.equal((await second.message()).text, 'kept')
})

t.test('only a normal DISCONNECT discards the will', async t => {
  const watcher = new MqttClient(t, port)
  await watcher.connect({ clientId: 'watcher' })
  await watcher.subscribe('Wills')
  for (const reasonCode of [0x00, 0x04, 0x80, 0x83, 0x97]) {
    const client = new MqttClient(t, port)
    const payload = Buffer.from(String(reasonCode))
    await client.connect({ will: { topic: 'Wills', payload, qos: 1, retain: false } })
    client.send({ cmd: 'disconnect', reasonCode })
    await client.ended()
    if (reasonCode !== 0) t.equal((await watcher.message()).text, String(reasonCode))
  }
})
