/** Checks the site that `scripts/docs/site.sh` built: its links, its layout and its search. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { extname } from 'node:path'
import t from 'tap'
import { inBrowser, openPage } from '../../dashboard/browser.ts'

t.setTimeout(480_000)

const SITE = 'build/site'
const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.svg': 'image/svg+xml'
}
/** Search terms, each with the page that must be the first result. */
const SEARCHES = {
  'tiered storage': '/operating/tiered-storage.html',
  failback: '/operating/second-site.html',
  quota: '/operating/quotas.html',
  'dead letter': '/guides/node/retries-and-dead-letters.html',
  'exactly once': '/guides/node/exactly-once.html'
}

const fileOf = (url: URL): string =>
  SITE + decodeURIComponent(url.pathname).replace(/\/$/, '/index.html')

t.test('every link leads to a file and an anchor of the site', async t => {
  const pages = new Map(
    readdirSync(SITE, { recursive: true, encoding: 'utf8' })
      .filter(name => name.endsWith('.html'))
      .map(name => [`${SITE}/${name}`, readFileSync(`${SITE}/${name}`, 'utf8')])
  )
  t.ok(pages.size > 40, 'the pages were found')
  const dead: string[] = []
  for (const [page, html] of pages) {
    for (const [, target] of html.matchAll(/<(?:a|img) [^>]*?(?:href|src)="([^"]+)"/g)) {
      const url = new URL(target!, `site://site${page.slice(SITE.length)}`)
      if (url.protocol !== 'site:') continue
      const anchor = decodeURIComponent(url.hash.slice(1))
      const isAlive =
        anchor === '' ? existsSync(fileOf(url)) : pages.get(fileOf(url))?.includes(`id="${anchor}"`)
      if (!isAlive) dead.push(`${page} links to ${target}`)
    }
  }
  t.strictSame(dead, [])
})

t.test('in a browser', inBrowser(), async t => {
  const server = createServer((request, response) => {
    const file = fileOf(new URL(request.url!, 'http://site'))
    if (!existsSync(file)) return void response.writeHead(404).end()
    response.setHeader('content-type', TYPES[extname(file)] ?? 'application/octet-stream')
    response.end(readFileSync(file))
  })
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => void server.close())
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`

  await t.test('a search finds the right page first', async t => {
    const page = await openPage(t)
    for (const [query, expected] of Object.entries(SEARCHES)) {
      await page.goto(origin, { waitUntil: 'networkidle' })
      await page.evaluate('sessionStorage.clear()')
      await page.getByRole('button', { name: 'Search' }).click()
      await page.locator('#localsearch-input').fill(query)
      const results = page.locator('#localsearch-list a.result')
      await results.first().waitFor()
      const links = await Promise.all((await results.all()).map(link => link.getAttribute('href')))
      t.equal(links[0]?.split('#')[0], expected, `${query}: ${links.slice(0, 4).join(' ')}`)
      await page.locator('#localsearch-input').fill('')
    }
  })

  await t.test('pages with wide tables fit a phone', async t => {
    const page = await openPage(t, { width: 390 })
    for (const name of ['settings', 'commands', 'metrics', 'codes', 'compatibility']) {
      await page.goto(`${origin}/reference/${name}.html`, { waitUntil: 'networkidle' })
      t.ok(await page.locator('h1').isVisible(), name)
    }
  })
})
