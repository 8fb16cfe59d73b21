import type rhea from 'rhea'
import type { Test } from 'tap'
import { Admin } from '../../src/client/index.ts'
import { connect, startGateway as startAmqp } from '../amqp/amqpClient.ts'
import type { Settings } from '../broker/helpers.ts'
import { startCluster } from '../client/cluster.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'
import { MqttClient, startGateway as startMqtt } from '../mqtt/mqttClient.ts'
import { RpcClient, startProxy } from '../proxy/rpcClient.ts'

export const secretOf = (user: string): string => `${user}-secret`
export const keysOf = (user: string) => ({ accessKey: user, secretKey: secretOf(user) })

export const CHECKS: Settings = {
  transactionTimeOut: '1',
  transactionCheckInterval: '50',
  transactionCheckMax: '100000',
  authenticationEnabled: 'true',
  authorizationEnabled: 'true',
  initAuthenticationUser: JSON.stringify({ username: 'boss', password: secretOf('boss') })
}

/**
 * Starts a broker with a proxy and both gateways. `boss` is an operator, `idle` has no policy,
 * `alice` has the topic A and the group GA, `bob` B and GB. Clients of the user '' sign nothing.
 */
export async function twoTeams(t: Test, broker = CHECKS, ofProxy: Record<string, unknown> = {}) {
  const cluster = await startCluster(t, 1, broker)
  await cluster.settled()
  for (const topic of ['A', 'B']) await cluster.topic(topic, 1)
  const { nameServer } = cluster
  const own = keysOf('boss')
  const admin = new Admin({ nameServers: nameServer, ...own })
  t.teardown(() => admin.close())
  const { address } = cluster.leader()
  const allow = (user: string, resource: string, actions = ['Pub', 'Sub'], decision = 'Allow') =>
    admin.auth.createAcl(address, `User:${user}`, {
      policies: [{ entries: [{ resource, actions, sourceIps: [], decision }] }]
    })
  /** Creates a user with these resources. */
  const user = async (username: string, ...resources: string[]): Promise<void> => {
    await admin.auth.createUser(address, { username, password: secretOf(username) })
    for (const resource of resources) await allow(username, resource)
  }
  await user('idle')
  await user('alice', 'Topic:A', 'Group:GA')
  await user('bob', 'Topic:B', 'Group:GB')
  const credentials = { innerClientAuthenticationCredentials: JSON.stringify(own) }
  const mqttLog = new RecordingLogger()
  const [proxy, mqtt, amqp] = await Promise.all([
    startProxy(t, nameServer, { ...(broker === CHECKS ? credentials : {}), ...ofProxy }),
    startMqtt(t, nameServer, own, undefined, mqttLog),
    startAmqp(t, nameServer, own)
  ])
  let ids = 0
  return {
    cluster,
    admin,
    address,
    proxy,
    mqttLog,
    user,
    allow,
    disable: (username: string) =>
      admin.auth.updateUser(address, { username, userStatus: 'disable' }),
    grpc(t: Test, name: string, id = `${name}-${++ids}`, javaVersion = ''): RpcClient {
      const client = new RpcClient(proxy.port, id, javaVersion)
      t.teardown(() => client.close())
      if (name !== '') client.sign(name, secretOf(name))
      return client
    },
    async mqtt(t: Test, name: string, more: Parameters<MqttClient['connect']>[0] = {}) {
      const client = new MqttClient(t, mqtt.port)
      const login = name === '' ? {} : { username: name, password: Buffer.from(secretOf(name)) }
      return {
        client,
        ...(await client.connect({ clientId: `${name}-${++ids}`, ...login, ...more }))
      }
    },
    amqp(t: Test, name: string, more: Partial<rhea.ConnectionOptions> = {}) {
      const login = name === '' ? {} : { username: name, password: secretOf(name) }
      return connect(t, amqp.port, { ...login, ...more })
    }
  }
}
