// tier: default; needs: chromium
import { readFileSync } from 'node:fs'
import { runInNewContext } from 'node:vm'
import { strFromU8, unzipSync } from 'fflate'
import t from 'tap'
import { connect, DeadLetter } from '../../src/client/index.ts'
import type { DeadLetters } from '../../src/dashboard/deadLetters/deadLetters.ts'
import { LagTrends } from '../../src/dashboard/history/lagTrends.ts'
import { shownBody } from '../../src/dashboard/messages/bodies.ts'
import type { Message } from '../../src/dashboard/messages/message.ts'
import type { Messages } from '../../src/dashboard/messages/messages.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { Collector, startCluster } from '../client/cluster.ts'
import { confirm, inBrowser, openPage } from './browser.ts'
import { openConsole } from './console.ts'

const HOSTILE = '<img src=x onerror=alert(1)>'

t.test('bodies are shown as JSON, text or bytes', async t => {
  const json = '{"id":12345678901234567890,"items":[1,{}],"text":"a, {b: \\"c"}'
  t.strictSame(shownBody(Buffer.from(json)), {
    form: 'json',
    text: '{\n  "id": 12345678901234567890,\n  "items": [\n    1,\n    {}\n  ],\n  "text": "a, {b: \\"c"\n}'
  })
  t.strictSame(shownBody(Buffer.from(json), 'text'), { form: 'text', text: json })
  t.match(shownBody(Buffer.from('{"a"')), { form: 'text', text: '{"a"' })
  t.match(shownBody(Buffer.from([0, 255, 65])), {
    form: 'hex',
    text: /^000000 {2}00 ff 41 +\.\.A$/
  })
  const deep = shownBody(Buffer.from('['.repeat(32_000) + ']'.repeat(32_000)))
  t.ok(deep.text.length < 3_000_000, 'the indentation is bounded')
})

t.test('the time to clear a lag is estimated from its rate', async t => {
  const trends = new LagTrends()
  const rate = (seconds: number, lag: number) =>
    trends.add('b', { atMs: seconds * 1_000, lags: new Map([['G', lag]]) })?.('G')
  t.equal(rate(0, 500), undefined)
  t.equal(rate(10, 450), undefined, 'two commits make no trend')
  t.equal(rate(20, 400), 5)
  t.equal(rate(80, 400), 0, 'only the last minute counts')
  t.equal(rate(140, 460), -1)
  t.equal(rate(3_600, 1), undefined, 'old samples are dropped')
})

t.test('a slow response pauses the live messages for at most ten seconds', async t => {
  let nowMs = 0
  const timers: [() => Promise<void>, number][] = []
  runInNewContext(readFileSync('src/dashboard/browser/tail.js', 'utf8'), {
    document: { querySelector: () => ({ dataset: {} }) },
    performance: { now: () => nowMs },
    fetch: async () => {
      nowMs += 5_000
    },
    setTimeout: (more: () => Promise<void>, ms: number) => timers.push([more, ms])
  })
  await timers[0]![0]()
  t.equal(timers[1]?.[1], 10_000)
})

