/** Clients of the gateways and the console, each of which makes one round trip. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import net from 'node:net'
import tls from 'node:tls'
import mqttPacket from 'mqtt-packet'
import rhea from 'rhea'

const ANY_SERVER = { rejectUnauthorized: false }

export interface Account {
  readonly accessKey: string
  readonly secretKey: string
}

/** Subscribes, publishes and receives. With an account it uses TLS. */
export async function visitMqtt(host: string, topic: string, account?: Account): Promise<void> {
  const socket = account ? tls.connect(8883, host, ANY_SERVER) : net.connect(1883, host)
  const parser = mqttPacket.parser()
  socket.on('data', bytes => parser.parse(bytes))
  const invoke = (packet: mqttPacket.Packet, response: string): Promise<mqttPacket.Packet> =>
    new Promise((resolve, reject) => {
      socket.once('error', reject).once('close', () => reject(new Error(`MQTT: no ${response}`)))
      parser.on('packet', got => got.cmd === response && resolve(got))
      socket.write(mqttPacket.generate(packet))
    })
  const login = account
    ? { username: account.accessKey, password: Buffer.from(account.secretKey) }
    : {}
  await invoke({ cmd: 'connect', clientId: 'visitor', keepalive: 60, ...login }, 'connack')
  await invoke({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic, qos: 0 }] }, 'suback')
  const flags = { qos: 0, dup: false, retain: false } as const
  const got = await invoke({ cmd: 'publish', topic, payload: 'hello', ...flags }, 'publish')
  assert.equal(String((got as mqttPacket.IPublishPacket).payload), 'hello')
  socket.destroy()
}

/** Sends a message with TLS, and waits until it is accepted. */
export async function visitAmqp(host: string, queue: string, account: Account): Promise<void> {
  const connection = rhea.create_container().connect({
    host,
    port: 5672,
    transport: 'tls',
    ...ANY_SERVER,
    reconnect: false,
    username: account.accessKey,
    password: account.secretKey
  })
  const sender = connection.open_sender(queue)
  const signal = AbortSignal.timeout(30_000)
  await once(sender, 'sendable', { signal })
  sender.send({ body: 'hello' })
  await once(sender, 'accepted', { signal })
  connection.on('disconnected', () => {}).close()
}

/** Checks that the console shows a topic to this account, and to nobody without one. */
export async function visitConsole(host: string, topic: string, account: Account): Promise<void> {
  const url = `http://${host}:8082/api/topics`
  assert.equal((await fetch(url)).status, 401)
  const authorization = `Basic ${btoa(`${account.accessKey}:${account.secretKey}`)}`
  assert.match(await (await fetch(url, { headers: { authorization } })).text(), new RegExp(topic))
}

/** Returns whether a server shows this certificate. */
export async function shows(
  server: { host: string; port: number },
  certificate: string
): Promise<boolean> {
  const socket = tls.connect({ ...server, ...ANY_SERVER })
  await once(socket, 'secureConnect')
  const { serialNumber } = socket.getPeerX509Certificate()!
  socket.on('error', () => {}).destroy()
  return serialNumber === new X509Certificate(certificate).serialNumber
}
