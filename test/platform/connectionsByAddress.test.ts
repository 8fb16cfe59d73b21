// tier: default
import { once } from 'node:events'
import net from 'node:net'
import t, { type Test } from 'tap'
import type { Broker } from '../../src/broker/index.ts'
import { exemptMembers } from '../../src/launch/startup/exemptMembers.ts'
import { Ports } from '../../src/launch/supervisor/ports.ts'
import {
  addressList,
  createRealPlatform,
  type Listener,
  limitConnectionsByAddress,
  listenForWebSockets,
  serveText,
  silentLogger,
  TLS_DEFAULTS
} from '../../src/platform/index.ts'
import type { FromBroker } from '../../src/platform/process/supervision.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

const position = { host: '127.0.0.1', port: 0 }
const SERVERS: Record<string, () => Promise<Listener>> = {
  TCP: () =>
    createRealPlatform().network.listen(position, socket => {
      socket.onClose(() => {})
      socket.onData({
        nextSpace: () => Buffer.alloc(64),
        received: () => socket.write([Buffer.of(1)])
      })
    }),
  WebSockets: () =>
    listenForWebSockets(
      {
        ...position,
        tls: TLS_DEFAULTS,
        connectionsMax: 100,
        subprotocols: [],
        messageBytesMax: 100
      },
      () => {}
    ),
  HTTP: () => serveText({ ...position, handle: async () => null })
}

/** Resolves to whether the server responds instead of closing the connection. */
function isServed(socket: net.Socket): Promise<boolean> {
  socket.write('GET / HTTP/1.1\r\nhost: x\r\n\r\n')
  return new Promise(resolve => {
    socket.once('data', () => resolve(true)).once('close', () => resolve(false))
  })
}

for (const [name, listen] of Object.entries(SERVERS))
  t.test(`${name}: an address at its limit is rejected until a connection ends`, async t => {
    const warnings: unknown[] = []
    limitConnectionsByAddress(2, { ...silentLogger, warn: (_, fields) => warnings.push(fields) })
    const listener = await listen()
    const sockets: net.Socket[] = []
    t.teardown(async () => {
      limitConnectionsByAddress(Number.POSITIVE_INFINITY, silentLogger)
      for (const socket of sockets) socket.destroy()
      await listener.close()
    })
    const connect = async (localAddress: string): Promise<net.Socket> => {
      const socket = net.connect({ ...position, port: listener.port, localAddress })
      sockets.push(socket.on('error', () => {}))
      await once(socket, 'connect')
      return socket
    }
    const first = await connect('127.0.0.1')
    await connect('127.0.0.1')
    t.notOk(await isServed(await connect('127.0.0.1')))
    t.strictSame(warnings, [{ address: '127.0.0.1', port: listener.port, max: 2 }])
    // macOS has only one loopback address.
    if (process.platform === 'linux') t.ok(await isServed(await connect('127.0.0.2')))
    first.destroy()
    while (!(await isServed(await connect('127.0.0.1'))));
  })

/** Resolves to a connection that lasts until the test ends. */
async function connectTo(t: Test, port: number): Promise<net.Socket> {
  const socket = net.connect({ ...position, port }).on('error', () => {})
  t.teardown(() => {
    limitConnectionsByAddress(Number.POSITIVE_INFINITY, silentLogger)
    socket.destroy()
  })
  await once(socket, 'connect')
  return socket
}

t.test('exempt addresses are single ones or ranges', async t => {
  const list = addressList(['10.1.0.0/16', '192.0.2.7', 'fd00::/8'])
  t.strictSame(
    ['10.1.2.3', '10.2.0.1', '192.0.2.7', '192.0.2.8'].filter(address => list.check(address)),
    ['10.1.2.3', '192.0.2.7']
  )
  t.ok(list.check('fd00::1', 'ipv6'))
  for (const entry of ['proxy', '10.0.0.0/', '10.0.0.0/33'])
    t.throws(() => addressList([entry]), { message: `${entry} is neither an IP address` })
})

t.test('a member is served although clients on its host have filled the limit', async t => {
  const clock = new FakeClock()
  const members = [{ id: 'n0', raftAddress: '127.0.0.1:1', brokerAddress: '127.0.0.1:2' }]
  let addressOf = async (_: string): Promise<string> => '127.0.0.1'
  const broker = {
    store: { raft: { status: () => ({ selfId: 'n0', members }) } },
    platform: { clock, network: { addressOf: (host: string) => addressOf(host) } }
  } as unknown as Broker
  let report = (_: FromBroker): void => {}
  const check = (): Promise<FromBroker> =>
    new Promise(resolve => {
      report = resolve
      clock.advance(2_000)
    })
  const first = check()
  const environment = { connectionsPerAddress: 1, unlimitedAddresses: ['10.0.0.0/8'] }
  exemptMembers(broker, environment, silentLogger, { send: message => report(message) })
  await first
  const listener = await SERVERS['TCP']!()
  t.teardown(() => listener.close())
  t.ok(await isServed(await connectTo(t, listener.port)))
  t.notOk(await isServed(await connectTo(t, listener.port)))
  members.push({ id: 'n1', raftAddress: 'n1.example:1', brokerAddress: '' })
  const reported = { type: 'addressLimit', max: 1, exempt: ['10.0.0.0/8', '127.0.0.1'] }
  t.strictSame(await check(), reported)
  t.ok(await isServed(await connectTo(t, listener.port)))
  addressOf = () => Promise.reject(new Error('EAI_AGAIN'))
  t.strictSame(await check(), reported, 'also while its name does not resolve')
})

t.test('the limit holds at the supervisor while the broker is gone', async t => {
  let given = 0
  let listening = (_: number): void => {}
  const ports = new Ports((message, socket) => {
    if (message.type === 'listening') listening(message.port)
    if (message.type === 'connection') given += 1
    if (socket instanceof net.Socket) socket.destroy()
  })
  const listen = (port: number): Promise<number> =>
    new Promise(resolve => {
      listening = resolve
      ports.onMessage({ type: 'listen', id: 1, ...position, port })
    })
  const port = await listen(0)
  ports.onMessage({ type: 'addressLimit', max: 2, exempt: [] })
  ports.brokerEnded()
  await connectTo(t, port)
  await connectTo(t, port)
  await once((await connectTo(t, port)).resume(), 'close')
  await listen(port)
  ports.onMessage({ type: 'ready' })
  ports.onMessage({ type: 'close', id: 1 })
  t.equal(given, 2)
})
