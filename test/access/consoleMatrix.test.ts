// tier: thorough (a long series of cases)
import t from 'tap'
import { roleFor } from '../../src/dashboard/access/rules.ts'
import { type AppOptions, appOf } from '../../src/dashboard/app.ts'
import { ACTIONS, PAGES } from '../../src/dashboard/pages.ts'
import { startCluster } from '../client/cluster.ts'
import { openConsole } from '../dashboard/console.ts'
import { isDocumented } from './documented.ts'

const OPEN = ['/login', '/logout']
const routes = appOf({ assets: {}, basePath: '' } as AppOptions).routes.filter(
  ({ path }) => !path.endsWith('*') && !OPEN.includes(path)
)
const changes = new Set(ACTIONS.flatMap(({ name }) => [`/actions/${name}`, `/api/actions/${name}`]))

t.test('every route of the console is a change, or has a rule for readers', async t => {
  const wrong = routes.filter(({ path }) => changes.has(path) !== (roleFor(path) === 'admin'))
  t.strictSame(wrong, [])
  t.equal(roleFor('/new'), 'admin')
  const list = (names: readonly string[]): string => names.map(name => `\`${name}\``).join(', ')
  isDocumented(
    t,
    'consoleRules',
    `| in the console | needs |
|---|---|
| the pages ${list(PAGES.map(({ path }) => path))}; their data and files below \`/api\` | a reader |
| the actions ${list(ACTIONS.map(({ name }) => name))}; an export with passwords; everything else | an administrator |
`
  )
})

t.test(
  'unauthenticated users cannot access the console, and readers cannot change anything',
  async t => {
    const cluster = await startCluster(t, 1)
    await cluster.settled()
    const users = 'admin=secret,1\nreader=secret'
    const console = await openConsole(t, cluster.nameServer, { users, basePath: '/mq' })
    const wrong: string[] = []
    for (const user of ['', 'reader', 'admin'])
      for (const { method: given, path } of routes) {
        // Page contents are tested elsewhere, and take time.
        if (user !== '' && !changes.has(path) && path !== '/') continue
        const method = given === 'ALL' ? 'POST' : given
        const headers = user === '' ? {} : { authorization: `Basic ${btoa(`${user}:secret`)}` }
        // The API rejects empty fields; a form might not.
        if (user === 'admin' && method !== 'GET' && !path.startsWith('/api/')) continue
        const response = await console.fetch(path.replaceAll(/:\w+/g, 'x'), { method, headers })
        await response.arrayBuffer()
        const isRejected =
          [401, 403].includes(response.status) ||
          response.headers.get('location')?.startsWith('/mq/login') === true
        if (isRejected !== (user === '' || (user === 'reader' && changes.has(path))))
          wrong.push(`${user} ${method} ${path}: ${response.status}`)
      }
    t.strictSame(wrong, [])
    const headers = { authorization: `Basic ${btoa('reader:secret')}` }
    t.equal((await console.fetch('/api/export?passwords=1', { headers })).status, 403)
  }
)
