// tier: thorough (a long series of cases)
import { readFileSync } from 'node:fs'
import { hash } from 'bcryptjs'
import t from 'tap'
import { ConsoleAccounts } from '../../src/dashboard/access/accounts.ts'
import { ACTIONS } from '../../src/dashboard/pages.ts'
import { type Clock, createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import { startCluster } from '../client/cluster.ts'
import { type Console, openConsole } from './console.ts'

// `htpasswd -nbB` prints hashes with this beginning.
const hashed = (await hash('secret', 4)).replace('$2b$', '$2y$')
const USERS = `admin=secret,1
hashed:${hashed}
reader=readonly
proxied=*,1
`

const platform = createRealPlatform()
/** Its timers never end. */
const stoppedClock: Clock = { ...platform.clock, after: () => ({ cancel: () => {} }) }

function basic(name: string, password: string): Record<string, string> {
  return { authorization: `Basic ${Buffer.from(`${name}:${password}`).toString('base64')}` }
}

/** Logs in by form. Returns the headers of further requests. */
async function login(console: Console, name: string, password: string): Promise<Response> {
  return console.fetch('/login?next=%2Ftopics', {
    method: 'POST',
    body: new URLSearchParams({ name, password })
  })
}

t.test('accounts and changes', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()

  t.test('with accounts, nobody sees anything before the login', async t => {
    const console = await openConsole(t, cluster.nameServer, { users: USERS })
    const page = await console.fetch('/topics?q=x')
    t.equal(page.status, 302)
    t.equal(page.headers.get('location'), '/login?next=%2Ftopics%3Fq%3Dx')
    t.equal((await console.fetch('/api/topics')).status, 401)
    t.equal((await console.post('createTopic', {})).status, 401)
    t.notMatch(await console.text('/login'), cluster.nameServer)

    t.equal((await login(console, 'admin', 'wrong')).status, 401)
    t.equal((await login(console, 'nobody', 'secret')).status, 401)
    t.equal((await login(console, 'proxied', '*')).status, 401, 'has no password')
    t.equal((await login(console, 'hashed', 'secret')).status, 303)
    const done = await login(console, 'admin', 'secret')
    t.equal(done.status, 303)
    t.equal(done.headers.get('location'), '/topics')
    const cookie = done.headers.get('set-cookie') ?? ''
    t.match(cookie, /HttpOnly; SameSite=Lax/)
    const session = { cookie: cookie.split(';')[0]! }
    t.equal((await console.fetch('/topics', { headers: session })).status, 200)
    const forged = { cookie: session.cookie.replace(/\.[^.]*$/, '.AAAA') }
    t.equal((await console.fetch('/api/topics', { headers: forged })).status, 401)
    t.equal(await console.statusAs('console.example.org'), 302, 'any host name, for a proxy')
  })

  t.test('a logout ends its session, and an export of passwords names the user', async t => {
    const lines: string[] = []
    const console = await openConsole(t, cluster.nameServer, {
      users: USERS,
      client: { accessKey: 'console', secretKey: 'unchecked' },
      auditFiles: (_, line) => lines.push(line)
    })
    const sessionOf = async (name: string, password: string): Promise<RequestInit> => {
      const { headers } = await login(console, name, password)
      return { headers: { cookie: headers.get('set-cookie')!.split(';')[0]! } }
    }
    const statusOf = async (session: RequestInit): Promise<number> =>
      (await console.fetch('/api/export?place=C&passwords=1', session)).status
    const [ended, other] = [await sessionOf('admin', 'secret'), await sessionOf('admin', 'secret')]
    await console.fetch('/logout', { ...ended, method: 'POST' })
    t.equal(await statusOf(ended), 401)
    t.equal(await statusOf(other), 200)
    t.equal(await statusOf(await sessionOf('reader', 'readonly')), 403)
    t.match(
      readFileSync(`${console.directory}/audit.log`, 'utf8'),
      '"admin","action":"exportPasswords"'
    )
    t.match(
      lines.map(line => JSON.parse(line)),
      [
        { action: 'LOGIN' },
        { action: 'LOGIN' },
        { action: 'LOGOUT', account: 'admin' },
        { action: 'DOWNLOAD', details: /passwords=1/ },
        { action: 'LOGIN' },
        { account: 'reader', resource: '/api/export', outcome: 'denied' }
      ]
    )
    for (const page of ['changes', 'denials'])
      t.equal((await console.fetch(`/audit/${page}`, other)).status, 200)
  })

  t.test('password guessing does not lock out other users', async t => {
    const accounts = new ConsoleAccounts(
      stoppedClock,
      platform.disk,
      `${t.testdir({ users: USERS })}/users`,
      silentLogger
    )
    const guess = (address: string): Promise<unknown> => accounts.login('admin', 'guess', address)
    const guessed = Array.from({ length: 17 }, () => guess('203.0.113.9'))
    for (let host = 0; host < 17; host++) guessed.push(guess(`2001:db8::1:${host}:0:0`))
    const rejected: number[] = []
    for (const [i, each] of guessed.entries()) each.catch(() => rejected.push(i))
    t.match(await accounts.login('admin', 'secret', '203.0.113.10'), { role: 'admin' })
    guess('::ffff:203.0.113.11').catch(() => {})
    t.match(await accounts.login('admin', 'secret', '::ffff:203.0.113.12'), { role: 'admin' })
    t.match(await accounts.login('admin', 'secret', '2001:db8:0:1::1'), { role: 'admin' })
    t.strictSame(rejected, [16, 33], 'the others wait')
  })

  t.test('a proxy names the address of a viewer', async t => {
    const options = { users: USERS, addressHeader: 'x-real-ip' }
    const console = await openConsole(t, cluster.nameServer, options)
    const read = (password: string, address: string): Promise<Response> =>
      console.fetch('/api/topics', {
        headers: { ...basic('admin', password), 'x-real-ip': address }
      })
    const guesses = [read('a', '203.0.113.9'), read('b', '203.0.113.9')]
    const first = await Promise.race([...guesses, read('secret', '203.0.113.10')])
    t.equal(first.status, 200)
    for (const { status } of await Promise.all(guesses)) t.equal(status, 401)
  })

  t.test('a reader sees everything and changes nothing, by any address', async t => {
    await cluster.topic('Orders', 2)
    const console = await openConsole(t, cluster.nameServer, { users: USERS })
    const headers = basic('reader', 'readonly')
    const page = await console.fetch('/topics/Orders', { headers })
    t.equal(page.status, 200)
    t.notMatch(await page.text(), '/actions/')
    for (const { name } of ACTIONS) {
      const fields = { topic: 'Orders', group: 'g', place: 'C', body: 'x', confirmed: 'yes' }
      t.equal((await console.post(name, fields, headers)).status, 403, `${name} by the API`)
      const path = `/actions/${name}`
      t.equal((await console.fetch(path, { headers })).status, 403, `${name}, its form`)
      const body = new URLSearchParams(fields)
      t.equal((await console.fetch(path, { method: 'POST', body, headers })).status, 403, name)
    }
    for (const method of ['PUT', 'DELETE', 'PATCH'])
      t.equal((await console.fetch('/topics/Orders', { method, headers })).status, 403, method)
    t.match(await (await console.fetch('/api/audit', { headers })).json(), { total: 0 })
  })

  t.test("another site's page can change nothing with a viewer's session", async t => {
    const console = await openConsole(t, cluster.nameServer)
    const body = new URLSearchParams({ topic: 'Nowhere', confirmed: 'yes' })
    const send = (headers: Record<string, string>): Promise<Response> =>
      console.fetch('/actions/deleteTopic', { method: 'POST', body, headers })
    t.equal((await send({ origin: 'http://elsewhere.example' })).status, 403)
    t.equal((await send({ 'sec-fetch-site': 'cross-site', origin: 'null' })).status, 403)
    t.equal((await send({ origin: console.url })).status, 404, 'there is no such topic')
    t.equal((await send({})).status, 404, 'a script')
  })

  t.test('a proxy names the user, and adds a path', async t => {
    const options = { users: USERS, userHeader: 'x-user', basePath: '/mq' }
    const console = await openConsole(t, cluster.nameServer, options)
    const as = async (user: string): Promise<string> =>
      (await console.fetch('/topics', { headers: { 'x-user': user } })).text()
    t.match(await as('proxied'), 'href="/mq/actions/createTopic"')
    t.notMatch(await as('somebody'), '/actions/')
    t.match(await as('somebody'), 'href="/mq/style.css"')
    t.equal(
      (await console.fetch('/topics')).headers.get('location'),
      '/mq/login?next=%2Fmq%2Ftopics'
    )
    const open = openConsole(t, cluster.nameServer, { ...options, host: '0.0.0.0' })
    await t.rejects(open, /needs server\.address=127\.0\.0\.1/)
  })

  t.test('changes are written down with who made them', async t => {
    const console = await openConsole(t, cluster.nameServer, { users: USERS })
    const headers = basic('admin', 'secret')
    const topic = { topic: 'Bills', place: 'C', writeQueues: 3 }
    const preview = await console.fetch('/api/actions/createTopic?preview=1', {
      method: 'POST',
      headers: { ...headers, 'content-type': 'application/json' },
      body: JSON.stringify(topic)
    })
    t.match(await preview.json(), { effect: [/Creates the topic Bills with 3 queues/] })
    t.equal((await console.fetch('/api/topics/Bills', { headers })).status, 404, 'not yet')
    t.equal((await console.post('createTopic', topic, headers)).status, 200)
    t.equal((await console.post('createTopic', { ...topic, typo: 1 }, headers)).status, 400)
    const { rows } = (await (await console.fetch('/api/audit', { headers })).json()) as {
      rows: { user: string; outcome: string; commands: string[] }[]
    }
    t.match(rows, [
      { user: 'admin', outcome: 'done', commands: [/^mqadmin updateTopic -c C -t Bills/] }
    ])
    const log = readFileSync(`${console.directory}/audit.log`, 'utf8')
    t.match(log, /"user":"admin".*"outcome":"started"}\n.*"outcome":"done"}\n$/)
  })

  t.test('the OpenAPI document has every page and action', async t => {
    const console = await openConsole(t, '127.0.0.1:1')
    const { paths } = await console.json<{ paths: Record<string, object> }>('/openapi.json')
    t.ok(paths['/topics/{topic}'])
    for (const { name } of ACTIONS) t.ok(paths[`/actions/${name}`], name)
  })
})
