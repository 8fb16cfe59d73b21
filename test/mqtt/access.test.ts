// tier: thorough (takes seconds)

import { createHmac } from 'node:crypto'
import type { IConnectPacket } from 'mqtt-packet'
import t from 'tap'
import { Admin } from '../../src/client/index.ts'
import { startCluster } from '../client/cluster.ts'
import { clientOptions } from '../helpers/checklist.ts'
import { MqttClient, startGateway } from './mqttClient.ts'

const CLIENT_ID_INVALID = 0x85
const BAD_USER = 0x86
const NOT_AUTHORIZED = 0x87

t.test('devices may what their users may', async t => {
  const boss = { username: 'boss', password: 'boss-secret' }
  const cluster = await startCluster(t, 1, {
    authenticationEnabled: 'true',
    authorizationEnabled: 'true',
    initAuthenticationUser: JSON.stringify(boss)
  })
  await cluster.settled()
  for (const topic of ['Open', 'Closed']) await cluster.topic(topic, 1)
  const own = { accessKey: boss.username, secretKey: boss.password }
  const admin = new Admin({ nameServers: cluster.nameServer, ...clientOptions, ...own })
  t.teardown(() => admin.close())
  const { address } = cluster.leader()
  await admin.auth.createUser(address, { username: 'worker', password: 'worker-secret' })
  await admin.auth.createAcl(address, 'User:worker', {
    policies: [
      {
        entries: [
          {
            resource: 'Topic:Open',
            actions: ['Pub', 'Sub'],
            sourceIps: ['127.0.0.0/8'],
            decision: 'Allow'
          }
        ]
      }
    ]
  })
  const { port } = await startGateway(t, cluster.nameServer, own)
  const { port: otherPort } = await startGateway(t, cluster.nameServer, own)

  const login = async (
    username: string,
    password: string,
    clientId = 'worker',
    more: Partial<IConnectPacket> = {},
    at = port
  ) => {
    const client = new MqttClient(t, at)
    const user = username === '' ? {} : { username, password: Buffer.from(password) }
    return { client, ...(await client.connect({ clientId, ...user, ...more })) }
  }
  t.equal((await login('', '')).reasonCode, BAD_USER, 'nobody')
  t.equal((await login('worker', 'wrong')).reasonCode, BAD_USER)
  const signature = createHmac('sha1', 'worker-secret').update('signer').digest('base64')
  t.equal((await login('worker', signature, 'signer')).reasonCode, 0, 'a signature')
  t.equal((await login('worker', signature, 'thief')).reasonCode, BAD_USER, "another's signature")

  const { client: worker } = await login('worker', 'worker-secret')
  const filters = ['Open/#', 'Closed/#', '#', '$share/g/Closed/#']
  t.strictSame(await worker.subscribe(...filters), [1, NOT_AUTHORIZED, 1, NOT_AUTHORIZED])
  t.match(await worker.publish('Closed/a', 'x'), { reasonCode: NOT_AUTHORIZED })
  const { client: chief } = await login('boss', 'boss-secret', 'chief')
  await chief.publish('Closed/a', 'secret')
  await worker.publish('Open/a', 'mine')
  t.match(await worker.message(), { topic: 'Open/a', text: 'mine' }, 'and nothing of Closed')

  await admin.auth.createUser(address, { username: 'thief', password: 'thief-secret' })
  const lasting = { clean: false, properties: { sessionExpiryInterval: 100 } }
  const { client: owner } = await login('worker', 'worker-secret', 'sensor', lasting)
  await owner.subscribe('Open/#')
  for (const at of [port, otherPort]) {
    const { client, reasonCode } = await login('thief', 'thief-secret', 'sensor', {}, at)
    t.equal(reasonCode, CLIENT_ID_INVALID, 'a client id belongs to the user of its session')
    await client.ended()
  }
  t.notOk(owner.closed, 'its connection stays')
  owner.drop()
  await worker.publish('Open/b', 'kept')
  for (const at of [otherPort, port])
    t.equal((await login('thief', 'thief-secret', 'sensor', {}, at)).reasonCode, CLIENT_ID_INVALID)
  const back = await login('worker', 'worker-secret', 'sensor', lasting, otherPort)
  t.equal(back.sessionPresent, true)
  t.match(await back.client.message(), { topic: 'Open/b', text: 'kept' })
  t.match(
    await login('boss', 'boss-secret', 'sensor', lasting, port),
    { reasonCode: 0, sessionPresent: false },
    'operators may end a session'
  )
})
