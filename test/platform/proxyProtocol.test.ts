// tier: default
import { once } from 'node:events'
import { connect } from 'node:net'
import { connect as connectTls } from 'node:tls'
import t from 'tap'
import {
  createRealPlatform,
  limitConnectionsByAddress,
  silentLogger,
  trustLoadBalancers
} from '../../src/platform/index.ts'
import { parseProxyHeader } from '../../src/platform/sockets/proxyProtocol.ts'
import { listenForStreams } from '../../src/platform/sockets/streams.ts'
import { TLS_DEFAULTS } from '../../src/platform/tls/tls.ts'

const SIGNATURE = '0d0a0d0a000d0a515549540a'
const TEXT = Buffer.from('PROXY TCP4 203.0.113.7 10.0.0.1 4000 10911\r\n')
const BINARY = Buffer.from(`${SIGNATURE}2111000fcb0071070a0000010fa02a9f040000`, 'hex')

t.test('headers of both versions name the client', async t => {
  const client = { address: '203.0.113.7', port: 4000 }
  for (const header of [TEXT, BINARY]) {
    const more = Buffer.concat([header, Buffer.from('more')])
    t.same(parseProxyHeader(more), { bytes: header.length, client })
    const parts = Array.from(header, (_, end) => parseProxyHeader(header.subarray(0, end)))
    t.same([...new Set(parts)], ['incomplete'])
  }
  const ipv6 = `${SIGNATURE}21210024${'20010db8'.padEnd(31, '0')}1${'0'.repeat(32)}0fa02a9f`
  t.match(parseProxyHeader(Buffer.from(ipv6, 'hex')), { client: { address: '2001:db8::1' } })
  t.same(parseProxyHeader(Buffer.from(`${SIGNATURE}20000000`, 'hex')), { bytes: 16, client: null })
  t.same(parseProxyHeader(Buffer.from('PROXY UNKNOWN\r\n')), { bytes: 15, client: null })
  t.same(parseProxyHeader(Buffer.from('PRI * HTTP/2.0')), { bytes: 0, client: null })
  for (const bad of [
    Buffer.from('PROXY TCP4 host 10.0.0.1 1 2\r\n'),
    Buffer.from('PROXY '.padEnd(200, 'x')),
    Buffer.from(`${SIGNATURE}2111000100`, 'hex')
  ])
    t.equal(parseProxyHeader(bad), 'invalid')
})

t.test("ports take the client's address from a trusted load balancer only", async t => {
  t.teardown(() => {
    trustLoadBalancers([])
    limitConnectionsByAddress(Number.POSITIVE_INFINITY, silentLogger)
  })
  const at = { host: '127.0.0.1', port: 0 }
  const sockets = await createRealPlatform().network.listen({ ...at, tls: true }, socket => {
    const space = Buffer.alloc(16_384)
    socket.onData({
      nextSpace: () => space,
      received: bytes =>
        socket.write([Buffer.from(`${socket.remoteAddress} ${space.subarray(0, bytes)}`)])
    })
  })
  const options = { ...at, tls: TLS_DEFAULTS, connectionsMax: 100, protocol: 'echo' }
  const streams = await listenForStreams(options, (stream, opened) => {
    opened()
    stream.on('data', chunk => stream.write(`${stream.remoteAddress} ${chunk}`))
  })
  const all: { destroy(): void }[] = []
  t.teardown(async () => {
    for (const socket of all) socket.destroy()
    await Promise.all([sockets.close(), streams.close()])
  })
  const open = (port: number, first: Buffer | string) => {
    const socket = connect(port, at.host).on('error', () => {})
    all.push(socket)
    socket.write(first)
    return socket
  }
  const echoOf = async (socket: NodeJS.EventEmitter) => String((await once(socket, 'data'))[0])
  for (const { port } of [sockets, streams]) {
    trustLoadBalancers(['10.0.0.0/8'])
    t.equal(await echoOf(open(port, TEXT)), `127.0.0.1 ${TEXT}`)
    trustLoadBalancers(['127.0.0.0/8'])
    t.equal(await echoOf(open(port, 'direct')), '127.0.0.1 direct')
    const plain = open(port, `${TEXT}first`)
    t.equal(await echoOf(plain), '203.0.113.7 first')
    plain.write('second')
    t.equal(await echoOf(plain), '203.0.113.7 second')
    const below = open(port, BINARY)
    await once(below, 'connect')
    const secure = connectTls({ socket: below, rejectUnauthorized: false }).on('error', () => {})
    secure.write('encrypted')
    t.equal(await echoOf(secure), '203.0.113.7 encrypted')

    limitConnectionsByAddress(1, silentLogger)
    const from = (address: string) => open(port, `PROXY TCP4 ${address} 10.0.0.1 1 2\r\nx`)
    t.equal(await echoOf(from('192.0.2.1')), '192.0.2.1 x')
    await new Promise(closed => from('192.0.2.1').resume().once('close', closed))
    t.equal(await echoOf(from('192.0.2.2')), '192.0.2.2 x', 'the limit is that of each client')
    limitConnectionsByAddress(Number.POSITIVE_INFINITY, silentLogger)
  }
})
