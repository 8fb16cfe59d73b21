// tier: fast

import { connect as connectTcp } from 'node:net'
import type rhea from 'rhea'
import t from 'tap'
import { Admin, Producer, TransactionProducer } from '../../src/client/index.ts'
import { ClientInstance, resolveOptions } from '../../src/client/parts.ts'
import {
  encodeCommand,
  grpcDialectOf,
  javaHash,
  parseOffsetMessageId,
  RequestCode,
  request,
  signRequest
} from '../../src/protocol/index.ts'
import { encodeTransactionId } from '../../src/proxy/send/transactionId.ts'
import { dateProblem } from '../../src/proxy/signedDate.ts'
import { ClientType, Code, MessageType, TransactionResolution } from '../../src/proxy/wire/index.ts'
import { connect, next, openUnsubscribing, send, startGateway } from '../amqp/amqpClient.ts'
import { consume, producerOf, until } from '../client/cluster.ts'
import { type RpcClient, startProxy } from '../proxy/rpcClient.ts'
import { CHECKS, keysOf, secretOf, twoTeams } from './twoTeams.ts'

const teams = await twoTeams(t)
const { cluster } = teams
const NOT_AUTHORIZED = 0x87
const UNAUTHORIZED = { condition: 'amqp:unauthorized-access' }

async function sendTo(client: RpcClient, topic: string, more: object = {}) {
  const systemProperties = { messageId: 'M', ...more }
  const message = { topic: { name: topic }, body: Buffer.from('x'), systemProperties }
  return (await client.call('SendMessage', { messages: [message] })).status
}

function receiveFrom(client: RpcClient, topic: string, group: string) {
  return client.receive({
    group: { name: group },
    messageQueue: { topic: { name: topic } },
    filterExpression: { expression: '*' },
    invisibleDuration: { seconds: 60, nanos: 0 },
    longPollingTimeout: { seconds: 20, nanos: 0 }
  })
}

const APP = { container_id: 'app' }

function subscribe(connection: rhea.Connection, address: string): rhea.Receiver {
  const source = { address, durable: 2 as const, capabilities: ['topic'] }
  return connection.open_receiver({ name: 's', source })
}

t.test('a JMS subscription belongs to its user', async t => {
  await cluster.topic('Both', 1)
  for (const user of ['alice', 'bob']) await teams.allow(user, 'Topic:Both')
  const [alice, bob] = await Promise.all([teams.amqp(t, 'alice', APP), teams.amqp(t, 'bob', APP)])
  const first = subscribe(alice, 'Both')
  await next(first, 'receiver_open')
  first.detach()
  await next(first, 'receiver_close')
  await send(alice.open_sender('Both'), { body: 'kept' })
  for (const open of [
    () => subscribe(bob, 'Both'),
    () => subscribe(bob, 'B'),
    () => openUnsubscribing(bob, 's')
  ]) {
    const link = open()
    await next(link, 'receiver_error')
    t.match(link.error, UNAUTHORIZED)
    await new Promise(setImmediate)
  }
  t.equal((await next(subscribe(alice, 'Both'), 'message')).message?.body, 'kept')
})

t.test('only its own connection reads a temporary destination', async t => {
  const [alice, bob] = await Promise.all([teams.amqp(t, 'alice'), teams.amqp(t, 'bob')])
  const replies = alice.open_receiver({ source: { dynamic: true } as rhea.Source })
  await next(replies, 'receiver_open')
  const { address } = replies.source
  for (const name of [address, address.replace('queue', 'topic')]) {
    const link = bob.open_receiver(name)
    await next(link, 'receiver_error')
    t.match(link.error, { condition: 'amqp:not-found' })
  }
  const reply = next(replies, 'message')
  await send(bob.open_sender(address), { body: 'reply' })
  t.equal((await reply).message?.body, 'reply')
})

