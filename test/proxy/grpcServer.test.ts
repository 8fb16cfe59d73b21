// tier: default
import { once } from 'node:events'
import { type ClientHttp2Stream, connect } from 'node:http2'
import { promisify } from 'node:util'
import { gzipSync } from 'node:zlib'
import {
  type Client,
  credentials,
  Metadata,
  makeGenericClientConstructor,
  type ServiceError,
  status
} from '@grpc/grpc-js'
import t, { type Test } from 'tap'
import { TLS_DEFAULTS, withMemoryBudget } from '../../src/platform/index.ts'
import type { GrpcCall } from '../../src/proxy/grpc/grpcCall.ts'
import { GrpcServer } from '../../src/proxy/grpc/grpcServer.ts'
import { GrpcStatus } from '../../src/proxy/grpc/grpcStatus.ts'
import { framed } from '../../src/proxy/grpc/messageReader.ts'
import { platform, until } from '../broker/helpers.ts'

const BYTES_MAX = 64_000_000
const bytes = { serialize: (value: Buffer) => value, deserialize: (value: Buffer) => value }
const method = (name: string, isStream: boolean) => ({
  path: `/test.Test/${name}`,
  requestStream: isStream,
  responseStream: isStream,
  requestSerialize: bytes.serialize,
  requestDeserialize: bytes.deserialize,
  responseSerialize: bytes.serialize,
  responseDeserialize: bytes.deserialize
})
const TestClient = makeGenericClientConstructor(
  { Echo: method('Echo', false), Wait: method('Wait', false), Talk: method('Talk', true) },
  'Test'
)
type Call = (
  request: Buffer,
  metadata: Metadata,
  options: object,
  done: (error: ServiceError | null, response?: Buffer) => void
) => { cancel(): void }

interface Served {
  readonly server: GrpcServer
  readonly client: Client & Record<string, Call>
  /** Calls of `Wait`, which never responds. */
  readonly waiting: GrpcCall[]
}

/** A server that echoes requests, and a client. */
async function serve(t: Test, idleMs = 60_000, heldBytesMax = 64_000_000): Promise<Served> {
  const waiting: GrpcCall[] = []
  const server = new GrpcServer(
    withMemoryBudget(platform, 'proxy', 2 ** 32),
    new Map([
      [
        '/test.Test/Echo',
        (call: GrpcCall) =>
          call.read(
            BYTES_MAX,
            message => call.respond([message]),
            () => call.end(GrpcStatus.UNIMPLEMENTED, 'no request')
          )
      ],
      ['/test.Test/Wait', (call: GrpcCall) => void waiting.push(call)],
      [
        '/test.Test/Talk',
        (call: GrpcCall) =>
          call.read(
            BYTES_MAX,
            message => call.write(message),
            () => call.end()
          )
      ]
    ]),
    heldBytesMax
  )
  const options = { host: '127.0.0.1', port: 0, tls: TLS_DEFAULTS, connectionsMax: 100 }
  await server.start({ ...options, streamsMax: 100, idleMs })
  const client = new TestClient(`127.0.0.1:${server.port}`, credentials.createInsecure()) as never
  t.teardown(async () => {
    ;(client as Client).close()
    await server.stop(0)
  })
  return { server, client, waiting }
}

const call = (client: Served['client'], name: string, request: Buffer, options = {}) =>
  promisify(client[name]!.bind(client) as Call)(request, new Metadata(), options)

/** Sends raw frames as one request; resolves to headers, trailers and body. */
async function raw(
  port: number,
  headers: Record<string, string>,
  ...chunks: Buffer[]
): Promise<Record<string, unknown>> {
  const session = connect(`http://127.0.0.1:${port}`)
  const stream: ClientHttp2Stream = session.request({
    ':method': 'POST',
    ':path': '/test.Test/Echo',
    'content-type': 'application/grpc',
    ...headers
  })
  const response: Record<string, unknown> = {}
  stream.on('response', given => Object.assign(response, given))
  stream.on('trailers', given => Object.assign(response, given))
  const body: Buffer[] = []
  stream.on('data', chunk => body.push(chunk))
  const ended = once(stream, 'close')
  for (const chunk of chunks) {
    stream.write(chunk)
    await new Promise(resolve => setImmediate(resolve))
  }
  stream.end()
  await ended
  session.close()
  return { ...response, body: Buffer.concat(body) }
}

