/**
 * Tries ports as a client without credentials, and prints an `Outcome` for each as JSON. It speaks
 * all protocols of our servers at each port, so a new port cannot go unnoticed.
 *
 *   node portProbes.js HOST PORT ...
 */
import { once } from 'node:events'
import http2 from 'node:http2'
import net from 'node:net'
import process from 'node:process'
import { setTimeout } from 'node:timers/promises'
import tls from 'node:tls'
import mqtt from 'mqtt-packet'
import rhea from 'rhea'
import { createWebSocketStream, WebSocket } from 'ws'
import { createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import { RequestCode, request } from '../../src/protocol/index.ts'
import { QueryRouteRequest, QueryRouteResponse } from '../../src/proxy/wire/index.ts'
import {
  encodeFrameHead,
  FrameType,
  HANDSHAKE_FRAME_BYTES_MAX,
  helloCodec,
  helloReplyCodec,
  PeerFrameReader,
  WireRejectCode
} from '../../src/raft/wire/index.ts'
import { RemotingClient } from '../../src/remoting/index.ts'

/** The protocol, and `served`, or the text of a rejection. `closed`: no protocol got a response. */
export type Outcome = `${string}: ${string}` | 'closed'

const TIMEOUT_MS = 180_000
const RETRY_MS = 15_000
const MQTT_TLS_PORT = 8883
const SERVED = 'served'
const [host = '', ...ports] = process.argv.slice(2)
const platform = createRealPlatform()
const client = new RemotingClient({ ...platform, logger: silentLogger })

/** Resolves to the first bytes that a server responds with. */
function exchange(socket: NodeJS.ReadWriteStream, bytes: Buffer): Promise<Buffer> {
  socket.write(bytes)
  return new Promise((resolve, reject) =>
    socket.once('data', resolve).on('error', reject).once('close', reject)
  )
}

async function remoting(port: number): Promise<string> {
  // Each kind of server knows one of these, and none may be sent by everybody.
  const commands = [
    request(RequestCode.GET_BROKER_CONFIG),
    request(RequestCode.PUT_KV_CONFIG, { namespace: 'n', key: 'k', value: 'v' }),
    request(RequestCode.REMOVE_BROKER, { brokerClusterName: 'c', brokerName: 'b', brokerId: '0' })
  ]
  for (const command of commands) {
    const { remark } = await client.invoke(`${host}:${port}`, command, TIMEOUT_MS)
    if (/not supported/.test(remark ?? '')) continue
    return /protected mode|username|AclException/.test(remark ?? '') ? remark! : SERVED
  }
  throw new Error('no request is supported')
}

async function raft(port: number): Promise<string> {
  const hello = helloCodec.encode({ ...helloCodec.decode(Buffer.alloc(0)), nodeId: 'stranger' })
  const bytes = await exchange(net.connect(port, host), encodeFrameHead(FrameType.hello, hello, 0))
  const reader = new PeerFrameReader(HANDSHAKE_FRAME_BYTES_MAX, platform.blocks)
  reader.received(bytes.copy(reader.nextSpace()))
  const { refuseCode, remark } = helloReplyCodec.decode(reader.next()!.header)
  return refuseCode === WireRejectCode.secret ? remark : SERVED
}

async function http(port: number): Promise<string> {
  for (const path of ['/api/topics', '/metrics', '/ready']) {
    const response = await fetch(`http://${host}:${port}${path}`)
    if ([401, 403].includes(response.status)) return await response.text()
    if ([200, 502, 503].includes(response.status)) return SERVED
  }
  throw new Error('no path is served')
}

async function grpc(port: number): Promise<string> {
  const session = http2.connect(`http://${host}:${port}`).on('error', () => {})
  const call = session.request({
    ':method': 'POST',
    ':path': '/apache.rocketmq.v2.MessagingService/QueryRoute',
    'content-type': 'application/grpc',
    'x-mq-client-id': 'stranger'
  })
  const message = Buffer.from(QueryRouteRequest.encode({ topic: { name: 'TBW102' } }))
  call.end(Buffer.concat([Buffer.from([0, 0, 0, 0, message.length]), message]))
  const [headers] = await once(call, 'response')
  if (headers['grpc-status'] === '7') return decodeURIComponent(headers['grpc-message'])
  const { status } = QueryRouteResponse.decode(Buffer.concat(await call.toArray()).subarray(5))
  // 401xx and 403xx are the codes of access control.
  return /^40[13]/.test(String(status?.code)) ? String(status?.message) : SERVED
}

async function mqttOver(socket: NodeJS.ReadWriteStream): Promise<string> {
  const version = { protocolVersion: 5 } as const
  const bytes = await exchange(socket, mqtt.generate({ cmd: 'connect', clientId: '', ...version }))
  const parser = mqtt.parser(version)
  const parsed = once(parser, 'packet')
  parser.parse(bytes)
  const [{ cmd, reasonCode, properties }] = await parsed
  if (cmd !== 'connack') throw new Error('not MQTT')
  return reasonCode === 0 ? SERVED : (properties?.reasonString ?? `reason code ${reasonCode}`)
}

function amqp(port: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const container = rhea.create_container().on('error', reject)
    const connection = container.connect({ host, port, username: 'anonymous', reconnect: false })
    // The link is sent before the response to `open`, and must not be served either.
    connection.open_sender('Orders').on('sendable', () => resolve(SERVED))
    connection.on('connection_error', ({ error }) => resolve(String(error?.description ?? error)))
    connection.on('protocol_error', reject).on('disconnected', reject)
  })
}

const PROTOCOLS: Record<string, (port: number) => Promise<string>> = {
  remoting,
  raft,
  http,
  grpc,
  amqp,
  // Only this port demands TLS. A handshake at the others would make each server generate a key.
  mqtt: port =>
    mqttOver(
      port === MQTT_TLS_PORT
        ? tls.connect(port, host, { rejectUnauthorized: false })
        : net.connect(port, host)
    ),
  ws: port => mqttOver(createWebSocketStream(new WebSocket(`ws://${host}:${port}`, 'mqtt')))
}

/** Tries again until a protocol fits, because a busy server drops handshakes that take too long. */
async function probe(port: number): Promise<[number, Outcome]> {
  for (const endMs = performance.now() + TIMEOUT_MS; performance.now() < endMs; ) {
    const tries = Object.entries(PROTOCOLS).map(
      async ([name, speak]): Promise<Outcome> => `${name}: ${await speak(port)}`
    )
    const next = setTimeout(RETRY_MS, null)
    const outcome = await Promise.race([Promise.any(tries).catch(() => next), next])
    if (outcome !== null) return [port, outcome]
  }
  return [port, 'closed']
}

const outcomes = await Promise.all(ports.map(port => probe(Number(port))))
process.stdout.write(JSON.stringify(Object.fromEntries(outcomes)), () => process.exit(0))
