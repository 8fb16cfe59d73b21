// tier: default
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import t from 'tap'
import { assertPortsFree } from '../../src/launch/startup/settingOrigins.ts'
import type { Network } from '../../src/platform/index.ts'
import { platform } from '../broker/helpers.ts'

t.test('a start waits for a port that a client holds, but not for that of a server', async t => {
  const server = createServer(socket => socket.on('error', () => {})).listen(0, '127.0.0.1')
  t.teardown(() => void server.close())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const client = connect(port, '127.0.0.1')
  await once(client, 'connect')
  const network: Network = {
    ...platform.network,
    listen(options, onConnection) {
      const isLongWait = options.bindRetryMs! > 60_000
      if (isLongWait) client.resetAndDestroy()
      // A connection of another test may share the client's port, and keep it for over a minute.
      return platform.network.listen({ port: isLongWait ? 0 : options.port }, onConnection)
    }
  }
  await t.rejects(assertPortsFree(network, [{ setting: 'listenPort', port }]), {
    code: 'EADDRINUSE'
  })
  t.notOk(client.destroyed, 'it did not wait')
  await t.resolves(assertPortsFree(network, [{ setting: 'dLegerPeers', port: client.localPort! }]))
  t.ok(client.destroyed, 'it waited')
})
