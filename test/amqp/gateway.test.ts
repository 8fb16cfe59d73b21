// tier: thorough (a long series of cases)

import { connect as connectTcp, type Socket } from 'node:net'
import rhea from 'rhea'
import t from 'tap'
import { subscriptionGroup, subscriptionKey } from '../../src/amqp/addresses.ts'
import { Descriptor, OtherOutcome } from '../../src/amqp/library.ts'
import { Admin } from '../../src/client/index.ts'
import {
  type Cluster,
  consume,
  producerOf,
  provide,
  startCluster,
  until
} from '../client/cluster.ts'
import { CLIENT_USER, clientOptions } from '../helpers/checklist.ts'
import { sized } from '../helpers/needs.ts'
import {
  connect,
  control,
  JMS,
  next,
  openCoordinator,
  openUnsubscribing,
  send,
  startGateway
} from './amqpClient.ts'

let cluster: Cluster
let port: number

t.before(async () => {
  cluster = await startCluster(t, 1)
  await cluster.settled()
  await provide(cluster, 'Credit', 'Slow')
  port = (await startGateway(t, cluster.nameServer, { messageBytesMax: 100_000 })).port
})

const typed = {
  message_annotations: { 'x-opt-jms-msg-type': 5 },
  application_properties: { colour: 'red', size: 7 },
  subject: 'order',
  durable: true,
  priority: 8
}

t.test('AMQP and RocketMQ clients exchange messages', async t => {
  // Without SASL, as some clients begin if they have no user.
  const connection = await connect(t, port, { username: undefined })
  const sender = connection.open_sender('Mixed')
  const { got } = await consume(t, cluster, 'Mixed')
  const big = rhea.types.wrap_long(Buffer.from('7fffffffffffffff', 'hex') as unknown as number)
  const properties = { ...typed.application_properties, big, KEYS: 'order-5' }
  const id = 'ID:7'
  const sent = { ...typed, message_id: id, application_properties: properties, body: 'from AMQP' }
  t.equal(await send(sender, sent), 'accepted')
  const [message] = await got.reach(1)
  t.equal(String(message?.body), 'from AMQP')
  t.equal(message?.tag, 'order')
  t.equal(message?.properties.get('colour'), 'red')
  t.equal(message?.properties.get('big'), '9223372036854775807')
  t.equal(message?.properties.get('KEYS'), 'ID:7 order-5')

  const receiver = connection.open_receiver('Mixed')
  const echo = await next(receiver, 'message')
  t.match(echo.message, { ...typed, body: 'from AMQP' })
  const producer = await producerOf(t, cluster)
  const others = { tag: 'x', keys: ['k1', 'k2'], properties: { a: 'b' } }
  const coming = next(receiver, 'message')
  await producer.send({ topic: 'Mixed', body: 'to AMQP', ...others })
  const received = await coming
  const shown = { subject: 'x', application_properties: { a: 'b', KEYS: 'k1 k2' } }
  t.match(received.message, { body: 'to AMQP', ...shown })
})

t.test('bytes in several parts are one body', async t => {
  const connection = await connect(t, port)
  const { got } = await consume(t, cluster, 'Parts')
  const body = rhea.message.data_sections([Buffer.from('one '), Buffer.from('body')])
  t.equal(await send(connection.open_sender('Parts'), { body }), 'accepted')
  t.equal(String((await got.reach(1))[0]?.body), 'one body')
  const { message } = await next(connection.open_receiver('Parts'), 'message')
  t.equal(String(message?.body.content), 'one body')
})

t.test('a producer gets new credit before the old one is used up', async t => {
  const sender = (await connect(t, port)).open_sender('Credit')
  let accepted = 0
  sender.on('accepted', () => {
    accepted += 1
  })
  const count = sized(1_200, 2_500)
  for (let sent = 0; sent < count; sent++) {
    if (!sender.sendable()) await next(sender, 'sendable')
    sender.send({ body: sent })
  }
  while (accepted < count) await next(sender, 'accepted')
  t.pass()
})

