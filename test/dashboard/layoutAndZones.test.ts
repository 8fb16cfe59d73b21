// tier: default; needs: chromium
/** Tests what only a browser shows: the time zone of charts, and tables with long names. */
import t from 'tap'
import { zoneText } from '../../src/dashboard/views/html.ts'
import { startCluster } from '../client/cluster.ts'
import { confirm, inBrowser, openPage } from './browser.ts'
import { openConsole } from './console.ts'

t.test("a browser in another zone uses the console's times", inBrowser(), async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const console = await openConsole(t, cluster.nameServer)
  const page = await openPage(t, { timezoneId: 'Pacific/Marquesas' })
  const fromMs = new Date('2026-06-01T08:00').getTime()
  const json = { fromMs, stepMs: 1_000, series: [{ values: [1, 2, 3] }] }
  await page.route('**/api/history*', route => route.fulfill({ json }))
  await page.goto(`${console.url}/charts?day=2026-06-01`)
  await page.locator('.u-over').first().hover()
  const legend = page.locator('.u-legend').first()
  await legend.getByText(/08:00:0\d/).waitFor()
  t.match(await legend.innerText(), `Time (${zoneText(fromMs)})`)

  await cluster.topic('Orders', 1)
  await page.goto(`${console.url}/actions/resetOffset?group=G&topic=Orders`)
  await page.getByLabel('Time').fill('2026-06-01T08:00:01')
  await page.getByRole('button', { name: 'Continue' }).click()
  t.match(await page.locator('.card').innerText(), `08:00:01 ${zoneText(fromMs)}`)
})

t.test('the audit log shows all columns beside a long name', inBrowser(), async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const console = await openConsole(t, cluster.nameServer)
  const page = await openPage(t)
  const topic = 'x'.repeat(127)
  await page.goto(`${console.url}/actions/createTopic?topic=${topic}`)
  await page.getByRole('button', { name: 'Continue' }).click()
  await confirm(page, 'Create topic')
  await page.reload()
  await page.getByText('has not been done again').waitFor()
  await console.post('sendMessage', { topic, body: 'hello' })
  await page.goto(`${console.url}/messages?topic=${topic}`)
  for (const path of ['/audit/changes', '/audit']) {
    await page.goto(console.url + path)
    const fits =
      '[...document.querySelectorAll(".scroll")].every(e => e.scrollWidth <= e.clientWidth)'
    t.ok(await page.evaluate(fits), path)
  }
})