for (const change of ['is disabled', 'gets another password', 'loses its topic'] as const)
  t.test(`everything open ends when its user ${change}`, async t => {
    const user = change.replaceAll(' ', '-')
    await cluster.topic(user, 1)
    await teams.user(user, `Topic:${user}`, `Group:${user}`)
    const jms = await teams.amqp(t, user)
    t.equal(await send(jms.open_sender(user), { body: 'before' }), 'accepted')
    const will = { topic: `${user}/will`, payload: Buffer.from('will') }
    const { client: device } = await teams.mqtt(t, user, { will })
    await device.subscribe(`${user}/#`)
    const { client: watcher } = await teams.mqtt(t, 'boss')
    await watcher.subscribe(`${user}/#`)
    const consumer = teams.grpc(t, user)
    const subscriptions = [{ topic: { name: user }, expression: { expression: '*' } }]
    const { stream } = await consumer.settle({
      clientType: ClientType.SIMPLE_CONSUMER,
      subscription: { group: { name: user }, subscriptions }
    })
    const broker = cluster.leader()
    await until(() => broker.consumers.find(user) !== undefined)
    const received = async (): Promise<unknown> => {
      const [{ status } = {}] = await receiveFrom(consumer, user, user)
      return status?.code === Code.OK ? received() : status
    }
    const ends = Promise.all([
      received(),
      new Promise(resolve => stream.on('error', resolve)),
      next(jms, 'connection_error'),
      device.next('disconnect')
    ])
    await consumer.call('Heartbeat', {})

    if (change === 'is disabled') await teams.disable(user)
    else if (change === 'loses its topic') await teams.allow(user, `Topic:${user}`, ['All'], 'Deny')
    else await teams.admin.auth.updateUser(teams.address, { username: user, password: 'another' })
    const [poll, , , disconnect] = await ends
    t.match(poll, { code: Code.UNAUTHORIZED })
    t.match(jms.error, UNAUTHORIZED)
    t.equal(disconnect.reasonCode, NOT_AUTHORIZED)
    t.match(await sendTo(consumer, user), { code: Code.UNAUTHORIZED })
    await until(() => broker.consumers.find(user) === undefined)
    await watcher.publish(`${user}/last`, 'last')
    t.equal((await watcher.message()).text, 'last', 'and its will is not published')
  })

t.test('an MQTT session gets nothing of what its user has lost while it was away', async t => {
  await cluster.topic('Lost', 1)
  await teams.user('away', 'Topic:Lost', 'Topic:A')
  const lasting = { clientId: 'away', clean: false, properties: { sessionExpiryInterval: 100 } }
  const properties = { willDelayInterval: 100 }
  const will = { topic: 'Lost/will', payload: Buffer.from('will'), properties }
  const { client: before } = await teams.mqtt(t, 'away', { ...lasting, will })
  await before.subscribe('Lost/#', '$share/s/Lost/#', 'A/away')
  const { client: sensor } = await teams.mqtt(t, 'away')
  await sensor.subscribe('Lost/#')
  before.drop()
  await teams.allow('away', 'Topic:Lost', ['All'], 'Deny')
  await sensor.ended()
  const { client: boss } = await teams.mqtt(t, 'boss')
  await boss.subscribe('Lost/will')
  await boss.publish('Lost/a', 'secret')
  const { client: after } = await teams.mqtt(t, 'away', lasting)
  await boss.publish('Lost/b', 'secret')
  await boss.publish('A/away', 'allowed')
  t.equal((await after.message()).text, 'allowed')
  await after.subscribe('A/other')
  t.strictSame(after.packets, [])
})

t.test('a will that waits is not published if its user has lost the topic', async t => {
  await cluster.topic('Wills', 1)
  const { client: boss } = await teams.mqtt(t, 'boss')
  await boss.subscribe('Wills/#')
  for (const clientId of ['denied', 'allowed']) {
    await teams.user(clientId, 'Topic:Wills')
    const properties = { willDelayInterval: 100 }
    const will = { topic: 'Wills/w', payload: Buffer.from(clientId), properties }
    const lasting = { clientId, will, properties: { sessionExpiryInterval: 100 } }
    const { client } = await teams.mqtt(t, clientId, lasting)
    const { client: sensor } = await teams.mqtt(t, clientId)
    client.send({ cmd: 'disconnect', reasonCode: 4 })
    await client.ended()
    if (clientId === 'denied') await Promise.all([teams.disable(clientId), sensor.ended()])
    // The end of its session makes the will due.
    await teams.mqtt(t, 'boss', { clientId })
  }
  t.equal((await boss.message()).text, 'allowed')
})