t.test('a message that takes its time holds up no other', async t => {
  const connection = await connect(t, port, { session_buffer_size: 4_096 })
  const sender = connection.open_sender('Slow')
  const count = 2_500
  for (let sent = 0; sent < count; sent++) {
    if (!sender.sendable()) await next(sender, 'sendable')
    sender.send({ body: sent })
  }
  const receiver = connection.open_receiver({ source: 'Slow', autoaccept: false })
  const got: unknown[] = []
  receiver.on('message', ({ message, delivery }) => {
    // The first one gets no response.
    if (got.push(message?.body) > 1) delivery?.accept()
  })
  // The timeout applies to each step, however slow the machine is.
  for (let seen = 0; seen < count; seen = got.length) await until(() => got.length > seen)
  t.strictSame(got, [...got.keys()])
})

t.test('a consumer can ask for a temporary queue to get replies', async t => {
  const connection = await connect(t, port)
  const receiver = connection.open_receiver({ source: { address: '', dynamic: true } })
  await next(receiver, 'receiver_open')
  const { address } = receiver.source
  const other = await connect(t, port)
  const sender = other.open_sender({ target: {} })
  const reply = next(receiver, 'message')
  t.equal(await send(sender, { to: address, body: 'reply' }), 'accepted')
  t.match((await reply).message, { body: 'reply' })
})

t.test('links of both directions may have the same name', async t => {
  const connection = await connect(t, port)
  const sender = connection.open_sender({ name: 'same', target: 'Same' })
  t.equal(await send(sender, { body: Buffer.from('bare') }), 'accepted')
  const receiver = connection.open_receiver({ name: 'same', source: 'Same' })
  t.strictSame((await next(receiver, 'message')).message?.body, Buffer.from('bare'))
})

t.test('names may contain dots, and their messages are redelivered', async t => {
  const connection = await connect(t, port)
  const { got } = await consume(t, cluster, 'com%2Eacme%2Eorders')
  t.equal(await send(connection.open_sender('com.acme.orders'), { body: 'dotted' }), 'accepted')
  t.equal(String((await got.reach(1))[0]?.body), 'dotted')
  const receiver = connection.open_receiver({ source: 'com.acme.orders', autoaccept: false })
  const { message, delivery } = await next(receiver, 'message')
  t.equal(message?.body, 'dotted')
  delivery?.modified({ delivery_failed: true })
  t.match((await next(receiver, 'message')).message, { body: 'dotted', delivery_count: 1 })
  connection.close()
  const later = (await connect(t, port)).open_receiver('com.acme.orders')
  t.match((await next(later, 'message')).message, { body: 'dotted' })
})

t.test('properties may be as large as messages', async t => {
  const connection = await connect(t, port)
  const sender = connection.open_sender('Traces')
  const { got } = await consume(t, cluster, 'Traces')
  const { selector } = connection.container.filter
  const source = { address: 'Traces', filter: selector('size = 7') }
  const receiver = connection.open_receiver({ source, autoaccept: false, credit_window: 1 })
  // Both forms of a message, and around the border between them.
  for (const length of [10_000, 20_000, 22_300, 22_600, 22_900, 23_200, 32_000, 60_000]) {
    const trace = 'x'.repeat(length)
    const sent = { ...typed, application_properties: { trace, size: 7 }, body: `after ${length}` }
    const coming = next(receiver, 'message')
    t.equal(await send(sender, sent), 'accepted', `${length}`)
    const { message, delivery } = await coming
    t.match(message, sent)
    delivery?.accept()
  }
  const seen = await got.reach(8)
  t.ok(seen.every(({ properties }) => properties.get('size') === '7'))
  t.equal(String(seen[1]?.body), 'after 20000', 'RocketMQ clients can read the body')
})

t.test('a message that was not accepted goes to another gateway', async t => {
  const other = await startGateway(t, cluster.nameServer)
  const connection = await connect(t, port)
  const sender = connection.open_sender('Moves')
  await send(sender, { body: 'task' })
  const first = connection.open_receiver({ source: 'Moves', autoaccept: false })
  t.match((await next(first, 'message')).message, { body: 'task' })
  // The client may have seen it.
  ;(connection as unknown as { socket: Socket }).socket.destroy()
  const second = (await connect(t, other.port)).open_receiver('Moves')
  t.match((await next(second, 'message')).message, { body: 'task', delivery_count: 1 })
})

