/**
 * Takes the screenshots for docs/operating/console.md, using a small demo shop:
 *
 *   scripts/build.sh --all && node build/test/programs/docs/screenshots.js
 *
 * With `--all <directory>`, it saves every page in both languages, light and dark, for a phone, a
 * laptop and a large screen, for review after a design change. A further argument selects files by
 * a regular expression.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import type { Browser, Page } from 'playwright-core'
import t from 'tap'
import { connect, DeadLetter, RetryLater } from '../../../src/client/index.ts'
import { History } from '../../../src/dashboard/history/history.ts'
import { seriesOf } from '../../../src/dashboard/history/series.ts'
import { openDashboard } from '../../../src/dashboard/index.ts'
import type { Found } from '../../../src/dashboard/messages/find.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import { newDirectory, platform } from '../../broker/helpers.ts'
import { Collector, startCluster } from '../../client/cluster.ts'
import { launch } from '../../dashboard/browser.ts'
import { Console, withoutSamples } from '../../dashboard/console.ts'
import { startProxy } from '../../proxy/rpcClient.ts'

const IMAGES = 'docs/images'
const HOUR_MS = 3_600_000
const TOPICS = ['Orders', 'Payments', 'Shipments', 'Invoices', 'Emails', 'Returns'] as const
const LONG_REASON = `POST https://prices.shop.example/v2/articles/A-4713/quotes?customer=c-113&currency=EUR&signature=${'9f86d081884c7d65'.repeat(4)} failed with 422`
const GROUPS = ['billing', 'shipping', 'mailing', 'statistics'] as const

t.setTimeout(600_000)

t.test('screenshots', async t => {
  const cluster = await startCluster(t, 3, {
    brokerClusterName: 'shop',
    brokerName: 'broker-a',
    traceTopicEnable: 'true'
  })
  await cluster.settled()
  const proxy = await startProxy(t, cluster.nameServer)
  const directory = newDirectory()
  await writeHistory(`${directory}/history`)
  const dashboard = await openDashboard({
    client: {},
    nameServers: [cluster.nameServer],
    platform: { ...platform, clock: withoutSamples },
    logger: silentLogger,
    host: '127.0.0.1',
    port: 0,
    directory,
    proxies: [`127.0.0.1:${proxy.remotingPort}`]
  })
  t.teardown(() => dashboard.close())
  const console = new Console(`http://127.0.0.1:${dashboard.port}`, directory)
  const mq = await connect(cluster.nameServer, { trace: true, logger: silentLogger })
  t.teardown(() => mq.close())
  await fill(console, mq)

  const { rows } = await console.json<{ rows: { id: string; uniqueId: string }[] }>(
    '/messages?topic=Orders&tag=paid'
  )
  const message = rows[0]!.id
  const stuck = (await console.json<Found>('/find?q=order-17')).rows.at(-1)!.id
  const corrected = (await console.json<Found>('/find?q=order-22')).rows[0]!.id
  const { uniqueId } = await console.json<{ uniqueId: string }>(`/messages/${message}`)
  const { members } = await console.json<{ members: { clientId: string }[] }>('/groups/billing')
  const client = encodeURIComponent(members[0]!.clientId)
  const pages = {
    cluster: '/',
    charts: '/charts?span=6+hours',
    topics: '/topics',
    topic: '/topics/Orders',
    groups: '/groups',
    group: '/groups/billing?span=6+hours',
    'group-jobs': '/groups/exporter/jobs/Returns?state=running',
    'group-waiting': '/groups/exporter/jobs/Returns',
    'group-dead': '/groups/billing/jobs/Orders?state=dead',
    step: `/messages/${(await console.json<Found>('/find?q=return-1')).rows[0]!.id}`,
    client: `/groups/billing/clients/${client}`,
    messages: '/messages?topic=Orders',
    message: `/messages/${stuck}`,
    find: '/find?q=order-17',
    jobs: '/jobs',
    'job-queues': '/job-queues',
    delayed: '/delayed?topic=Invoices',
    'delayed-topics': '/delayed',
    retries: '/delayed?topic=Orders&group=billing',
    corrected: `/messages/${corrected}`,
    discarding: `/actions/discardDeadLetters?group=billing&beforeMs=${Date.now()}`,
    correction: `/actions/correctMessage?id=${stuck}&group=billing`,
    tail: '/messages/tail?topic=Orders',
    'dead-letters': '/dead-letters/billing',
    trace: `/traces?id=${uniqueId}`,
    producers: '/producers',
    acl: '/acl',
    transfer: '/transfer',
    'name-servers': '/name-servers',
    audit: '/audit',
    broker: `/brokers/${encodeURIComponent(cluster.leader().address)}?q=flush`,
    form: '/actions/createTopic',
    confirmation: '/actions/deleteTopic?topic=Returns',
    missing: '/topics/Nowhere'
  }

  const names: [RegExp, string][] = [
    ...cluster.brokers.map(({ address }, i): [RegExp, string] => [
      new RegExp(address, 'g'),
      `10.0.0.${i + 1}:10911`
    ]),
    [new RegExp(cluster.nameServer, 'g'), '10.0.0.9:9876'],
    [new RegExp(`127.0.0.1:${proxy.remotingPort}`, 'g'), '10.0.0.8:8080'],
    [/127\.0\.0\.1/g, '10.0.0.21'],
    ...Object.values(networkInterfaces()).flatMap(found =>
      (found ?? []).map(({ address }): [RegExp, string] => [
        new RegExp(address.replaceAll('.', '\\.'), 'g'),
        '10.0.0.21'
      ])
    )
  ]
  const browser = await launch()
  t.teardown(() => browser.close())
  const [, , option, target, only = ''] = process.argv
  if (option === '--all')
    await saveAll(browser, console.url, pages, names, target!, new RegExp(only))
  else await saveForDocs(browser, console.url, pages, names)
})

type Pages = Readonly<Record<string, string>>
type Names = readonly (readonly [RegExp, string])[]

async function saveForDocs(browser: Browser, url: string, pages: Pages, names: Names) {
  const shown = [
    ...['cluster', 'charts', 'topics', 'topic', 'groups', 'group', 'messages', 'message'],
    ...['dead-letters', 'trace', 'acl', 'confirmation', 'find', 'jobs', 'delayed', 'group-jobs']
  ]
  mkdirSync(IMAGES, { recursive: true })
  const viewport = { width: 1280, height: 800 }
  const page = await browser.newPage({ locale: 'en-US', viewport })
  for (const name of shown) {
    await open(page, url + pages[name], names)
    await save(page, join(IMAGES, `console-${name}.webp`))
  }
}

async function saveAll(
  browser: Browser,
  url: string,
  pages: Pages,
  names: Names,
  target: string,
  only: RegExp
) {
  mkdirSync(target, { recursive: true })
  for (const width of [390, 1280, 1920])
    for (const colorScheme of ['light', 'dark'] as const)
      for (const locale of ['en-US', 'zh-CN']) {
        const viewport = { width, height: width === 390 ? 844 : 1000 }
        const page = await browser.newPage({ locale, colorScheme, viewport })
        for (const [name, path] of Object.entries(pages)) {
          const file = `${name}-${width}-${colorScheme}-${locale.slice(0, 2)}.png`
          if (!only.test(file)) continue
          await open(page, url + path, names)
          await page.screenshot({ path: join(target, file), fullPage: true })
        }
        await page.close()
      }
}

/** Opens a page, and replaces the addresses of this machine. */
async function open(page: Page, url: string, names: Names): Promise<void> {
  await page.goto(url, { waitUntil: 'networkidle' })
  const pairs = names.map(([from, to]) => [from.source, to])
  await page.evaluate(`
    const nodes = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT)
    while (nodes.nextNode())
      for (const [from, to] of ${JSON.stringify(pairs)})
        nodes.currentNode.data = nodes.currentNode.data.replaceAll(new RegExp(from, 'g'), to)
  `)
}

