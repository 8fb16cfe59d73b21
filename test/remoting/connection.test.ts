// tier: fast
import { readFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import t, { type Test } from 'tap'
import {
  createRealPlatform,
  MemoryBudget,
  type ReceiveBuffer,
  type Socket,
  silentLogger
} from '../../src/platform/index.ts'
import {
  decodeCommand,
  encodeCommand,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  request,
  response,
  SerializeType
} from '../../src/protocol/index.ts'
import { SocketConnection } from '../../src/remoting/connection.ts'
import { Endpoint } from '../../src/remoting/endpoint.ts'
import {
  type Connection,
  RemotingClient,
  RemotingError,
  RemotingServer,
  type RemotingServerOptions
} from '../../src/remoting/index.ts'
import { serverLimits } from '../../src/remoting/limits.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import { freePort } from '../helpers/freePorts.ts'
import { sized } from '../helpers/needs.ts'
import { RawPeer } from '../helpers/rawPeer.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'

const { clock, network } = createRealPlatform()
const ECHO = 9001
const HOT = 9002
const FAIL = 9003
const BIG = 9004
const HELD = 9005

async function startServer(
  t: Test,
  options: Partial<RemotingServerOptions> = {}
): Promise<RemotingServer> {
  const server = new RemotingServer({
    clock,
    network,
    logger: silentLogger,
    host: '127.0.0.1',
    port: 0,
    ...options
  })
  server.handle(ECHO, echo)
  await server.start()
  t.teardown(() => server.stop())
  return server
}

function echo({ extFields, body }: RemotingCommand): RemotingCommand {
  return response(ResponseCode.SUCCESS, null, extFields, body)
}

async function connect(t: Test, server: RemotingServer): Promise<RawPeer> {
  const peer = await RawPeer.connect(server.port)
  t.teardown(() => peer.destroy())
  return peer
}

function startClient(
  t: Test,
  options: Partial<ConstructorParameters<typeof RemotingClient>[0]> = {}
): RemotingClient {
  const client = new RemotingClient({ clock, network, logger: silentLogger, ...options })
  t.teardown(() => client.close())
  return client
}

function numbered(command: RemotingCommand, opaque: number): RemotingCommand {
  command.opaque = opaque
  return command
}

function bytesOf(command: RemotingCommand): Buffer {
  return Buffer.concat(encodeCommand(command))
}

function until(condition: () => boolean): Promise<void> {
  return new Promise(resolve => {
    const check = (): void => {
      if (condition()) resolve()
      else setImmediate(check)
    }
    check()
  })
}

for (const size of [1, 2, 7, 64, 1000]) {
  t.test(`requests come out whole when the socket delivers ${size} bytes at a time`, async t => {
    const server = await startServer(t)
    const peer = await connect(t, server)
    const body = Buffer.alloc(300, 'x')
    const all = Buffer.concat(
      [1, 2, 3].map(opaque => bytesOf(numbered(request(ECHO, { n: String(opaque) }, body), opaque)))
    )
    for (let at = 0; at < all.length; at += size) {
      peer.write(all.subarray(at, at + size))
      if (size < 64 ? at % (size * 50) === 0 : true) await new Promise(setImmediate)
    }
    const responses = await peer.frames(3)
    t.strictSame(
      responses.map(response => [
        response.opaque,
        response.extFields?.['n'],
        response.body?.length
      ]),
      [
        [1, '1', 300],
        [2, '2', 300],
        [3, '3', 300]
      ]
    )
  })
}

t.test('a second port serves the same, and is waited for while another has it', async t => {
  const secondPort = await freePort()
  const fake = new FakeClock()
  const logger = new RecordingLogger()
  const other = await network.listen({ host: '127.0.0.1', port: secondPort }, () => {})
  const server = await startServer(t, { morePorts: [secondPort], clock: fake, logger })
  t.match(logger.messages('warn'), [/^LMQ7040: Second port for clients unavailable, retrying/])
  await other.close()
  fake.advance(5_000)
  const invoke = async (): Promise<RemotingCommand> => {
    const peer = await RawPeer.connect(secondPort)
    t.teardown(() => peer.destroy())
    return peer.invoke(request(ECHO, { a: 'b' }))
  }
  let response: RemotingCommand | null = null
  while (response === null) response = await invoke().catch(() => null)
  t.same(response.extFields, { a: 'b' })
  t.equal(server.connections.size, 1)
  await server.stop()
  await t.rejects(invoke(), { code: 'ECONNREFUSED' })
})

t.test("a response has its request's format and opaque, and the response flag", async t => {
  const server = await startServer(t)
  const peer = await connect(t, server)
  for (const serializeType of [SerializeType.JSON, SerializeType.ROCKETMQ]) {
    const asked = numbered(request(ECHO, { a: 'b' }), -5 - serializeType)
    asked.serializeType = serializeType
    const response = await peer.invoke(asked)
    t.equal(response.serializeType, serializeType)
    t.equal(response.flag, 1)
    t.equal(response.code, ResponseCode.SUCCESS)
    t.same(response.extFields, { a: 'b' })
  }
})

t.test("an unknown request code gets code 3 and RocketMQ's text", async t => {
  const server = await startServer(t)
  const peer = await connect(t, server)
  const response = await peer.invoke(numbered(request(4711), 1))
  t.equal(response.code, ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
  t.equal(response.remark, ' request type 4711 not supported')
})

t.test(
  'a handler that throws or rejects causes a response with code 1, and the connection stays open',
  async t => {
    const logger = new RecordingLogger()
    const server = await startServer(t, { logger })
    server.handle(FAIL, ({ extFields }) => {
      if (extFields?.['how'] === 'throw') throw new Error('thrown text')
      return Promise.reject(new Error('rejected text'))
    })
    server.handleFrame(HOT, () => {
      throw new Error('hot text')
    })
    const peer = await connect(t, server)
    const thrown = await peer.invoke(numbered(request(FAIL, { how: 'throw' }), 1))
    const rejected = await peer.invoke(numbered(request(FAIL, { how: 'reject' }), 2))
    const hot = await peer.invoke(numbered(request(HOT), 3))
    t.strictSame(
      [thrown, rejected, hot].map(({ code, remark }) => [code, remark]),
      [
        [1, 'thrown text'],
        [1, 'rejected text'],
        [1, 'hot text']
      ]
    )
    t.equal((await peer.invoke(numbered(request(ECHO), 4))).code, 0)
    t.equal(logger.messages('warn').length, 3)
  }
)

t.test('a muted connection resumes when its condition holds, or its time is over', async t => {
  const clock = new FakeClock()
  const server = await startServer(t, { clock })
  let handled = 0
  let isOver = false
  const first = new Promise<void>(resolve =>
    server.handleFrame(HOT, (_, connection) => {
      handled++
      connection.mute(20, () => isOver)
      resolve()
      return true
    })
  )
  const peer = await connect(t, server)
  peer.write(Buffer.concat([1, 2, 3].map(opaque => bytesOf(numbered(request(HOT), opaque)))))
  await first
  clock.advance(19)
  t.equal(handled, 1)
  clock.advance(1)
  t.equal(handled, 2)
  isOver = true
  clock.advance(1)
  t.equal(handled, 3)
  // A muted connection would not notice that the peer closes it.
  clock.advance(1)
})

t.test('one-way requests get no response, whatever happens to them', async t => {
  const server = await startServer(t)
  let handled = 0
  server.handle(FAIL, () => {
    handled += 1
    throw new Error('no')
  })
  const peer = await connect(t, server)
  for (const code of [ECHO, FAIL, 4711]) {
    const command = numbered(request(code), 1)
    command.flag = 2
    peer.send(command)
  }
  const response = await peer.invoke(numbered(request(ECHO), 2))
  t.equal(response.opaque, 2)
  t.equal(peer.received.length, 1)
  t.equal(handled, 1)
})

t.test(
  'a frame handler composes responses in place; frames that it declines take the general path',
  async t => {
    const server = await startServer(t)
    server.handleFrame(HOT, (frame, connection) => {
      if (frame.bodyBytes === 0) return false
      const reply = bytesOf({
        ...response(0, null, { way: 'hot' }),
        opaque: decodeCommand(frame).opaque
      })
      const capacity = connection.reserve(reply.length + 10)
      reply.copy(capacity.buffer, capacity.offset)
      connection.commit(reply.length)
      return true
    })
    server.handle(HOT, () => response(0, null, { way: 'general' }))
    const peer = await connect(t, server)
    const frames = [1, 2, 3, 4].map(opaque =>
      bytesOf(numbered(request(HOT, null, opaque % 2 === 0 ? Buffer.from('b') : null), opaque))
    )
    peer.write(Buffer.concat(frames))
    const responses = await peer.frames(4)
    t.strictSame(
      responses.map(({ opaque, extFields }) => [opaque, extFields?.['way']]),
      [
        [1, 'general'],
        [2, 'hot'],
        [3, 'general'],
        [4, 'hot']
      ]
    )
  }
)

t.test(
  'all responses of one event loop tick are sent in one write, in order, also beyond one chunk',
  async t => {
    let writes = 0
    const counting = {
      ...network,
      listen: ((options, onConnection) =>
        network.listen(options, socket => {
          const write = socket.write.bind(socket)
          socket.write = buffers => {
            writes += 1
            return write(buffers)
          }
          onConnection(socket)
        })) satisfies typeof network.listen
    }
    const server = await startServer(t, { network: counting })
    const big = Buffer.alloc(5_000, 'v')
    server.handle(BIG, (command, connection) => {
      const reply = bytesOf({ ...response(0, null, null, big), opaque: command.opaque })
      if (command.opaque % 3 === 0)
        connection.writeChunks([reply.subarray(0, 100), reply.subarray(100)])
      else if (command.opaque % 3 === 1) {
        const capacity = connection.reserve(6_000)
        reply.copy(capacity.buffer, capacity.offset)
        connection.commit(reply.length)
      } else connection.respond(command, response(0, null, null, big))
      return null
    })
    const peer = await connect(t, server)
    const count = 60
    const all = Array.from({ length: count }, (_, n) => bytesOf(numbered(request(BIG), n)))
    peer.write(Buffer.concat(all))
    const responses = await peer.frames(count)
    t.strictSame(
      responses.map(response => response.opaque),
      Array.from({ length: count }, (_, n) => n)
    )
    t.ok(responses.every(response => response.body?.equals(big)))
    t.equal(writes, 1)
  }
)

t.test(
  'a reservation larger than a chunk is sent, and one that is not committed is void',
  async t => {
    const server = await startServer(t)
    const body = Buffer.alloc(200_000, 'w')
    server.handle(BIG, (command, connection) => {
      connection.reserve(100)
      connection.reserve(300_000)
      const reply = bytesOf({ ...response(0, null, null, body), opaque: command.opaque })
      const capacity = connection.reserve(300_000)
      reply.copy(capacity.buffer, capacity.offset)
      connection.commit(reply.length)
      t.throws(() => connection.commit(1), /1 bytes committed of 0 reserved/)
      return null
    })
    const peer = await connect(t, server)
    const reply = await peer.invoke(numbered(request(BIG), 1))
    t.ok(reply.body?.equals(body))
  }
)

t.test(
  'a malformed frame costs its connection, is logged at a bounded rate, and nobody else notices',
  async t => {
    const logger = new RecordingLogger()
    const server = await startServer(t, { logger, clock: new FakeClock() })
    const other = await connect(t, server)
    const reasons: string[] = []
    server.onClose((_, reason) => reasons.push(reason))
    const bad = {
      oversized: Buffer.from('01000000', 'hex'),
      negative: Buffer.from('ffffffff', 'hex'),
      tooShort: Buffer.from('00000003', 'hex'),
      headerBeyondFrame: Buffer.from('0000000800001000aaaaaaaa', 'hex'),
      serializeType: Buffer.from('0000000405000000', 'hex'),
      emptyHeader: Buffer.from('0000000400000000', 'hex'),
      noJson: Buffer.concat([Buffer.from('0000000800000004', 'hex'), Buffer.from('{"c:')]),
      http: Buffer.from('GET / HTTP/1.1\r\n\r\n')
    }
    for (const bytes of Object.values(bad)) {
      const peer = await connect(t, server)
      peer.write(bytes)
      await peer.end()
    }
    t.equal(reasons.length, Object.keys(bad).length)
    t.ok(
      reasons.every(reason => reason.startsWith('malformed frame: ')),
      reasons.join('\n')
    )
    for (let n = 0; n < 20; n++) {
      const peer = await connect(t, server)
      peer.write(bad.negative)
      await peer.end()
    }
    t.equal(logger.messages('warn').length, 10)
    t.equal((await other.invoke(numbered(request(ECHO), 1))).code, 0)
  }
)

t.test(
  'mutated and truncated frames never stop the server, nor hurt other connections',
  async t => {
    const server = await startServer(t)
    const other = await connect(t, server)
    const seeds = ['0034-HEART_BEAT', '0310-SEND_MESSAGE_V2', '0011-PULL_MESSAGE'].flatMap(name =>
      (JSON.parse(readFileSync(`test/vectors/remoting/${name}.json`, 'utf8')) as Recorded[]).map(
        ({ request: { frame } }) => Buffer.from(frame, 'base64')
      )
    )
    const random = lehmer(20_261_121)
    for (let round = 0; round < 300; round++) {
      const bytes = Buffer.from(seeds[random(seeds.length)]!)
      for (let flips = random(8); flips >= 0; flips--) bytes[random(bytes.length)] = random(256)
      const peer = await connect(t, server)
      peer.socket.end(bytes.subarray(0, 1 + random(bytes.length)))
      await peer.end()
      if (round % 50 === 0) t.equal((await other.invoke(numbered(request(ECHO), round))).code, 0)
    }
    await until(() => server.connections.size === 1)
    t.equal((await other.invoke(numbered(request(ECHO), 999))).code, 0)
  }
)

interface Recorded {
  request: { frame: string }
}

/** The same numbers each run, below `limit`. */
function lehmer(seed: number): (limit: number) => number {
  let state = seed
  return limit => {
    state = (state * 48_271) % 2_147_483_647
    return state % limit
  }
}

t.test('a response above the frame limit becomes an error', async t => {
  const server = await startServer(t, { limits: { frameBytesMax: 10_000 } })
  server.handle(BIG, () => response(0, null, null, Buffer.alloc(20_000)))
  const peer = await connect(t, server)
  const reply = await peer.invoke(numbered(request(BIG), 1))
  t.equal(reply.code, ResponseCode.SYSTEM_ERROR)
  t.match(reply.remark, /the response has 20\d\d\d bytes, limit 10000/)
})

t.test('reading pauses for a client that does not read its responses', async t => {
  const server = await startServer(t)
  const body = Buffer.alloc(100_000, 'y')
  let handled = 0
  server.handle(BIG, () => {
    handled += 1
    return response(0, null, null, body)
  })
  const peer = await connect(t, server)
  peer.socket.pause()
  const count = sized(400, 2_000)
  const frames = Array.from({ length: count }, (_, n) => bytesOf(numbered(request(BIG), n)))
  peer.write(Buffer.concat(frames))
  await until(() => [...server.connections].some(one => one.bufferedBytes > 1_048_576))
  // The other connection's round trips give the server many ticks in which to misbehave.
  const other = await connect(t, server)
  for (let n = 0; n < 200; n++) await other.invoke(numbered(request(ECHO), n))
  const handledWhileStalled = handled
  t.ok(handledWhileStalled < 200, `${handledWhileStalled} of ${count} requests were handled`)
  const [stalled] = server.connections
  t.ok(stalled!.bufferedBytes < 4 * 1_048_576, `${stalled!.bufferedBytes} bytes wait`)
  peer.socket.resume()
  const responses = await peer.frames(count)
  t.equal(responses.at(-1)!.opaque, count - 1)
  t.equal(handled, count)
})

t.test('a client that reads none of its responses for too long is dropped', async t => {
  const fake = new FakeClock()
  const server = await startServer(t, { clock: fake, limits: { outputStallMs: 5_000 } })
  server.handle(BIG, () => response(0, null, null, Buffer.alloc(8 * 1_048_576)))
  let reason = ''
  server.onClose((_, why) => {
    reason = why
  })
  const peer = await connect(t, server)
  peer.socket.pause()
  peer.send(numbered(request(BIG), 1))
  await until(() => [...server.connections].some(one => one.bufferedBytes > 0))
  fake.advance(4_000)
  t.equal([...server.connections][0]!.closed, false)
  fake.advance(3_000)
  await until(() => server.connections.size === 0)
  t.match(reason, /read none of \d+ pending bytes for 5000 ms/)
})

t.test('output above the hard limit drops the connection', async t => {
  const server = await startServer(t, { limits: { outputMaxBytes: 2 * 1_048_576 } })
  const held: (() => void)[] = []
  server.handle(HELD, (command, connection) => {
    held.push(() => connection.respond(command, response(0, null, null, Buffer.alloc(1_000_000))))
    return null
  })
  let reason = ''
  server.onClose((_, why) => {
    reason = why
  })
  const peer = await connect(t, server)
  peer.socket.pause()
  for (let n = 0; n < 50; n++) peer.send(numbered(request(HELD), n))
  await until(() => held.length === 50)
  for (const release of held) release()
  await until(() => server.connections.size === 0)
  t.match(reason, /bytes of output pending, limit 2097152/)
})

t.test(
  'when all output together is over the limit, the connection with the most is dropped',
  async t => {
    const fake = new FakeClock()
    const server = await startServer(t, {
      clock: fake,
      limits: { outputTotalMaxBytes: 12 * 1_048_576 }
    })
    server.handle(BIG, ({ extFields }) =>
      response(0, null, null, Buffer.alloc(Number(extFields!['bytes'])))
    )
    const closed: Connection[] = []
    server.onClose(connection => closed.push(connection))
    const [small, large] = [await connect(t, server), await connect(t, server)]
    await until(() => server.connections.size === 2)
    const [smallSide, largeSide] = server.connections
    small.socket.pause()
    large.socket.pause()
    small.send(numbered(request(BIG, { bytes: String(6 * 1_048_576) }), 1))
    await until(() => smallSide!.bufferedBytes > 0)
    large.send(numbered(request(BIG, { bytes: String(14 * 1_048_576) }), 1))
    await until(() => largeSide!.bufferedBytes > 0)
    while (!largeSide!.closed && !smallSide!.closed) fake.advance(1_000)
    await until(() => closed.length > 0)
    t.strictSame(
      closed.map(one => one.id),
      [largeSide!.id]
    )
  }
)

t.test('unfinished frames of all connections together are bounded', async t => {
  const server = await startServer(t, { limits: { inputTotalMaxBytes: 1_000_000 } })
  let reason = ''
  server.onClose((_, why) => {
    reason = why
  })
  const head = Buffer.from('00f00000', 'hex')
  const [first, second] = [await connect(t, server), await connect(t, server)]
  first.write(Buffer.concat([head, Buffer.alloc(300_000)]))
  second.write(Buffer.concat([head, Buffer.alloc(900_000)]))
  await second.end()
  t.match(reason, /unfinished frames of all connections/)
  t.equal(server.connections.size, 1)
})

/** Starts a server for 2 MB of input, whose time stands still. */
async function startSmallServer(t: Test) {
  const clock = new FakeClock()
  const memory = new MemoryBudget('broker', 2 ** 30)
  const server = await startServer(t, { clock, memory, limits: { inputTotalMaxBytes: 2e6 } })
  server.handle(BIG, () => response(0))
  const frame = bytesOf(request(BIG, null, Buffer.alloc(900_000)))
  return { clock, server, frame, input: memory.shares.input }
}

t.test('large frames that exceed the input limit together wait, and none is dropped', async t => {
  const { server, frame, input } = await startSmallServer(t)
  const peers: RawPeer[] = []
  for (let n = 0; n < 20; n++) peers.push(await connect(t, server))
  for (const peer of peers) peer.write(frame.subarray(0, -1))
  const other = await connect(t, server)
  for (let n = 0; n < 50; n++) await other.invoke(numbered(request(ECHO), n))
  t.equal(server.connections.size, 21)
  t.ok(input.usedBytes > 1e6 && input.usedBytes < 3e6, `${input.usedBytes} bytes`)
  for (const peer of peers.splice(0, 5)) peer.destroy()
  for (const peer of peers) peer.write(Buffer.concat([frame.subarray(-1), frame]))
  await until(
    () => peers.every(({ received }) => received.length === 2) && server.connections.size === 16
  )
  t.equal(input.usedBytes, 0)
})

/** Returns connections whose sockets transfer only what the test specifies. */
function slowLinks() {
  const clock = new FakeClock()
  const limits = { ...serverLimits, inputTotalMaxBytes: 1e6, outputTotalMaxBytes: 1e6 }
  const endpoint = new Endpoint(clock, silentLogger, limits)
  endpoint.start()
  const open = (connectedTo: string | null = null) => {
    let input: ReceiveBuffer
    const socket = {
      remoteAddress: '10.0.0.1',
      bufferedBytes: 0,
      sentBytes: 0,
      onData(buffer: ReceiveBuffer) {
        input = buffer
      },
      onConnect() {},
      onDrain() {},
      onClose() {},
      pause() {},
      resume() {},
      destroy() {}
    }
    const receive = (bytes: Buffer): void => {
      for (let at = 0; at < bytes.length; ) {
        const count = bytes.copy(input.nextSpace(), 0, at)
        input.received(count)
        at += count
      }
    }
    return {
      socket,
      receive,
      connection: new SocketConnection(endpoint, socket as unknown as Socket, connectedTo)
    }
  }
  return { clock, open }
}

t.test('a slow reader of one large write is dropped only when it stops', async t => {
  const { clock, open } = slowLinks()
  const { socket, connection } = open()
  socket.bufferedBytes = 1.5e6
  for (; socket.sentBytes < 50; socket.sentBytes++) clock.advance(4_000)
  t.notOk(connection.closed)
  clock.advance(7_000)
  t.ok(connection.closed)
})

t.test('a request that is still being sent is not taken for silence', async t => {
  const { clock, open } = slowLinks()
  for (const bytesPerSecond of [1_000, 0]) {
    const { socket, connection } = open('10.0.0.1:10911')
    connection.connected = true
    const failures: string[] = []
    const receiver = (name: string) => ({ responded() {}, failed: () => void failures.push(name) })
    socket.bufferedBytes = 30_000
    connection.invocations.add(1, 3_000, receiver('fixed'))
    connection.invocations.add(2, { idleMs: 3_000, totalMs: 60_000 }, receiver('idle'))
    for (let second = 0; second < 20; second++) {
      socket.sentBytes += bytesPerSecond
      clock.advance(1_000)
    }
    const expected = bytesPerSecond > 0 ? [false, ['fixed']] : [true, ['fixed', 'idle']]
    t.strictSame([connection.closed, failures.sort((a, b) => a.localeCompare(b))], expected)
  }
})

t.test('a slow sender for whose memory another waits is dropped only when it stops', async t => {
  const { clock, open } = slowLinks()
  const [slow, waiting] = [open(), open()]
  const frame = bytesOf(request(BIG, null, Buffer.alloc(900_000)))
  slow.receive(frame.subarray(0, 800_000))
  waiting.receive(frame.subarray(0, 300_000))
  for (let n = 0; n < 50; n++) {
    slow.receive(Buffer.alloc(1))
    clock.advance(4_000)
  }
  t.strictSame([slow.connection.closed, waiting.connection.closed], [false, false])
  clock.advance(3_000)
  t.strictSame([slow.connection.closed, waiting.connection.closed], [true, false])
})

t.test('a stalled frame passes its reservation on, and may still complete', async t => {
  const { clock, server, frame, input } = await startSmallServer(t)
  const [stalled, next] = [await connect(t, server), await connect(t, server)]
  stalled.write(frame.subarray(0, 600_000))
  await until(() => input.usedBytes === frame.length)
  next.write(frame)
  await until(() => input.usedBytes > frame.length + 500_000)
  t.equal(next.received.length, 0)
  clock.advance(3_000)
  await until(() => next.received.length === 1)
  stalled.write(frame.subarray(600_000))
  await until(() => stalled.received.length === 1)
  t.equal(input.usedBytes, 0)
})

t.test(
  'a client that reads is not dropped when the output exceeds its limit for a moment',
  async t => {
    const server = await startServer(t, {
      clock: new FakeClock(),
      limits: { outputTotalMaxBytes: 8e6 }
    })
    server.handle(BIG, () => response(0, null, null, Buffer.alloc(14e6)))
    const peer = await connect(t, server)
    t.equal((await peer.invoke(numbered(request(BIG), 1))).body?.length, 14e6)
  }
)

t.test('requests whose handlers are still at work are bounded for each connection', async t => {
  const server = await startServer(t, { limits: { handlingMax: 10 } })
  const open: (() => void)[] = []
  server.handle(HELD, () => new Promise(resolve => open.push(() => resolve(response(0)))))
  const peer = await connect(t, server)
  for (let n = 0; n < 25; n++) peer.send(numbered(request(HELD), n))
  await until(() => open.length === 10)
  const other = await connect(t, server)
  for (let n = 0; n < 50; n++) await other.invoke(numbered(request(ECHO), n))
  t.equal(open.length, 10)
  while (peer.received.length < 25) {
    for (const release of open.splice(0)) release()
    await new Promise(setImmediate)
  }
  t.equal(peer.received.length, 25)
})

t.test('data passed to a handler, and queued data, stay unchanged when more arrives', async t => {
  const server = await startServer(t, { limits: { handlingMax: 10 } })
  const open: (() => void)[] = []
  server.handle(
    HELD,
    ({ body }) => new Promise(resolve => open.push(() => resolve(response(0, null, null, body))))
  )
  const bodies = Array.from({ length: 25 }, (_, n) => Buffer.alloc(3000, `body ${n} `))
  const peer = await connect(t, server)
  peer.write(Buffer.concat(bodies.map((body, n) => bytesOf(numbered(request(HELD, {}, body), n)))))
  await until(() => open.length === 10)
  const other = await connect(t, server)
  for (let n = 0; n < 10; n++) {
    await other.invoke(numbered(request(ECHO, {}, Buffer.alloc(300_000, 'another body')), n))
  }
  while (peer.received.length < bodies.length) {
    for (const release of open.splice(0)) release()
    await new Promise(setImmediate)
  }
  for (const { opaque, body } of await peer.frames(bodies.length)) {
    t.ok(body?.equals(bodies[opaque]!), `body ${opaque}`)
  }
})

t.test('idle connections are closed, those with traffic are not', async t => {
  const fake = new FakeClock()
  const server = await startServer(t, { clock: fake })
  const [idle, busy] = [await connect(t, server), await connect(t, server)]
  await until(() => server.connections.size === 2)
  fake.advance(100_000)
  await busy.invoke(numbered(request(ECHO), 1))
  fake.advance(30_000)
  await idle.end()
  t.equal((await busy.invoke(numbered(request(ECHO), 2))).code, 0)
  t.equal(server.connections.size, 1)
})

t.test('connections above the limit are rejected', async t => {
  const server = await startServer(t, { limits: { connectionsMax: 2 } })
  const [first] = [await connect(t, server), await connect(t, server)]
  await until(() => server.connections.size === 2)
  // Reset: the client may learn of it before it knows that it was connected.
  await t.rejects(async () => {
    const third = await connect(t, server)
    await third.until(() => false)
  }, /ECONNRESET|closed the connection/)
  t.equal((await first!.invoke(numbered(request(ECHO), 1))).code, 0)
})

t.test('a connection knows its addresses', async t => {
  const server = await startServer(t, { host: undefined })
  const seen: Connection[] = []
  server.onConnection(connection => seen.push(connection))
  const peer = await connect(t, server)
  await until(() => seen.length === 1)
  const port = peer.socket.localPort!
  t.equal(seen[0]!.remoteAddress, `127.0.0.1:${port}`)
  t.equal(seen[0]!.localHost, '127.0.0.1')
  t.equal(seen[0]!.remoteHostBytes.toString('hex'), `7f000001${port.toString(16).padStart(8, '0')}`)
})

t.test('a client reconnects if it received nothing during a whole request', async t => {
  const server = await startServer(t)
  const seen: number[] = []
  server.handle(HELD, (_, { id }) => {
    seen.push(id)
    return new Promise(() => {})
  })
  const fake = new FakeClock()
  const client = startClient(t, { clock: fake })
  const address = `127.0.0.1:${server.port}`
  for (const requests of [1, 2]) {
    const failed = t.rejects(client.invoke(address, request(HELD), 3_000), /did not respond within/)
    await until(() => seen.length === requests)
    fake.advance(4_000)
    await failed
  }
  t.not(seen[0], seen[1])
})

t.test('a thousand parallel requests are matched with their responses, in any order', async t => {
  const server = await startServer(t)
  server.handle(HELD, async ({ extFields }) => {
    const n = Number(extFields!['n'])
    for (let turn = 0; turn < n % 7; turn++) await new Promise(setImmediate)
    return response(0, null, { n: String(n) })
  })
  const client = startClient(t)
  const address = `127.0.0.1:${server.port}`
  const responses = await Promise.all(
    Array.from({ length: 1_000 }, (_, n) =>
      client.invoke(address, request(HELD, { n: String(n) }), 30_000)
    )
  )
  t.strictSame(
    responses.map(response => Number(response.extFields!['n'])),
    Array.from({ length: 1_000 }, (_, n) => n)
  )
  t.equal(server.connections.size, 1)
})

t.test('a server asks its clients, and both number spaces may overlap', async t => {
  const server = await startServer(t)
  const seen: string[] = []
  const client = startClient(t)
  client.onRequest(RequestCode.CHECK_TRANSACTION_STATE, ({ extFields }, connection) => {
    seen.push(connection.remoteAddress)
    return response(0, null, { got: extFields!['q']! })
  })
  server.handle(HELD, async (command, connection) => {
    const reply = await connection.invoke(
      request(RequestCode.CHECK_TRANSACTION_STATE, { q: command.extFields!['n']! }),
      30_000
    )
    return response(0, null, { relayed: reply.extFields!['got']! })
  })
  const address = `127.0.0.1:${server.port}`
  const responses = await Promise.all(
    [1, 2, 3].map(n => client.invoke(address, request(HELD, { n: String(n) }), 30_000))
  )
  t.strictSame(
    responses.map(response => response.extFields!['relayed']),
    ['1', '2', '3']
  )
  t.strictSame(seen, [address, address, address])
})

t.test('one-way requests reach the other side, in both directions', async t => {
  const server = await startServer(t)
  const got: string[] = []
  server.handle(HELD, ({ flag }, connection) => {
    got.push(`server ${flag}`)
    connection.oneway(request(HOT))
    return response(0)
  })
  const client = startClient(t)
  client.onRequest(HOT, ({ flag }) => {
    got.push(`client ${flag}`)
    return response(0)
  })
  await client.oneway(`127.0.0.1:${server.port}`, request(HELD))
  await until(() => got.length === 2)
  t.strictSame(got, ['server 2', 'client 2'])
})

async function failureOf(promise: Promise<unknown>): Promise<RemotingError> {
  try {
    await promise
  } catch (error) {
    if (error instanceof RemotingError) return error
    throw error
  }
  throw new Error('it did not fail')
}

t.test(
  'requests in flight fail at once when the connection ends, and the next one connects again',
  async t => {
    const server = await startServer(t)
    const connections: Connection[] = []
    server.onConnection(connection => connections.push(connection))
    server.handle(HELD, () => null)
    const client = startClient(t)
    const gone: string[] = []
    client.onDisconnect(connection => gone.push(connection.remoteAddress))
    const address = `127.0.0.1:${server.port}`
    const waiting = [1, 2, 3].map(() => failureOf(client.invoke(address, request(HELD), 60_000)))
    await client.invoke(address, request(ECHO), 30_000)
    connections[0]!.close('test')
    for (const error of await Promise.all(waiting)) {
      t.equal(error.code, 'LMQ_CONNECTION_CLOSED')
      t.equal(error.retryable, true)
      t.equal(error.mayHaveRun, true)
    }
    t.equal((await client.invoke(address, request(ECHO), 30_000)).code, 0)
    t.strictSame(gone, [address])
    t.equal(connections.length, 2)
  }
)

t.test('a rejected connection fails everything that waits for it, as not sent', async t => {
  const server = await startServer(t)
  const address = `127.0.0.1:${server.port}`
  await server.stop()
  const client = startClient(t)
  const error = await failureOf(client.invoke(address, request(ECHO), 30_000))
  t.equal(error.code, 'LMQ_CONNECT_FAILED')
  t.equal(error.mayHaveRun, false)
  t.equal((await failureOf(client.oneway(address, request(ECHO)))).code, 'LMQ_CONNECT_FAILED')
  t.equal((await failureOf(client.invoke('nonsense', request(ECHO), 1))).code, 'LMQ_BAD_ADDRESS')
})

t.test('a request without a response times out, and a late response is dropped', async t => {
  const fake = new FakeClock()
  const server = await startServer(t)
  let release: (() => void) | null = null
  server.handle(HELD, (command, connection) => {
    release = () => connection.respond(command, response(0))
    return null
  })
  const client = startClient(t, { clock: fake })
  const address = `127.0.0.1:${server.port}`
  let over = false
  const failure = failureOf(client.invoke(address, request(HELD), 3_000)).finally(() => {
    over = true
  })
  await until(() => release !== null)
  fake.advance(3_000)
  await new Promise(setImmediate)
  t.equal(over, false, 'not before its time')
  fake.advance(200)
  t.equal((await failure).code, 'LMQ_REQUEST_TIMEOUT')
  release!()
  t.equal((await client.invoke(address, request(ECHO), 3_000)).code, 0)
})

t.test('requests of a client are bounded in number and size', async t => {
  const server = await startServer(t)
  let held = 0
  server.handle(HELD, () => {
    held += 1
    return null
  })
  const client = startClient(t, { limits: { invocationsMax: 2, frameBytesMax: 10_000 } })
  const address = `127.0.0.1:${server.port}`
  const tooLarge = client.invoke(address, request(ECHO, null, Buffer.alloc(20_000)), 30_000)
  t.equal((await failureOf(tooLarge)).code, 'LMQ_FRAME_TOO_LARGE')
  const waiting = [1, 2].map(() => failureOf(client.invoke(address, request(HELD), 60_000)))
  const third = await failureOf(client.invoke(address, request(ECHO), 30_000))
  t.equal(third.code, 'LMQ_TOO_MANY_REQUESTS')
  await until(() => held === 2)
  await client.close()
  for (const error of await Promise.all(waiting)) t.equal(error.code, 'LMQ_CONNECTION_CLOSED')
  t.equal((await failureOf(client.invoke(address, request(ECHO), 30_000))).code, 'LMQ_CLOSED')
})

t.test('a client keeps few connections: the one idle longest is evicted', async t => {
  const servers = [await startServer(t), await startServer(t), await startServer(t)]
  const client = startClient(t, { limits: { connectionsMax: 2 } })
  for (const server of servers) {
    await client.invoke(`127.0.0.1:${server.port}`, request(ECHO), 30_000)
  }
  await until(() => servers[0]!.connections.size === 0)
  t.equal(servers[1]!.connections.size + servers[2]!.connections.size, 2)
})

t.test('a stopping server flushes its responses and leaves no timer', async t => {
  const fake = new FakeClock()
  const server = new RemotingServer({
    clock: fake,
    network,
    logger: silentLogger,
    host: '127.0.0.1',
    port: 0
  })
  const body = Buffer.alloc(3_000_000, 'z')
  let stopped: Promise<void> | null = null
  server.handle(BIG, (command, connection) => {
    connection.respond(command, response(0, null, null, body))
    stopped = server.stop()
    return null
  })
  await server.start()
  const peer = await RawPeer.connect(server.port)
  const reply = await peer.invoke(numbered(request(BIG), 1))
  t.ok(reply.body?.equals(body))
  await peer.end()
  await stopped
  t.equal(fake.timers, 0)
})

t.test('a stopping server does not wait for a client that never reads', async t => {
  const fake = new FakeClock()
  const server = await startServer(t, { clock: fake })
  server.handle(BIG, () => response(0, null, null, Buffer.alloc(8_000_000)))
  const peer = await connect(t, server)
  peer.socket.pause()
  peer.send(numbered(request(BIG), 1))
  await until(() => [...server.connections].some(one => one.bufferedBytes > 0))
  const stopped = server.stop()
  fake.advance(1_000)
  await stopped
  t.equal(server.connections.size, 0)
})

t.test('a quiesced server responds to accepted requests and accepts no more', async t => {
  const server = await startServer(t)
  let taken = 0
  let respond: () => void = () => {}
  server.handle(HELD, command => {
    taken += 1
    return new Promise(resolve => {
      respond = () => resolve(response(0, null, { opaque: String(command.opaque) }))
    })
  })
  const peer = await connect(t, server)
  peer.send(numbered(request(HELD), 1))
  await until(() => taken === 1)
  server.quiesce()
  peer.send(numbered(request(HELD), 2))
  respond()
  const [first] = await peer.frames(1)
  t.equal(first?.opaque, 1)
  await server.stop()
  t.equal(taken, 1, 'the second was not begun, so its sender may repeat it elsewhere')
})

t.test('an idle timeout waits for a slow link, but not for a silent one or for ever', async t => {
  const fake = new FakeClock()
  let write: ((bytes: Buffer) => void) | null = null
  const peer = createServer(socket => {
    socket.on('error', () => {}).setNoDelay()
    socket.once('data', () => (write = bytes => socket.write(bytes)))
    socket.resume()
  })
  await new Promise<void>(resolve => peer.listen(0, '127.0.0.1', resolve))
  const client = new RemotingClient({ clock: fake, network, logger: silentLogger })
  t.teardown(() => void peer.close())
  const address = `127.0.0.1:${(peer.address() as AddressInfo).port}`

  /** Sends a byte of the response every 2 s, `count` times. Returns how the request ends. */
  async function outcome(count: number, totalMs: number): Promise<string> {
    write = null
    const command = request(ECHO)
    const ended = client.invoke(address, command, { idleMs: 3_000, totalMs }).then(
      () => 'responded',
      (error: Error) => error.message.replace(`${address} `, '')
    )
    await until(() => write !== null)
    const [link] = [...client.connections].filter(({ closed }) => !closed)
    const { invocations } = link as unknown as { invocations: { receivedTick: number } }
    const reply = numbered(response(ResponseCode.SUCCESS), command.opaque)
    const bytes = bytesOf(reply)
    for (let at = 0; at < Math.min(count, bytes.length); at++) {
      await fake.advance(2_000)
      const before = invocations.receivedTick
      write!(bytes.subarray(at, at + 1))
      await until(() => invocations.receivedTick > before)
    }
    await fake.advance(3_300)
    client.disconnect(address, 'next case')
    return await ended
  }

  t.equal(await outcome(Number.POSITIVE_INFINITY, 3_600_000), 'responded')
  t.equal(await outcome(4, 3_600_000), 'did not respond within 3000 ms')
  t.match(await outcome(10, 10_000), /^did not respond within 1[0-3]\d00 ms$/)
})
