// tier: thorough (takes seconds); needs: own-process
// A file of its own: no other test may load the certificate library into this process.
import crypto from 'node:crypto'
import { once } from 'node:events'
import { createRequire, syncBuiltinESMExports } from 'node:module'
import { connect as connectPlain } from 'node:net'
import { mock } from 'node:test'
import { connect } from 'node:tls'
import t from 'tap'
import { createRealPlatform, TLS_DEFAULTS } from '../../src/platform/index.ts'
import { SelfSignedIdentity } from '../../src/platform/tls/tlsIdentity.ts'
import { useQuickKeys } from '../helpers/quickKeys.ts'

const { cache } = createRequire(import.meta.url)
const isLoaded = (): boolean => Object.keys(cache).some(path => path.includes('@peculiar/x509'))

t.test('the certificate and its library wait for the first TLS handshake', async t => {
  useQuickKeys(t)
  const keys = mock.method(crypto, 'generateKeyPair')
  syncBuiltinESMExports()
  const identities = mock.method(SelfSignedIdentity.prototype, 'current')
  const timers = [mock.method(globalThis, 'setTimeout'), mock.method(globalThis, 'setInterval')]
  const { network } = createRealPlatform(TLS_DEFAULTS)
  const listener = await network.listen({ host: '127.0.0.1', port: 0, tls: true }, socket => {
    const capacity = Buffer.alloc(100)
    socket.onData({ nextSpace: () => capacity, received: () => socket.destroy() })
  })
  t.after(() => listener.close())
  // Runs the port's timers now.
  for (const timer of timers) {
    timer.mock.restore()
    for (const call of timer.mock.calls) (call.arguments[0] as () => void)()
  }
  const address = { host: '127.0.0.1', port: listener.port }
  const plain = connectPlain(address).on('error', () => {})
  await new Promise(resolve => plain.end('plain').resume().on('close', resolve))
  t.equal(identities.mock.callCount(), 0, 'no certificate is under way')
  t.strictSame([isLoaded(), keys.mock.callCount()], [false, 0])

  const secure = connect({ ...address, rejectUnauthorized: false })
  await once(secure, 'secureConnect')
  secure.destroy()
  t.strictSame([isLoaded(), keys.mock.callCount()], [true, 1])
})