/** Saves the visible part as WebP, which is a third of a PNG. */
async function save(page: Page, path: string): Promise<void> {
  const session = await page.context().newCDPSession(page)
  const options = { format: 'webp', quality: 80 } as const
  const { data } = await session.send('Page.captureScreenshot', options)
  writeFileSync(path, Buffer.from(data, 'base64'))
}

/** Writes curves of the last hours. */
async function writeHistory(directory: string): Promise<void> {
  const history = await History.open(directory, silentLogger)
  const nowMs = Date.now()
  for (let atMs = nowMs - 7 * HOUR_MS; atMs < nowMs; atMs += 10_000) {
    const hours = atMs / HOUR_MS
    const wave = (size: number, phase: number): number =>
      size * (1 + 0.4 * Math.sin(hours + phase) + 0.06 * (Math.random() - 0.5))
    const figures = new Map<string, number>()
    for (const [i, topic] of TOPICS.entries()) {
      figures.set(seriesOf.topicIn(topic), wave(4_000 / (i + 1), i))
      figures.set(seriesOf.topicOut(topic), wave(7_500 / (i + 1), i + 0.02))
    }
    figures.set(seriesOf.brokerIn('broker-a'), wave(9_800, 1))
    figures.set(seriesOf.brokerOut('broker-a'), wave(18_000, 1.02))
    // Each group falls behind at times.
    for (const [i, group] of GROUPS.entries())
      figures.set(seriesOf.groupLag(group), Math.max(0, wave(3_000, 2 * i) - 3_100) * (9 - 2 * i))
    await history.add(atMs, figures)
  }
  await history.close()
}