t.test('a message group has one consumer, and the next one when that leaves', async t => {
  const connection = await connect(t, port)
  const got: string[][] = [[], []]
  const receivers = got.map(groups => {
    const receiver = connection.open_receiver('Groups')
    receiver.on('message', ({ message }) => groups.push(String(message?.group_id)))
    return receiver
  })
  await Promise.all(receivers.map(receiver => next(receiver, 'receiver_open')))
  const sender = connection.open_sender('Groups')
  const count = 40
  const sendAll = async (): Promise<void> => {
    for (let i = 0; i < count; i++) await send(sender, { body: i, group_id: `g${i % 4}` })
  }
  await sendAll()
  await until(() => got.flat().length === count)
  const [first, second] = got.map(groups => new Set(groups))
  t.equal(first!.size + second!.size, 4)
  t.ok(first!.size > 0 && second!.size > 0)
  receivers[0]!.close()
  await next(receivers[0]!, 'receiver_close')
  await sendAll()
  await until(() => got.flat().length === 2 * count)
  t.equal(new Set(got[1]).size, 4)

  const { got: seen } = await consume(t, cluster, 'Groups')
  t.equal((await seen.reach(1))[0]?.properties.get('__SHARDINGKEY')?.[0], 'g')
  const producer = await producerOf(t, cluster)
  const received = next(receivers[1]!, 'message')
  await producer.send({ topic: 'Groups', body: 'x', shardingKey: 'g5' })
  t.equal((await received).message?.group_id, 'g5')
})

t.test(
  'messages that a consumer had only prefetched reach a consumer on another gateway in order',
  async t => {
    const other = await startGateway(t, cluster.nameServer)
    const connection = await connect(t, port)
    const sender = connection.open_sender('Ordered')
    const count = 60
    for (let i = 0; i < count; i++) await send(sender, { body: i })
    const first = connection.open_receiver({ source: 'Ordered', autoaccept: false })
    let fetched = 0
    first.on('message', () => {
      fetched += 1
    })
    await until(() => fetched === count)
    first.close()
    const bodies: unknown[] = []
    const second = (await connect(t, other.port)).open_receiver('Ordered')
    second.on('message', ({ message }) => bodies.push(message?.body))
    await until(() => bodies.length === count)
    t.strictSame(bodies, [...bodies.keys()])
  }
)

t.test('messages that a consumer had only fetched have not failed', async t => {
  const count = 20
  const first = await startGateway(t, cluster.nameServer)
  const connection = await connect(t, first.port)
  const sender = connection.open_sender('Fetched')
  for (let i = 0; i < count; i++) await send(sender, { body: `${i}` })
  const seen: unknown[] = []
  /** Fetches all that is there and accepts one, as a program with a consumer for each message. */
  const takeOne = async (from: typeof connection): Promise<void> => {
    const options = { source: 'Fetched', autoaccept: false, credit_window: 100 }
    const receiver = from.open_receiver(options)
    const fetched: Awaited<ReturnType<typeof next>>[] = []
    await new Promise<void>(resolve => {
      receiver.on('message', event => {
        fetched.push({ ...event, name: 'message' })
        if (fetched.length === count - seen.length) resolve()
      })
    })
    seen.push(...fetched.slice(0, 1).map(({ message }) => message?.delivery_count ?? 0))
    fetched[0]!.delivery?.accept()
    receiver.close()
    await next(receiver, 'receiver_close')
  }
  // More often than a message may fail.
  while (seen.length < count - 2) await takeOne(connection)
  await first.stop()
  const other = await connect(t, port)
  while (seen.length < count) await takeOne(other)
  t.strictSame(seen, Array(count).fill(0))
})

t.test('a browser shows what is not acknowledged, wherever it is', async t => {
  await cluster.topic('Seen', 3)
  const first = await startGateway(t, cluster.nameServer)
  const other = await connect(t, port)
  const browse = async (): Promise<string[]> => {
    const source = { address: 'Seen', distribution_mode: 'copy' }
    const options = { source, credit_window: 0, snd_settle_mode: 1 }
    const browser = other.open_receiver(options as rhea.ReceiverOptions)
    const seen: string[] = []
    browser.on('message', ({ message }) => seen.push(String(message?.body)))
    browser.drain = true
    browser.add_credit(100)
    await next(browser, 'receiver_drained')
    browser.close()
    return seen.toSorted((a, b) => a.localeCompare(b))
  }
  const connection = await connect(t, first.port)
  for (const body of ['a', 'b', 'c', 'd', 'e', 'f']) {
    // Each session has a queue of its own.
    const session = connection.create_session()
    session.begin()
    await send(session.open_sender('Seen'), { body })
  }
  let fetched = 0
  const receiver = connection.open_receiver({ source: 'Seen', autoaccept: false })
  receiver.on('message', ({ message, delivery }) => {
    fetched += 1
    if (['b', 'e'].includes(String(message?.body))) delivery?.accept()
  })
  const inFlight = (): number =>
    [...cluster.leader().store.tables.pops.all()]
      .filter(({ group }) => group === 'JMS-Seen')
      .reduce((sum, { remaining }) => sum + remaining, 0)
  await until(() => fetched === 6 && inFlight() === 4)
  const rest = ['a', 'c', 'd', 'f']
  t.strictSame(await browse(), rest, 'while a consumer has them')
  await first.stop()
  await until(() => inFlight() === 0)
  t.strictSame(await browse(), rest, 'after it has given them back')
})

