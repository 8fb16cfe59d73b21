// tier: thorough (starts clusters, and a transfer takes 1.5 s)
import t, { type Test } from 'tap'
import { runMqadmin } from '../../../../../src/admin/index.ts'
import { NamespaceGuard } from '../../../../../src/broker/features/access/namespaces/index.ts'
import type { Broker } from '../../../../../src/broker/index.ts'
import {
  LanguageCode,
  type RemotingCommand,
  RequestCode,
  ResponseCode
} from '../../../../../src/protocol/index.ts'
import { Code } from '../../../../../src/proxy/wire/index.ts'
import { type Cluster, startCluster } from '../../../../client/cluster.ts'
import { RpcClient, startProxy } from '../../../../proxy/rpcClient.ts'
import { platform, until } from '../../../helpers.ts'
import { PopClient } from '../../../popClient.ts'

const { SUCCESS, ILLEGAL_OPERATION } = ResponseCode

/** Adds the fields that `setNamespaceV2` of the Java client adds to each request. */
class NamespacedClient extends PopClient {
  readonly #namespace: string

  constructor(t: Test, address: string, namespace: string) {
    super(t, address, `client-of-${namespace}`)
    this.#namespace = namespace
  }

  override command(...[code, fields, body]: Parameters<PopClient['command']>): RemotingCommand {
    return super.command(code, { ...fields, nsd: true, ns: this.#namespace }, body)
  }
}

const claimsAt = ({ term }: Broker) => term.get(NamespaceGuard).claims

async function mqadmin({ nameServer }: Cluster, line: string): Promise<string> {
  let text = ''
  const print = (more: string): void => {
    text += more
  }
  const io = { stdout: print, stderr: print, env: { NAMESRV_ADDR: nameServer }, platform }
  await runMqadmin(line.split(' '), io, [])
  return text
}

async function start(t: Test, members: 1 | 3 = 1) {
  const cluster = await startCluster(t, members)
  const { address } = await cluster.settled()
  await cluster.topic('Orders', 1)
  await cluster.leader().groups.ensure('G')
  const prod = new NamespacedClient(t, address, 'prod')
  const test = new NamespacedClient(t, address, 'test')
  return { cluster, prod, test, plain: new PopClient(t, address) }
}

t.test('a second namespace is rejected, until an operator shares the names', async t => {
  const { cluster, prod, test, plain } = await start(t)
  t.equal((await prod.send('Orders', 'paid')).code, SUCCESS)
  t.equal((await prod.read('Orders', 0)).length, 1)
  const offset = { consumerGroup: 'G', topic: 'Orders', queueId: 0 }
  const rejected = [
    // The second send has a header that the scanner has cached.
    await test.send('Orders', 'x'),
    await test.send('Orders', 'x'),
    await test.pull('Orders', 0, 0, { group: 'Other' }),
    await test.pop('Orders', { group: 'Other' }),
    await test.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, { ...offset, commitOffset: 1 })
  ]
  for (const reply of rejected)
    t.match(reply, { code: ILLEGAL_OPERATION, remark: /topic Orders .* "prod", not to "test"/ })
  for (const reply of [
    await test.heartbeat('G', { Orders: {} }, { producers: ['PG'] }),
    await test.send('%RETRY%G', 'x'),
    await test.pull('%DLQ%G', 0, 0, { group: 'Other' })
  ])
    t.match(reply, { code: ILLEGAL_OPERATION, remark: /group G .* "prod", not to "test"/ })
  const { consumers, producers } = cluster.leader()
  t.equal(consumers.find('G'), undefined, 'it takes no queues')
  t.equal(producers.members('PG').length, 1, 'the rest of its heartbeat counts')
  const { connection } = producers.members('PG')[0]!
  t.notOk(producers.servesTopic(connection, 'Orders'), 'it gets no transaction checks')
  t.not((await test.invoke(RequestCode.QUERY_CONSUMER_OFFSET, offset)).code, ILLEGAL_OPERATION)
  t.equal((await plain.read('Orders', 0)).length, 1, 'a client without a namespace reads it')
  t.match(await mqadmin(cluster, 'check'), /another namespace has their topic or group.*"test"/)

  await mqadmin(cluster, /mqadmin (.*)$/.exec(rejected[0]!.remark!)![1]!)
  await mqadmin(cluster, 'setNamespaces -c C -g G -s prod,test')
  for (const client of [prod, test]) t.equal((await client.send('Orders', 'x')).code, SUCCESS)
  t.equal((await test.read('Orders', 0)).length, 3)
  t.match(await mqadmin(cluster, 'getNamespaces -c C -t Orders'), /Orders belongs to prod, test/)
  t.notMatch(await mqadmin(cluster, 'check'), /another namespace/)
})

t.test("a test consumer that starts first gets none of production's messages", async t => {
  const { cluster, prod, test } = await start(t)
  const waiting = test.pull('Orders', 0, 0, { sysFlag: 2, suspendMs: 20_000 }).catch(() => null)
  const claims = claimsAt(cluster.leader())
  await until(() => claims.owners({ type: 'group', name: 'G' }).length > 0)
  t.equal((await prod.send('Orders', 'paid')).code, ILLEGAL_OPERATION)
  await mqadmin(cluster, 'setNamespaces -c C -t Orders -s prod')
  t.equal((await prod.send('Orders', 'paid')).code, SUCCESS)
  t.equal(await waiting, null, 'its connection was closed')
  t.equal((await test.pull('Orders', 0, 0)).code, ILLEGAL_OPERATION)
})

function javaClient(t: Test, address: string): PopClient {
  const client = new PopClient(t, address, 'java')
  client.language = LanguageCode.JAVA
  return client
}

t.test(
  'a production system without a namespace keeps its topic, also after a failover',
  async t => {
    const { cluster, test } = await start(t, 3)
    const production = javaClient(t, cluster.leader().address)
    for (const topic of ['Orders', 'Created']) {
      t.equal((await production.send(topic, 'paid')).code, SUCCESS)
      t.equal((await test.pull(topic, 0, 0)).code, ILLEGAL_OPERATION, topic)
    }
    await cluster.kill(cluster.leader())
    test.address = production.address = (await cluster.settled()).address
    const rejected = await test.pop('Orders')
    t.match(rejected, { code: ILLEGAL_OPERATION, remark: /without a namespace, not to "test"/ })
    t.equal((await test.send('Orders', 'x')).code, ILLEGAL_OPERATION)
    await mqadmin(cluster, /mqadmin (.*)$/.exec(rejected.remark!)![1]!)
    t.equal((await production.send('Orders', 'paid')).code, SUCCESS)
    t.equal((await test.read('Orders', 0)).length, 2, 'an operator has shared it')
    await mqadmin(cluster, 'deleteTopic -c C -t Created')
    t.equal((await test.send('Created', 'x')).code, SUCCESS)
  }
)

t.test('tools claim nothing, and a later producer without a namespace is rejected', async t => {
  const { cluster, test, plain } = await start(t)
  const java = javaClient(t, cluster.leader().address)
  const byTools = async (): Promise<number[]> => [
    (await java.send('Orders', 'x', { producerGroup: 'ReSendMsgById' })).code,
    (await plain.send('Orders', 'x')).code
  ]
  t.strictSame(await byTools(), [SUCCESS, SUCCESS])
  t.equal((await test.read('Orders', 0)).length, 2)
  t.strictSame(await byTools(), [SUCCESS, SUCCESS])
  const rejected = await java.send('Orders', 'paid')
  t.match(rejected, { code: ILLEGAL_OPERATION, remark: /"test", not to clients without one/ })
  t.match(await mqadmin(cluster, 'check'), /not to clients without one/)
  await mqadmin(cluster, 'setNamespaces -c C -t Orders -s none')
  t.equal((await java.send('Orders', 'paid')).code, SUCCESS)
  t.equal((await test.pull('Orders', 0, 0)).code, ILLEGAL_OPERATION)
})

t.test("the producers inside RocketMQ's clients and mqadmin need no namespace", async t => {
  const { cluster, prod } = await start(t)
  await prod.pull('Orders', 0, 0)
  const java = javaClient(t, cluster.leader().address)
  for (const [topic, producerGroup] of [
    ['%RETRY%G', 'CLIENT_INNER_PRODUCER'],
    ['Orders', '_INNER_TRACE_PRODUCER'],
    ['Orders', '1798761600000']
  ] as const)
    t.equal((await java.send(topic, 'x', { producerGroup })).code, SUCCESS, producerGroup)
  t.strictSame(claimsAt(cluster.leader()).unnamed.all(), [])
})

t.test('pipelined first sends keep their order, and create their topic', async t => {
  const { prod, test } = await start(t)
  const bodies = Array.from({ length: 32 }, (_, i) => String(i))
  await Promise.all(bodies.map(body => prod.send('New', body)))
  const stored = await prod.read('New', 0)
  t.strictSame(
    stored.map(({ body }) => String(body)),
    bodies
  )
  t.equal((await test.send('New', 'x')).code, ILLEGAL_OPERATION)
})

t.test('traces and unknown names are not claimed, and a claim ends with its name', async t => {
  const { cluster, prod, test } = await start(t)
  const claims = claimsAt(cluster.leader())
  const tracing = { producerGroup: '_INNER_TRACE_PRODUCER-shop-PRODUCE-1' }
  for (const client of [prod, test])
    t.equal((await client.send('Orders', 'trace', tracing)).code, SUCCESS)
  await test.pull('Missing', 0, 0, { group: 'TOOLS_CONSUMER' })
  await test.send('Missing', 'x', { defaultTopic: 'NoTemplate' })
  await until(() => claims.all().length === 0)
  await prod.pull('Orders', 0, 0)
  t.equal(claims.all().length, 2)
  await mqadmin(cluster, 'deleteTopic -c C -t Orders')
  await mqadmin(cluster, 'deleteSubGroup -c C -g G')
  t.strictSame(claims.all(), [])
  await prod.send('Refunds', 'x')
  await mqadmin(cluster, 'setNamespaces -c C -t Refunds --release')
  t.equal((await test.send('Refunds', 'x')).code, SUCCESS)
  t.match(await mqadmin(cluster, 'setNamespaces -c C -t Missing -s prod'), /there is no topic/)
})

t.test('a pull at a follower claims, and the claim survives a failover', async t => {
  const { cluster, prod, test } = await start(t, 3)
  const follower = cluster.brokers.find(broker => !broker.term.isActive)!
  await until(() => follower.groups.find('G') !== undefined)
  prod.address = follower.address
  t.equal((await prod.pull('Orders', 0, 0)).code, ResponseCode.PULL_NOT_FOUND)
  await cluster.kill(cluster.leader())
  await cluster.settled()
  for (const { address } of cluster.brokers) {
    test.address = address
    t.equal((await test.pull('Orders', 0, 0)).code, ILLEGAL_OPERATION)
    t.equal((await test.send('Orders', 'x')).code, ILLEGAL_OPERATION)
  }
})

t.test('a claim holds in all broker groups, and of two the earlier one wins', async t => {
  const { cluster, prod } = await start(t)
  const other = await startCluster(t, 1, { namesrvAddr: cluster.nameServer, brokerName: 'b2' })
  await other.settled()
  await other.topic('Orders', 1)
  const [first, second] = [cluster.leader(), other.leader()]
  const topic = { type: 'topic', name: 'Orders' } as const
  await prod.send('Orders', 'paid')
  await until(() => claimsAt(second).owners(topic).length > 0)
  // As after a partition, in which the second group did not know the first claim.
  await claimsAt(second).put(second.term, { ...topic, namespace: 'test' }, Date.now() + 1)
  await until(() => claimsAt(first).all().length === 2)
  for (const { address } of [first, second]) {
    const send = (namespace: string) =>
      new NamespacedClient(t, address, namespace).send('Orders', 'x')
    t.equal((await send('test')).code, ILLEGAL_OPERATION)
    t.equal((await send('prod')).code, SUCCESS)
  }
})

const grpcNames = (resourceNamespace: string) => ({
  topic: { resourceNamespace, name: 'Orders' },
  group: { resourceNamespace, name: 'G' }
})

function grpcSend(client: RpcClient, namespace: string) {
  const { topic } = grpcNames(namespace)
  const messages = [{ topic, body: Buffer.from('paid'), systemProperties: { messageId: 'ID' } }]
  return client.call('SendMessage', { messages })
}

t.test('a gRPC producer without a namespace claims its topic', async t => {
  const { cluster, test } = await start(t)
  const proxy = await startProxy(t, cluster.nameServer)
  const client = new RpcClient(proxy.port, 'production')
  t.teardown(() => client.close())
  t.equal((await grpcSend(client, '')).status?.code, Code.OK)
  await until(() => claimsAt(cluster.leader()).unnamed.has('Orders'))
  t.equal((await test.pull('Orders', 0, 0)).code, ILLEGAL_OPERATION)
  t.equal((await grpcSend(client, 'test')).status?.code, Code.FORBIDDEN)
})

t.test("the proxy keeps its clients' namespaces apart, on both ports", async t => {
  const { cluster, plain } = await start(t)
  const proxy = await startProxy(t, cluster.nameServer)
  const [prod, test] = [new RpcClient(proxy.port, 'prod'), new RpcClient(proxy.port, 'test')]
  t.teardown(() => [prod, test].map(client => client.close()).length)
  const receive = async (client: RpcClient, namespace: string) => {
    const { topic, group } = grpcNames(namespace)
    const [{ status } = {}] = await client.receive({
      group,
      messageQueue: { topic },
      filterExpression: { type: 1, expression: '*' },
      batchSize: 1,
      invisibleDuration: { seconds: 60 }
    })
    return status
  }
  const waiting = receive(test, 'test')
  const claims = claimsAt(cluster.leader())
  await until(() => claims.all().length === 2)
  t.match((await grpcSend(prod, 'prod')).status, {
    code: Code.FORBIDDEN,
    message: /"test".*"prod"/
  })
  await mqadmin(cluster, 'setNamespaces -c C -t Orders -s prod')
  await mqadmin(cluster, 'setNamespaces -c C -g G -s prod')
  t.equal((await grpcSend(prod, 'prod')).status?.code, Code.OK)
  t.equal((await waiting)?.code, Code.FORBIDDEN, 'the receive that waited gets nothing')
  t.equal((await receive(prod, 'prod'))?.code, Code.OK)
  const subscription = { group: grpcNames('test').group }
  await t.rejects(test.settle({ clientType: 3, subscription }), /not to "test"/)
  t.equal((await grpcSend(test, '')).status?.code, Code.OK, 'without a namespace')

  const relayed = new NamespacedClient(t, `127.0.0.1:${proxy.remotingPort}`, 'test')
  t.equal((await relayed.send('Orders', 'x', { brokerName: 'b' })).code, ILLEGAL_OPERATION)
  t.equal((await plain.read('Orders', 0)).length, 2)
})
