// tier: thorough (takes seconds)
import { once } from 'node:events'
import { connect } from 'node:net'
import { status } from '@grpc/grpc-js'
import t from 'tap'
import { ClientType, Code } from '../../src/proxy/wire/index.ts'
import { generator } from '../helpers/generator.ts'
import { RpcClient, startProxy } from './rpcClient.ts'

/** No broker listens there: these tests need none. */
const NO_NAME_SERVER = '127.0.0.1:1'

t.test('traffic that is not HTTP/2 closes only its own connection', async t => {
  const { port } = await startProxy(t, NO_NAME_SERVER)
  const random = generator(7)
  const noise = (bytes: number): Buffer =>
    Buffer.from(Array.from({ length: bytes }, () => Math.floor(random() * 256)))
  const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
  const settings = Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0])
  // HEADERS of a POST without a content type, and RST_STREAM.
  const reset = Buffer.from('00000601040000000183868441016100000403000000000100000008', 'hex')
  for (let round = 0; round < 20; round++) {
    for (const bytes of [
      Buffer.from('GET / HTTP/1.1\r\n\r\n'),
      noise(100),
      Buffer.concat([preface, noise(500)]),
      Buffer.concat([preface, settings, noise(300)]),
      Buffer.concat([preface, settings, reset]),
      preface.subarray(0, 5),
      Buffer.concat([Buffer.from([0x16, 3, 1]), noise(200)])
    ]) {
      const socket = connect(port, '127.0.0.1')
      socket.on('error', () => {})
      await once(socket, 'connect')
      await new Promise(sent => socket.write(bytes, sent))
      if (round % 2 === 0) socket.destroy()
      else socket.resetAndDestroy()
    }
  }
  const client = new RpcClient(port, 'good')
  t.teardown(() => client.close())
  const response = await client.call('SendMessage', { messages: [] })
  t.equal(response.status?.code, Code.MESSAGE_CORRUPTED, 'it still answers')
})

t.test('nobody wants too much at once', async t => {
  const { port } = await startProxy(t, NO_NAME_SERVER)
  const client = new RpcClient(port, 'greedy')
  t.teardown(() => client.close())
  const topics = Array.from({ length: 2_001 }, (_, i) => ({ name: `T${i}` }))
  await t.rejects(
    client.settle({ clientType: ClientType.PRODUCER, publishing: { topics } }),
    /2001 topics, limit 2000/
  )
  const message = { topic: { name: 'T' }, body: Buffer.from('x') }
  const response = await client.call('SendMessage', { messages: Array(1_025).fill(message) })
  t.match(response.status, { code: Code.BAD_REQUEST, message: /at most 1024/ })
  const empty = await client
    .call('SendMessage', { messages: Array(600_000).fill({}) }, 300_000)
    .catch(e => e)
  t.match(empty, { code: status.INTERNAL, details: /malformed/ }, 'a message of nothing but fields')
  const nobody = new RpcClient(port, ' ')
  t.teardown(() => nobody.close())
  t.equal((await nobody.call('Heartbeat', {})).status?.code, Code.CLIENT_ID_REQUIRED)
})
