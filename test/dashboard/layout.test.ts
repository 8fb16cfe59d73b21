// tier: default; needs: chromium
import t from 'tap'
import { DeadLetter } from '../../src/client/index.ts'
import { eventually } from '../broker/helpers.ts'
import { HOUR_MS, startFixture } from '../client/mq/fixture.ts'
import { thorough } from '../helpers/needs.ts'
import { inBrowser, openPage } from './browser.ts'
import { openConsole } from './console.ts'

const options = { skip: thorough().skip || inBrowser().skip }

t.test('tables with long keys and reasons are readable', options, async t => {
  const { cluster, mq } = await startFixture(t)
  const { url } = await openConsole(t, cluster.address)
  const [topic, group] = ['PaymentRequests', 'billing']
  const keys = 'order-3f2b8c1e-7a4d-4e9b-b1c6-5d8e2f7a9c03'
  const reason = `POST https://prices.shop.example/quotes?signature=${'9f86d081'.repeat(40)}`
  for (const total of [1, 2])
    await mq.send(topic, { total, customer: 'c-117' }, { keys, tag: 'payment-authorized' })
  let calls = 0
  await mq.consume(topic, { group, backoff: HOUR_MS }, () => {
    throw ++calls <= 2 ? new DeadLetter(reason) : new Error(reason)
  })
  await eventually(async () => (await mq.counts(topic, group)).dead === 2)
  const letter = await eventually(async () => (await mq.deadLetters(group).next()).value ?? null)
  await letter.resend()
  await eventually(async () => (await mq.counts(topic, group)).retrying === 1)

  const page = await openPage(t)
  for (const width of [1280, 390])
    for (const path of [`/dead-letters/${group}`, `/delayed?topic=${topic}&group=${group}`]) {
      await page.setViewportSize({ width, height: 900 })
      await page.goto(url + path)
      const fits = await page
        .locator('.scroll')
        .last()
        .evaluate(({ scrollWidth, clientWidth }) => scrollWidth <= clientWidth)
      t.ok(fits, `${path} shows all columns at ${width} px`)
      const key = await page.getByText(keys).first().boundingBox()
      t.ok(key!.height < 100, `a key takes at most four lines, not ${key!.height} px`)
    }
})