t.test('a link that is detached is not closed', async t => {
  const connection = await connect(t, port)
  for (const kind of ['receiver', 'sender'] as const) {
    const link = connection[`open_${kind}`]('Detached')
    await next(link, `${kind}_open`)
    link.detach()
    await next(link, `${kind}_close`)
    const { remote } = link as unknown as { remote: { detach: { closed: boolean } } }
    t.equal(remote.detach.closed, false, kind)
  }
})

t.test('links settle as the client asked', async t => {
  const connection = await connect(t, port)
  for (const mode of [0, 1, 2] as const) {
    const sender = connection.open_sender({ target: 'Modes', snd_settle_mode: mode })
    await next(sender, 'sender_open')
    t.equal(sender.snd_settle_mode, mode)
    const receiver = connection.open_receiver({ source: 'Modes', snd_settle_mode: mode })
    await next(receiver, 'receiver_open')
    t.equal(receiver.snd_settle_mode, mode)
    receiver.close()
  }
})

t.test('a message that was aborted during its transfer is not delivered', async t => {
  const connection = await connect(t, port)
  // With a quota, a producer has credit for one message until the gateway knows its size.
  await send(connection.open_sender('GivenUp'), { body: 'first' })
  const transfer = (id: number, more: boolean, aborted: boolean, payload: string): void => {
    const flag = (is: boolean): string => (is ? '41' : '42')
    // Handle, delivery, tag, format, settled, more, two without a value, resumed, aborted.
    const fields = `4352${id.toString(16).padStart(2, '0')}a001004342${flag(more)}404042${flag(aborted)}`
    const frame = Buffer.from(`0000000002000000005314c00e0a${fields}${payload}`, 'hex')
    frame.writeUInt32BE(frame.length)
    ;(connection as unknown as { socket: Socket }).socket.write(frame)
  }
  transfer(1, true, false, '005377a10161')
  transfer(1, false, true, '')
  transfer(2, false, true, '')
  // A message without any section.
  transfer(3, false, false, '')
  transfer(4, false, false, '005377a10162')
  const receiver = (await connect(t, port)).open_receiver('GivenUp')
  const bodies: unknown[] = []
  receiver.on('message', ({ message }) => bodies.push(message?.body))
  await until(() => bodies.length === 3)
  t.strictSame(bodies, ['first', undefined, 'b'])
})

t.test('a drain gets a response, whatever credit is left', async t => {
  const connection = await connect(t, port)
  const receiver = connection.open_receiver({ source: 'Drained', credit_window: 0 })
  const drained = (): Promise<unknown> => next(receiver, 'receiver_drained')
  // Before the link is open.
  receiver.drain = true
  receiver.add_credit(10)
  await drained()
  const again = drained()
  receiver.drain_credit()
  await again
})

t.test('a drain does not wait for a pause of the producers', async t => {
  const connection = await connect(t, port)
  const sender = connection.open_sender('Busy')
  let isDrained = false
  const busy = (async () => {
    while (!isDrained) await send(sender, { body: 'more' })
  })()
  const options = { source: 'Busy', credit_window: 0 }
  const receiver = (await connect(t, port)).open_receiver(options)
  receiver.add_credit(1_000_000)
  await next(receiver, 'message')
  receiver.drain_credit()
  await next(receiver, 'receiver_drained')
  isDrained = true
  await busy
  t.pass()
})

