/** Each way in which a user's work reaches a broker, as a client with the same operations. */
import type { Test } from 'tap'
import { connect as connectClient } from '../../src/client/index.ts'
import { type QuotaKind, type RemotingCommand, RequestCode } from '../../src/protocol/index.ts'
import { Code } from '../../src/proxy/wire/index.ts'
import { connect, next, send, startGateway as startAmqp } from '../amqp/amqpClient.ts'
import { secretOf, UserClient } from '../broker/security/teams.ts'
import type { Cluster } from '../client/cluster.ts'
import { openConsole } from '../dashboard/console.ts'
import { MqttClient, startGateway as startMqtt } from '../mqtt/mqttClient.ts'
import { RpcClient, startProxy } from '../proxy/rpcClient.ts'

/** The quotas, and what the audit trail or a message must record about a user. */
export type Cell = QuotaKind | 'sender' | 'denial' | 'change'

/** Each operation rejects if the client is told of a failure. */
export interface WayClient {
  send(topic: string): Promise<unknown>
  /** Default: `send`. */
  createTopic?(topic: string): Promise<unknown>
  /** `fill` stores a message. */
  receive?(topic: string, group: string, fill: () => Promise<unknown>): Promise<unknown>
  /** Resolves to the action of the audit event that it must cause. */
  change?(topic: string): Promise<string>
}

export interface Way {
  /** The files that make requests for its users, or count them. */
  readonly sources: readonly string[]
  /** Cells that do not apply, with the reason. */
  readonly without: Partial<Record<Cell, string>>
  start(t: Test, cluster: Cluster, users: string[]): Promise<(user: string) => Promise<WayClient>>
}

const keysOf = (user: string) => ({ accessKey: user, secretKey: secretOf(user) })
const OWN = keysOf('operator')
const PROXY = { innerClientAuthenticationCredentials: JSON.stringify(OWN) }
const ONLY_SENDS = {
  readBytesPerSecond: 'it only sends',
  groups: 'it only sends',
  connections: 'it uses the connection of a remoting client'
}

function expect(actual: unknown, expected: unknown): void {
  if (actual !== expected) throw new Error(`rejected with ${actual}`)
}

function remoting(t: Test, address: string, user: string): WayClient {
  const client = new UserClient(t, address, user)
  const check = ({ code }: RemotingCommand): void => expect(code, 0)
  return {
    send: topic => client.put(topic, 'm'),
    async receive(topic, group, fill) {
      await fill()
      check(await client.popOne(topic, group))
    },
    async change(topic) {
      const fields = { consumerGroup: user, topic, queueId: 0, commitOffset: 0 }
      check(await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, fields))
      return 'UPDATE_CONSUMER_OFFSET'
    }
  }
}

