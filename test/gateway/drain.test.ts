// tier: thorough (starts many brokers)
/** Gateways keep running while the broker groups with their state and messages are removed. */
import t, { type Test } from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import { connect } from '../../src/client/index.ts'
import { GatewayHome, GroupValues } from '../../src/client/parts.ts'
import { GatewayStorages, NO_HOST } from '../../src/gateway/index.ts'
import { TLS_DEFAULTS } from '../../src/platform/index.ts'
import {
  compareText,
  GatewayTopic,
  retainedSpace,
  SESSIONS_SPACE
} from '../../src/protocol/index.ts'
import * as jms from '../amqp/amqpClient.ts'
import { eventually, platform } from '../broker/helpers.ts'
import { backendOf, Collector, producerOf, startCluster } from '../client/cluster.ts'
import { openConsole } from '../dashboard/console.ts'
import { clientOptions, followsChecklist, gatewayAccount, TEAM } from '../helpers/checklist.ts'
import { MqttClient, startGateway } from '../mqtt/mqttClient.ts'
import { startProxy } from '../proxy/rpcClient.ts'

async function twoGroups(t: Test, options = '') {
  const a = await startCluster(t, 1, { brokerName: 'a' })
  const b = await startCluster(t, 1, { brokerName: 'b', namesrvAddr: a.nameServer })
  await Promise.all([a.settled(), b.settled()])
  await eventually(async () => (await a.admin.nameServers.membership()).records.size === 2)
  const mqadmin = async (line: string) => {
    let text = ''
    const write = (more: string): void => {
      text += more
    }
    const { accessKey, secretKey } = gatewayAccount
    const env = {
      NAMESRV_ADDR: a.nameServer,
      LEDGERMQ_ACCESS_KEY: accessKey,
      LEDGERMQ_SECRET_KEY: secretKey
    }
    const io = { stdout: write, stderr: write, platform, env }
    return { status: await runMqadmin(line.split(' '), io), text }
  }
  const drain = (more = '') => mqadmin(`drainBrokerGroup -b a --routeWait 0${options}${more}`)
  /** Drains until the group rejects sends, and resolves to what is pending then. */
  const fence = async (): Promise<string> => {
    await eventually(async () => {
      await drain(' --timeout 0')
      return (await a.admin.nameServers.membership()).records.get('a')?.state === 'draining'
    })
    return (await drain(' --dryRun')).text
  }
  const remove = async (): Promise<void> => {
    const { status, text } = await drain()
    t.equal(status, 0, status === 0 ? 'drained' : text)
    await a.kill(a.leader())
    await eventually(async () => (await mqadmin('removeBrokerGroup -b a')).status === 0)
  }
  return { a, b, mqadmin, fence, remove }
}

for (const home of ['a', 'b'])
  t.test(`MQTT clients miss nothing when a is removed and ${home} has the sessions`, async t => {
    const { a, fence, remove } = await twoGroups(t)
    await a.topic('Plant', 1)
    await new GatewayHome(a.admin.requester, GatewayTopic.MQTT).record(home)
    const stops: (() => unknown)[] = []
    const start = async () => {
      const gateway = await startGateway(t, a.nameServer)
      stops.push(() => gateway.stop())
      return gateway
    }
    const running = await start()
    const stopped = await start()
    const connect = async (clientId: string, { port } = running, more = {}) => {
      const client = new MqttClient(t, port, 4)
      const { sessionPresent } = await client.connect({ clientId, clean: false, ...more })
      return Object.assign(client, { sessionPresent })
    }
    await (await connect('first')).publish('Plant/other', 'moves the offsets')
    for (const id of ['owed', 'quiet', 'away'])
      await (await connect(id, stopped)).subscribe(`Plant/${id}`)
    await stopped.stop()
    const live = await connect('live')
    await live.subscribe('Plant/live')
    const will = { topic: 'Plant/live', payload: 'will', qos: 1, retain: false }
    const sender = await connect('sender', running, { will })
    const passes = async (text: string): Promise<void> => {
      await sender.publish('Plant/live', text)
      t.equal((await live.message()).text, text)
    }
    await passes('before')
    // They need more than one read, unlike the message that follows them in the other group.
    const missed = Array.from({ length: 1_100 }, (_, at) => String(at))
    await Promise.all(missed.map(text => sender.publish('Plant/owed', text)))
    await sender.publish('Plant/other', 'unreleased', { qos: 2, messageId: 900 })
    for (const key of ['deleted', 'kept', 'replaced'])
      await sender.publish(`Plant/state/${key}`, 'old', { retain: true })

    const pending = await fence()
    t.match(pending, /MQTT messages.*the client owed:/)
    t.match(pending, /the client sender has yet to send a PUBREL/)
    await sender.publish('Plant/state/replaced', 'new', { retain: true, qos: 2, messageId: 901 })
    await sender.publish('Plant/state/deleted', '', { retain: true })
    await passes('during')
    await sender.publish('Plant/quiet', 'meanwhile')
    for (const messageId of [900, 901]) sender.send({ cmd: 'pubrel', messageId })
    await sender.publish('Plant/owed', 'last')
    const returned = await connect('owed', await start())
    const got: string[] = []
    while (got.length <= missed.length) got.push((await returned.message()).text)
    t.equal(got.join(), [...missed, 'last'].join())
    await remove()

    await passes('after')
    const quiet = await connect('quiet')
    t.strictSame([quiet.sessionPresent, (await quiet.message()).text], [true, 'meanwhile'])
    for (const gateway of [running, await start()]) {
      const viewer = await connect(`viewer${gateway.port}`, gateway)
      await viewer.subscribe('Plant/state/+')
      t.match(await viewer.message(), { topic: 'Plant/state/kept', text: 'old' })
      t.match(await viewer.message(), { topic: 'Plant/state/replaced', text: 'new' })
    }
    sender.drop()
    t.equal((await live.message()).text, 'will')
    if (home === 'b') return

    const again = await startCluster(t, 1, { brokerName: 'a', namesrvAddr: a.nameServer })
    // A gateway cannot stop while a group is down.
    for (const stop of stops) t.teardown(stop)
    await again.settled()
    await again.topic('Plant', 1)
    await eventually(
      async () => (await a.admin.nameServers.membership()).records.get('a')?.state === 'active'
    )
    const queue = { topic: 'Plant', brokerName: 'a', queueId: 0 }
    await (await producerOf(t, again)).send(
      { topic: 'Plant', tag: 'away', body: 'new log' },
      { queue }
    )
    const away = await connect('away', await start())
    t.equal((await away.message()).text, 'new log', 'the offsets of the removed group do not apply')
  })