/** Creates topics, groups, messages, dead letters and users. */
async function fill(console: Console, mq: Awaited<ReturnType<typeof connect>>): Promise<void> {
  const post = async (name: string, fields: object): Promise<void> => {
    const response = await console.post(name, fields)
    if (response.status !== 200) throw new Error(`${name}: ${await response.text()}`)
  }
  const position = 'shop'
  const types = ['FIFO', 'TRANSACTION', 'NORMAL', 'DELAY', 'NORMAL', 'NORMAL']
  for (const [i, topic] of TOPICS.entries())
    await post('createTopic', {
      topic,
      place: position,
      type: types[i],
      writeQueues: 4,
      readQueues: 4
    })
  await post('createUser', { user: 'shop', place: position, password: 'a', type: 'Normal' })
  await post('createUser', { user: 'operator', place: position, password: 'a', type: 'Super' })
  const permissions = ['Pub', 'Sub']
  await post('createPolicy', {
    user: 'shop',
    place: position,
    resource: 'Topic:Orders',
    permissions
  })
  const billed = new Collector<unknown>()
  for (const group of GROUPS)
    await mq.consume('Orders', { group, retries: 5 }, (value, { attempt }) => {
      const { id, price } = value as { id: number; price?: number }
      if (group !== 'billing') return
      billed.add(value)
      const afterMs = attempt < 3 ? 1_500 : 600_000
      if (id === 17) throw new RetryLater({ afterMs, cause: new Error('card rejected') })
      if (id === 13) throw new DeadLetter(LONG_REASON)
      if (id % 9 === 4 && price === undefined)
        throw new DeadLetter(`no price for article A-${4_700 + id}`)
    })
  const states = ['new', 'paid', 'sent']
  for (let id = 1; id <= 30; id++) {
    const items = [{ sku: `A-${4_700 + id}`, count: (id % 3) + 1 }]
    const order = { id, customer: `c-${100 + id}`, total: 20 * (id % 5) + 4.9, items }
    await mq.send('Orders', order, { tag: states[id % 3]!, keys: `order-${id}` })
  }
  await billed.reach(32)
  await mq.send('Emails', { to: 'c-117', text: 'Thank you' }, { keys: 'order-17' })
  await mq.consume('Emails', { group: 'sending' }, () => {})
  await mq.send('Invoices', { order: 17 }, { keys: 'order-17', delayMs: HOUR_MS })
  for (const order of [18, 19, 20])
    await mq.send('Invoices', { order }, { keys: `invoice-${order}`, delayMs: order * HOUR_MS })
  await mq.consume(
    'Returns',
    { group: 'exporter', globalConcurrency: 3, closeTimeoutMs: 0 },
    (value, { progress, complete }) => {
      const { id } = value as { id: number }
      if (id === 1) return complete({ send: [{ topic: 'Emails', value, keys: 'refund-1' }] })
      progress(20 * (id % 5) + 15)
      return new Promise(() => {})
    }
  )
  for (let id = 1; id <= 9; id++) await mq.send('Returns', { id }, { keys: `return-${id}` })
  const timeZone = 'Europe/Berlin'
  await mq.every('0 7 * * 1-5', 'Emails', { report: 'sales' }, { name: 'daily-report', timeZone })
  await mq.every('0 3 1 * *', 'Invoices', { run: 'month' }, { name: 'monthly-invoices', timeZone })
  const { id } = (await console.json<Found>('/find?q=order-22')).rows[0]!
  await post('correctMessage', { id, group: 'billing', body: '{"id":22,"price":44.9}' })
  // Clients gather traces and offsets for a moment.
  await new Promise(resolve => setTimeout(resolve, 6_000))
  for (let id = 31; id <= 40; id++) await mq.send('Payments', { id }, { keys: `payment-${id}` })
}
