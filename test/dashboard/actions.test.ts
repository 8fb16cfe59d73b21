// tier: default; needs: chromium
import t from 'tap'
import { Producer } from '../../src/client/index.ts'
import { consume, producerOf, startCluster } from '../client/cluster.ts'
import { confirm, inBrowser, openPage } from './browser.ts'
import { openConsole } from './console.ts'

t.test('an administrator manages a topic', inBrowser(), async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const console = await openConsole(t, cluster.nameServer)
  const page = await openPage(t)
  await page.goto(`${console.url}/topics`)
  await page.getByRole('link', { name: 'Create topic' }).click()
  await page.getByLabel('Topic', { exact: true }).fill('Orders')
  await page.getByLabel('Write queues').fill('4')
  await page.getByRole('button', { name: 'Continue' }).click()
  t.match(await confirm(page, 'Create topic'), 'Creates the topic Orders with 4 queues')
  await page.getByRole('link', { name: 'Continue' }).click()
  t.equal(await page.locator('h1').innerText(), 'Orders')

  await page.getByRole('link', { name: 'Change' }).click()
  t.equal(await page.getByLabel('Write queues').inputValue(), '4')
  await page.getByLabel('Write queues').fill('6')
  await page.getByRole('button', { name: 'Continue' }).click()
  t.match(await page.locator('.card').innerText(), 'Write queues 4 → 6')
  // Another administrator is faster.
  const other = { topic: 'Orders', place: 'C', writeQueues: 5 }
  t.equal((await console.post('changeTopic', other)).status, 200)
  await page.getByRole('button', { name: 'Change topic' }).click()
  t.match(await page.getByRole('alert').innerText(), 'Someone else has changed it')
  t.match(await confirm(page, 'Change topic'), 'Write queues 5 → 6')

  await page.goto(`${console.url}/topics/Orders`)
  await page.getByRole('link', { name: 'Set retention' }).click()
  await page.getByLabel('Retention in hours').fill('720')
  await page.getByRole('button', { name: 'Continue' }).click()
  t.match(await confirm(page, 'Set retention'), 'keeps its messages for 720 hours')
  await page.getByRole('link', { name: 'Continue' }).click()
  t.match(await page.locator('dl').innerText(), /Retention\s+30 days/)

  await page.getByRole('link', { name: 'Send a message' }).click()
  await page.getByLabel('Key', { exact: true }).fill('first')
  await page.getByLabel('Body').fill('<script>alert(1)</script>')
  await page.getByRole('button', { name: 'Continue' }).click()
  t.match(await confirm(page, 'Send a message'), 'Sends a message of 25 bytes')
  await page.goto(`${console.url}/messages?topic=Orders`)
  await page.getByRole('link', { name: '<script>alert(1)</script>' }).click()
  t.equal(await page.locator('pre').first().innerText(), '<script>alert(1)</script>')

  await page.goto(`${console.url}/topics/Orders`)
  await page.getByRole('link', { name: 'Delete' }).click()
  t.match(await confirm(page, 'Delete topic'), 'Deletes the topic Orders with 1 messages')
  await page.getByRole('link', { name: 'Continue' }).click()
  await page.getByText('No topics yet.').waitFor()
})

t.test('a topic keeps the type of its messages when it is changed', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const console = await openConsole(t, cluster.nameServer)
  for (const type of ['PRIORITY', 'LITE']) {
    const topic = { topic: type, place: 'C', type }
    t.equal((await console.post('createTopic', topic)).status, 200)
    const form = await console.text(`/actions/changeTopic?topic=${type}`)
    t.match(form, new RegExp(`<option[^>]*selected[^>]*>${type}<`))
    const { rows } = await console.json<{ rows: object[] }>(`/topics?kind=${type.toLowerCase()}`)
    t.match(rows, [{ name: type }])
  }
})

t.test('long names of clients fit on a phone', inBrowser(), async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  await cluster.topic('Orders', 2)
  const nameServers = cluster.nameServer
  const instanceName = 'PID_CLIENT_INNER_TRACE_PRODUCER_127.0.0.1:9876'
  const producer = new Producer({ nameServers, producerGroup: 'senders', instanceName })
  t.teardown(() => producer.close())
  await producer.start()
  await producer.send({ topic: 'Orders', body: 'first' })
  const console = await openConsole(t, cluster.nameServer)
  const page = await openPage(t, { width: 390 })
  await page.goto(`${console.url}/producers`)
  await page.getByText(instanceName).waitFor()
})

t.test('an administrator manages a consumer group, in Chinese', inBrowser(), async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  await cluster.topic('Orders', 2)
  const console = await openConsole(t, cluster.nameServer)
  const page = await openPage(t, { locale: 'zh-CN', width: 390 })
  await page.goto(`${console.url}/groups`)
  await page.getByRole('link', { name: '新增消费组' }).click()
  await page.getByLabel('消费组').fill('billing')
  await page.getByRole('button', { name: '继续' }).click()
  t.match(await confirm(page, '新增消费组'), '创建消费组 billing')

  const producer = await producerOf(t, cluster)
  for (let i = 0; i < 10; i++) await producer.send({ topic: 'Orders', body: `${i}` })
  const { got, consumer } = await consume(t, cluster, 'Orders', { group: 'billing' })
  await got.reach(10)
  await new Promise(resolve => setImmediate(resolve))
  await consumer.commit()
  await page.goto(`${console.url}/groups/billing`)
  const queues = page.getByRole('row').filter({ hasText: consumer.clientId })
  t.equal(
    await queues.filter({ hasNotText: '%RETRY%' }).count(),
    3,
    'the member, and its two queues'
  )
  await page.getByRole('link', { name: consumer.clientId }).first().click()
  await page.getByText('上次拉取').first().waitFor({ state: 'attached' })

  await page.goto(`${console.url}/groups/billing`)
  await page.getByRole('link', { name: '重置位点' }).first().click()
  await page.getByLabel('时间').fill('2020-01-01T00:00')
  await page.getByRole('button', { name: '继续' }).click()
  t.match(await confirm(page, '重置位点'), 'billing 将重新消费 Orders 的 10 条消息')
  await got.reach(20)
  await consumer.close()

  for (let i = 0; i < 5; i++) await producer.send({ topic: 'Orders', body: `late ${i}` })
  await page.goto(`${console.url}/groups/billing`)
  await page.getByRole('link', { name: '跳过堆积' }).first().click()
  t.match(await confirm(page, '跳过堆积'), '并跳过')
  const { lag } = await console.json<{ lag: number }>('/groups/billing')
  t.equal(lag, 0)
  await page.goto(`${console.url}/groups/billing`)
  await page.getByRole('link', { name: '删除' }).click()
  t.match(await confirm(page, '删除消费组'), '将删除消费组 billing')
  t.equal((await console.fetch('/groups/billing')).status, 404)
})