t.test('JMS subscriptions and temporary queues outlive their broker group', async t => {
  const { a, fence, remove } = await twoGroups(t)
  const source = { address: 'News', durable: 2, capabilities: ['topic'] }
  const subscribe = async (port: number) =>
    (await jms.connect(t, port, { container_id: 'reader' })).open_receiver({ name: 'all', source })
  const stopped = await jms.startGateway(t, a.nameServer)
  await jms.next(await subscribe(stopped.port), 'receiver_open')
  await stopped.stop()
  await a.topic('News', 1)
  const { port } = await jms.startGateway(t, a.nameServer)
  const connection = await jms.connect(t, port)
  const replies = connection.open_receiver({ source: { address: '', dynamic: true } })
  await jms.next(replies, 'receiver_open')
  const news = connection.open_sender('News')
  await jms.send(news, { body: 'before' })

  const pending = await fence()
  t.match(pending, /JMS messages.*the subscription reader\|all/)
  t.match(pending, 'Not counted: JMS subscribers')
  t.equal(await jms.send(news, { body: 'during' }), 'accepted')
  const got = new Set<unknown>()
  for (const receiver of [replies, await subscribe(port)])
    receiver.on('message', ({ message }) => got.add(message?.body))
  await remove()
  await jms.send(news, { body: 'after' })
  await jms.send(connection.open_sender(replies.source.address), { body: 'reply' })
  await eventually(async () => got.size === 4)
  t.strictSame([...got].map(String).sort(compareText), ['after', 'before', 'during', 'reply'])
})

t.test('a gateway finishes an abandoned move, and a late copy changes nothing', async t => {
  const { a } = await twoGroups(t)
  const backend = backendOf(t, a)
  const storages = await GatewayStorages.open(backend, GatewayTopic.MQTT)
  t.teardown(() => storages.close())
  const put = (key: string, value?: string, version?: string) =>
    storages.home.change({ space: SESSIONS_SPACE, key, value, version, account: '' })
  await Promise.all([put('changed', '1 old'), put('ended', '1 old')])
  const homes = new GatewayHome(a.admin.requester, GatewayTopic.MQTT)
  await homes.fence(await homes.find('a'), 'b')
  const abandoned = await homes.find('a')
  t.equal(await put('changed', '2 new', '1'), null)
  await put('ended')
  await t.rejects(homes.finish(abandoned), /has moved/)

  await homes.fence(await homes.find('a'), 'a')
  await homes.finish(await homes.find('a'))
  const found: string[] = []
  await storages.home.readAll(SESSIONS_SPACE, (key, value) => found.push(`${key} ${value}`))
  t.strictSame([storages.home.brokerName, found], ['a', ['changed 2 new']])

  const values = new GroupValues(a.admin.requester, 'b')
  const space = retainedSpace('Plant')
  for (const before of [2, 1])
    await values.change([{ space, key: 'k', value: `${before} `, before }])
  t.equal((await values.versions(space, [{ key: 'k' }])).get('k'), '2', 'the newer message stays')
})

