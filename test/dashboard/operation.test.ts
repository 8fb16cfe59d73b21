// tier: thorough (a long series of cases); needs: chromium
import { readFileSync } from 'node:fs'
import type { Page } from 'playwright-core'
import t from 'tap'
import type { Policy, User } from '../../src/dashboard/acl/acl.ts'
import { startCluster, until } from '../client/cluster.ts'
import { freePorts } from '../helpers/freePorts.ts'
import { startProxy } from '../proxy/rpcClient.ts'
import { confirm, inBrowser, openPage } from './browser.ts'
import { openConsole } from './console.ts'

const pause = (ms: number): Promise<void> => new Promise(resolve => setTimeout(resolve, ms))

const link = (page: Page, name: string): Promise<void> =>
  page.getByRole('link', { name, exact: true }).first().click()

t.test('without a majority, the dead members are shown, and the messages', async t => {
  const cluster = await startCluster(t, 3)
  await cluster.settled()
  await until(() => cluster.brokers.every(({ store }) => store.raft.status().leaderId !== null))
  const console = await openConsole(t, cluster.nameServer)
  for (const topic of ['Orders', '%DLQ%billing']) {
    await cluster.topic(topic, 1)
    t.equal((await console.post('sendMessage', { topic, body: 'kept' })).status, 200)
  }
  const commits = (): number[] =>
    cluster.brokers.map(({ store }) => store.raft.status().commitIndex)
  await until(() => new Set(commits()).size === 1)
  const [first, second, last] = cluster.brokers
  await cluster.kill(first!)
  await cluster.kill(second!)
  await until(() => last!.store.raft.status().leaderId === null)
  interface Shown {
    groups: { leader: string | null; members: { address: string; state: string }[] }[]
  }
  const { groups } = await console.json<Shown>('/cluster')
  t.equal(groups[0]?.leader, null)
  const states = new Map(groups[0]?.members.map(({ address, state }) => [address, state]))
  t.strictSame(states.size, 3)
  t.equal(states.get(first!.address), 'unreachable')
  t.equal(states.get(second!.address), 'unreachable')
  const notice = 'has no leader: it accepts no messages'
  while (!(await console.text('/topics')).includes(notice)) await pause(100)
  for (const path of [
    '/messages?topic=Orders',
    '/messages/tail?topic=Orders',
    '/dead-letters/billing'
  ])
    t.match(await console.text(path), /kept/, path)
  t.match(await console.text('/dead-letters'), /billing/)
  t.notMatch(await console.text('/'), 'Add member')
  const failed = await console.text('/messages?topic=Orders&since=1')
  t.match(failed, notice, 'a page that fails says why')

  await cluster.kill(last!)
  // Nobody must think that the topics are gone.
  for (const path of ['/topics', '/topics/Orders'])
    while (!(await console.text(path)).includes('No broker is registered')) await pause(100)
  t.match(await console.text('/'), 'The broker group b is missing.')
})

t.test('the state of the proxies is shown', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const { remotingPort } = await startProxy(t, cluster.nameServer)
  const [port] = await freePorts(1)
  const proxies = [`127.0.0.1:${remotingPort}`, `127.0.0.1:${port}`]
  const console = await openConsole(t, cluster.nameServer, { proxies })
  const shown = await console.json<{ proxies: object[] }>('/cluster')
  t.match(shown.proxies, [
    { address: proxies[0], answerMs: Number, problem: '' },
    { address: proxies[1], answerMs: null, problem: /./ }
  ])
  t.match(await console.text('/'), /Proxies.*up.*unreachable/s)
})