t.test('requests and responses of any size', async t => {
  const { client } = await serve(t)
  for (const size of [0, 1, 1_000, 16_384, 5_000_000]) {
    const message = Buffer.alloc(size, 'some text ')
    const options = { 'grpc.max_receive_message_length': -1 }
    const response = await call(client, 'Echo', message, options).catch(error => error)
    if (size > 4_194_304)
      t.match(response, { code: status.RESOURCE_EXHAUSTED }, 'the client rejects')
    else t.ok(message.equals(response), `${size} bytes`)
  }
})

// On a new connection, because Node.js 26.10 briefly counts a cancelled stream toward the limit.
t.test("calls beyond a connection's stream limit wait for a free stream", async t => {
  const { client } = await serve(t)
  // The response follows the server's settings, which tell the client the limit.
  await call(client, 'Echo', Buffer.alloc(0))
  const messages = Array.from({ length: 200 }, (_, i) => Buffer.from(`message ${i}`))
  const responses = await Promise.all(messages.map(message => call(client, 'Echo', message)))
  t.strictSame(responses, messages, 'side by side')
})

t.test('a message may arrive in chunks, and compressed', async t => {
  const { server } = await serve(t)
  const text = Buffer.from('hello')
  const frame = framed([text])
  const pieces = Array.from(frame, byte => Buffer.of(byte))
  t.match(await raw(server.port, {}, ...pieces), { 'grpc-status': '0', body: frame })
  const packed = framed([gzipSync(text)])
  packed[0] = 1
  const response = await raw(server.port, { 'grpc-encoding': 'gzip' }, packed)
  t.match(response, { 'grpc-status': '0', body: frame })
  t.match(await raw(server.port, { 'grpc-encoding': 'zstd' }, packed), {
    'grpc-status': String(status.UNIMPLEMENTED),
    'grpc-message': /unknown compression/,
    'grpc-accept-encoding': 'identity,gzip,deflate'
  })
})

t.test('requests that cannot be served get a status', async t => {
  const { server, client } = await serve(t)
  t.match(await raw(server.port, { ':path': '/test.Test/Other' }), {
    ':status': 200,
    'grpc-status': String(status.UNIMPLEMENTED)
  })
  t.match(await raw(server.port, { 'content-type': 'text/plain' }), { ':status': 415 })
  const huge = Buffer.alloc(5)
  huge.writeUInt32BE(200 * 1024 * 1024, 1)
  t.match(await raw(server.port, {}, huge), {
    'grpc-status': String(status.RESOURCE_EXHAUSTED)
  })
  t.ok(await call(client, 'Echo', Buffer.from('x')), 'others are still served')
})

t.test('a stream in both directions ends when the client has ended it', async t => {
  const { client } = await serve(t)
  const stream = (client as never as { Talk(): NodeJS.ReadWriteStream }).Talk()
  const received: string[] = []
  stream.on('data', message => received.push(String(message)))
  const ended = once(stream, 'status')
  for (const word of ['one', 'two', 'three']) stream.write(Buffer.from(word) as never)
  await until(() => received.length === 3)
  stream.end()
  t.match(await ended, [{ code: status.OK }])
  t.strictSame(received, ['one', 'two', 'three'])
})

t.test('a call ends at its deadline, and when its client leaves', async t => {
  const { server, client, waiting } = await serve(t)
  const timeout = { 'grpc-timeout': '100m', ':path': '/test.Test/Wait' }
  const late = await raw(server.port, timeout, framed([Buffer.from('x')]))
  t.match(late, { 'grpc-status': String(status.DEADLINE_EXCEEDED) })
  t.equal(waiting.length, 1)
  await call(client, 'Echo', Buffer.from('connected'))
  let leave = (): void => {}
  const abandoned = new Promise(resolve => {
    const open = client['Wait']!(Buffer.from('x'), new Metadata(), {}, resolve)
    leave = () => open.cancel()
  })
  await until(() => waiting.length === 2)
  const closed = new Promise(resolve => waiting[1]!.onceClosed(resolve))
  leave()
  t.match(await abandoned, { code: status.CANCELLED })
  t.equal(await closed, false, 'without an answer')
})

t.test('a text with any characters reaches the client', async t => {
  const { client, waiting } = await serve(t)
  const failed = call(client, 'Wait', Buffer.from('x'))
  await until(() => waiting.length === 1)
  waiting[0]!.end(status.INTERNAL, '100 % ünterwegs\n消息')
  await t.rejects(failed, { code: status.INTERNAL, details: '100 % ünterwegs\n消息' })
})

