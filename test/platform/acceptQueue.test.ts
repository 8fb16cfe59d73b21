// tier: fast
import { once } from 'node:events'
import net from 'node:net'
import process from 'node:process'
import t, { type Test } from 'tap'
import { TLS_DEFAULTS } from '../../src/platform/index.ts'
import { handleSender } from '../../src/platform/process/handleSender.ts'
import { handleOf, queueConnections } from '../../src/platform/sockets/acceptQueue.ts'
import { sentBytesOf } from '../../src/platform/sockets/sentBytes.ts'
import { hasPeerLeft } from '../../src/platform/sockets/tcpInfo.ts'
import { Encryption } from '../../src/platform/tls/encryption.ts'
import { until } from '../broker/helpers.ts'
import { useQuickKeys } from '../helpers/quickKeys.ts'

const linux = { skip: process.platform !== 'linux' }
const COUNT = 100

/** Connects clients in one tick, so that all wait in the kernel. Resolves when all are served. */
async function storm(t: Test, count: number, onConnect = (_: net.Socket): void => {}) {
  const served: net.Socket[] = []
  const server = net.createServer({ pauseOnConnect: true }, socket => served.push(socket))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  await queueConnections(server)
  const { port } = server.address() as net.AddressInfo
  const clients = Array.from({ length: count }, () => {
    const client: net.Socket = net.connect(port, '127.0.0.1', () => onConnect(client))
    return client.on('error', () => {})
  })
  t.teardown(() => {
    for (const socket of [...clients, ...served]) socket.destroy()
    server.close()
  })
  await until(() => served.length === count)
  return { clients, served }
}

t.test(
  'of clients that connect together, the newest begin first, and all begin',
  linux,
  async t => {
    const { clients, served } = await storm(t, COUNT)
    const first = clients.findIndex(({ localPort }) => localPort === served[0]!.remotePort)
    t.ok(first > COUNT / 2, `client ${first} began first`)
  }
)

t.test('a request is read although its client closed while it waited', linux, async t => {
  const { served } = await storm(t, COUNT, client => client.end('one-way'))
  const chunks = await Promise.all(served.map(socket => once(socket.resume(), 'data')))
  t.strictSame(new Set(chunks.map(String)), new Set(['one-way']))
})

t.test('TLS handshakes begin with the newest, and never for a client that left', linux, async t => {
  useQuickKeys(t)
  const { clients, served } = await storm(t, COUNT)
  for (const [at, { remotePort }] of served.entries())
    if (at % 2 === 0) clients.find(({ localPort }) => localPort === remotePort)!.destroy()
  await until(() => served.filter(each => hasPeerLeft(handleOf(each)!.fd)).length === COUNT / 2)
  const encryption = new Encryption(TLS_DEFAULTS)
  const begun: number[] = []
  await Promise.allSettled(
    served.map((socket, at) =>
      encryption.accept(socket, () => {
        begun.push(at)
        return Buffer.alloc(100)
      })
    )
  )
  t.ok(begun[0]! > COUNT / 2, `handshake ${begun[0]} began first`)
  t.strictSame([begun.length, begun.filter(at => at % 2 === 0)], [COUNT / 2, []])
})

t.test('a slow reader shows progress before the kernel takes more output', linux, async t => {
  const { clients, served } = await storm(t, 1)
  const [reader, writer] = [clients[0]!, served[0]!]
  writer.on('error', () => {}).write(Buffer.alloc(64 * 2 ** 20))
  await until(() => reader.readableLength > 0)
  const before = sentBytesOf(writer)
  t.ok(before < 2 ** 20, `${before} bytes: those in the kernel's send buffer do not count`)
  await until(() => {
    reader.read()
    return sentBytesOf(writer) > before
  })
})

t.test('sockets for another process wait outside the queue of Node.js', async t => {
  const sent: [object, () => void][] = []
  const send = handleSender({ send: (message, _, __, done) => sent.push([message, done]) > 0 })
  for (const id of [1, 2, 3]) send({ id }, {})
  send({ id: 'signal' })
  const ids = (): unknown[] => sent.map(([message]) => Object.values(message)[0])
  t.strictSame(ids(), [1, 'signal'])
  sent[0]![1]()
  sent[2]![1]()
  t.strictSame(ids(), [1, 'signal', 2, 3])
})
