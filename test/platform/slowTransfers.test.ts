// tier: default; needs: own-process
/** The HTTP client on real sockets, whose peer moves a little for each step of a fake clock. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import { type AddressInfo, connect, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import process from 'node:process'
import t, { type Test } from 'tap'
import { HttpClient } from '../../src/platform/index.ts'
import { makeCertificate } from '../../src/platform/tls/certificate.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

const MIB = 1024 * 1024
/** More than the kernel's buffers take, so the write stays incomplete for most of the upload. */
const BODY = Buffer.alloc(48 * MIB)
const STEP_MS = 10_000
const STEP_BYTES = 8 * MIB
const identity = await makeCertificate({ hosts: ['127.0.0.1', 'bucket.invalid'] })

async function listen(t: Test, server: Server): Promise<number> {
  server.on('connection', socket => t.teardown(() => void socket.destroy()))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void server.close())
  return (server.address() as AddressInfo).port
}

function startClient(t: Test, clock: FakeClock) {
  const caFile = join(t.testdir(), 'ca.pem')
  writeFileSync(caFile, identity.cert)
  const client = new HttpClient(caFile, clock)
  t.teardown(() => client.close())
  return (url: string, body?: Buffer): Promise<number> =>
    client
      .request({ method: body ? 'PUT' : 'GET', url: new URL(url), headers: {}, body })
      .then(({ status }) => status)
}

/** Takes four steps, each after more bytes than the receive buffer hides from the client. */
function readSlowly(clock: FakeClock): http.RequestListener {
  return (request, response) => {
    let bytes = 0
    request.on('data', (chunk: Buffer) => {
      const before = Math.floor(bytes / STEP_BYTES)
      bytes += chunk.length
      if (before === Math.floor(bytes / STEP_BYTES) || before >= 4) return
      // The client gets a turn to refill the kernel's buffer.
      request.pause()
      setImmediate(() => {
        clock.advance(STEP_MS)
        request.resume()
      })
    })
    request.on('end', () => response.end())
  }
}

const ONLY_LINUX = { skip: process.platform !== 'linux' && "depends on Linux's TCP counters" }

t.test('a slow upload over TLS completes', ONLY_LINUX, async t => {
  const clock = new FakeClock()
  const port = await listen(t, https.createServer(identity, readSlowly(clock)))
  t.equal(await startClient(t, clock)(`https://127.0.0.1:${port}`, BODY), 200)
})

t.test('a slow upload through a tunnel completes', async t => {
  const clock = new FakeClock()
  const port = await listen(t, https.createServer(identity, readSlowly(clock)))
  const proxy = https.createServer(identity).on('connect', (_request, client: Socket) => {
    const server = connect(port, '127.0.0.1')
    for (const socket of [client, server]) socket.on('error', () => {})
    client.write('HTTP/1.1 200 OK\r\n\r\n')
    client.pipe(server).pipe(client)
  })
  const env = { HTTPS_PROXY: `https://127.0.0.1:${await listen(t, proxy)}` }
  t.intercept(process, 'env', { value: env })
  t.equal(await startClient(t, clock)('https://bucket.invalid', BODY), 200)
})

t.test('a proxy that buffers an upload gets time to forward it', async t => {
  const clock = new FakeClock()
  let forwardingMs = 0
  const proxy = http.createServer((request, response) =>
    request.resume().on('end', () => {
      clock.advance(forwardingMs)
      response.end()
    })
  )
  const env = { HTTP_PROXY: `http://127.0.0.1:${await listen(t, proxy)}` }
  t.intercept(process, 'env', { value: env })
  const send = startClient(t, clock)
  const body = BODY.subarray(0, 8 * MIB)
  forwardingMs = 60_000
  t.equal(await send('http://bucket.invalid', body), 200)
  forwardingMs = 90_000
  await t.rejects(send('http://bucket.invalid', body), /no response for/)
})

t.test('a request ends if its server stops reading, or does not respond', async t => {
  for (const body of [BODY, undefined]) {
    const clock = new FakeClock()
    const port = await listen(
      t,
      https.createServer(identity, () => clock.advance(16_000))
    )
    const sent = startClient(t, clock)(`https://127.0.0.1:${port}`, body)
    await t.rejects(sent, /no response for 15000 ms/)
  }
})

t.test('a slow download completes, and one that trickles does not', async t => {
  const clock = new FakeClock()
  const server = https.createServer(identity, (request, response) => {
    const chunk = Buffer.alloc(Number(request.url!.slice(1)))
    response.writeHead(200, { 'content-length': 60 * chunk.length, connection: 'close' })
    emit = () => response.write(chunk)
    emit()
  })
  let emit = (): unknown => null
  const port = await listen(t, server)
  const client = new HttpClient(join(t.testdir({ ca: identity.cert }), 'ca'), clock)
  t.teardown(() => client.close())
  const download = (chunkBytes: number): Promise<unknown> => {
    const take = ({ length }: Buffer, at: number): void => {
      if ((at + length) % chunkBytes !== 0 || at + length === 60 * chunkBytes) return
      clock.advance(STEP_MS)
      emit()
    }
    const url = new URL(`https://127.0.0.1:${port}/${chunkBytes}`)
    return client.request({
      method: 'GET',
      url,
      headers: {},
      sink: { bytes: 60 * chunkBytes, take }
    })
  }
  await t.resolves(download(20_000))
  await t.rejects(download(1), /request timed out after 3\d{5} ms/)
})