t.test('messages are found, followed, consumed again, and brought back', inBrowser(), async t => {
  const cluster = await startCluster(t, 1, { traceTopicEnable: 'true' })
  await cluster.settled()
  await cluster.topic('Orders', 2)
  const console = await openConsole(t, cluster.nameServer)
  const mq = await connect(cluster.nameServer, { trace: true, logger: silentLogger })
  t.teardown(() => mq.close())
  const got = new Collector<unknown>()
  const dead = new Collector<unknown>()
  mq.on('deadLetter', letter => dead.add(letter))
  let isRepaired = false
  await mq.consume('Orders', { group: 'billing' }, value => {
    if (!isRepaired) throw new DeadLetter(`no price ${HOSTILE}`)
    got.add(value)
  })
  for (const name of ['a', 'b', 'c'])
    await mq.send('Orders', { name }, { tag: name, keys: `key-${name}`, properties: { name } })
  await dead.reach(3)

  const find = async (fields: Record<string, string>): Promise<string[]> => {
    const query = new URLSearchParams({ topic: 'Orders', ...fields })
    const { rows } = await console.json<Messages>(`/messages?${query}`)
    return rows.map(({ tag }) => tag).sort()
  }
  t.strictSame(await find({ tag: 'a' }), ['a'])
  t.strictSame(await find({ property: 'name=b' }), ['b'])
  t.strictSame(await find({ property: 'name', text: '"NAME":"C"' }), ['c'])
  t.strictSame(await find({ json: 'name=b' }), ['b'])
  t.strictSame(await find({ json: 'name.length' }), [], 'a text has no members')
  t.strictSame(await find({ since: '2020-01-01T00:00' }), ['a', 'b', 'c'])
  t.strictSame(await find({ until: '2020-01-01T00:00' }), [])
  const { rows } = await console.json<Messages>('/messages?topic=Orders&tag=a')
  const { id } = rows[0]!
  t.match(await console.json<Messages>(`/messages?key=${id}`), { rows: [{ tag: 'a' }] })

  const page = await openPage(t)
  await page.goto(`${console.url}/topics`)
  await page.keyboard.press('/')
  await page.keyboard.type('key-a\n')
  await page.waitForURL(`**/messages/${id}`)
  t.match(await page.locator('.fates').innerText(), /Dead letter since .*: no price <img/)
  t.equal(await page.locator('pre').innerText(), '{\n  "name": "a"\n}')
  t.equal(await page.getByRole('link', { name: 'Consume again' }).count(), 0)
  await page.goto(`${console.url}/actions/consumeMessage?id=${id}&group=billing&force=true`)
  t.match(await confirm(page, 'Consume again'), 'consumes the message key-a of Orders now')
  t.notMatch(await page.locator('main').innerText(), 'ConsumeMessageDirectlyResult')
  t.match(await page.locator('main').innerText(), /The consumer failed.*no price <img/s)
  isRepaired = true

  await page.goto(`${console.url}/dead-letters`)
  await page.getByRole('link', { name: 'billing' }).click()
  const letter = page.getByRole('row').filter({ hasText: 'key-b' })
  t.match(await letter.innerText(), `no price ${HOSTILE}`)
  await letter.getByRole('checkbox').check()
  await page.getByRole('button', { name: 'Resend selected' }).click()
  t.match(await confirm(page, 'Resend dead letters'), 'billing receives 1 dead letters again')
  t.strictSame(await got.reach(1), [{ name: 'b' }])
  await page.goto(`${console.url}/dead-letters/billing`)
  t.match(await page.getByRole('row').filter({ hasText: 'Resent' }).allInnerTexts(), {
    length: 1,
    0: /key-b/
  })
  t.equal(await page.getByLabel('Text in the body').isVisible(), false)
  const letters = await console.json<DeadLetters>('/dead-letters/billing')
  t.match(letters, { letters: 3, waiting: 2 }, 'a single one does not count as all up to it')
  const all = await console.post('resendDeadLetters', { group: 'billing' })
  t.match(await all.json(), { output: 'resent: 2' }, 'the single one is not sent twice')
  await got.reach(3)
  t.match(await console.json<DeadLetters>('/dead-letters/billing'), { letters: 3, waiting: 0 })
  const exported = await console.fetch(
    `/api/dead-letters/billing/export?ids=${letters.rows[0]!.id}&ids=${letters.rows[1]!.id}`
  )
  const sheet = strFromU8(unzipSync(new Uint8Array(await exported.arrayBuffer()))['xl/sheet1.xml']!)
  t.equal(sheet.split('<row>').length - 1, 3)
  t.match(sheet, 'no price &lt;img')

  const direct = await console.post('consumeMessage', { id, group: 'billing', force: true })
  t.match(await direct.json(), { output: 'CR_SUCCESS' })
  await got.reach(4)

  // Clients gather traces for a moment.
  while ((await console.json<Message>(`/messages/${id}`)).traces.length < 2)
    await new Promise(resolve => setTimeout(resolve, 50))
  await page.goto(`${console.url}/messages/${id}`)
  await page.getByRole('link', { name: 'Search another trace topic' }).click()
  await t.resolves(page.locator('svg rect').nth(1).waitFor({ state: 'attached' }), 'a time line')

  await page.goto(`${console.url}/messages/tail?topic=Orders&text=x`)
  await mq.send('Orders', { toString: 1 })
  await mq.send('Orders', HOSTILE)
  await page.getByRole('link', { name: HOSTILE }).waitFor()
  t.equal(await page.locator('#tail tbody tr').count(), 1)
  t.strictSame(await find({ json: 'toString=1' }), [''])
})