t.test('a JMS message that its client repeats at another gateway is stored once', async t => {
  const other = (await startGateway(t, cluster.nameServer)).port
  const { got } = await consume(t, cluster, 'Repeated')
  const later = { 'x-opt-delivery-time': rhea.types.wrap_timestamp(Date.now() + 1_500) }
  const sent = [
    { message_id: 'ID:1:1', body: 'first' },
    { message_id: 'ID:1:2', body: 'later', message_annotations: later }
  ]
  for (const at of [port, other, other]) {
    const connection = await connect(t, at, JMS)
    for (const message of sent)
      t.equal(await send(connection.open_sender('Repeated'), message), 'accepted')
    connection.close()
  }
  // Other clients may use the same id for several messages.
  const plain = (await connect(t, other, { ...JMS, properties: {} })).open_sender('Repeated')
  for (const message of sent) t.equal(await send(plain, message), 'accepted')
  t.equal(await send(plain, { body: 'last' }), 'accepted')
  const bodies = (await got.reach(5)).map(({ body }) => String(body))
  for (const { body } of sent) t.equal(bodies.filter(each => each === body).length, 2, body)
})

t.test('a gateway that stops leaves nothing half done', async t => {
  const first = await startGateway(t, cluster.nameServer)
  const connection = await connect(t, first.port)
  const sender = connection.open_sender('Left')
  for (const body of ['done', 'open']) await send(sender, { body })
  const receiver = connection.open_receiver({ source: 'Left', autoaccept: false, credit_window: 1 })
  const done = await next(receiver, 'message')
  t.equal(done.message?.body, 'done')
  done.delivery?.accept()
  t.equal((await next(receiver, 'message')).message?.body, 'open')
  await first.stop()
  const rest = (await connect(t, port)).open_receiver('Left')
  t.match((await next(rest, 'message')).message, { body: 'open', delivery_count: 1 })
})

t.test('a message reaches the gateway whose consumer selects it', async t => {
  const other = await startGateway(t, cluster.nameServer)
  const connections = [await connect(t, port), await connect(t, other.port)]
  const got: string[][] = [[], []]
  const receive = (at: number, colour: string): void => {
    const { selector } = connections[at]!.container.filter
    const source = { address: 'Colours', filter: selector(`colour = '${colour}'`) }
    const receiver = connections[at]!.open_receiver({ source })
    receiver.on('message', ({ message }) => got[at]!.push(String(message?.body)))
  }
  receive(0, 'red')
  receive(1, 'blue')
  const sender = connections[0]!.open_sender('Colours')
  const bodies = (colour: string): string[] =>
    Array.from({ length: 20 }, (_, i) => `${colour} ${i}`)
  for (let i = 0; i < 20; i++)
    for (const colour of ['red', 'blue', 'green'])
      await send(sender, { body: `${colour} ${i}`, application_properties: { colour } })
  const both = async (count: number): Promise<void> => {
    while (got[0]!.length + got[1]!.length < count) await new Promise(done => setTimeout(done, 20))
  }
  await both(40)
  t.strictSame(new Set(got[0]), new Set(bodies('red')))
  t.strictSame(new Set(got[1]), new Set(bodies('blue')))
  // A later consumer gets the pending messages, wherever they are.
  receive(1, 'green')
  await both(60)
  t.strictSame(new Set(got[1]), new Set([...bodies('blue'), ...bodies('green')]))
})

t.test('subscriptions of one name to several topics stay apart', async t => {
  const connection = await connect(t, port)
  // Java's hashes of these names are equal.
  for (const [address, other] of [
    ['TradeAa', 'TradeBB'],
    ['TradeBB', 'TradeAa']
  ]) {
    const source = { address: address!, capabilities: ['topic', 'shared', 'global'] }
    const receiver = connection.open_receiver({ name: `all|${address}`, source })
    await next(receiver, 'receiver_open')
    const got = next(receiver, 'message')
    for (const name of [other!, address!])
      t.equal(await send(connection.open_sender(name), { body: name }), 'accepted')
    t.equal((await got).message?.body, address)
    receiver.close()
    await next(receiver, 'receiver_close')
  }
})

