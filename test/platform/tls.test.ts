// tier: default; needs: disk
import { once } from 'node:events'
import { copyFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'node:tls'
import t, { type Test } from 'tap'
import {
  createRealPlatform,
  type Logger,
  type Network,
  type ReceiveBuffer,
  type Socket,
  TLS_DEFAULTS,
  type TlsFiles,
  type TlsSettings
} from '../../src/platform/index.ts'
import { makeCertificate } from '../../src/platform/tls/certificate.ts'
import { Encryption } from '../../src/platform/tls/encryption.ts'
import { useQuickKeys } from '../helpers/quickKeys.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'

const NO_FILES = TLS_DEFAULTS.server

function networkOf(settings: Partial<TlsSettings> = {}, logger?: Logger): Network {
  return createRealPlatform({ ...TLS_DEFAULTS, ...settings }, logger).network
}

/** Receives into a new buffer of this size each time, as group members do. */
function into(received: (bytes: Buffer) => void, capacityBytes = 1000): ReceiveBuffer {
  let capacity = Buffer.alloc(capacityBytes)
  return {
    nextSpace: () => capacity,
    received(bytes) {
      const filled = capacity.subarray(0, bytes)
      capacity = Buffer.alloc(capacityBytes)
      received(filled)
    }
  }
}

/** A server that echoes one buffer at a time, and its observations. */
async function echo(
  t: Test,
  network: Network
): Promise<{ port: number; closed: (string | undefined)[] }> {
  const closed: (string | undefined)[] = []
  const listener = await network.listen({ host: '127.0.0.1', port: 0, tls: true }, socket => {
    socket.onDrain(() => socket.resume())
    socket.onClose(error => closed.push(error?.message))
    socket.onData(
      into(bytes => {
        if (!socket.write([bytes])) socket.pause()
      })
    )
  })
  t.after(() => listener.close())
  return { port: listener.port, closed }
}

/** Resolves to the echo of `sent`, or to the reason why the connection ended. */
function invoke(network: Network, port: number, sent: Buffer): Promise<Buffer | string> {
  return new Promise(resolve => {
    const socket: Socket = network.connect({
      host: '127.0.0.1',
      port,
      timeoutMs: 30_000,
      tls: true
    })
    const pieces: Buffer[] = []
    let bytes = 0
    socket.onClose(error => resolve(error?.message ?? 'closed'))
    socket.onConnect(() => socket.write([sent.subarray(0, 1), sent.subarray(1)]))
    socket.onData(
      into(piece => {
        pieces.push(piece)
        bytes += piece.length
        if (bytes < sent.length) return
        resolve(Buffer.concat(pieces))
        socket.destroy()
      })
    )
  })
}

const hello = Buffer.from('\0hello')

/** A key and a certificate of its own in files of the test's folder. */
async function identity(t: Test, name: string): Promise<TlsFiles> {
  const { key, cert } = await makeCertificate()
  const keyPath = join(t.testdirName, `${name}.key`)
  const certPath = join(t.testdirName, `${name}.pem`)
  writeFileSync(keyPath, key)
  writeFileSync(certPath, cert)
  return { ...NO_FILES, keyPath, certPath }
}

t.test('one port serves plain and TLS clients, without anything being set up', async t => {
  const { port } = await echo(t, networkOf())
  const large = Buffer.alloc(5_000_000, 'abcdefghijklm')
  large[0] = 0
  for (const connects of [false, true]) {
    const response = await invoke(networkOf({ connects }), port, large)
    t.ok(large.equals(response as Buffer), connects ? 'TLS' : 'plain')
  }
})

t.test('a handshake may have a time limit of its own', async t => {
  const silent = createServer(socket => socket.on('error', () => {}).resume())
  await once(silent.listen(0, '127.0.0.1'), 'listening')
  t.after(() => silent.close())
  const { port } = silent.address() as AddressInfo
  const limits = { timeoutMs: 30_000, handshakeTimeoutMs: 20 }
  const network = networkOf({ connects: true })
  const socket = network.connect({ host: '127.0.0.1', port, tls: true, ...limits })
  socket.onData(into(() => {}))
  t.match(await new Promise(resolve => socket.onClose(resolve)), { message: /within 20 ms$/ })
})

t.test('a stall of this process does not use up the time for a connection', async t => {
  const { port } = await echo(t, networkOf())
  // Timers run next, before the sockets are read.
  await new Promise(setImmediate)
  const socket = networkOf().connect({ host: '127.0.0.1', port, timeoutMs: 300 })
  const outcome = new Promise(resolve => {
    socket.onConnect(() => resolve('connected'))
    socket.onClose(error => resolve(error?.message))
  })
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 350)
  t.equal(await outcome, 'connected')
  socket.destroy()
})

