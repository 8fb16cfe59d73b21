// tier: default
/** A gateway shutdown changes neither the order of messages nor their outcome. */

import { connect as connectTcp } from 'node:net'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { type Cluster, Collector, provide, startCluster } from '../client/cluster.ts'
import { followsChecklist } from '../helpers/checklist.ts'
import { connect, next, send, startGateway } from './amqpClient.ts'

let cluster: Cluster

t.before(async () => {
  cluster = await startCluster(t, 1)
  await cluster.settled()
})

t.test('restarts keep the order, and count as one delivery at most', async t => {
  let gateway = await startGateway(t, cluster.nameServer)
  const sender = (await connect(t, gateway.port)).open_sender('Orders')
  const numbers: number[] = []
  for (let round = 0; round < 4; round++) {
    const to = round === 0 ? sender : (await connect(t, gateway.port)).open_sender('Orders')
    // New messages are queued after the requeued ones.
    for (let i = 0; i < 20; i++)
      await send(to, { body: numbers.push(numbers.length) - 1, group_id: 'g' })
    const got = new Collector<{ body: unknown; count: number }>()
    const receiver = (await connect(t, gateway.port)).open_receiver({
      source: 'Orders',
      autoaccept: false
    })
    receiver.on('message', ({ message }) =>
      got.add({ body: message?.body, count: message?.delivery_count ?? 0 })
    )
    const all = await got.reach(numbers.length)
    t.strictSame(
      all,
      numbers.map(body => ({ body, count: body < 20 * round ? 1 : 0 }))
    )
    await gateway.stop()
    gateway = await startGateway(t, cluster.nameServer)
  }
})

t.test('a client learns what it cannot have', async t => {
  const { port } = await startGateway(t, cluster.nameServer)
  const socket = connectTcp(port, '127.0.0.1')
  socket.write('AMQP\x00\x00\x09\x01')
  const protocolId = followsChecklist ? '\x03' : '\x00'
  t.equal(String(await buffer(socket)), `AMQP${protocolId}\x01\x00\x00`, 'AMQP 0-9-1')

  await provide(cluster, 'Late')
  const sender = (await connect(t, port)).open_sender('Late')
  await next(sender, 'sendable')
  const inAWeek = Date.now() + 7 * 86_400_000
  sender.send({ body: '', message_annotations: { 'x-opt-delivery-time': inAWeek } })
  const { delivery } = await next(sender, 'rejected')
  t.match(delivery?.remote_state?.['error'].description, /timerMaxDelaySec/)
})
