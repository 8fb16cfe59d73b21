// tier: thorough (waits for timeouts in real time)
import { open, readdir } from 'node:fs/promises'
import net from 'node:net'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import t, { type Test } from 'tap'
import {
  collectedBlocks,
  createRealPlatform,
  fill,
  silentLogger
} from '../../../src/platform/index.ts'
import { DEFAULT_TIMINGS } from '../../../src/raft/core/index.ts'
import { Inbound, type InboundEvents } from '../../../src/raft/node/transport/inbound.ts'
import { PeerStream, type PeerStreamEvents } from '../../../src/raft/node/transport/peerStream.ts'
import { SharedSecret } from '../../../src/raft/node/transport/sharedSecret.ts'
import {
  Capability,
  encodeFrameHead,
  encodeMessage,
  FrameType,
  type Hello,
  type HelloReply,
  helloCodec,
  helloReplyCodec,
  PeerFrameReader,
  WireRejectCode
} from '../../../src/raft/wire/index.ts'
import { freePort } from '../../helpers/freePorts.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'
import { Cluster, type TestNode, until } from './cluster.ts'

const HELLO: Hello = {
  protocol: 1,
  clusterId: '',
  group: 'RaftNode00',
  nodeId: 'n1',
  nodeUid: 'ff'.repeat(16),
  term: 0,
  lastIndex: 0,
  lastTerm: 0,
  logStart: 1,
  empty: false,
  recovering: false,
  capabilities: Capability.base,
  diskBytes: 0,
  stateBytes: 0,
  acknowledged: '',
  internalAddress: '',
  brokerAddress: '',
  incarnation: 1,
  configurationVersion: 0,
  memberRole: 0,
  raftAddress: '',
  segmentBytes: 1024 * 1024,
  processId: '',
  aliveMs: 0,
  nonce: '',
  proof: ''
}

/** A connection to a raft port, byte by byte. */
class Outsider {
  readonly #socket: net.Socket
  readonly replies: HelloReply[] = []
  pongs = 0
  closed = false

  constructor(port: number) {
    const reader = new PeerFrameReader(1 << 20, collectedBlocks)
    this.#socket = net.connect({ port, host: '127.0.0.1' })
    this.#socket.on('data', chunk => {
      fill(reader, chunk)
      for (let frame = reader.next(); frame !== null; frame = reader.next()) {
        if (frame.type === FrameType.helloReply) {
          this.replies.push(helloReplyCodec.decode(frame.header))
        }
        if (frame.type === FrameType.pong) this.pongs += 1
      }
    })
    this.#socket.on('error', () => {})
    this.#socket.on('close', () => {
      this.closed = true
    })
  }

  write(...buffers: Uint8Array[]): void {
    this.#socket.write(Buffer.concat(buffers))
  }

  hello(fields: Partial<Hello>): void {
    const header = helloCodec.encode({ ...HELLO, ...fields })
    this.write(encodeFrameHead(FrameType.hello, header, 0))
  }

  async reply(): Promise<HelloReply> {
    await until(() => this.replies.length > 0, 'a HelloReply')
    return this.replies[0]!
  }

  async end(): Promise<void> {
    await until(() => this.closed, 'the connection to be closed')
  }

  pause(): void {
    this.#socket.pause()
  }

  destroy(): void {
    this.#socket.destroy()
  }
}

function portOf(cluster: Cluster, node: TestNode): number {
  return cluster.peers.find(peer => peer.id === node.id)!.port
}

function knock(t: Test, cluster: Cluster, node: TestNode): Outsider {
  const outsider = new Outsider(portOf(cluster, node))
  t.teardown(() => outsider.destroy())
  return outsider
}

async function send(node: TestNode, texts: readonly string[], padBytes = 0): Promise<void> {
  const before = node.texts.length
  for (const text of texts) node.propose(text, padBytes)
  await until(() => node.texts.length >= before + texts.length, `${texts.join()} on ${node.id}`)
}