t.test('ports with the same settings share the certificate that they make', async t => {
  const shown: string[] = []
  for (const network of [networkOf(), networkOf()]) {
    const { port } = await echo(t, network)
    const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false })
    await once(socket, 'secureConnect')
    shown.push(socket.getPeerCertificate().fingerprint256)
    socket.destroy()
  }
  t.equal(shown[0], shown[1])
})

for (const connects of [false, true]) {
  const title = `a receiver that pauses at the first piece gets no more, ${connects ? 'with' : 'without'} TLS`
  t.test(title, t => pausesAtOnce(t, networkOf({ connects })))
}

async function pausesAtOnce(t: Test, network: Network): Promise<void> {
  let served!: Socket
  const got: number[] = []
  const listener = await network.listen({ host: '127.0.0.1', port: 0, tls: true }, socket => {
    served = socket
    socket.onClose(() => {})
    socket.onData(
      into(bytes => {
        got.push(bytes.length)
        socket.pause()
      }, 100_000)
    )
  })
  const socket = network.connect({
    host: '127.0.0.1',
    port: listener.port,
    timeoutMs: 30_000,
    tls: true
  })
  socket.onClose(() => {})
  socket.onConnect(() => socket.write([hello]))
  while (got.length === 0) await new Promise(resolve => setTimeout(resolve, 5))
  socket.write([hello])
  await new Promise(resolve => setTimeout(resolve, 50))
  t.strictSame(got, [6])
  served.resume()
  while (got.length < 2) await new Promise(resolve => setTimeout(resolve, 5))
  t.strictSame(got, [6, 6])
  socket.destroy()
  served.destroy()
  await listener.close()
}

t.test('enforcing rejects plaintext clients, disabled rejects TLS clients', async t => {
  const enforcing = await echo(t, networkOf({ mode: 'enforcing' }))
  t.equal(await invoke(networkOf(), enforcing.port, hello), 'closed')
  t.match(enforcing.closed, [/not encrypted, and this port requires TLS/])
  t.same(await invoke(networkOf({ connects: true }), enforcing.port, hello), hello)
  const disabled = await echo(t, networkOf({ mode: 'disabled' }))
  t.same(await invoke(networkOf(), disabled.port, hello), hello)
  t.type(await invoke(networkOf({ connects: true }), disabled.port, hello), 'string')
})

t.test('a handshake that is none, or ends early, costs its connection only', async t => {
  const { port, closed } = await echo(t, networkOf())
  const greeting = Buffer.from('16030100c8010000c40303', 'hex')
  const nonsense = Buffer.concat([greeting.subarray(0, 5), Buffer.alloc(200, 0xff)])
  // Responds with an alert.
  t.type(await invoke(networkOf(), port, nonsense), 'string')
  const socket = networkOf().connect({ host: '127.0.0.1', port, timeoutMs: 30_000 })
  socket.onClose(() => {})
  socket.onConnect(() => {
    socket.write([greeting])
    socket.end()
  })
  while (closed.length < 2) await new Promise(resolve => setTimeout(resolve, 5))
  t.match(closed[0], /SSL routines/)
  t.same(await invoke(networkOf(), port, hello), hello)
})

t.test('certificates count where they are verified', async t => {
  useQuickKeys(t)
  t.testdir()
  const [server, friend, outsider] = await Promise.all([
    identity(t, 'server'),
    identity(t, 'friend'),
    identity(t, 'stranger')
  ])
  const verifying = (files: TlsFiles, trusted: TlsFiles): TlsFiles => ({
    ...files,
    trustCertPath: trusted.certPath,
    verifiesPeer: true
  })
  const client = (files: TlsFiles): Network =>
    networkOf({ connects: true, testMode: false, client: files })
  const files = { testMode: false, server: verifying(server, friend) }
  const required = await echo(t, networkOf({ ...files, clientCertificate: 'require' }))
  t.same(await invoke(client(verifying(friend, server)), required.port, hello), hello)
  t.type(await invoke(client(outsider), required.port, hello), 'string', 'not trusted')
  t.type(await invoke(client(NO_FILES), required.port, hello), 'string', 'none')
  t.match(required.closed, [undefined, /not trusted/, /missing/])
  const optional = await echo(t, networkOf({ ...files, clientCertificate: 'optional' }))
  t.same(await invoke(client(NO_FILES), optional.port, hello), hello)
  t.type(await invoke(client(outsider), optional.port, hello), 'string')
  t.match(
    await invoke(client(verifying(friend, outsider)), optional.port, hello),
    /self.signed|unable to verify/i,
    'the server is not who the client trusts'
  )
})