t.test("a share gets no messages of another topic's share with the same hash", async t => {
  // Java's hash is the same for `Aa` and `BB`.
  t.equal(javaHash('Aa'), javaHash('BB'))
  for (const name of ['Aa', 'BB']) {
    await cluster.topic(name, 1)
    await teams.user(name, `Topic:${name}`)
  }
  const [{ client: a }, { client: b }] = [await teams.mqtt(t, 'Aa'), await teams.mqtt(t, 'BB')]
  await a.subscribe('$share/s/Aa/#')
  await b.subscribe('$share/s/BB/#')
  for (const text of ['1', '2']) await a.publish('Aa/x', text)
  await b.publish('BB/x', 'own')
  t.equal((await b.message()).text, 'own')
  t.strictSame([(await a.message()).text, (await a.message()).text], ['1', '2'])
})

t.test("a gRPC receipt cannot bring another topic's message among the dead letters", async t => {
  const foreign = await (await producerOf(t, cluster, keysOf('bob'))).send({
    topic: 'B',
    body: 'b'
  })
  const alice = teams.grpc(t, 'alice')
  const receiving = receiveFrom(alice, 'A', 'GA')
  let isReceived = false
  void receiving.then(() => (isReceived = true))
  while (!isReceived) await sendTo(alice, 'A')
  const own = (await receiving)[1]!.message!.systemProperties!.receiptHandle!
  const forward = async (receiptHandle: string) => {
    const request = { group: { name: 'GA' }, topic: { name: 'A' }, receiptHandle }
    return (await alice.call('ForwardMessageToDeadLetterQueue', request)).status?.code
  }
  const { physicalOffset } = parseOffsetMessageId(foreign.offsetMessageId)!
  t.equal(await forward(own.replace(/\d+$/, String(physicalOffset))), Code.INVALID_RECEIPT_HANDLE)
  t.equal(cluster.leader().topics.find('%DLQ%GA'), undefined)
  t.equal(await forward(own), Code.OK)
})

t.test('a gRPC producer neither ends nor sees transactions of other topics', async t => {
  const alice = teams.grpc(t, 'alice')
  const { stream } = await alice.settle({ publishing: { topics: [{ name: 'A' }] } })
  const asked = new Promise(resolve =>
    stream.on('data', ({ recoverOrphanedTransactionCommand: command }) => {
      if (command !== undefined) resolve(command.message.topic.name)
    })
  )
  const begin = async (user: string, topic: string) => {
    const producer = new TransactionProducer({
      nameServers: cluster.nameServer,
      ...keysOf(user),
      // The group of gRPC producers is their topic.
      producerGroup: 'A',
      listener: { executeLocal: () => 'unknown', checkLocal: () => 'unknown' }
    })
    await producer.start()
    return producer.sendInTransaction({ topic, body: 'half' }).finally(() => producer.close())
  }
  const half = await begin('bob', 'B')
  const { physicalOffset } = parseOffsetMessageId(half.offsetMessageId)!
  const { status } = await alice.call('EndTransaction', {
    topic: { name: 'A' },
    resolution: TransactionResolution.COMMIT,
    transactionId: encodeTransactionId({
      brokerName: half.queue.brokerName,
      halfQueueOffset: String(half.queueOffset),
      commitLogOffset: String(physicalOffset)
    })
  })
  t.not(status?.code, Code.OK)
  t.ok(cluster.leader().store.tables.transactions.has(physicalOffset))
  await begin('alice', 'A')
  t.equal(await asked, 'A')
})

