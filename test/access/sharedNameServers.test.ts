// tier: default
import t from 'tap'
import type { CommandContext } from '../../src/admin/cli/command.ts'
import { findHome } from '../../src/admin/drain/gatewayState.ts'
import { Admin } from '../../src/client/index.ts'
import { Code } from '../../src/proxy/wire/index.ts'
import { startCluster, until } from '../client/cluster.ts'
import { openConsole } from '../dashboard/console.ts'
import { RpcClient, startProxy } from '../proxy/rpcClient.ts'
import { CHECKS, keysOf, secretOf, twoTeams } from './twoTeams.ts'

// The open cluster is the first by registration and by name.
const open = await startCluster(t, 1, { brokerClusterName: 'Alpha', brokerName: '0' })
await open.settled()
await open.topic('A', 1)
await open.admin.nameServers.putKv('LEDGERMQ_GATEWAYS', 'MQTT_GATEWAY', '0')
const namesrvAddr = open.nameServer
const account = { innerClientAuthenticationCredentials: JSON.stringify(keysOf('boss')) }
const teams = await twoTeams(t, { ...CHECKS, namesrvAddr }, account)

async function sendTo(client: RpcClient, name: string) {
  const message = { topic: { name }, body: Buffer.from('x'), systemProperties: { messageId: 'M' } }
  return (await client.call('SendMessage', { messages: [message] })).status?.code
}

async function aliceAtNewProxy(settings: object = {}): Promise<RpcClient> {
  const { port } = await startProxy(t, namesrvAddr, { ...account, ...settings })
  const client = new RpcClient(port, 'alice')
  t.teardown(() => client.close())
  client.sign('alice', secretOf('alice'))
  return client
}

t.test('an open cluster does not decide about the clients of a secured one', async t => {
  t.not((await teams.mqtt(t, 'nobody')).reasonCode, 0)
  t.equal((await teams.mqtt(t, 'alice')).reasonCode, 0)
  await t.rejects(teams.amqp(t, 'nobody'))
  t.equal(await sendTo(teams.grpc(t, 'nobody'), 'B'), Code.UNAUTHORIZED)
  t.equal(await sendTo(teams.grpc(t, 'bob'), 'B'), Code.OK)
})

t.test('a topic of both clusters has only the queues of the served one', async t => {
  const nameServers = `127.0.0.1:${teams.proxy.remotingPort}`
  const admin = new Admin({ nameServers, ...keysOf('alice') })
  t.teardown(() => admin.close())
  const { queues, brokers } = await admin.route('A')
  t.strictSame([queues.length, brokers.map(({ cluster }) => cluster)], [1, ['C']])
})

t.test("a drain finds the gateways' home in the cluster of its group", async t => {
  const context = { admin: teams.admin } as CommandContext
  for (const group of [open, teams.cluster]) {
    const { brokerName } = group.leader().config.values
    t.equal((await findHome(context, 'MQTT_GATEWAY', brokerName))?.brokerName, brokerName)
  }
})

for (const onlyCluster of ['C', undefined])
  t.test(`a console neither shows nor changes another cluster; named: ${onlyCluster}`, async t => {
    const site = await openConsole(t, namesrvAddr, {
      client: { ...keysOf('boss'), onlyCluster }
    })
    t.notMatch(JSON.stringify(await site.json('/cluster')), 'Alpha')
    // Nearly every send would choose a queue of the open cluster.
    await open.topic('B', 64)
    const count = () => teams.cluster.leader().store.queues.maxOffset('B', 0)
    const before = count()
    t.equal((await site.post('sendMessage', { topic: 'B', body: 'm' })).status, 200)
    await until(() => count() > before)
  })

t.test("another team's dead letters do not break the console's list", async t => {
  await teams.cluster.topic('%DLQ%GA', 1)
  const site = await openConsole(t, namesrvAddr, { client: keysOf('boss'), users: 'bob=secret\n' })
  const headers = { authorization: `Basic ${btoa('bob:secret')}` }
  t.equal((await site.fetch('/api/dead-letters', { headers })).status, 200)
})

t.test('a proxy serves nobody while its cluster is in doubt or absent', async t => {
  const names = { brokerClusterName: 'Beta', brokerName: '1' }
  await (await startCluster(t, 1, { ...CHECKS, ...names, namesrvAddr })).settled()
  t.not(await sendTo(await aliceAtNewProxy(), 'A'), Code.OK)
  t.not(await sendTo(await aliceAtNewProxy({ rocketMQClusterName: 'Absent' }), 'A'), Code.OK)
  t.equal(await sendTo(await aliceAtNewProxy({ rocketMQClusterName: 'C' }), 'A'), Code.OK)
})

t.test("the name in RocketMQ's stock file stands for the only cluster, if secured", async t => {
  const settings = { ...account, rocketMQClusterName: 'DefaultCluster' }
  t.not(await sendTo(await aliceAtNewProxy(settings), 'A'), Code.OK)
  for (const checks of [CHECKS, {}]) {
    const only = await startCluster(t, 1, checks)
    const broker = await only.settled()
    await until(() => checks !== CHECKS || broker.auth.user('boss') !== undefined)
    await only.topic('A', 1)
    const client = new RpcClient((await startProxy(t, only.nameServer, settings)).port, 'boss')
    t.teardown(() => client.close())
    client.sign('boss', secretOf('boss'))
    t.equal((await sendTo(client, 'A')) === Code.OK, checks === CHECKS)
  }
})