t.test('peers that may connect to a node', async t => {
  const cluster = await Cluster.of(t, 3)
  await cluster.start()
  const leader = await cluster.leader()
  await send(leader, ['a'])
  await cluster.agreeOn(['a'])
  const [node] = cluster.followersOf(leader) as [TestNode]
  const other = leader.id

  t.test('not one of another group, version, cluster or unknown name', async t => {
    const cases: [Partial<Hello>, number | null, RegExp][] = [
      [{ group: 'Other' }, WireRejectCode.group, /group Other/],
      [{ protocol: 9 }, WireRejectCode.protocol, /protocol 9/],
      [{ capabilities: 1063 }, WireRejectCode.protocol, /without feature level 4: stop all/],
      [{ nodeId: other, clusterId: 'beef' }, null, /group beef/],
      [{ nodeId: 'n9' }, null, /n9 is not a member/],
      [{ nodeId: node.id }, null, /not the node that was expected/],
      // As the younger process, it would be rejected before the core sees its uid.
      [{ nodeId: other, nodeUid: 'beef', aliveMs: 3_600_000 }, null, /another node runs as/]
    ]
    for (const [fields, code, remark] of cases) {
      const outsider = knock(t, cluster, node)
      outsider.hello(fields)
      const reply = await outsider.reply()
      t.not(reply.refuseCode, 0)
      if (code !== null) t.equal(reply.refuseCode, code)
      t.match(reply.remark, remark)
      await outsider.end()
      await until(() => node.lines.some(line => remark.test(line.message)), `${remark} in the log`)
    }
  })

  t.test('two peers that are rejected alternately are logged once each', async t => {
    for (const group of ['One', 'Two', 'One', 'Two']) {
      const outsider = knock(t, cluster, node)
      outsider.hello({ group })
      await outsider.end()
    }
    t.equal(
      node.lines.filter(line => /^LMQ1045: Rejected .*group (One|Two)/.test(line.message)).length,
      2
    )
  })

  t.test('nobody who does not begin with a Hello', async t => {
    const frame = encodeMessage({
      type: 'timeoutNow',
      term: 99,
      leaderId: other,
      lastIndex: 1,
      degraded: false,
      congested: false
    })
    const first: Uint8Array[] = [
      Buffer.from('GET / HTTP/1.1\r\nHost: x\r\n\r\n'),
      Buffer.alloc(64),
      Buffer.from('7fffffff00000100', 'hex'),
      encodeFrameHead(frame.type, frame.header, 0),
      encodeFrameHead(FrameType.hello, Buffer.from('ffffff', 'hex'), 0),
      encodeFrameHead(FrameType.hello, Buffer.alloc(65_000), 16_000)
    ]
    for (const bytes of first) {
      const outsider = knock(t, cluster, node)
      outsider.write(bytes)
      await outsider.end()
      t.equal(outsider.replies.length, 0)
    }
    t.ok(node.lines.some(line => line.message.includes('Dropped a connection of an unknown peer')))
  })

  t.test('nor as many as can connect: they keep no member out', async t => {
    const crowd = Array.from({ length: 80 }, () => knock(t, cluster, node))
    await until(() => crowd.filter(one => one.closed).length >= 16, 'the oldest to be dropped')
    const late = cluster.followersOf(leader).find(other => other !== node)!
    await late.kill()
    await late.start()
    await until(
      () => late.raft.status().peers.every(peer => peer.connected),
      'the restarted member to be let in'
    )
    for (const one of crowd) one.destroy()
  })

  t.test('and all that leaves the group at work', async t => {
    t.equal(leader.raft.ready, true)
    const { term } = leader.raft
    await send(leader, ['b'])
    await cluster.agreeOn(['a', 'b'])
    t.equal(leader.raft.term, term)
  })
})