t.test('a subscription stays as it is while it has consumers', async t => {
  const own = { container_id: 'subscriber' }
  const connection = await connect(t, port, own)
  const attach = (name: string, more: object): rhea.Receiver => {
    const receiver = connection.open_receiver({ name, source: { address: 'Kept', ...more } })
    receiver.on('receiver_error', () => {})
    return receiver
  }
  const open = async (name: string, more: object): Promise<rhea.Receiver> => {
    const receiver = attach(name, more)
    await next(receiver, 'receiver_open')
    return receiver
  }
  const rejected = async (receiver: rhea.Receiver): Promise<void> => {
    await next(receiver, 'receiver_close')
    t.match(receiver.error, { condition: 'amqp:resource-locked' })
  }
  const { selector } = connection.container.filter
  for (const durable of [0, 2]) {
    const source = { durable, capabilities: ['topic', 'shared', 'global'] }
    const first = await open(`${durable}|1`, source)
    await rejected(attach(`${durable}|2`, { ...source, filter: selector('a = 1') }))
    const got = next(first, 'message')
    await send(connection.open_sender('Kept'), { body: 'x' })
    t.equal((await got).message?.body, 'x')
  }

  // As some clients ask, who name no topic.
  const copies = { durable: 2, distribution_mode: 'copy' }
  const before = await open('copies', copies)
  await rejected(openUnsubscribing(await connect(t, port, own), 'copies'))
  before.detach()
  await next(before, 'receiver_close')
  await send(connection.open_sender('Kept'), { body: 'for all' })
  t.equal((await next(await open('copies', copies), 'message')).message?.body, 'for all')
})

t.test('a subscription that was removed begins anew', async t => {
  const connection = await connect(t, port)
  const sender = connection.open_sender('Anew')
  const open = async (): Promise<rhea.Receiver> => {
    const source = { address: 'Anew', durable: 2 as const, capabilities: ['topic'] }
    const receiver = connection.open_receiver({ name: 'anew', source, autoaccept: false })
    await next(receiver, 'receiver_open')
    return receiver
  }
  const { admin } = cluster
  const { address } = cluster.leader()
  const isReleased = async (): Promise<boolean> =>
    [...(await admin.topics.all(address)).keys()].some(name => /^%RETRY%.*Anew$/.test(name))
  for (const waits of [false, true]) {
    const body = `new ${waits}`
    const receiver = await open()
    const got = next(receiver, 'message')
    await send(sender, { body })
    t.equal((await got).message?.body, body)
    receiver.detach()
    await next(receiver, 'receiver_close')
    await send(sender, { body: 'missed' })
    while (waits && !(await isReleased())) await new Promise(done => setTimeout(done, 20))
    const leaving = openUnsubscribing(connection, 'anew')
    await next(leaving, 'receiver_open')
    leaving.close()
    await next(leaving, 'receiver_close')
  }
  t.notOk(await isReleased())
  const last = next(await open(), 'message')
  await send(sender, { body: 'last' })
  t.equal((await last).message?.body, 'last')
})

t.test('a client has several connections, unless it asks for a sole one', async t => {
  const own = { container_id: 'program' }
  const [first, second] = [await connect(t, port, own), await connect(t, port, own)]
  const receiver = second.open_receiver('Twins')
  const coming = next(receiver, 'message')
  t.equal(await send(first.open_sender('Twins'), { body: 'from the other' }), 'accepted')
  t.match((await coming).message, { body: 'from the other' })

  const requests = ['DELAYED_DELIVERY', 'sole-connection-for-container']
  const sole = { container_id: 'jms', desired_capabilities: requests }
  const before = await connect(t, port, sole)
  const twin = await connect(t, port, sole)
  if (twin.is_open()) await next(twin, 'connection_close')
  t.match(twin.error, { description: /jms is in use/ })
  before.close()
  await next(before, 'connection_close')
  t.ok((await connect(t, port, sole)).is_open())
})

t.test('every session has a transaction', async t => {
  const connection = await connect(t, port)
  for (let i = 0; i < 100; i++) {
    const coordinator = openCoordinator(connection)
    await next(coordinator, 'sendable')
    const kind = i === 0 ? 'amqp:declare:list' : Descriptor.declare
    coordinator.send(control(kind, []), undefined, 0)
    const { delivery } = await next(coordinator, 'settled')
    if (!(delivery?.remote_state instanceof OtherOutcome)) t.fail(`transaction ${i} was refused`)
  }
  t.ok(connection.is_open())
})

