// tier: default; needs: chromium
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import t from 'tap'
import { startCluster } from '../client/cluster.ts'
import { confirm, inBrowser, openPage } from './browser.ts'
import { openConsole } from './console.ts'

t.test('a viewer changes between clusters', inBrowser(), async t => {
  const [one, two] = await Promise.all([startCluster(t, 1), startCluster(t, 1)])
  await Promise.all([one.settled(), two.settled()])
  await Promise.all([one.topic('First', 1), two.topic('Second', 1)])
  const console = await openConsole(t, one.nameServer)
  const page = await openPage(t)
  await page.goto(`${console.url}/name-servers`)
  await page.getByRole('link', { name: 'Add name servers' }).click()
  await page.getByLabel('Name servers').fill(two.nameServer)
  await page.getByRole('button', { name: 'Continue' }).click()
  t.match(await confirm(page, 'Add name servers'), `clusters of ${two.nameServer} too`)
  await page.getByRole('link', { name: 'Continue' }).click()
  await page.getByRole('link', { name: 'Show', exact: true }).click()
  await page.getByRole('link', { name: 'Topics' }).click()
  await page.getByRole('link', { name: 'Second' }).waitFor()

  // A form from before the change must not act on the other cluster.
  await page.goto(`${console.url}/actions/createTopic`)
  await page.getByLabel('Topic', { exact: true }).fill('Third')
  await page.getByRole('button', { name: 'Continue' }).click()
  await page.context().request.get(`${console.url}/?nameServers=${one.nameServer}`)
  await page.getByRole('button', { name: 'Create topic' }).click()
  t.match(await page.getByRole('alert').innerText(), 'has changed')
  t.match(await page.locator('pre').innerText(), `-n ${one.nameServer}`)

  const names = async (fields: string): Promise<string[]> => {
    const { rows } = await console.json<{ rows: { name: string }[] }>(`/topics${fields}`)
    return rows.map(({ name }) => name)
  }
  t.strictSame(await names(''), ['First'], 'other viewers see the default')
  t.strictSame(await names(`?nameServers=${two.nameServer}`), ['Second'])
  const typo = await console.post('deleteTopic?nameServers=127.0.0.1:1', { topic: 'First' })
  t.equal(typo.status, 404, 'no other cluster instead')

  const servers = { servers: two.nameServer }
  t.equal((await console.post('preferNameServers', servers)).status, 200)
  t.strictSame(await names(''), ['Second'], 'the default applies to everybody')
  t.equal((await console.post('removeNameServers', servers)).status, 200)
  t.strictSame(await names(''), ['First'])
  t.equal((await console.post('removeNameServers', { servers: one.nameServer })).status, 409)
  t.equal((await console.post('addNameServers', { servers: 'nowhere:x' })).status, 400)
})

/** First byte of a TLS handshake. */
const HANDSHAKE = 22

t.test(
  'an administrator switches TLS, as on the OPS page of the original',
  inBrowser(),
  async t => {
    const cluster = await startCluster(t, 1)
    await cluster.settled()
    await cluster.topic('First', 1)
    // The first handshake creates the test certificate, which can outlast the console's connect
    // timeout on a busy machine.
    const nameServerPort = Number(cluster.nameServer.split(':')[1])
    const first = connectTls({ port: nameServerPort, host: '127.0.0.1', rejectUnauthorized: false })
    await once(first, 'secureConnect')
    first.destroy()
    // Proxies between the console and the name server, and inspects the first bytes of each
    // connection.
    const begun: boolean[] = []
    const sockets: Socket[] = []
    const relay = createServer(socket => {
      const server = connect(nameServerPort, '127.0.0.1')
      sockets.push(socket, server)
      for (const each of [socket, server]) each.on('error', () => {})
      socket.once('data', data => begun.push(data[0] === HANDSHAKE))
      socket.pipe(server).pipe(socket)
    })
    await new Promise<void>(resolve => relay.listen(0, '127.0.0.1', resolve))
    t.teardown(() => {
      for (const socket of sockets) socket.destroy()
      relay.close()
    })
    const { port } = relay.address() as { port: number }
    const console = await openConsole(t, `127.0.0.1:${port}`)
    t.match(await console.json('/name-servers'), { usesTls: false })
    t.match(await console.json('/topics'), { rows: [{ name: 'First' }] })
    t.notOk(begun.includes(true))

    const page = await openPage(t)
    await page.goto(`${console.url}/name-servers`)
    await page.getByRole('link', { name: 'Turn on' }).click()
    begun.length = 0
    t.match(await confirm(page, 'Switch TLS'), 'connects to name servers and brokers with TLS')
    t.match(await console.json('/topics'), { rows: [{ name: 'First' }] })
    t.ok(begun.length > 0 && !begun.includes(false), 'all new connections')
    t.match(await console.json('/name-servers'), { usesTls: true })
    t.equal((await console.post('switchTls', { on: false })).status, 200)
    t.match(await console.json('/name-servers'), { usesTls: false })
  }
)
