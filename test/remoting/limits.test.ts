// tier: fast
import { once } from 'node:events'
import net from 'node:net'
import t from 'tap'
import {
  createRealPlatform,
  QUEUE_FILES_SHARE,
  silentLogger,
  withMemoryBudget
} from '../../src/platform/index.ts'
import { RemotingServer, serverLimitsOn } from '../../src/remoting/index.ts'

const platform = createRealPlatform()
const MIB = 1_048_576
const GIB = 1024 * MIB

t.test('clients and consume queues leave descriptors for the rest of the server', async t => {
  for (const files of [1_024, 4_096, 65_536]) {
    const host = { ...platform.host, openFilesMax: () => files, memoryBytes: () => 64 * GIB }
    const { connectionsMax } = serverLimitsOn(withMemoryBudget({ ...platform, host }, 'broker'))
    t.ok(connectionsMax >= files / 4 || connectionsMax === 20_000, `${connectionsMax} of ${files}`)
    t.ok(files - connectionsMax - files * QUEUE_FILES_SHARE >= 512, `${files}: enough are left`)
  }
})

t.test('in a small container, client limits are a fraction of its memory', async t => {
  const host = { ...platform.host, openFilesMax: () => 1e6, memoryBytes: () => 512 * MIB }
  t.same(serverLimitsOn(withMemoryBudget({ ...platform, host }, 'broker')), {
    connectionsMax: 2_097,
    outputTotalMaxBytes: Math.floor(0.06 * 512 * MIB),
    inputTotalMaxBytes: Math.floor(0.06 * 512 * MIB)
  })
})

t.test('a connection more than the process can afford is rejected, the others stay', async t => {
  const host = { ...platform.host, openFilesMax: () => 160 }
  const server = new RemotingServer({
    ...platform,
    logger: silentLogger,
    host: '127.0.0.1',
    port: 0,
    limits: serverLimitsOn(withMemoryBudget({ ...platform, host }, 'broker'))
  })
  await server.start()
  const sockets: net.Socket[] = []
  t.teardown(async () => {
    for (const socket of sockets) socket.destroy()
    await server.stop()
  })
  for (let i = 0; i < 23; i++) {
    const socket = net.connect(server.port, '127.0.0.1')
    sockets.push(socket)
    // One that is rejected may be reset before it knows that it stood.
    const rejected = new Promise(resolve => socket.on('error', () => {}).on('close', resolve))
    await (i < 20 ? once(socket, 'connect') : rejected)
  }
  t.equal(server.connections.size, 20)
  t.notOk(sockets.slice(0, 20).some(socket => socket.destroyed))
})
