// tier: default
import t from 'tap'
import { Admin } from '../../src/client/index.ts'
import { ClientType, Code } from '../../src/proxy/wire/index.ts'
import { startCluster } from '../client/cluster.ts'
import { RpcClient, startProxy } from './rpcClient.ts'

t.test('clients of a proxy may what their users may', async t => {
  const boss = { username: 'boss', password: 'boss-secret' }
  const cluster = await startCluster(t, 1, {
    authenticationEnabled: 'true',
    authorizationEnabled: 'true',
    initAuthenticationUser: JSON.stringify(boss)
  })
  await cluster.settled()
  await cluster.topic('Open', 1)
  await cluster.topic('Closed', 1)
  const own = { accessKey: boss.username, secretKey: boss.password }
  const admin = new Admin({ nameServers: cluster.nameServer, ...own })
  t.teardown(() => admin.close())
  const { address } = cluster.leader()
  await admin.auth.createUser(address, { username: 'worker', password: 'worker-secret' })
  const allow = (resource: string, action: string) => ({
    resource,
    actions: [action],
    sourceIps: ['127.0.0.0/8'],
    decision: 'Allow'
  })
  await admin.auth.createAcl(address, 'User:worker', {
    policies: [{ entries: [allow('Topic:Open', 'Pub'), allow('Group:G', 'Sub')] }]
  })
  const proxy = await startProxy(t, cluster.nameServer, {
    innerClientAuthenticationCredentials: JSON.stringify(own)
  })
  const client = new RpcClient(proxy.port, 'c')
  t.teardown(() => client.close())
  const send = async (topic: string) => {
    const systemProperties = { messageId: 'M' }
    const message = { topic: { name: topic }, body: Buffer.from('x'), systemProperties }
    return (await client.call('SendMessage', { messages: [message] })).status
  }

  t.match(await send('Open'), { code: Code.UNAUTHORIZED, message: 'username cannot be null.' })
  client.sign('worker', 'another-secret')
  t.match(await send('Open'), { code: Code.UNAUTHORIZED, message: 'check signature failed.' })
  client.sign('worker', 'worker-secret')
  t.match(await send('Open'), { code: Code.OK })
  const endpoints = { scheme: 1, addresses: [{ host: '127.0.0.1', port: proxy.port }] }
  const { status } = await client.call('QueryRoute', { topic: { name: 'Open' }, endpoints })
  t.match(status, { code: Code.OK }, 'routes need any permission for the topic')
  t.match(await send('Closed'), { code: Code.UNAUTHORIZED, message: /permission .* Topic:Closed/ })
  const parts = await client.receive({
    group: { name: 'G' },
    messageQueue: { topic: { name: 'Open' } },
    invisibleDuration: { seconds: 10, nanos: 0 }
  })
  t.match(parts, [{ status: { code: Code.UNAUTHORIZED, message: /Topic:Open/ } }])
  const publishing = { topics: [{ name: 'Closed' }] }
  await t.rejects(client.settle({ clientType: ClientType.PRODUCER, publishing }), /Topic:Closed/)
  client.sign('boss', 'boss-secret')
  t.match(await send('Closed'), { code: Code.OK })
})
