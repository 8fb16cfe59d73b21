// tier: default
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import process from 'node:process'
import t, { type Test } from 'tap'
import { HttpClient } from '../../src/platform/index.ts'

/** Starts a server that closes each connection at the request after `responses` responses. */
async function start(t: Test, responses: number) {
  const sockets: Socket[] = []
  const server = createServer(socket => {
    let left = responses
    sockets.push(socket)
    socket.on('error', () => {})
    socket.on('data', () =>
      left-- > 0 ? socket.write('HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n') : socket.end()
    )
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const client = new HttpClient()
  t.teardown(() => {
    client.close()
    server.close()
  })
  const url = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const send = async (method: string): Promise<number> => {
    const { status } = await client.request({ method, url, headers: {} })
    // The connection returns to the pool after the response.
    await new Promise(setImmediate)
    return status
  }
  return { send, sockets, client, url }
}

t.test('only a write fails when the server closes a reused connection', async t => {
  const { send } = await start(t, 1)
  for (const method of ['GET', 'GET', 'HEAD', 'DELETE']) t.equal(await send(method), 200)
  await t.rejects(send('PUT'), { code: 'ECONNRESET' })
})

t.test('a request on a new connection is not retried', async t => {
  const { send, sockets } = await start(t, 0)
  await t.rejects(send('GET'), { code: 'ECONNRESET' })
  t.equal(sockets.length, 1)
})

t.test('an unused connection is closed before the server would close it', async t => {
  const { send, sockets } = await start(t, 1)
  await send('PUT')
  await once(sockets[0]!, 'close')
  t.equal(await send('PUT'), 200)
})

t.test('a proxy has as long for a tunnel as a server for a response', async t => {
  const { client, url } = await start(t, 0)
  t.intercept(process, 'env', { value: { HTTPS_PROXY: url.href } })
  const opened: Socket[] = []
  const record = (event: unknown): void => void opened.push((event as { socket: Socket }).socket)
  subscribe('net.client.socket', record)
  t.teardown(() => void unsubscribe('net.client.socket', record))
  const request = { method: 'GET', url: new URL('https://bucket.invalid'), headers: {} }
  await t.rejects(client.request(request), /CONNECT/)
  t.ok(opened.some(({ timeout }) => timeout === 15_000))
})
