/** The clients of the proxy and the gateways. Each round has new ones, with new ids. */

import { readFileSync } from 'node:fs'
import { connect as connectTls } from 'node:tls'
import { Code } from '../../../src/proxy/wire/index.ts'
import { connect, send } from '../../amqp/amqpClient.ts'
import { MqttClient } from '../../mqtt/mqttClient.ts'
import { RpcClient } from '../../proxy/rpcClient.ts'
import { APPLICATION, CLIENTS_CA, IS_PRODUCTION } from '../production/environment.ts'
import type { DeliveryChecker, Payload } from './deliveryChecker.ts'

export interface GatewayPorts {
  readonly grpc: number
  readonly mqtt: number
  readonly amqp: number
}

interface Visit {
  readonly ports: GatewayPorts
  readonly checker: DeliveryChecker
  readonly round: number
  readonly perKind: number
  /** Rejects if the condition does not hold soon. */
  until(condition: () => boolean): Promise<void>
}

/** A connected client, which passes what it receives to the checker. */
interface Session {
  send(payload: Payload): Promise<void>
  /** Requests messages, if the protocol does not push them. */
  poll?(): Promise<void>
}

type Closer = { teardown(close: () => unknown): void }

const GRPC = 'Grpc'
const MQTT = 'Devices'
const AMQP = 'Jms'
export const PROTOCOL_TOPICS = [GRPC, MQTT, AMQP]
const SESSION_EXPIRY_SECONDS = 300
const ca = IS_PRODUCTION ? readFileSync(CLIENTS_CA) : undefined
const { accessKey: username, secretKey: password } = APPLICATION

/** Each returns an attempt, to be repeated until it resolves. Only the first to connect sends. */
export const PROTOCOLS = {
  gRPC: attemptOf('gRPC', openGrpc),
  MQTT: attemptOf('MQTT', openMqtt),
  AMQP: attemptOf('AMQP', openAmqp)
}

function attemptOf(kind: string, open: (visit: Visit, closer: Closer) => Promise<Session>) {
  return (visit: Visit): (() => Promise<void>) => {
    const { checker, perKind, until } = visit
    const within = async <T>(work: Promise<T>): Promise<T> => {
      let isSettled = false
      const settle = (): void => {
        isSettled = true
      }
      work.then(settle, settle)
      await Promise.race([work, until(() => isSettled)])
      return work
    }
    let sent = 0
    return async () => {
      const closers: (() => unknown)[] = []
      try {
        const session = await within(open(visit, { teardown: close => closers.push(close) }))
        for (; sent < perKind; sent++) await checker.send(kind, each => within(session.send(each)))
        if (session.poll === undefined) await until(() => checker.isComplete(kind))
        else await session.poll()
        if (!checker.isComplete(kind)) throw new Error(`${kind} messages are missing`)
      } finally {
        for (const close of closers) close()
      }
    }
  }
}

async function openGrpc({ ports, round, checker }: Visit, closer: Closer): Promise<Session> {
  const client = new RpcClient(ports.grpc, `grpc-${round}`, '', true, ca)
  if (IS_PRODUCTION) client.sign(username, password)
  closer.teardown(() => client.close())
  const [topic, group] = [{ name: GRPC }, { name: `Of${GRPC}` }]
  const route = await client.call('QueryRoute', {
    topic,
    endpoints: { scheme: 1, addresses: [{ host: '127.0.0.1', port: ports.grpc }] }
  })
  const brokers = [...new Set(route.messageQueues.map(({ broker }) => broker!.name))]
  const receiveFrom = async (name: string): Promise<number> => {
    const parts = await client.receive({
      group,
      messageQueue: { topic, broker: { name } },
      batchSize: 32,
      invisibleDuration: { seconds: 30, nanos: 0 },
      longPollingTimeout: { seconds: 5, nanos: 0 }
    })
    const entries = parts.flatMap(({ message }) => {
      if (message === undefined) return []
      checker.receive(JSON.parse(Buffer.from(message.body).toString()))
      const { messageId, receiptHandle = '' } = message.systemProperties!
      return [{ messageId, receiptHandle }]
    })
    if (entries.length > 0) await client.call('AckMessage', { group, topic, entries })
    return entries.length
  }
  const receive = async () => Math.max(...(await Promise.all(brokers.map(receiveFrom))))
  // A new group starts at the end of the topic.
  if (round === 0) await receive()
  return {
    async send(payload) {
      const body = Buffer.from(JSON.stringify(payload))
      const messages = [{ topic, body, systemProperties: { messageId: payload.id } }]
      const { status } = await client.call('SendMessage', { messages })
      if (status?.code !== Code.OK) throw new Error(status?.message)
    },
    async poll() {
      while (!checker.isComplete('gRPC') && (await receive()) > 0);
    }
  }
}

async function openMqtt({ ports, round, checker }: Visit, closer: Closer): Promise<Session> {
  const client = new MqttClient(
    closer,
    ca ? connectTls(ports.mqtt, '127.0.0.1', { ca }) : ports.mqtt
  )
  const account = IS_PRODUCTION && { username, password: Buffer.from(password) }
  const properties = { sessionExpiryInterval: SESSION_EXPIRY_SECONDS }
  await client.connect({ clientId: `device-${round}`, clean: false, properties, ...account })
  const [granted] = await client.subscribe(`${MQTT}/${round}/#`)
  if (granted !== 1) throw new Error(`the subscription was rejected with ${granted}`)
  const receiveAll = async (): Promise<void> => {
    for (;;) checker.receive(JSON.parse((await client.message()).text))
  }
  // It ends with the connection.
  receiveAll().catch(() => {})
  return {
    async send(payload) {
      const response = await client.publish(`${MQTT}/${round}/state`, JSON.stringify(payload))
      const { reasonCode = 0 } = response as { reasonCode?: number }
      if (reasonCode >= 0x80) throw new Error(`rejected with ${reasonCode}`)
    }
  }
}

async function openAmqp({ ports, round, checker }: Visit, closer: Closer): Promise<Session> {
  // The certificate names addresses. rhea would send one as the server name, which TLS forbids.
  const security = ca && { transport: 'tls' as const, ca, servername: '', username, password }
  const connection = await connect(closer, ports.amqp, {
    container_id: `jms-${round}`,
    ...security
  })
  const queue = { address: AMQP, capabilities: ['queue'] }
  const receiver = connection.open_receiver({ source: queue })
  receiver.on('message', ({ message }) => checker.receive(JSON.parse(message!.body)))
  const sender = connection.open_sender({ target: queue })
  connection.on('error', () => {})
  connection.container.on('error', () => {})
  return {
    async send(payload) {
      const outcome = await send(sender, { body: JSON.stringify(payload), durable: true })
      if (outcome !== 'accepted') throw new Error(outcome)
    }
  }
}