t.test('gRPC producers that share a topic get and end only their own transactions', async t => {
  const attributes = new Map([['message.type', 'TRANSACTION']])
  await teams.admin.topics.put(teams.address, {
    topicName: 'Shared',
    readQueueNums: 1,
    writeQueueNums: 1,
    attributes
  })
  while ((await teams.admin.route('Shared').catch(() => null)) === null);
  for (const user of ['alice', 'bob']) await teams.allow(user, 'Topic:Shared')
  const topic = { name: 'Shared' }
  const open = async (user: string) => {
    const client = teams.grpc(t, user)
    const { stream } = await client.settle({ publishing: { topics: [topic] } })
    const checked: string[] = []
    stream.on('data', ({ recoverOrphanedTransactionCommand: command }) => {
      if (command !== undefined) checked.push(command.message.systemProperties.messageId)
    })
    const systemProperties = { messageId: user, messageType: MessageType.TRANSACTION }
    const messages = [{ topic, body: Buffer.from('x'), systemProperties }]
    const { entries } = await client.call('SendMessage', { messages })
    return { client, checked, transactionId: entries[0]!.transactionId }
  }
  const [alice, bob] = [await open('alice'), await open('bob')]
  await until(() => alice.checked.length > 3 && bob.checked.length > 3)
  t.same([new Set(alice.checked), new Set(bob.checked)], [new Set(['alice']), new Set(['bob'])])
  const end = async ({ client }: typeof alice, { transactionId }: typeof alice) => {
    const resolution = TransactionResolution.ROLLBACK
    return (await client.call('EndTransaction', { topic, resolution, transactionId })).status?.code
  }
  t.not(await end(bob, alice), Code.OK)
  t.same([await end(alice, alice), await end(bob, bob)], [Code.OK, Code.OK])
})

t.test("a gRPC message's fields cannot hold further properties", async t => {
  const alice = teams.grpc(t, 'alice')
  for (const field of ['messageId', 'bornHost', 'traceContext'])
    t.match(await sendTo(alice, 'A', { [field]: 'a\u0002b' }), { message: /control character/ })
})

t.test('gRPC rejects a signature that is not of the present', async t => {
  const nowMs = Date.UTC(2026, 5, 1, 12)
  const isRecent = (text: string, language = ''): boolean =>
    !dateProblem(text, grpcDialectOf({ language, version: '' }).signsLocalTime === true, nowMs)
  t.ok(isRecent('20260601T120459Z', 'NODE_JS'))
  t.ok(isRecent('2026-06-01T20:01:02.123456789+08:00', 'RUST'))
  t.ok(isRecent('20260601T200400Z', 'JAVA'), 'local time in China')
  t.ok(isRecent('20260601T173000Z', 'PYTHON'), 'in India')
  t.ok(isRecent('20260601T050000Z', 'GO'), 'in California')
  for (const text of ['20260601T115400Z', '20260601T200600Z', '20260531T120000Z', '', 'now'])
    t.notOk(isRecent(text, 'JAVA'), text)
  t.notOk(isRecent('20260601T110000Z', 'CPP'))

  const client = teams.grpc(t, '', 'dated', '5.0.8')
  client.sign('alice', secretOf('alice'), '20200101T000000Z')
  t.match(await sendTo(client, 'A'), { code: Code.UNAUTHORIZED, message: /5 minutes/ })
  await t.rejects(client.settle({ publishing: { topics: [] } }), /5 minutes/)
  client.sign('alice', secretOf('alice'), new Date(Date.now() + 8 * 3_600_000).toISOString())
  t.match(await sendTo(client, 'A'), { code: Code.OK })
})

t.test("gRPC ignores a signature's date only if nobody checks the signature", async t => {
  const { initAuthenticationUser } = CHECKS
  const account = { innerClientAuthenticationCredentials: JSON.stringify(keysOf('boss')) }
  for (const authenticationEnabled of [false, true]) {
    const open = await twoTeams(
      t,
      { initAuthenticationUser },
      { ...account, authenticationEnabled }
    )
    const client = open.grpc(t, '')
    client.sign('alice', secretOf('alice'), '20200101T000000Z')
    t.match(
      await sendTo(client, 'A'),
      authenticationEnabled ? { code: Code.UNAUTHORIZED, message: /5 minutes/ } : { code: Code.OK }
    )
  }
})