t.test('a shared subscription that is not durable ends with its consumers', async t => {
  const other = await startGateway(t, cluster.nameServer)
  const connections = [await connect(t, port), await connect(t, other.port)]
  const sender = connections[0]!.open_sender('Shifts')
  await send(sender, { body: 'before' })
  const capabilities = ['topic', 'shared', 'global']
  const key = subscriptionKey('workers', '', capabilities)
  const durable = subscriptionGroup(key, 'Shifts', '', CLIENT_USER)
  const group = `${durable}-shared`
  const hasPosition = (): boolean =>
    cluster.leader().store.tables.consumerOffset(group, 'Shifts', 0) >= 0
  const join = async (at: number): Promise<rhea.Receiver> => {
    const source = { address: 'Shifts', capabilities }
    const receiver = connections[at]!.open_receiver({ name: 'workers', source })
    await next(receiver, 'receiver_open')
    return receiver
  }
  const day = [await join(0), await join(1)]
  t.ok(hasPosition())
  day[0]!.close()
  // The other gateway still has a consumer.
  await new Promise(resolve => setTimeout(resolve, 1_500))
  const coming = next(day[1]!, 'message')
  await send(sender, { body: 'day' })
  t.equal((await coming).message?.body, 'day')
  day[1]!.close()
  await until(() => !hasPosition())
  await send(sender, { body: 'night' })
  const morning = await join(0)
  const first = next(morning, 'message')
  await send(sender, { body: 'morning' })
  t.equal((await first).message?.body, 'morning')
  morning.close()
  await next(morning, 'receiver_close')
  await send(sender, { body: 'noon' })
  const evening = next(await join(0), 'message')
  await send(sender, { body: 'evening' })
  t.equal((await evening).message?.body, 'evening', 'also at once')
})

t.test('bad input costs no more than its connection', async t => {
  const connection = await connect(t, port)
  const sender = connection.open_sender('Calm')
  t.equal(await send(sender, { body: 'x'.repeat(150_000) }), 'amqp:link:message-size-exceeded')
  for (const bytes of ['GET / HTTP/1.1\r\n\r\n', 'AMQP\x00\x01\x00\x00\x7f\xff\xff\xff']) {
    const outsider = connectTcp(port, '127.0.0.1')
    outsider.on('error', () => {})
    outsider.write(Buffer.from(bytes, 'latin1'))
    outsider.resume()
    await new Promise(resolve => outsider.on('close', resolve))
  }
  const wrong = connection.open_receiver({
    source: {
      address: 'Calm',
      filter: connection.container.filter.selector('colour =')
    }
  })
  await next(wrong, 'receiver_error')
  t.match(wrong.error, { condition: 'amqp:invalid-field', description: /unexpected "end"/ })
  t.equal(await send(sender, { body: 'still there' }), 'accepted')
})

t.test('clients may what their users may', async t => {
  const boss = { username: 'boss', password: 'boss-secret' }
  const guarded = await startCluster(t, 1, {
    authenticationEnabled: 'true',
    authorizationEnabled: 'true',
    initAuthenticationUser: JSON.stringify(boss)
  })
  await guarded.settled()
  for (const topic of ['Open', 'Closed', 'com%2Eopen', 'com%2Eclosed'])
    await guarded.topic(topic, 1)
  const own = { accessKey: boss.username, secretKey: boss.password }
  const admin = new Admin({ nameServers: guarded.nameServer, ...clientOptions, ...own })
  t.teardown(() => admin.close())
  const { address } = guarded.leader()
  await admin.auth.createUser(address, { username: 'worker', password: 'worker-secret' })
  const entry = { actions: ['Pub', 'Sub'], sourceIps: ['127.0.0.0/8'], decision: 'Allow' }
  await admin.auth.createAcl(address, 'User:worker', {
    policies: [
      { entries: ['Open', 'com%2Eopen'].map(name => ({ resource: `Topic:${name}`, ...entry })) }
    ]
  })
  const gateway = await startGateway(t, guarded.nameServer, own)
  await t.rejects(connect(t, gateway.port), 'nobody')
  await t.rejects(connect(t, gateway.port, { username: undefined }), 'without SASL')
  await t.rejects(connect(t, gateway.port, { username: 'worker', password: 'wrong' }))
  const worker = { username: 'worker', password: 'worker-secret' }
  const connection = await connect(t, gateway.port, worker)
  t.equal(await send(connection.open_sender('Open'), { body: 'mine' }), 'accepted')
  t.equal(await send(connection.open_sender('com.open'), { body: 'mine' }), 'accepted')
  for (const name of ['Closed', 'com.closed']) {
    const rejected = [connection.open_sender(name), connection.open_receiver(name)]
    await Promise.all([next(rejected[0]!, 'sender_error'), next(rejected[1]!, 'receiver_error')])
    for (const link of rejected) t.match(link.error, { condition: 'amqp:unauthorized-access' })
  }
})
