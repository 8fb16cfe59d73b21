/** The data of name servers and gateways, each with the requests that create and check it. */
import type rhea from 'rhea'
import { RequestCode } from '../../../src/protocol/index.ts'
import { connect, JMS, next, send } from '../../amqp/amqpClient.ts'
import { Collector } from '../../client/cluster.ts'
import { MqttClient } from '../../mqtt/mqttClient.ts'
import { ADMIN, type Content, Operator, type Site } from './site.ts'

const KV_ENTRY = { namespace: 'Settings', key: 'greeting' }
const KV_VALUE = 'grüß "dich"'

const atNameServer = (site: Site): Operator => Operator.of({ ...site, broker: site.nameServer })

/** An entry in the name server's `kvConfig.json`. */
export const kvTable: Content = {
  async fill(site) {
    await atNameServer(site).must(RequestCode.PUT_KV_CONFIG, { ...KV_ENTRY, value: KV_VALUE })
  },
  async check(site) {
    const { extFields } = await atNameServer(site).must(RequestCode.GET_KV_CONFIG, KV_ENTRY)
    site.t.equal(extFields?.['value'], KV_VALUE, "the name server's entry")
  }
}

async function mqttClient({ t }: Site, port: number, clientId: string, clean: boolean) {
  const client = new MqttClient(t, port, 4)
  const login = { ...ADMIN, password: Buffer.from(ADMIN.password) }
  const { returnCode, sessionPresent } = await client.connect({ ...login, clientId, clean })
  if (returnCode !== 0) throw new Error(`the gateway rejects ${clientId}: ${returnCode}`)
  return { client, sessionPresent }
}

/** An offline MQTT session with a message, and a retained message. */
export const mqtt: Content = {
  async fill(site) {
    const port = await site.gateway('mqtt')
    const { client: sender } = await mqttClient(site, port, 'sender', true)
    await sender.publish('cmd/x', 'before the subscription')
    const { client: sleeper } = await mqttClient(site, port, 'sleeper', false)
    await sleeper.subscribe('cmd/x')
    sleeper.send({ cmd: 'disconnect' })
    await sleeper.ended()
    await sender.publish('cmd/x', 'cmd/x')
    await sender.publish('state/x', 'state/x', { retain: true })
    sender.drop()
  },
  async check(site) {
    const { t } = site
    const port = await site.gateway('mqtt')
    const { client, sessionPresent } = await mqttClient(site, port, 'sleeper', false)
    t.ok(sessionPresent, 'the MQTT session')
    t.has(await client.message(), { topic: 'cmd/x', text: 'cmd/x' }, 'its message')
    await client.subscribe('state/x')
    t.has(
      await client.message(),
      { topic: 'state/x', text: 'state/x', retain: true },
      'the retained one'
    )
  }
}

async function jmsClient(site: Site) {
  const port = await site.gateway('amqp')
  const connection = await connect(site.t, port, { ...JMS, ...ADMIN, container_id: 'reader' })
  const receive = async (options: rhea.ReceiverOptions) => {
    const bodies = new Collector<unknown>()
    const receiver = connection.open_receiver(options)
    receiver.on('message', ({ message }) => bodies.add(message?.body))
    await next(receiver, 'receiver_open')
    return { receiver, bodies }
  }
  const filter = connection.container.filter.selector("colour = 'red'")
  const source = { address: 'News', durable: 2 as const, capabilities: ['topic'], filter }
  return { connection, receive, subscribe: () => receive({ name: 'news', source }) }
}

/** A durable JMS subscription with a selector and a backlog, and a queue with a message. */
export const jms: Content = {
  async fill(site) {
    const { connection, subscribe } = await jmsClient(site)
    const news = connection.open_sender('News')
    const publish = (body: string, colour: string) =>
      send(news, { body, application_properties: { colour } })
    await publish('before the subscription', 'red')
    const { receiver } = await subscribe()
    receiver.detach()
    await next(receiver, 'receiver_close')
    await publish('not selected', 'blue')
    await publish('selected', 'red')
    await send(connection.open_sender('Orders'), { body: 'order' })
    connection.close()
  },
  async check(site) {
    const { connection, receive, subscribe } = await jmsClient(site)
    const { bodies } = await subscribe()
    const application_properties = { colour: 'red' }
    await send(connection.open_sender('News'), { body: 'new', application_properties })
    site.t.strictSame(
      (await bodies.reach(2)).sort((a, b) => String(a).localeCompare(String(b))),
      ['new', 'selected'],
      'the JMS subscription'
    )
    const orders = await receive({ source: 'Orders' })
    site.t.strictSame(await orders.bodies.reach(1), ['order'], 'the JMS queue')
  }
}
