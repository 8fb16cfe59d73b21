// tier: default; needs: chromium
import type { Page } from 'playwright-core'
import t from 'tap'
import { eventually, startBroker } from '../broker/helpers.ts'
import { startCluster, until } from '../client/cluster.ts'
import { freePorts } from '../helpers/freePorts.ts'
import { confirm, inBrowser, openPage } from './browser.ts'
import { openConsole } from './console.ts'

const ATTEMPTS_MAX = 5

/**
 * Reloads a page until it has the link, and clicks that. The console offers no action while it knows
 * no leader, and caches that for two seconds.
 */
async function follow(page: Page, url: string, name: string): Promise<void> {
  const link = page.getByRole('link', { name, exact: true }).first()
  await eventually(() => page.goto(url).then(() => link.isVisible()))
  await link.click()
}

t.test('an administrator moves the leadership', inBrowser(), async t => {
  const cluster = await startCluster(t, 3)
  const console = await openConsole(t, cluster.nameServer)
  const page = await openPage(t, { width: 390 })
  const outcome = page.locator('.good[role=status], .bad')
  let effect = ''
  // On a busy machine, an election may come first. The console then asks again, or refuses.
  for (let attempts = 0; effect === '' && attempts < ATTEMPTS_MAX; attempts++) {
    await follow(page, console.url, 'Make leader')
    const shown = await page.locator('main').innerText()
    if (shown.includes('is already the leader')) continue
    await page.getByRole('button', { name: 'Transfer leadership' }).click()
    if ((await outcome.first().innerText()).startsWith('Done.')) effect = shown
  }
  const [, successor] = /(n\d) replaces n\d as the leader of b/.exec(effect) ?? []
  t.equal((await cluster.settled()).store.raft.status().selfId, successor)
  await follow(page, console.url, 'Remove')
  t.match(await page.locator('.card').innerText(), 'has 2 voters and tolerates the loss of 0')
})

t.test('an administrator adds a member and removes one', inBrowser(), async t => {
  const cluster = await startCluster(t, 3)
  const leader = await cluster.settled()
  const voters = (): string[] =>
    cluster
      .leader()
      .store.raft.status()
      .members.filter(({ role }) => role === 'voter')
      .map(({ id }) => id)
      .sort()
  const [port] = await freePorts(1)
  const { members } = leader.store.raft.status()
  await startBroker(t, {
    namesrvAddr: cluster.nameServer,
    enableDLegerCommitLog: 'true',
    dLegerGroup: 'g',
    dLegerPeers: [
      ...members.map(({ id, raftAddress }) => `${id}-${raftAddress}`),
      `n3-127.0.0.1:${port}`
    ].join(';'),
    dLegerSelfId: 'n3'
  })
  const console = await openConsole(t, cluster.nameServer)
  const page = await openPage(t)
  await follow(page, console.url, 'Add member')
  await page.getByLabel('Node').fill('n3')
  await page.getByRole('button', { name: 'Continue' }).click()
  t.match(await page.locator('.card').innerText(), 'has 4 voters and tolerates the loss of 1')
  await confirm(page, 'Add member')
  t.strictSame(voters(), ['n0', 'n1', 'n2', 'n3'])

  // The leader dies. Its row remains, and the next leader removes it.
  const { selfId } = leader.store.raft.status()
  await page.goto(console.url)
  await cluster.kill(leader)
  const row = page.getByRole('row').filter({ hasText: leader.address })
  await row.getByRole('link', { name: 'Remove', exact: true }).click()
  t.match(await confirm(page, 'Remove member'), `Removes ${selfId} from b`)
  await until(() => cluster.brokers.some(broker => broker.term.isActive))
  t.notOk(voters().includes(selfId))
})

t.test('a leader that dies in the middle of an action', async t => {
  const cluster = await startCluster(t, 3)
  const leader = await cluster.settled()
  const console = await openConsole(t, cluster.nameServer)
  const topic = { topic: 'Orders', place: 'C', writeQueues: 3 }
  const first = console.post('createTopic', topic)
  await cluster.kill(leader)
  let response = await first
  await cluster.settled()
  // Either the response reports a failure, or the topic exists.
  while (response.status !== 200) {
    const { error } = (await response.json()) as { error: string }
    t.ok(error.length > 0)
    if (error.includes('exists already')) break
    await new Promise(resolve => setTimeout(resolve, 200))
    response = await console.post('createTopic', topic)
  }
  t.equal(cluster.leader().topics.find('Orders')?.writeQueueNums, 3)
  const { rows } = await console.json<{ rows: { outcome: string }[] }>('/audit')
  t.ok(rows.length > 0)
  t.notOk(
    rows.some(({ outcome }) => outcome === 'started'),
    'each attempt has an outcome in the audit log'
  )
})
