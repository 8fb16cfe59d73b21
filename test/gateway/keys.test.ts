// tier: default
import t from 'tap'
import { compareText } from '../../src/protocol/index.ts'
import * as amqp from '../amqp/amqpClient.ts'
import { Collector, startCluster } from '../client/cluster.ts'
import * as mqtt from '../mqtt/mqttClient.ts'

const KEYS = ['a', 'b', 'c', 'd']
const LINES = [0, 1, 2].flatMap(number => KEYS.map(key => `${key}${number}`))

/** Consumers report here, and acknowledge on command. The message a0 takes longest. */
class Workshop {
  readonly #begun = new Collector<string>()
  readonly #open = new Set<string>()
  readonly #together: string[] = []

  async work(line: string, acknowledge: () => void): Promise<void> {
    if (this.#open.has(line[0]!)) this.#together.push(line)
    this.#open.add(line[0]!)
    this.#begun.add(line)
    // All keys are under way at once, and the others finish while the first one hangs.
    await this.#begun.reach(line === 'a0' ? LINES.length - 2 : KEYS.length)
    this.#open.delete(line[0]!)
    acknowledge()
  }

  async result(): Promise<{ together: string[]; byKey: string[] }> {
    const lines = await this.#begun.reach(LINES.length)
    const byKey = KEYS.flatMap(key => lines.filter(line => line[0] === key))
    return { together: this.#together, byKey }
  }
}

const IN_ORDER = { together: [], byKey: [...LINES].sort(compareText) }

t.test('consumers at two gateways get each key in order, one message at a time', async t => {
  const cluster = await startCluster(t, 1)
  const { address } = await cluster.settled()
  const { admin, nameServer } = cluster
  for (const topic of ['Plant', 'jobs'])
    await admin.createTopic('C', topic, { queues: 2, attributes: { 'order.by': 'KEY' } })

  t.test('MQTT, by topic', async t => {
    const workshop = new Workshop()
    let port = 0
    for (const clientId of ['one', 'two']) {
      port = (await mqtt.startGateway(t, nameServer)).port
      const worker = new mqtt.MqttClient(t, port)
      await worker.connect({ clientId })
      await worker.subscribe('$share/crew/Plant/#')
      const listen = async (): Promise<void> => {
        for (;;) {
          const { payload, messageId = 0 } = await worker.next('publish')
          void workshop.work(String(payload), () => worker.send({ cmd: 'puback', messageId }))
        }
      }
      listen().catch(() => {})
    }
    const boss = new mqtt.MqttClient(t, port)
    await boss.connect({ clientId: 'boss' })
    for (const line of LINES) await boss.publish(`Plant/${line[0]}`, line)
    t.strictSame(await workshop.result(), IN_ORDER)
  })

  t.test('JMS, by JMSXGroupID', async t => {
    const attributes = new Map([['+key.max.inflight', '8']])
    await admin.topics.putGroup(address, { groupName: 'JMS-jobs', attributes })
    const connections = []
    for (let i = 0; i < 2; i++)
      connections.push(await amqp.connect(t, (await amqp.startGateway(t, nameServer)).port))
    const sender = connections[0]!.open_sender('jobs')
    for (const line of LINES) await amqp.send(sender, { body: line, group_id: line[0]! })
    const workshop = new Workshop()
    for (const connection of connections)
      connection
        .open_receiver({ source: 'jobs', autoaccept: false })
        .on('message', ({ message, delivery }) =>
          workshop.work(String(message!.body), () => delivery!.accept())
        )
    t.strictSame(await workshop.result(), IN_ORDER)
  })

  t.test('JMS, when the topic gets its attribute while a message is out', async t => {
    await admin.createTopic('C', 'late', { queues: 1 })
    const connection = await amqp.connect(t, (await amqp.startGateway(t, nameServer)).port)
    const sender = connection.open_sender('late')
    const got = new Collector<string>()
    const first = new Collector<() => void>()
    connection
      .open_receiver({ source: 'late', autoaccept: false })
      .on('message', ({ message, delivery }) => {
        got.add(String(message!.body))
        if (got.items.length > 1) delivery!.accept()
        // It goes back to the broker with its consumer.
        else first.add(() => delivery!.link.close())
      })
    await amqp.send(sender, { body: 'a0', group_id: 'a' })
    const [leave] = await first.reach(1)
    await admin.createTopic('C', 'late', { queues: 1, attributes: { 'order.by': 'KEY' } })
    await amqp.send(sender, { body: 'a1', group_id: 'a' })
    leave!()
    const other = await amqp.connect(t, (await amqp.startGateway(t, nameServer)).port)
    other.open_receiver('late').on('message', ({ message }) => got.add(String(message!.body)))
    t.strictSame(await got.reach(3), ['a0', 'a0', 'a1'])
  })
})
