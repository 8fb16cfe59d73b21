// tier: thorough (takes seconds)
import { once } from 'node:events'
import { connect } from 'node:http2'
import { connect as connectSocket, type Socket } from 'node:net'
import t, { type Test } from 'tap'
import { resetLimitFor } from '../../src/platform/http/cancellations.ts'
import { ENHANCE_YOUR_CALM } from '../../src/platform/http/http2Stream.ts'
import {
  type Http2ListenOptions,
  type Http2Stream,
  limitConnectionsByAddress,
  listenForHttp2,
  silentLogger,
  TLS_DEFAULTS
} from '../../src/platform/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import {
  ErrorCode,
  Flag,
  FrameType,
  frame,
  headerBlock,
  numberFrame,
  PREFACE,
  Setting,
  settingsFrame
} from '../helpers/http2Frames.ts'
import { useQuickKeys } from '../helpers/quickKeys.ts'

const OK = { ':status': 200 }
const FIELDS = { ':method': 'POST', ':scheme': 'http', ':authority': 'a', ':path': '/' }
const POST = headerBlock(FIELDS)
const NOTHING = Buffer.alloc(0)
const PING = frame(FrameType.ping, 0, 0, Buffer.alloc(8))
const IDLE_MS = 120_000

const request = (id: number, block = POST): Buffer =>
  frame(FrameType.headers, Flag.endHeaders | Flag.endStream, id, block)
const openRequest = (id: number): Buffer => frame(FrameType.headers, Flag.endHeaders, id, POST)
const respond = (stream: Http2Stream): void => stream.end(OK, Buffer.from('x'), {})

/** Repeats a frame, or a function of the next stream id. */
function many(count: number, one: Buffer | ((id: number) => Buffer)): Buffer {
  const each = (_: unknown, i: number) => (typeof one === 'function' ? one(2 * i + 1) : one)
  return Buffer.concat(Array.from({ length: count }, each))
}

async function until(holds: () => boolean): Promise<void> {
  while (!holds()) await new Promise(resolve => setTimeout(resolve, 1))
}

/** A client that sends raw frames, and never closes its side. */
class Peer {
  readonly frames: { type: number; flags: number; id: number; payload: Buffer }[] = []
  readonly socket: Socket
  hasEnded = false
  #rest = NOTHING
  #syncs = 0

