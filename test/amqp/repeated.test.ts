// tier: thorough (waits for elections in real time)
import type rhea from 'rhea'
import t from 'tap'
import { consume, startCluster } from '../client/cluster.ts'
import { thorough } from '../helpers/needs.ts'
import { connect, JMS, next, send, startGateway } from './amqpClient.ts'

t.test('a message that waits at two gateways for a leader is stored once', async t => {
  const cluster = await startCluster(t, 3)
  await cluster.settled()
  await cluster.topic('Waiting', 1)
  const { got } = await consume(t, cluster, 'Waiting')
  const ports = [1, 2].map(async () => (await startGateway(t, cluster.nameServer)).port)
  const open = async (at: number): Promise<rhea.Sender> =>
    (await connect(t, (await ports[at])!, JMS)).open_sender('Waiting')
  const first = await open(0)
  t.equal(await send(first, { message_id: 'ID:1', body: '1' }), 'accepted')
  const killed = cluster.kill(cluster.leader())
  const sent = { message_id: 'ID:2', body: '2' }
  const waiting = send(first, sent)
  // The client has lost its connection to the first gateway, which does not know it yet.
  const second = await open(1)
  t.equal(await send(second, sent), 'accepted')
  t.equal(await waiting, 'accepted')
  await killed
  t.equal(await send(second, { message_id: 'ID:3', body: '3' }), 'accepted')
  t.strictSame(
    (await got.reach(3)).map(({ body }) => String(body)),
    ['1', '2', '3']
  )
})

t.test(
  'a message that waits twice at one gateway for a leader is stored once',
  thorough(),
  async t => {
    const cluster = await startCluster(t, 3)
    await cluster.settled()
    await cluster.topic('Waiting', 1)
    const { got } = await consume(t, cluster, 'Waiting')
    const { port } = await startGateway(t, cluster.nameServer)
    const open = async (): Promise<rhea.Sender> =>
      (await connect(t, port, JMS)).open_sender('Waiting')
    const [other, first, second] = await Promise.all([open(), open(), open()])
    t.equal(await send(other, { message_id: 'ID:1', body: '1' }), 'accepted')
    const killed = cluster.kill(cluster.leader())
    const holdsUp = send(other, { message_id: 'ID:2', body: '2' })
    // The gateway has it, and sends the next ones together.
    await next(other.connection.open_sender('Waiting'), 'sender_open')
    const sent = { message_id: 'ID:3', body: '3' }
    // The client has lost the connection of the first one.
    const responses = await Promise.all([holdsUp, send(first, sent), send(second, sent)])
    t.strictSame(responses, ['accepted', 'accepted', 'accepted'])
    await killed
    t.equal(await send(second, { message_id: 'ID:4', body: '4' }), 'accepted')
    t.strictSame(
      (await got.reach(4)).map(({ body }) => String(body)),
      ['1', '2', '3', '4']
    )
  }
)

t.test('a session of Qpid JMS has the same queue on another channel', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  await cluster.topic('Channels', 8)
  const { port } = await startGateway(t, cluster.nameServer)
  for (let channel = 0; channel < 4; channel++) {
    const connection = await connect(t, port, JMS)
    for (let i = 0; i < channel; i++) connection.create_session().begin()
    const session = connection.create_session()
    session.begin()
    const name = 'qpid-jms:sender:ID:5f0c:1:3:1:Channels'
    t.equal(await send(session.open_sender({ name, target: 'Channels' }), { body: '' }), 'accepted')
    connection.close()
  }
  const { queues } = cluster.leader().store
  const lengths = Array.from({ length: 8 }, (_, queueId) => queues.maxOffset('Channels', queueId))
  t.equal(Math.max(...lengths), 4)
})

t.test('a gateway that is new to a topic finds what another one has stored', async t => {
  const a = await startCluster(t, 1, { brokerName: 'a' })
  await a.settled()
  const b = await startCluster(t, 1, { brokerName: 'b', namesrvAddr: a.nameServer })
  await b.settled()
  for (const group of [a, b]) await group.topic('Both', 1)
  // Their messages go to different broker groups.
  for (const id of ['client0', 'client1'])
    for (let i = 0; i < 2; i++) {
      const { port } = await startGateway(t, a.nameServer)
      const connection = await connect(t, port, { ...JMS, container_id: id })
      t.equal(await send(connection.open_sender('Both'), { message_id: id, body: id }), 'accepted')
    }
  t.strictSame(
    [a, b].map(group => group.leader().store.queues.maxOffset('Both', 0)),
    [1, 1]
  )
})