t.test('a member that sends nonsense loses its connection and nothing else', async t => {
  const cluster = await Cluster.of(t, 3)
  await cluster.start()
  const leader = await cluster.leader()
  await send(leader, ['a'])
  await cluster.agreeOn(['a'])
  const [victim, spoken] = cluster.followersOf(leader) as [TestNode, TestNode]
  const spy = knock(t, cluster, spoken)
  spy.hello({ group: 'Other' })
  const known = await spy.reply()
  await spoken.kill()
  const bad: [string, Uint8Array[]][] = [
    ['a frame shorter than its header', [Buffer.from('0000000cffff0300', 'hex'), Buffer.alloc(4)]],
    ['a frame of 2 GiB', [Buffer.from('7fffffff00000300', 'hex')]],
    [
      'an append whose entries are noise',
      [
        (() => {
          const message = {
            type: 'append',
            term: 1,
            leaderId: spoken.id,
            prevIndex: 0,
            prevTerm: 0,
            commit: 0,
            count: 1,
            payloadBytes: 100,
            readSeq: 0,
            logStart: 1,
            streamSeq: 1,
            toIncarnation: 1,
            unfit: false,
            toUid: ''
          } as const
          const { type, header } = encodeMessage(message)
          return encodeFrameHead(type, header, 100)
        })(),
        Buffer.alloc(100, 0x5a)
      ]
    ],
    ['an unknown result', [encodeFrameHead(FrameType.appendReply, Buffer.from('1863', 'hex'), 0)]]
  ]
  for (const [what, bytes] of bad) {
    const outsider = knock(t, cluster, victim)
    outsider.hello(known)
    t.equal((await outsider.reply()).refuseCode, 0, `${what}: is let in first`)
    outsider.write(encodeFrameHead(FrameType.ping, new Uint8Array(0), 0))
    await until(() => outsider.pongs === 1, 'a pong')
    outsider.write(encodeFrameHead(200, Buffer.from('00', 'hex'), 0))
    outsider.write(...bytes)
    await outsider.end()
    t.pass(what)
  }
  t.strictSame(victim.fatals, [])
  await spoken.start()
  await send(leader, ['b'])
  await cluster.agreeOn(['a', 'b'])
})

/** Starts a stream to a server that accepts its Hello, and then calls `accepted`. */
async function streamTo(
  t: Test,
  accepted: (socket: net.Socket) => void,
  events: Partial<PeerStreamEvents> = {}
): Promise<{ stream: PeerStream; logger: RecordingLogger }> {
  const server = net.createServer(socket => {
    t.teardown(() => socket.destroy())
    socket.on('error', () => {})
    socket.once('data', () => {
      const reply = helloReplyCodec.encode({ ...HELLO, refuseCode: 0, remark: '' })
      socket.write(encodeFrameHead(FrameType.helloReply, reply, 0))
      accepted(socket)
    })
  })
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as net.AddressInfo
  const logger = new RecordingLogger()
  const stream = new PeerStream(
    { id: 'n1', addresses: [{ host: '127.0.0.1', port }] },
    {
      platform: createRealPlatform(),
      logger,
      secret: new SharedSecret({}, createRealPlatform().random),
      timings: {
        ...DEFAULT_TIMINGS,
        reconnectMinMs: 20,
        reconnectMaxMs: 200,
        connectTimeoutMs: 60_000
      },
      events: {
        hello: () => HELLO,
        peerTimeoutMs: () => 60_000,
        reported() {},
        streamUp: () => null,
        streamDown: () => {},
        peerGone: () => {},
        frame: () => {},
        chunkDone: () => {},
        rejectedBy: () => {},
        ...events
      }
    }
  )
  t.teardown(() => {
    stream.stop()
    server.close()
  })
  stream.start()
  return { stream, logger }
}

const lossesOf = ({ lines }: RecordingLogger): unknown[] =>
  lines.filter(({ message }) => message.startsWith('LMQ1047')).map(({ fields }) => fields['cause'])

