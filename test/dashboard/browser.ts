import type { Browser, Page } from 'playwright-core'
import type { Test } from 'tap'
import { findProgram, needs } from '../helpers/needs.ts'

const NAMES = ['chromium', 'chromium-browser', 'google-chrome']

/** Returns the options for a test in a browser. */
export const inBrowser = (): { skip: string | false } => needs(...NAMES)

export async function launch(): Promise<Browser> {
  // Loading it takes a second, and the usual run skips these tests.
  const { chromium } = await import('playwright-core')
  return chromium.launch({ executablePath: findProgram(...NAMES)! })
}

/** Opens a page in Chromium. At its end, the test fails if a page scrolled sideways or had an error. */
export async function openPage(
  t: Test,
  options: { locale?: string; width?: number; timezoneId?: string } = {}
): Promise<Page> {
  const { locale = 'en-US', width = 1280, ...more } = options
  const browser = await launch()
  const page = await browser.newPage({ ...more, locale, viewport: { width, height: 900 } })
  // Not asserted at once: the last page may load while its test ends.
  const faults: string[] = []
  const checks: Promise<void>[] = []
  page.on('pageerror', error => faults.push(`an error in the page: ${error.message}`))
  page.on('load', () => {
    const check = page
      .evaluate('document.documentElement.scrollWidth <= document.documentElement.clientWidth')
      .then(fits => {
        if (!fits) faults.push(`${page.url()} scrolls sideways`)
      })
      .catch(() => {})
    checks.push(check)
  })
  t.teardown(async () => {
    await Promise.all(checks)
    await browser.close()
    if (faults.length > 0) throw new Error(faults.join('; '))
  })
  return page
}

/** Confirms an action. Returns the effect that it was shown with. */
export async function confirm(page: Page, name: string): Promise<string> {
  const effect = await page.locator('.card').innerText()
  await page.getByRole('button', { name }).click()
  await page.getByRole('status').waitFor()
  return effect
}