  constructor(port: number, greeting: Buffer) {
    this.socket = connectSocket({ port, host: '127.0.0.1', allowHalfOpen: true, noDelay: true })
    for (const event of ['end', 'error'])
      this.socket.on(event, () => {
        this.hasEnded = true
      })
    this.socket.on('data', chunk => {
      let bytes = Buffer.concat([this.#rest, chunk])
      while (bytes.length >= 9 && bytes.length >= 9 + bytes.readUIntBE(0, 3)) {
        const payload = bytes.subarray(9, 9 + bytes.readUIntBE(0, 3))
        this.frames.push({ type: bytes[3]!, flags: bytes[4]!, id: bytes.readUInt32BE(5), payload })
        bytes = bytes.subarray(9 + payload.length)
      }
      this.#rest = bytes
    })
    this.socket.write(greeting)
  }

  /** Sends frames. Resolves when the server has read them, or has ended the connection. */
  async send(...frames: Buffer[]): Promise<void> {
    const mark = Buffer.alloc(8)
    mark.writeUInt32BE(++this.#syncs)
    this.socket.write(Buffer.concat([...frames, frame(FrameType.ping, 0, 0, mark)]))
    const isBack = () => this.of(FrameType.ping).some(({ payload }) => payload.equals(mark))
    await until(() => this.hasEnded || this.goAwayCode !== undefined || isBack())
  }

  of(type: number): Peer['frames'] {
    return this.frames.filter(each => each.type === type)
  }

  get goAwayCode(): number | undefined {
    return this.of(FrameType.goAway)[0]?.payload.readUInt32BE(4)
  }

  ended(): Promise<void> {
    return until(() => this.hasEnded)
  }
}

async function serve(
  t: Test,
  handle: (stream: Http2Stream) => void = () => {},
  options: Partial<Http2ListenOptions> = {}
) {
  const clock = new FakeClock()
  const streams: Http2Stream[] = []
  const listener = await listenForHttp2(
    {
      ...{ clock, host: '127.0.0.1', port: 0, tls: { ...TLS_DEFAULTS, mode: 'disabled' } },
      ...{ connectionsMax: 100, streamsMax: 10_000, idleMs: IDLE_MS, streamBytesMax: 2 ** 28 },
      ...options
    },
    stream => {
      streams.push(stream)
      handle(stream)
    }
  )
  const peers: Peer[] = []
  t.teardown(async () => {
    const stopped = listener.stop(0)
    clock.advance(0)
    await stopped
    for (const { socket } of peers) socket.destroy()
  })
  const raw = (greeting: Buffer): Peer => peers[peers.push(new Peer(listener.port, greeting)) - 1]!
  const peer = async (): Promise<Peer> => {
    const one = raw(Buffer.concat([PREFACE, settingsFrame([])]))
    await one.send()
    await one.send(frame(FrameType.settings, Flag.ack, 0, NOTHING))
    return one
  }
  return { clock, streams, port: listener.port, raw, peer }
}

t.test('large responses arrive beside small ones, with and without TLS', async t => {
  useQuickKeys(t)
  const tls = { ...TLS_DEFAULTS, server: { ...TLS_DEFAULTS.server } }
  const sized = (stream: Http2Stream): void =>
    stream.end(OK, Buffer.alloc(Number(stream.header('size'))), { end: 'yes' })
  const { port, clock } = await serve(t, sized, { tls })
  for (const scheme of ['http', 'https']) {
    const session = connect(`${scheme}://127.0.0.1:${port}`, { rejectUnauthorized: false })
    const invoke = async (size: number): Promise<void> => {
      const stream = session.request({ size })
      const [[trailers], body] = await Promise.all([once(stream, 'trailers'), stream.toArray()])
      t.strictSame([Buffer.concat(body).length, trailers.end], [size, 'yes'], scheme)
    }
    await Promise.all([3_000_000, 10, 0, 16_385].map(invoke))
    for (let i = 0; i < 3; i++) {
      clock.advance(IDLE_MS / 2 - 2_000)
      await invoke(1)
    }
    session.close()
  }
})

t.test('a client that reads slowly and sends pings gets its large response', async t => {
  const size = 4_000_000
  const { peer, clock } = await serve(t, stream => stream.end(OK, Buffer.alloc(size), {}))
  const client = await peer()
  await client.send(request(1))
  const got = () => client.of(FrameType.data).reduce((sum, each) => sum + each.payload.length, 0)
  const windows = [0, 1].map(id => numberFrame(FrameType.window, id, 500_000))
  while (got() < size && !client.hasEnded) {
    await client.send(...windows, many(100, PING))
    clock.advance(1_000)
  }
  t.equal(got(), size)
})

t.test('a busy client may send a ping with each request', async t => {
  const { peer, clock } = await serve(t, respond)
  const client = await peer()
  for (let round = 0; round < 15; round++) {
    await client.send(many(500, id => Buffer.concat([request(round * 1_000 + id), PING])))
    if (round % 5 === 4) clock.advance(1_000)
  }
  await client.send()
  t.equal(client.goAwayCode, undefined)
  await until(() => client.of(FrameType.data).length >= 7_500)
})

t.test('a client that breaks the protocol loses its connection', async t => {
  const { peer, clock } = await serve(t)
  const begun = frame(FrameType.headers, 0, 1, POST)
  const window = (id: number): Buffer => numberFrame(FrameType.window, id, 0x7fff_ffff)
  for (const [what, frames] of [
    ['data without a request', [frame(FrameType.data, 0, 1, NOTHING)]],
    ['a request with an even number', [request(2)]],
    ['another frame within a header', [begun, settingsFrame([])]],
    ['a damaged header', [request(1, Buffer.of(0x80))]],
    ['a push', [frame(FrameType.push, 0, 1, Buffer.alloc(4))]],
    ['a window without end', [window(0), window(0)]],
    ['a window of nothing', [numberFrame(FrameType.window, 0, 0)]],
    ['too many settings', [settingsFrame(Array(33).fill([Setting.streamsMax, 1]))]],
    ['a header in many parts', [begun, many(9, frame(FrameType.continuation, 0, 1, NOTHING))]]
  ] as const) {
    const client = await peer()
    await client.send(...frames)
    t.ok(client.hasEnded || client.goAwayCode !== undefined, what)
    // After some errors Node.js only sends GOAWAY, and leaves the socket to the timeouts.
    clock.advance(IDLE_MS + 3_000)
    await client.ended()
  }
})

t.test('a flood of frames that ask for nothing ends the connection', async t => {
  const { peer, clock, streams } = await serve(t)
  for (const [what, one] of [
    ['pings', PING],
    ['settings', settingsFrame([])],
    ['priorities', frame(FrameType.priority, 0, 1, Buffer.alloc(5))],
    ['empty data', frame(FrameType.data, 0, 1, NOTHING)],
    ['tiny windows', numberFrame(FrameType.window, 0, 1)],
    ['trailers', request(1, NOTHING)],
    ['unknown frames', frame(99, 0, 0, NOTHING)]
  ] as const) {
    const client = await peer()
    await client.send(openRequest(1))
    for (let second = 0; second < 2; second++) {
      // Parts this small stay below nghttp2's own limit of unread responses.
      for (let part = 0; part < 10; part++) await client.send(many(500, one))
      clock.advance(1_000)
    }
    await client.send()
    t.ok(client.hasEnded || client.goAwayCode !== undefined, what)
    if (what === 'pings') t.equal(client.goAwayCode, ENHANCE_YOUR_CALM)
    // After some GOAWAYs, Node.js 24 leaves the connection to our timeouts.
    await until(() => {
      clock.advance(1_000)
      return client.hasEnded
    })
    t.ok(streams.at(-1)!.isOver, what)
  }
})

t.test('the same frames spread over time are no problem', async t => {
  const { peer, clock } = await serve(t)
  const client = await peer()
  for (let second = 0; second < 5; second++) {
    for (let part = 0; part < 3; part++) await client.send(many(500, PING))
    clock.advance(1_000)
  }
  await client.send()
  t.strictSame([client.hasEnded, client.goAwayCode], [false, undefined])
})

t.test('a client that keeps resetting requests gets GOAWAY', async t => {
  const { peer, streams } = await serve(t)
  const client = await peer()
  const reset = (id: number): Buffer => numberFrame(FrameType.reset, id, ErrorCode.cancel)
  await client.send(many(20_000, id => Buffer.concat([openRequest(id), reset(id)])))
  await until(() => client.hasEnded || client.goAwayCode !== undefined)
  t.ok(streams.length < 12_000, `${streams.length} reached the server`)
})

t.test('a client that cancels thousands of requests keeps the others', async t => {
  const { peer, streams, clock } = await serve(t)
  const client = await peer()
  await client.send(many(9_001, openRequest))
  for (const from of [2, 9_002]) {
    await client.send(many(4_500, id => numberFrame(FrameType.reset, from + id, ErrorCode.cancel)))
    clock.advance(1_000)
  }
  respond(streams[0]!)
  await until(() => client.hasEnded || client.of(FrameType.data).length > 0)
  const codes = client.of(FrameType.goAway).map(({ payload }) => payload.readUInt32BE(4))
  // Older versions of Node.js cannot raise nghttp2's limit, so new calls move to a new connection.
  const isRaised = resetLimitFor(10_000).streamResetBurst > 10_000
  t.strictSame([client.hasEnded, codes], [false, isRaised ? [] : [ErrorCode.none]])
})

t.test('data within the window of a paused or rejected request is no flood', async t => {
  const pause = (stream: Http2Stream): void => stream.pause()
  for (const handle of [pause, respond]) {
    const { peer, clock } = await serve(t, handle)
    const client = await peer()
    await client.send(many(5, openRequest))
    if (handle === respond) await until(() => client.of(FrameType.reset).length === 5)
    clock.advance(3_000)
    for (let id = 1; id < 10; id += 2) {
      await client.send(many(20, frame(FrameType.data, 0, id, Buffer.alloc(16_384))))
      clock.advance(1_000)
    }
    await client.send()
    t.strictSame([client.hasEnded, client.goAwayCode], [false, undefined], handle.name)
  }
})

t.test('a connection has a limited number of streams', async t => {
  const { peer, streams } = await serve(t, () => {}, { streamsMax: 10 })
  await (await peer()).send(many(11, request))
  t.equal(streams.length, 10)
})

t.test('a request with too large or too many headers is reset', async t => {
  const { peer, streams } = await serve(t)
  const client = await peer()
  // One field enters the compression table, and each further byte repeats it.
  const repeated = (value: string, count: number): Buffer => {
    const field = headerBlock({ a: value }).fill(0x40, 0, 1)
    return Buffer.concat([POST, field, Buffer.alloc(count, 0x80 | 62)])
  }
  await client.send(request(1, repeated('x'.repeat(4_000), 20)), request(3, repeated('x', 200)))
  await until(() => client.of(FrameType.reset).length === 2)
  t.equal(streams.length, 0)
  await client.send(request(5, repeated('x', 2)))
  t.equal(streams[0]?.header('a'), 'x', 'of a repeated header, the first value counts')
})

t.test('when open requests take too much memory, the largest connection is closed', async t => {
  const { peer, streams } = await serve(t, () => {}, { streamBytesMax: 200_000 })
  const [modest, greedy] = [await peer(), await peer()]
  await modest.send(request(1))
  const large = headerBlock({ ...FIELDS, a: 'x'.repeat(15_000) })
  await greedy.send(many(20, id => request(id, large)))
  await greedy.ended()
  await modest.send(request(3))
  t.equal(streams.filter(stream => !stream.isOver).length, 2)
})

t.test('a stream with a response is closed, also if its client never ends the request', async t => {
  for (const data of [null, NOTHING, Buffer.from('x')]) {
    const { peer } = await serve(t, stream => stream.end(OK, data, { end: 'yes' }))
    const client = await peer()
    await client.send(many(50, openRequest))
    await until(() => client.of(FrameType.reset).length === 50)
    t.ok(client.of(FrameType.reset).every(each => each.payload.readUInt32BE() === ErrorCode.none))
    const last = client.frames.filter(({ id }) => id === 99).slice(-2)
    t.match(last, [{ type: FrameType.headers, flags: 5 }, { type: FrameType.reset }], 'in order')
    await client.send(frame(FrameType.data, Flag.endStream, 99, Buffer.alloc(10)))
    t.notOk(client.hasEnded, 'data under way does no harm')
  }
})

t.test('a response is complete only if all of it was sent', async t => {
  const results: boolean[] = []
  const { peer } = await serve(t, stream => {
    stream.listener = { received() {}, ended() {}, closed: is => void results.push(is) }
    stream.end(OK, Buffer.alloc(Number(stream.header('size'))), {})
  })
  const client = await peer()
  const sized = (id: number, size: string) => request(id, headerBlock({ ...FIELDS, size }))
  await client.send(sized(1, '10'))
  await until(() => results.length === 1)
  // Larger than the client's window.
  await client.send(sized(3, '100000'), sized(5, '100000'))
  await client.send(numberFrame(FrameType.reset, 3, ErrorCode.none))
  client.socket.destroy()
  await until(() => results.length === 3)
  t.strictSame(results, [true, false, false])
})

t.test('a connection that never begins is closed after ten seconds', async t => {
  const { raw, clock, peer } = await serve(t)
  const client = raw(PREFACE.subarray(0, 5))
  await until(() => client.frames.length > 0)
  clock.advance(9_000)
  client.socket.write(PREFACE.subarray(5, 10))
  await peer()
  t.notOk(client.hasEnded)
  clock.advance(1_000)
  await client.ended()
})

t.test('a silent client with an open stream is pinged, and closed without a response', async t => {
  const { peer, clock, streams } = await serve(t)
  const client = await peer()
  await client.send(openRequest(1))
  const pings = () => client.of(FrameType.ping).filter(({ flags }) => flags === 0)
  for (let i = 1; i <= 12; i++) {
    clock.advance(IDLE_MS / 2 + 1_000)
    await until(() => pings().length === i)
    await client.send(frame(FrameType.ping, Flag.ack, 0, pings().at(-1)!.payload))
  }
  clock.advance(IDLE_MS)
  t.notOk(streams[0]!.isOver)
  clock.advance(1_000)
  t.ok(streams[0]!.isOver)
  await client.ended()
})

t.test('a connection without streams gets GOAWAY, and is closed if it stays', async t => {
  const { peer, clock, raw } = await serve(t, respond, { connectionsMax: 1 })
  const client = await peer()
  await raw(PREFACE).ended()
  clock.advance(IDLE_MS - 1_000)
  await client.send()
  t.equal(client.goAwayCode, undefined)
  clock.advance(1_000)
  await client.ended()
  t.equal(client.goAwayCode, ErrorCode.none)
  clock.advance(2_000)
  await new Promise(setImmediate)
  t.notOk((await peer()).hasEnded, 'another client can connect')
})

t.test('an address has a limited number of connections', async t => {
  limitConnectionsByAddress(1, silentLogger)
  t.teardown(() => limitConnectionsByAddress(Number.POSITIVE_INFINITY, silentLogger))
  const { peer } = await serve(t)
  t.notOk((await peer()).hasEnded)
  t.ok((await peer()).hasEnded)
})

t.test('a stop does not wait for a connection that has sent nothing', async t => {
  const { raw, peer } = await serve(t)
  const silent = raw(NOTHING)
  await peer()
  t.notOk(silent.hasEnded)
})