export const WAYS: Readonly<Record<string, Way>> = {
  remoting: {
    sources: ['broker/produce/send/', 'broker/produce/reply/', 'broker/consume/retry/resend.ts'],
    without: {},
    start: async (t, cluster) => async user => remoting(t, cluster.leader().address, user)
  },
  relay: {
    sources: ['proxy/remoting/'],
    without: {},
    async start(t, { nameServer }) {
      const { remotingPort } = await startProxy(t, nameServer, PROXY)
      return async user => remoting(t, `127.0.0.1:${remotingPort}`, user)
    }
  },
  grpc: {
    sources: [
      'proxy/clients/',
      'proxy/lite/',
      'proxy/receive/',
      'proxy/send/',
      'proxy/metadata.ts'
    ],
    without: {
      topics: 'it sends only to topics that exist',
      connections: 'streams are counted: see test/proxy/admission.test.ts',
      change: 'its only change is a recall: see test/broker/security/ownership.test.ts'
    },
    async start(t, { nameServer, leader }) {
      // Otherwise the proxy rejects a new group before any quota does.
      leader().config.update([['autoCreateSubscriptionGroup', 'true']])
      t.teardown(() => void leader().config.update([['autoCreateSubscriptionGroup', 'false']]))
      const { port } = await startProxy(t, nameServer, PROXY)
      return async user => {
        const client = new RpcClient(port, user)
        t.teardown(() => client.close())
        client.sign(user, secretOf(user))
        return {
          async send(name) {
            const systemProperties = { messageId: user }
            const messages = [{ topic: { name }, body: Buffer.from('m'), systemProperties }]
            expect((await client.call('SendMessage', { messages })).status?.code, Code.OK)
          },
          async receive(name, group, fill) {
            await fill()
            const [first] = await client.receive({
              group: { name: group },
              messageQueue: { topic: { name } },
              invisibleDuration: { seconds: 60, nanos: 0 }
            })
            expect(first?.status?.code, Code.OK)
          }
        }
      }
    }
  },
  mqtt: {
    sources: ['mqtt/', 'gateway/', 'broker/consume/gateways/'],
    without: {},
    async start(t, { nameServer }) {
      const { port } = await startMqtt(t, nameServer, OWN)
      return async username => {
        const client = new MqttClient(t, port)
        const login = { clientId: username, username, password: Buffer.from(secretOf(username)) }
        const properties = { sessionExpiryInterval: 60 }
        expect((await client.connect({ ...login, properties })).reasonCode, 0)
        return {
          async send(topic) {
            expect(Reflect.get(await client.publish(`${topic}/a`, 'm'), 'reasonCode'), 0)
          },
          async receive(topic, group, fill) {
            expect((await client.subscribe(`$share/${group}/${topic}/#`))[0], 1)
            await fill()
            await client.message()
          },
          change: async () => 'CREATE_SESSION'
        }
      }
    }
  },
  amqp: {
    sources: ['amqp/'],
    without: {},
    async start(t, { nameServer }) {
      const { port } = await startAmqp(t, nameServer, OWN)
      return async username => {
        const connection = await connect(t, port, { username, password: secretOf(username) })
        const until = async (on: NodeJS.EventEmitter, name: string, error: string) => {
          if (connection.error !== undefined) throw new Error('the connection was rejected')
          const failures = [next(on, error), next(connection, 'connection_error')]
          expect((await Promise.race([next(on, name), ...failures])).name, name)
        }
        return {
          async send(topic) {
            const sender = connection.open_sender(topic)
            await until(sender, 'sendable', 'sender_error')
            expect(await send(sender, { body: 'm' }), 'accepted')
          },
          async receive(topic, _, fill) {
            await fill()
            await until(connection.open_receiver(topic), 'message', 'receiver_error')
          },
          async change(address) {
            const source = { address, capabilities: ['topic'], durable: 2 }
            await until(connection.open_receiver({ source }), 'receiver_open', 'receiver_error')
            return 'CREATE_SUBSCRIPTION'
          }
        }
      }
    }
  },
  console: {
    sources: ['dashboard/'],
    without: {
      connections: 'its users share its connections',
      denial: 'it has roles and a trail of its own: see test/access/consoleMatrix.test.ts'
    },
    async start(t, cluster, names) {
      const users = names.map(name => `${name}=secret,1\n`).join('')
      const console = await openConsole(t, cluster.nameServer, { client: OWN, users })
      return async user => {
        const headers = { authorization: `Basic ${btoa(`${user}:secret`)}` }
        const post = async (action: string, fields: object): Promise<void> =>
          expect((await console.post(action, fields, headers)).status, 200)
        return {
          send: topic => post('sendMessage', { topic, body: 'm' }),
          createTopic: topic => post('createTopic', { topic, place: 'C' }),
          async receive(_, group, fill) {
            if (group !== user) return await post('createGroup', { group, place: 'C' })
            const { msgId } = (await fill()) as { msgId: string }
            const found = await console.fetch(`/api/messages/${msgId}`, { headers })
            expect(found.status, 200)
          },
          async change(topic) {
            await post('deleteTopic', { topic })
            return 'DELETE_TOPIC_IN_BROKER'
          }
        }
      }
    }
  },
  recurring: {
    sources: ['broker/schedule/cron/'],
    without: ONLY_SENDS,
    start: async (t, cluster) => async user => {
      const client = new UserClient(t, cluster.leader().address, user)
      const put = async (topic: string): Promise<void> => {
        const job = { topic, key: 'k', cron: '* * * * * *', timeZone: 'UTC' }
        const { code } = await client.invoke(RequestCode.PUT_REPEATING_JOB, job, Buffer.from('m'))
        expect(code, 0)
      }
      return { send: put, change: topic => put(topic).then(() => 'PUT_REPEATING_JOB') }
    }
  },
  steps: {
    sources: ['broker/consume/completion/'],
    without: { ...ONLY_SENDS, change: 'it only sends' },
    start: async (t, cluster) => async user => {
      const client = await connectClient(cluster.nameServer, { ...keysOf(user), onError() {} })
      t.teardown(() => client.close())
      return {
        async send(topic) {
          const input = `${user}-in`
          await cluster.topic(input, 1)
          await new UserClient(t, cluster.leader().address, 'operator').put(input, '1')
          await new Promise((resolve, reject) => {
            client
              .consume(input, { group: user }, (_, { complete }) =>
                complete({ send: [{ topic, value: 1 }] }).then(resolve, reject)
              )
              .catch(reject)
          })
        }
      }
    }
  }
}