t.test('an administrator manages users, policies and settings', inBrowser(), async t => {
  const cluster = await startCluster(t, 1)
  const { address } = await cluster.settled()
  const console = await openConsole(t, cluster.nameServer)
  const page = await openPage(t)
  await page.goto(`${console.url}/acl`)
  await link(page, 'Create user')
  await page.getByLabel('User').fill('alice')
  await page.getByLabel('Password').fill('top-secret')
  await page.getByRole('button', { name: 'Continue' }).click()
  t.notMatch(await page.locator('pre').innerText(), 'top-secret')
  t.match(await confirm(page, 'Create user'), 'Creates the user alice')
  t.notMatch(readFileSync(`${console.directory}/audit.log`, 'utf8'), 'top-secret')

  await page.goto(`${console.url}/acl`)
  t.notMatch(await page.content(), 'top-secret')
  await page
    .getByRole('row', { name: /alice/ })
    .getByRole('link', { name: 'Create policy' })
    .click()
  await page.getByLabel('Resource').fill('Topic:orders')
  await page.getByLabel('Pub').check()
  await page.getByLabel('Sub').check()
  await page.getByRole('button', { name: 'Continue' }).click()
  t.match(await confirm(page, 'Create policy'), 'alice: Allow Pub, Sub on Topic:orders')
  await page.goto(`${console.url}/acl`)
  await page
    .getByRole('row', { name: /Topic:orders/ })
    .getByRole('link', { name: 'Change' })
    .click()
  t.ok(await page.getByLabel('Pub').isChecked())
  await page.getByLabel('Pub').uncheck()
  await page.getByRole('button', { name: 'Continue' }).click()
  await confirm(page, 'Change policy')
  const { policies } = await console.json<{ policies: object[] }>('/acl')
  t.match(policies, [{ subject: 'User:alice', resource: 'Topic:orders', actions: ['Sub'] }])

  const policy = { user: 'alice', place: 'C', resource: 'Topic:orders' }
  const changed = async (fields: object) => {
    await console.post('changePolicy', { ...policy, ...fields })
    const [{ actions, decision, sourceIps }] = (await console.json<{ policies: [Policy] }>('/acl'))
      .policies
    return `${decision} ${actions} ${sourceIps}`
  }
  t.equal(await changed({ from: '10.0.0.0/8', decision: 'Deny' }), 'Deny Sub 10.0.0.0/8')
  t.equal(await changed({ permissions: ['Pub'] }), 'Deny Pub 10.0.0.0/8', 'the rest stays')
  t.equal(await changed({ from: '' }), 'Deny Pub ')
  const alice = { user: 'alice', place: 'C' }
  await console.post('changeUser', { ...alice, status: 'disable' })
  await console.post('changeUser', { ...alice, password: '-another-secret' })
  const { users } = await console.json<{ users: User[] }>('/acl')
  t.equal(users.find(({ name }) => name === 'alice')?.status, 'disable', 'a user stays disabled')

  await page.goto(`${console.url}/brokers/${encodeURIComponent(address)}?q=maxMessageSize`)
  await link(page, 'Change')
  await page.getByLabel('Value').fill('1000000')
  await page.getByRole('button', { name: 'Continue' }).click()
  t.match(await confirm(page, 'Change setting'), 'maxMessageSize 4194304 → 1000000')

  // A failure is shown above the same confirmation, so that one can try again.
  const setting = new URLSearchParams({ address, setting: 'maxMessageSize' })
  await page.goto(`${console.url}/actions/changeSetting?${setting}`)
  await page.getByLabel('Value').fill('many')
  await page.getByRole('button', { name: 'Continue' }).click()
  await page.getByRole('button', { name: 'Change setting' }).click()
  t.match(await page.getByRole('alert').innerText(), 'maxMessageSize')
  await page.getByRole('button', { name: 'Change setting' }).waitFor()
  t.equal((await console.fetch('/brokers/127.0.0.1:1')).status, 404, 'no other server is asked')
})

t.test('a cluster is set up with the file of another one', inBrowser(), async t => {
  const [from, to] = await Promise.all([startCluster(t, 1), startCluster(t, 1)])
  await Promise.all([from.settled(), to.settled()])
  const [old, fresh] = [await openConsole(t, from.nameServer), await openConsole(t, to.nameServer)]
  const position = 'C'
  await old.post('createTopic', { topic: 'Orders', place: position, writeQueues: 3, type: 'FIFO' })
  await old.post('createGroup', { group: 'billing', place: position, retries: 3 })
  await old.post('createUser', { user: 'alice', place: position, password: 'top-secret' })
  const policy = { user: 'alice', place: position, resource: 'Topic:Orders', permissions: ['Sub'] }
  t.equal((await old.post('createPolicy', policy)).status, 200)
  t.notMatch(await old.text('/api/export?place=C'), 'top-secret')
  const file = await old.text('/api/export?place=C&passwords=1')

  const page = await openPage(t)
  await page.goto(`${fresh.url}/transfer`)
  await link(page, 'Import')
  await page.getByLabel('File').setInputFiles({
    name: 'cluster.json',
    mimeType: 'application/json',
    // As PowerShell's `>` saves it.
    buffer: Buffer.from(`\uFEFF${file}`, 'utf16le')
  })
  await page.getByRole('button', { name: 'Continue' }).click()
  t.match(await confirm(page, 'Import'), /Topic Orders is created: .*queues: 3/)
  t.equal(await fresh.text('/api/export?place=C&passwords=1'), file)
})

t.test('curves are drawn', inBrowser(), async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const console = await openConsole(t, cluster.nameServer)
  const page = await openPage(t)
  await page.goto(`${console.url}/charts`)
  await page.locator('canvas').first().waitFor()
  await page.getByRole('link', { name: '30 days' }).click()
  await page.locator('canvas').first().waitFor()
  t.match(await page.locator('.u-legend').first().innerText(), 'b')
})