t.test(
  "policies see the address of a client of the proxy's remoting port",
  { skip: process.platform !== 'linux' && 'needs 127.0.0.2' },
  async t => {
    // Not the address from which the proxy connects.
    const localAddress = '127.0.0.2'
    const socket = connectTcp({ host: '127.0.0.1', port: teams.proxy.remotingPort, localAddress })
    t.teardown(() => socket.destroy())
    const invoke = async (code: number, fields: Record<string, string>): Promise<string> => {
      const asked = request(code, fields)
      signRequest(asked, keysOf('alice'))
      for (const part of [encodeCommand(asked)].flat()) socket.write(part)
      return String(
        await new Promise((resolve, reject) => socket.once('data', resolve).once('error', reject))
      )
    }
    const foreign = { topic: 'B', queueId: '0' }
    t.match(await invoke(RequestCode.GET_MAX_OFFSET, foreign), 'Topic:B from 127.0.0.2')
    await teams.allow('alice', 'Cluster:C', ['Get'])
    t.match(
      await invoke(RequestCode.CHECK_ACCESS, { client: '10.0.0.1:1' }),
      'no permission',
      'nor can it choose'
    )
    t.match(await invoke(RequestCode.GET_MAX_OFFSET, foreign), 'Topic:B from 127.0.0.2')
  }
)

t.test('a proxy without an account lists nothing of brokers that ask for one', async t => {
  const { remotingPort } = await startProxy(t, cluster.nameServer)
  const admin = new Admin({ nameServers: `127.0.0.1:${remotingPort}` })
  t.teardown(() => admin.close())
  await t.rejects(admin.nameServers.topics(), /innerClientAuthenticationCredentials/)
  await t.resolves(admin.route('A'))
})

t.test('a proxy checks clients by its own settings, although brokers do not', async t => {
  const { initAuthenticationUser } = CHECKS
  const ofProxy = { authenticationEnabled: true, authorizationEnabled: true }
  const open = await twoTeams(t, { initAuthenticationUser }, ofProxy)
  t.match(await sendTo(open.grpc(t, ''), 'A'), { message: 'username cannot be null.' })
  t.match(await sendTo(open.grpc(t, 'bob'), 'A'), { code: Code.UNAUTHORIZED })
  t.match(await sendTo(open.grpc(t, 'alice'), 'A'), { code: Code.OK })

  const nameServers = `127.0.0.1:${open.proxy.remotingPort}`
  const direct = await producerOf(t, open.cluster)
  const foreign = await direct.send({ topic: 'B', body: 'needs no account' })
  const producer = new Producer({ nameServers, producerGroup: 'P', ...keysOf('alice') })
  t.teardown(() => producer.close())
  await producer.start()
  await producer.send({ topic: 'A', body: 'mine' })
  const { got } = await consume(t, open.cluster, 'A', {
    nameServers,
    group: 'GA',
    ...keysOf('alice')
  })
  await got.reach(2)
  const invoke = (keys: object, code: number, fields: Record<string, string | number>) => {
    const options = resolveOptions({ nameServers, ...keys })
    const instance = new ClientInstance(options, { producerGroups: [], consumer: null })
    return instance.caller
      .request(nameServers, code as RequestCode, fields as never, { body: Buffer.from('x') })
      .finally(() => instance.close())
  }
  const sent = { a: 'P', b: 'B', c: 'TBW102', d: 1, e: 0, f: 0, g: 0, h: 0 }
  await t.rejects(invoke({}, RequestCode.SEND_MESSAGE_V2, sent), /username cannot be null/)
  const forged = { accessKey: 'bob', secretKey: 'guessed' }
  await t.rejects(invoke(forged, RequestCode.SEND_MESSAGE_V2, sent), /check signature failed/)
  await t.rejects(invoke(keysOf('alice'), RequestCode.SEND_MESSAGE_V2, sent), /no permission/)
  await t.resolves(invoke(keysOf('bob'), RequestCode.SEND_MESSAGE_V2, sent))
  const { physicalOffset: offset } = parseOffsetMessageId(foreign.offsetMessageId)!
  const view = invoke(keysOf('alice'), RequestCode.VIEW_MESSAGE_BY_ID, { topic: 'A', offset })
  await t.rejects(view, /no permission/, 'the message decides')
  await t.resolves(direct.send({ topic: 'B', body: 'still' }))

  const before = await connect(t, (await startGateway(t, open.cluster.nameServer)).port, APP)
  const userless = subscribe(before, 'A')
  await next(userless, 'receiver_open')
  const replacing = subscribe(await open.amqp(t, 'bob', APP), 'B')
  await next(replacing, 'receiver_error')
  t.match(replacing.error, UNAUTHORIZED, 'a subscription without a user keeps its topic')
})