t.test("an impostor at a member's address is retried like an unreachable member", async t => {
  let evaluated = 0
  const streamUp = () => {
    evaluated += 1
    return { code: WireRejectCode.group, remark: 'another uid' }
  }
  const fromMs = performance.now()
  const { logger } = await streamTo(t, () => {}, { streamUp })
  await until(() => evaluated >= 4, 'several attempts')
  const passedMs = performance.now() - fromMs
  t.ok(passedMs >= 3 * 200, `${evaluated} connections in ${passedMs} ms`)
  t.strictSame(
    logger.lines.map(({ message }) => message),
    ['LMQ1048: A node other than n1 responded at its address: another uid']
  )
})

t.test('a malformed reply ends its connection, and the next one works', async t => {
  const reply = (text: string): Buffer => encodeFrameHead(200, Buffer.from(text), 0)
  const replies = [
    Buffer.concat([reply('before'), Buffer.from('7fffffff00000300', 'hex'), reply('after')]),
    reply('next')
  ]
  const received: string[] = []
  const { logger } = await streamTo(t, socket => socket.write(replies.shift()!), {
    frame: (_, { header }) => received.push(Buffer.from(header).toString())
  })
  await until(() => received.includes('next'), 'a reply on the next connection')
  t.strictSame(received, ['before', 'next'])
  t.equal(lossesOf(logger).length, 1)
})

const MEBIBYTE = { bytes: Buffer.alloc(1024 * 1024) }

t.test('a member that does not read its requests loses its connection', async t => {
  const { stream, logger } = await streamTo(t, socket => socket.pause())
  await until(() => stream.up, 'the connection')
  for (let i = 0; i < 100; i++) {
    stream.send(encodeFrameHead(200, new Uint8Array(0), MEBIBYTE.bytes.length), [MEBIBYTE])
    stream.flush()
  }
  await until(() => lossesOf(logger).length > 0, 'the loss of the connection')
  t.match(lossesOf(logger)[0], /the peer does not read/)
  await until(() => stream.up, 'the next connection')
})

t.test('a member that does not read its replies loses its connection', async t => {
  const lost: string[] = []
  const events: InboundEvents = {
    hello: () => HELLO,
    peerTimeoutMs: () => 600_000,
    report: () => ({ diskBytes: 0, settings: '', brokerAddress: '', internalAddress: '' }),
    checkHello: () => null,
    inboundDown: peerId => lost.push(peerId),
    frame: () => {},
    chunkDone: () => {}
  }
  const platform = createRealPlatform()
  const inbound = new Inbound({
    platform,
    logger: silentLogger,
    secret: new SharedSecret({}, platform.random),
    events
  })
  const port = await freePort()
  await inbound.listen(port)
  const member = new Outsider(port)
  t.teardown(() => Promise.all([member.destroy(), inbound.close()]))
  member.hello({})
  await member.reply()
  member.pause()
  const respond = (mebibytes: number): void => {
    for (let i = 0; i < mebibytes; i++) {
      inbound.send('n1', encodeFrameHead(200, new Uint8Array(0), MEBIBYTE.bytes.length), [MEBIBYTE])
      inbound.flush()
    }
  }
  respond(60)
  await setImmediate()
  t.not(inbound.connectionOf('n1'), null, 'a few entries of the largest size may wait')
  respond(60)
  await until(() => lost.length > 0, 'the loss of the connection')
  t.strictSame([lost, inbound.connectionOf('n1')], [['n1'], null])
})

t.test('a node with the data of another cluster is rejected', async t => {
  const clusters: Cluster[] = []
  t.teardown(() => Promise.all(clusters.map(cluster => cluster.stop())))
  const dir = t.testdir({ one: {}, two: {} })
  const one = await Cluster.create(join(dir, 'one'), 1)
  clusters.push(one)
  await one.start()
  await one.leader()
  await one.nodes[0]!.raft.stop()
  const two = await Cluster.create(join(dir, 'two'), 3)
  clusters.push(two)
  const [n0, n1, n2] = two.nodes as [TestNode, TestNode, TestNode]
  await n0.start({ directory: join(dir, 'one', 'n0'), appliedIndex: 0 })
  await Promise.all([n1.start(), n2.start()])
  await until(() => n0.logged('Rejected n1') || n1.logged('rejects this node'), 'a rejection')
  t.notOk(n1.raft.ready || n2.raft.ready, 'no group is founded without n0')
})