t.test('files that change are used by the next connection, once they fit together', async t => {
  useQuickKeys(t)
  t.testdir()
  const server = await identity(t, 'server')
  const logger = new RecordingLogger()
  const { port } = await echo(t, networkOf({ testMode: false, server }, logger))
  const trusts = (trustCertPath: string): Network =>
    networkOf({
      connects: true,
      testMode: false,
      client: { ...NO_FILES, trustCertPath, verifiesPeer: true }
    })
  // Files are read at most twice a second.
  const now = performance.now.bind(performance)
  let aheadMs = 0
  performance.now = () => now() + aheadMs
  t.teardown(() => Reflect.deleteProperty(performance, 'now'))
  // The port also polls on a timer, and connections do not wait for that poll.
  const checkUntilLines = async (lines: number): Promise<void> => {
    do {
      aheadMs += 600
      await invoke(networkOf({ connects: true }), port, hello)
    } while (logger.lines.length < lines)
  }
  // Such a poll must not find the file empty.
  const replace = (path: string, text: string): void => {
    writeFileSync(`${path}.new`, text)
    renameSync(`${path}.new`, path)
  }
  const old = join(t.testdirName, 'old.pem')
  const { key, cert } = await makeCertificate()
  copyFileSync(server.certPath!, old)
  t.same(await invoke(trusts(old), port, hello), hello)
  replace(server.certPath!, cert)
  await checkUntilLines(1)
  t.same(await invoke(trusts(old), port, hello), hello, 'its key is still the old one')
  const kept = 'LMQ7034: New TLS files invalid: the previous certificate stays in use'
  const fault = `the certificate ${server.certPath} does not match the key ${server.keyPath}`
  t.match(logger.lines, [{ level: 'error', message: kept, fields: { side: 'server' } }])
  t.ok(String(logger.lines[0]?.fields['problem']).startsWith(fault), 'which file, and why')
  await checkUntilLines(1)
  t.same(await invoke(trusts(old), port, hello), hello)
  t.equal(logger.lines.length, 1, 'said once')
  replace(server.keyPath!, key)
  await checkUntilLines(2)
  t.same(await invoke(trusts(server.certPath!), port, hello), hello)
  t.match(logger.lines[1], { level: 'info', message: 'TLS files valid again' })
  rmSync(server.certPath!)
  await checkUntilLines(3)
  t.same(await invoke(networkOf({ connects: true }), port, hello), hello)
  t.match(logger.lines[2], { level: 'error', message: kept, fields: { problem: /ENOENT.*server/ } })
})

t.test('a server whose files are missing rejects TLS clients and serves the others', async t => {
  const logger = new RecordingLogger()
  const { port, closed } = await echo(t, networkOf({ testMode: false }, logger))
  while (logger.lines.length === 0) await sleep(50)
  t.strictSame(
    logger.messages('error'),
    ['LMQ7033: TLS files invalid: connections fail until they are repaired'],
    'said before the first of them comes'
  )
  t.type(await invoke(networkOf({ connects: true }), port, hello), 'string')
  t.match(closed[0], /tls.server/)
  t.same(await invoke(networkOf(), port, hello), hello)
})

for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const)
  t.test(
    `a session of ${maxVersion} resumes, but only while its certificate is trusted`,
    async t => {
      useQuickKeys(t)
      const [friend, other] = [await makeCertificate(), await makeCertificate({ name: 'other' })]
      const trustCertPath = join(t.testdir({ ca: friend.cert }), 'ca')
      const server = { ...(await identity(t, 'server')), trustCertPath, verifiesPeer: true }
      const encryption = new Encryption({
        ...TLS_DEFAULTS,
        testMode: false,
        clientCertificate: 'require',
        server
      })
      const listener = createServer({ pauseOnConnect: true })
      await once(listener.listen(0, '127.0.0.1'), 'listening')
      t.after(() => listener.close())
      const { port } = listener.address() as AddressInfo
      let session: Buffer | undefined
      let nowMs = 0
      t.capture(performance, 'now', () => nowMs)
      const handshake = async (own: object): Promise<string> => {
        // The files are read again.
        nowMs += 1000
        const client = connect({
          host: '127.0.0.1',
          port,
          maxVersion,
          session,
          rejectUnauthorized: false,
          ...own
        })
        client.on('error', () => {}).resume()
        const ticket = session ?? once(client, 'session').then(([first]) => first as Buffer)
        const [plain] = await once(listener, 'connection')
        const outcome = await encryption
          .accept(plain, () => Buffer.alloc(0))
          .then(
            secure => (secure.isSessionReused() ? 'resumed' : 'new'),
            (error: Error) => error.message
          )
        session = await ticket
        plain.destroy()
        client.destroy()
        return outcome
      }
      for (const [own, reason] of [
        [{}, /missing/],
        [other, /not trusted/]
      ] as const) {
        t.match([await handshake(own), await handshake({})], [reason, reason], 'stays rejected')
        session = undefined
      }
      t.strictSame([await handshake(friend), await handshake({})], ['new', 'resumed'])
      const later = t.capture(Date, 'now', () => Date.parse('2200-01-01'))
      t.match(await handshake({}), /EXPIRED/)
      later.restore()
      writeFileSync(trustCertPath, other.cert)
      t.match(await handshake(friend), /not trusted/)
    }
  )
