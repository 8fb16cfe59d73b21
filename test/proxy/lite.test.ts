// tier: default
import t from 'tap'
import { Admin } from '../../src/client/index.ts'
import { RequestCode, SubscriptionGroupConfig } from '../../src/protocol/index.ts'
import { ClientType, Code, type Draft, type Settings } from '../../src/proxy/wire/index.ts'
import { halt, newDirectory, startBroker, until } from '../broker/helpers.ts'
import { startCluster } from '../client/cluster.ts'
import { freePort } from '../helpers/freePorts.ts'
import { type Part, RpcClient, startProxy } from './rpcClient.ts'

const PARENT = { name: 'P' }
const seconds = (s: number) => ({ seconds: s, nanos: 0 })

t.test('lite topics through the proxy', async t => {
  const own = { storePathRootDir: newDirectory(), listenPort: String(await freePort()) }
  const cluster = await startCluster(t, 1, own)
  await cluster.settled()
  const proxy = await startProxy(t, cluster.nameServer)
  const admin = new Admin({ nameServers: cluster.nameServer })
  t.teardown(() => admin.close())
  const address = cluster.brokers[0]!.address
  const perm = { readQueueNums: 2, writeQueueNums: 2, perm: 6 }
  const attributes = new Map([['+message.type', 'LITE']])
  await admin.topics.put(address, { topicName: 'P', ...perm, attributes })
  const group = async (groupName: string, more: [string, string][] = []): Promise<void> => {
    const settings = new Map([['+lite.bind.topic', 'P'], ...more])
    const body = SubscriptionGroupConfig.of({ groupName, attributes: settings })
    const encoded = SubscriptionGroupConfig.encode(body)
    await admin.invoke(address, RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, encoded)
  }
  const client = (id: string): RpcClient => {
    const made = new RpcClient(proxy.port, id)
    t.teardown(() => made.close())
    return made
  }
  const settingsOf = (name: string, clientType: number, topic = 'P'): Draft<typeof Settings> => ({
    clientType,
    requestTimeout: seconds(3),
    subscription: {
      group: { name },
      subscriptions: [{ topic: { name: topic }, expression: { type: 1, expression: '*' } }]
    }
  })
  const sync = (of: RpcClient, name: string, action: number, ...liteTopicSet: string[]) =>
    of.call('SyncLiteSubscription', { action, topic: PARENT, group: { name }, liteTopicSet })
  const receive = async (of: RpcClient, name: string, autoRenew = false): Promise<Part[]> =>
    of.receive({
      group: { name },
      messageQueue: { topic: PARENT, broker: { name: 'b' } },
      batchSize: 8,
      autoRenew,
      invisibleDuration: seconds(30),
      longPollingTimeout: seconds(5)
    })
  const send = async (liteTopic: string, text: string): Promise<number | undefined> => {
    const systemProperties = { messageId: `id-${liteTopic}-${text}`, liteTopic }
    const message = { topic: PARENT, body: Buffer.from(text), systemProperties }
    return (await producer.call('SendMessage', { messages: [message] })).status?.code
  }
  const producer = client('producer')

  t.test('are sent, subscribed, received and acknowledged', async t => {
    await group('G')
    const one = client('one')
    const { settings } = await one.settle(settingsOf('G', ClientType.LITE_SIMPLE_CONSUMER))
    t.equal(settings.subscription?.liteSubscriptionQuota, 2_000)
    t.equal((await sync(one, 'G', 0, 'a')).status?.code, Code.OK)
    t.equal(await send('a', '0'), Code.OK)
    t.equal(await send('a', '1'), Code.OK)
    t.equal(await send('not allowed', 'x'), Code.ILLEGAL_LITE_TOPIC)
    const messages = (await receive(one, 'G')).flatMap(({ message }) => message ?? [])
    t.strictSame(
      messages.map(({ body, systemProperties: system }) => [
        Buffer.from(body).toString(),
        system?.liteTopic,
        system?.deliveryAttempt
      ]),
      [
        ['0', 'a', 1],
        ['1', 'a', 1]
      ]
    )
    const [first, second] = messages.map(({ systemProperties }) => systemProperties?.receiptHandle)
    const asked = { group: { name: 'G' }, topic: PARENT }
    const acknowledged = await one.call('AckMessage', {
      ...asked,
      entries: [{ receiptHandle: first!, liteTopic: 'a' }]
    })
    t.equal(acknowledged.status?.code, Code.OK)
    const hidden = await one.call('ChangeInvisibleDuration', {
      ...asked,
      receiptHandle: second!,
      invisibleDuration: seconds(0)
    })
    t.equal(hidden.status?.code, Code.OK)
    const [again] = (await receive(one, 'G')).flatMap(({ message }) => message ?? [])
    t.equal(again?.systemProperties?.deliveryAttempt, 2)
    const dead = await one.call('ForwardMessageToDeadLetterQueue', {
      ...asked,
      receiptHandle: again!.systemProperties!.receiptHandle!,
      messageId: again!.systemProperties!.messageId
    })
    t.equal(dead.status?.code, Code.OK)
    t.equal(cluster.brokers[0]!.store.tables.consumerOffset('G', '%LMQ%$P$a', 0), 2)
    await one.call('NotifyClientTermination', { group: { name: 'G' } })
    await until(() => cluster.brokers[0]!.store.tables.light.client('G', 'one') === undefined)
  })

  t.test('need a group that goes with the consumer', async t => {
    await group('L')
    const rejection = (settings: Draft<typeof Settings>) => client('x').settle(settings)
    await t.rejects(rejection(settingsOf('L', ClientType.SIMPLE_CONSUMER)), /must use LITE mode: L/)
    const plain = settingsOf('Plain', ClientType.LITE_PUSH_CONSUMER)
    await t.rejects(rejection(plain), /regular group cannot use LITE mode: Plain/)
    const other = settingsOf('L', ClientType.LITE_PUSH_CONSUMER, 'Other')
    await t.rejects(rejection(other), /expected to bind topic P, but actual is Other/)
    await t.resolves(client('y').settle(settingsOf('Plain', ClientType.SIMPLE_CONSUMER)))
    await t.resolves(client('z').settle(settingsOf('L', ClientType.LITE_PUSH_CONSUMER)))
  })

  t.test('notify a client that another one took over', async t => {
    await group('E', [['+lite.sub.model', 'Exclusive']])
    const [one, two] = [client('e1'), client('e2')]
    const { stream } = await one.settle(settingsOf('E', ClientType.LITE_PUSH_CONSUMER))
    await two.settle(settingsOf('E', ClientType.LITE_PUSH_CONSUMER))
    const reported = new Promise<string>(resolve => {
      stream.on('data', ({ notifyUnsubscribeLiteCommand: command }) => {
        if (command !== undefined) resolve(command.liteTopic)
      })
    })
    await sync(one, 'E', 0, 'x')
    await sync(two, 'E', 0, 'x')
    t.equal(await reported, 'x')
  })

  t.test('wait for a leader, as sends do', async t => {
    await group('W')
    await group('Unasked')
    const one = client('w')
    await one.settle(settingsOf('W', ClientType.LITE_SIMPLE_CONSUMER))
    await halt(cluster.brokers[0]!)
    const calls = [sync(one, 'W', 0, 'a'), sync(client('u'), 'Unasked', 0, 'b')]
    const next = await startBroker(t, { ...own, namesrvAddr: cluster.nameServer })
    for (const { status } of await Promise.all(calls))
      t.equal(status?.code, Code.OK, status?.message ?? '')
    t.ok(next.store.tables.light.client('W', 'w'))
  })
})