t.test('an entry corrupted on a follower is restored from a peer', async t => {
  const cluster = await Cluster.of(t, 3)
  await cluster.start()
  const leader = await cluster.leader()
  const texts = Array.from({ length: 12 }, (_, at) => `m${at}`)
  await send(leader, texts, 2000)
  await cluster.agreeOn(texts)
  const [rotten] = cluster.followersOf(leader) as [TestNode]
  const entry = rotten.applied.find(({ bytes }) => bytes.includes('m5'))!
  await rotten.raft.stop()
  const data = join(rotten.directory, 'data')
  const [segment] = (await readdir(data)).filter(name => /^\d+$/.test(name)).sort()
  const file = await open(join(data, segment!), 'r+')
  await file.write(Buffer.from('rot'), 0, 3, entry.position + 500)
  await file.close()
  await rotten.start({ appliedIndex: 0 })
  await cluster.agreeOn(texts)
  t.ok(rotten.logged('Repaired a damaged entry'))
  t.ok((await rotten.raft.log.read(entry.position, entry.bytes.length)).equals(entry.bytes))
  t.equal(rotten.raft.status().trouble, null)
})

t.test('a port in use is reported to the caller', async t => {
  const port = await freePort()
  const server = net.createServer()
  await new Promise<void>(resolve => server.listen(port, resolve))
  t.teardown(() => void server.close())
  const cluster = await Cluster.of(t, 3)
  const [node] = cluster.nodes as [TestNode]
  const [own, ...others] = cluster.peers
  await node.open({ peers: [{ ...own!, port }, ...others] })
  await t.rejects(node.raft.start(), { code: 'EADDRINUSE' })
  await node.raft.stop()
  const isolated = await Cluster.create(join(t.testdirName, 'alone'), 1)
  t.teardown(() => isolated.stop())
  await isolated.nodes[0]!.start({ peers: [{ ...own!, port: 0 }] })
  await until(
    () => isolated.nodes[0]!.raft.ready,
    'a group of one that nobody may join needs no port'
  )
})

t.test('options that contradict each other are rejected', async t => {
  const cluster = await Cluster.of(t, 1)
  const node = cluster.nodes[0]!
  const peer = { id: 'n0', host: '127.0.0.1', port: 1 }
  await t.rejects(node.open({ peers: [{ ...peer, id: 'n5' }] }), { message: /n0 is not among/ })
  await t.rejects(node.open({ peers: [peer, peer] }), { message: /listed twice/ })
  await t.rejects(node.open({ preferredLeaderId: 'n7' }), { message: /preferred leader n7/ })
  await t.rejects(node.open({ appliedIndex: 5 }), { message: /applied up to entry 5/ })
})

t.test(
  'an older process of another cluster with the id of a member cuts no connection',
  async t => {
    const cluster = await Cluster.of(t, 3)
    await cluster.start()
    const leader = await cluster.leader()
    const member = cluster.followersOf(leader)[0]!
    leader.propose('a')
    await cluster.agreeOn(['a'])
    for (const aliveMs of [0, 3_600_000]) {
      const outsider = new Outsider(portOf(cluster, leader))
      const nodeUid = leader.raft.status().members.find(({ id }) => id === member.id)!.uid
      outsider.hello({ nodeId: member.id, nodeUid, clusterId: 'other', processId: 'z', aliveMs })
      t.match((await outsider.reply()).remark, 'belongs to group other')
      outsider.destroy()
    }
    t.notOk(leader.logged('an older process'))
  }
)
