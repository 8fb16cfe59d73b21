// tier: thorough (runs other programs); needs: helm, nginx, disk
/**
 * Runs the annotations of the chart's Ingresses in a real nginx, in front of the real servers. The
 * directives and their defaults are those that ingress-nginx documents for these annotations.
 */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import t, { type Test } from 'tap'
import { createWebSocketStream, WebSocket } from 'ws'
import { ClientType, Code } from '../../../src/proxy/wire/index.ts'
import { newDirectory } from '../../broker/helpers.ts'
import { startCluster } from '../../client/cluster.ts'
import { openConsole } from '../../dashboard/console.ts'
import { freePort } from '../../helpers/freePorts.ts'
import { needs } from '../../helpers/needs.ts'
import { MqttClient, startGateway } from '../../mqtt/mqttClient.ts'
import { RpcClient, startProxy } from '../../proxy/rpcClient.ts'
import { type Manifest, until } from './controlPlane.ts'
import { render } from './rendering.ts'

const MIB = 2 ** 20
const PREFIX = 'nginx.ingress.kubernetes.io/'
/** The length of an annotation's second here, ms. The default timeout of a minute is then 1.2 s. */
const SECOND_MS = 20

/** Starts nginx in front of a port. Resolves to its own port. */
async function startNginx(t: Test, annotations: Manifest, backend: number): Promise<number> {
  const annotation = (name: string, usual: string): string => annotations[PREFIX + name] ?? usual
  const isGrpc = annotation('backend-protocol', 'HTTP') === 'GRPC'
  const module = isGrpc ? 'grpc' : 'proxy'
  const timeouts = ['read', 'send'].map(
    way =>
      `${module}_${way}_timeout ${Number(annotation(`proxy-${way}-timeout`, '60')) * SECOND_MS}ms;`
  )
  const [directory, port] = [newDirectory(), await freePort()]
  mkdirSync(directory, { recursive: true })
  const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
  writeFileSync(
    `${directory}/nginx.conf`,
    `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off;
      ${folders.map(name => `${name}_temp_path ${name};`).join(' ')}
      server {
        listen 127.0.0.1:${port} ${isGrpc ? 'http2' : ''};
        location / {
          client_max_body_size ${annotation('proxy-body-size', '1m')};
          ${timeouts.join(' ')}
          proxy_http_version 1.1;
          proxy_set_header Host $http_host;
          proxy_set_header Upgrade $http_upgrade;
          proxy_set_header Connection upgrade;
          ${module}_pass ${isGrpc ? 'grpc' : 'http'}://127.0.0.1:${backend};
        }
      }
    }`
  )
  const argv = ['-p', directory, '-c', 'nginx.conf', '-e', 'nginx.log']
  const nginx = spawn('nginx', argv, { stdio: ['ignore', 'ignore', 'inherit'] })
  t.teardown(() => void nginx.kill('SIGKILL'))
  await until('nginx', async () => {
    const socket = connect(port, '127.0.0.1')
    await once(socket, 'connect')
    return socket.destroy()
  })
  return port
}

const skip = needs('nginx').skip || needs('helm').skip

t.test("the chart's Ingresses pass what the servers accept", { skip }, async t => {
  const part = { enabled: true, ingress: { enabled: true, host: 'mq.example.com' } }
  const proxies = { ingress: part.ingress }
  const { get } = render({ tls: { enabled: false }, proxies, mqtt: part, console: part })
  const annotationsOf = (suffix: string): Manifest => get('Ingress', suffix)['metadata'].annotations
  const cluster = await startCluster(t, 1)
  await cluster.settled()

  t.test('gRPC: the largest message, and a silent telemetry stream', async t => {
    const proxy = await startProxy(t, cluster.nameServer)
    await cluster.admin.topics.put(cluster.leader().address, { topicName: 'Photos' })
    await until('the route', () => cluster.admin.route('Photos'))
    const clientBehind = async (annotations: Manifest, id: string): Promise<RpcClient> => {
      const client = new RpcClient(await startNginx(t, annotations, proxy.port), id)
      t.teardown(() => client.close())
      return client
    }
    const ours = await clientBehind(annotationsOf('-proxy'), 'ours')
    const usual = await clientBehind({ [`${PREFIX}backend-protocol`]: 'GRPC' }, 'usual')
    const topic = { name: 'Photos' }
    const message = { topic, body: randomBytes(4 * MIB), systemProperties: { messageId: 'ID' } }
    const send = (client: RpcClient) => client.call('SendMessage', { messages: [message] }, 60_000)
    t.match((await send(ours)).status, { code: Code.OK })
    await t.rejects(send(usual), "nginx' defaults reject it")

    const settings = { clientType: ClientType.PRODUCER, publishing: { topics: [topic] } }
    const { stream } = await ours.settle(settings)
    const ended = new Promise(resolve => stream.once('status', () => resolve('ended')))
    await t.rejects(
      usual.settle(settings).then(other => once(other.stream, 'never')),
      "nginx' defaults end a stream that began later"
    )
    stream.write({ settings })
    t.equal(await Promise.race([ended, once(stream, 'data').then(() => 'responds')]), 'responds')
  })

  t.test('MQTT: a silent connection', async t => {
    const { webSocketPort } = await startGateway(t, cluster.nameServer)
    const deviceBehind = async (annotations: Manifest) => {
      const port = await startNginx(t, annotations, webSocketPort)
      const socket = new WebSocket(`ws://127.0.0.1:${port}/mqtt`, 'mqtt')
      const closed = new Promise(resolve => socket.once('close', resolve))
      return { closed, device: new MqttClient(t, createWebSocketStream(socket)) }
    }
    const ours = await deviceBehind(annotationsOf('-mqtt'))
    await ours.device.connect({ clientId: 'ours', keepalive: 600 })
    const usual = await deviceBehind({})
    usual.device.connect({ clientId: 'usual', keepalive: 600 }).catch(() => {})
    await usual.closed
    t.strictSame(await ours.device.subscribe('Plant/#'), [1], 'it outlasts the default timeout')
  })

  t.test('console: an upload of 16 MiB', async t => {
    const { url } = await openConsole(t, cluster.nameServer)
    const annotations = { ...annotationsOf('-console'), [`${PREFIX}proxy-read-timeout`]: '3000' }
    const port = await startNginx(t, annotations, Number(new URL(url).port))
    const response = await fetch(`http://127.0.0.1:${port}/api/actions/createTopic`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{}'.padEnd(16 * MIB)
    })
    t.equal(response.status, 400, 'the console has read it, and misses the fields')
  })
})