t.test('sends and transactions with an outdated route go to another group, in order', async t => {
  const { a, b, fence } = await twoGroups(t)
  await a.topic('Plant', 1)
  const backend = backendOf(t, a)
  const storages = await GatewayStorages.open(backend, GatewayTopic.JMS)
  t.teardown(() => storages.close())
  const fields = { topic: 'Plant', spread: 0, bornTimestamp: 1, bornHost: NO_HOST, account: '' }
  const messageOf = (body: string) => ({
    ...fields,
    properties: Buffer.alloc(0),
    body: Buffer.from(body)
  })
  const queue = { topic: 'Plant', brokerName: 'a', queueId: 0 }
  await a.admin.topics.putGroup(a.leader().address, { groupName: 'slow' })
  await a.admin.offsets.set(a.leader().address, 'slow', queue, 0)
  await storages.transact(null, { messages: [messageOf('lag')], acks: [] })
  await fence()
  const outcomes = new Collector<unknown>()
  const waiter = { stored: () => outcomes.add(null), rejected: (why: unknown) => outcomes.add(why) }
  for (const body of '123') storages.of('a').send(messageOf(body), [], waiter)
  t.strictSame(await outcomes.reach(3), [null, null, null])
  t.equal(await storages.transact('a', { messages: [messageOf('4')], acks: [] }), null)
  const { messages } = await b.admin.messages.pull({ ...queue, brokerName: 'b' }, 0, {
    maxMessages: 32
  })
  t.equal(messages.map(({ body }) => body).join(''), '1234')
})

t.test('an ordered topic that only a session reads moves, and its backlog is awaited', async t => {
  const { a, b, mqadmin, fence, remove } = await twoGroups(t, ' --discard ordered')
  await mqadmin(`updateTopic -b ${a.leader().address} -t Plant -r 1 -w 1 -o true`)
  await eventually(() => a.admin.requester.routes.refresh('Plant'))
  const connect = async (clientId: string, port: number) => {
    const client = new MqttClient(t, port, 4)
    await client.connect({ clientId, clean: false })
    return client
  }
  const stopped = await startGateway(t, a.nameServer)
  await (await connect('owed', stopped.port)).subscribe('Plant/owed')
  await stopped.stop()
  const { port } = await startGateway(t, a.nameServer)
  const sender = await connect('sender', port)
  await sender.publish('Plant/owed', 'old')
  t.match(await fence(), /MQTT messages.*the client owed:/)
  const returned = await connect('owed', port)
  t.equal((await returned.message()).text, 'old')
  await remove()
  t.equal(b.leader().store.queues.maxOffset('Plant', 0), 0, 'no copy follows newer messages')
  await sender.publish('Plant/owed', 'new')
  t.equal((await returned.message()).text, 'new')
})

t.test("a running proxy and console serve a team's large messages after the removal", async t => {
  const { a, b, remove } = await twoGroups(t)
  await a.topic('Plant', 1)
  const team = followsChecklist ? { accessKey: TEAM.username, secretKey: TEAM.password } : {}
  const producer = await connect(a.nameServer, { ...clientOptions, ...team, sendTimeoutMs: 60_000 })
  const large = platform.random.bytes(3_100_000).toString('base64')
  const queue = { topic: 'Plant', brokerName: 'a', queueId: 0 }
  await producer.send('Plant', large, { queue })
  await producer.send('Plant', large, { queue, delayMs: 86_400_000 })
  await producer.close()
  const proxy = await startProxy(t, a.nameServer)
  const tls = { ...TLS_DEFAULTS, connects: followsChecklist }
  const pages = await openConsole(t, a.nameServer, { client: gatewayAccount, tls })
  const mq = await connect(`127.0.0.1:${proxy.remotingPort}`, { ...clientOptions, onError() {} })
  t.teardown(() => mq.close())
  await mq.send('Plant', 'before', { queue })
  await pages.json('/topics/Plant')
  await remove()

  t.equal(b.leader().store.tables.timers.count, 1)
  await eventually(() => mq.send('Plant', 'after').catch(() => null))
  await b.admin.topics.putGroup(b.leader().address, { groupName: 'G' })
  await b.admin.offsets.set(b.leader().address, 'G', { ...queue, brokerName: 'b' }, 0)
  const got = new Set<unknown>()
  await mq.consume('Plant', { group: 'G' }, value => void got.add(value))
  await eventually(async () => [large, 'before', 'after'].every(value => got.has(value)))
  for (const path of ['/', '/topics/Plant', '/groups/G'])
    await eventually(async () => (await pages.fetch(path)).status === 200)
})
