import { once } from 'node:events'
import net from 'node:net'
import t from 'tap'
import {
  createRealPlatform,
  type Listener,
  limitConnectionsByAddress,
  listenForWebSockets,
  serveText,
  silentLogger,
  TLS_DEFAULTS
} from '../../src/platform/index.ts'

const place = { host: '127.0.0.1', port: 0 }
const SERVERS: Record<string, () => Promise<Listener>> = {
  TCP: () =>
    createRealPlatform().network.listen(place, socket => {
      socket.onClose(() => {})
      socket.onData({ room: () => Buffer.alloc(64), received: () => socket.write([Buffer.of(1)]) })
    }),
  WebSockets: () =>
    listenForWebSockets(
      { ...place, tls: TLS_DEFAULTS, connectionsMax: 100, subprotocols: [], messageBytesMax: 100 },
      () => {}
    ),
  HTTP: () => serveText({ ...place, answer: async () => null })
}

/** Resolves to whether the server answers, and does not close the connection instead. */
function isServed(socket: net.Socket): Promise<boolean> {
  socket.write('GET / HTTP/1.1\r\nhost: x\r\n\r\n')
  return new Promise(resolve => {
    socket.once('data', () => resolve(true)).once('close', () => resolve(false))
  })
}

for (const [name, listen] of Object.entries(SERVERS))
  t.test(`${name}: an address at its limit is refused until a connection ends`, async t => {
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
      const socket = net.connect({ ...place, port: listener.port, localAddress })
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