t.test('a stop lets open calls end and rejects new ones', async t => {
  const { server, client, waiting } = await serve(t)
  const last = call(client, 'Wait', Buffer.from('x'))
  await until(() => waiting.length === 1)
  const stopped = server.stop(60_000)
  waiting[0]!.respond([Buffer.from('done')])
  t.equal(String(await last), 'done')
  await stopped
  await t.rejects(call(client, 'Echo', Buffer.from('x')), { code: status.UNAVAILABLE })
})

t.test(
  'a client that does not read its responses loses its connection, and no other does',
  async t => {
    const { server, client } = await serve(t, 60_000, 8_000_000)
    const slow = connect(`http://127.0.0.1:${server.port}`)
    slow.on('error', () => {})
    const closed = new Promise(resolve => slow.on('close', resolve))
    const request = framed([Buffer.alloc(1_000_000)])
    for (let i = 0; i < 9; i++) {
      // Nobody listens to its data.
      const stream = slow.request({
        ':method': 'POST',
        ':path': '/test.Test/Echo',
        'content-type': 'application/grpc'
      })
      stream.on('error', () => {})
      stream.end(request)
    }
    await closed
    for (let i = 0; i < 20; i++) await call(client, 'Echo', Buffer.alloc(1_000_000))
  }
)

t.test('a stream whose client reads nothing is ended', async t => {
  const { server } = await serve(t)
  const session = connect(`http://127.0.0.1:${server.port}`)
  t.teardown(() => session.destroy())
  const stream = session.request({
    ':method': 'POST',
    ':path': '/test.Test/Talk',
    'content-type': 'application/grpc'
  })
  stream.on('error', () => {})
  const closed = new Promise(resolve => stream.on('close', resolve))
  const frame = framed([Buffer.alloc(500_000)])
  for (let i = 0; i < 6; i++) stream.write(frame)
  await closed
  t.notOk(session.destroyed, 'others of the connection go on')
})

async function stall(t: Test, isContended: boolean, otherBytes = 0): Promise<void> {
  const { server, waiting } = await serve(t)
  const session = connect(`http://127.0.0.1:${server.port}`).on('error', () => {})
  t.teardown(() => session.destroy())
  const headers = {
    ':method': 'POST',
    ':path': '/test.Test/Wait',
    'content-type': 'application/grpc'
  }
  const [upload] = [0, 1].map(() => session.request(headers).on('error', () => {}))
  await until(() => waiting.length === 2)
  const shares = [server.memory.shares.input, server.memory.shares.output]
  const message = Buffer.alloc(1_000_000)
  waiting[0]!.read(
    BYTES_MAX,
    () => {},
    () => {}
  )
  upload!.write(framed([message]).subarray(0, 100))
  const streaming = waiting[1]!.stream([() => message])
  await until(() => shares.every(({ available, permits }) => available < permits))
  for (const { allocator } of shares) t.capture(allocator, 'isContended', () => isContended)
  for (let n = 0; n < 10; n++) {
    for (let second = 0; second < 4; second++) for (const each of waiting) each.check(0)
    const { peer } = waiting[0]!
    const before = peer.transferredBytes
    upload!.write(Buffer.alloc(4_096))
    await until(() => peer.transferredBytes >= before + 4_096)
  }
  t.notOk(
    waiting.some(each => each.isOver),
    'a slow link is no stall'
  )
  const { peer } = waiting[0]!
  for (let left = (isContended ? 6 : 31) + (otherBytes > 0 ? 1 : 0); left > 0; left--) {
    const value = peer.transferredBytes + otherBytes
    Object.defineProperty(peer, 'transferredBytes', { value, configurable: true })
    for (const each of waiting) each.check(0)
  }
  t.ok(waiting.every(each => each.isOver))
  t.equal(await streaming, false)
  t.ok(shares.every(({ available, permits }) => available === permits))
}

t.test('a stalled upload or streamed response loses its memory', t => stall(t, false))
t.test('it does so sooner if others wait for that memory', t => stall(t, true))
t.test('other calls of a busy connection do not hide the stall', t => stall(t, true, 2 ** 24))

t.test('a connection without calls is closed', async t => {
  const { server } = await serve(t, 0)
  const session = connect(`http://127.0.0.1:${server.port}`)
  await once(session, 'close')
})
