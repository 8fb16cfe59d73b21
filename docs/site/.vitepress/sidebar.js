import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { posix as path } from 'node:path'
import { fileURLToPath } from 'node:url'

const PAGES = fileURLToPath(new URL('../build/pages/', import.meta.url))
const SECTIONS = {
  start: 'Getting started',
  guides: 'Guides',
  operating: 'Operating',
  reference: 'Reference',
  internals: 'Internals',
  'zh-CN': '中文'
}

const read = page => readFileSync(PAGES + page, 'utf8')

function itemOf(page) {
  const title = /^# (.+)$/m.exec(read(page))?.[1]
  if (title === undefined) throw new Error(`${page} has no title`)
  return { text: title.replaceAll('`', ''), link: `/${page.replace(/(?:index)?\.md$/, '')}` }
}

/** Returns the pages that an overview links to, in its order. */
function linksOf(overview) {
  return [...read(overview).matchAll(/\]\(([^)#\s]+)\)/g)].map(([, target]) =>
    path.join(path.dirname(overview), target)
  )
}

/**
 * Lists the pages of a folder in the order in which `overview` links to them, then by name.
 * A subfolder is listed below its own overview: its README.md, or the page of the same name.
 */
function itemsOf(folder, overview) {
  const order = linksOf(overview)
  const rank = page => (order.includes(page) ? order.indexOf(page) : order.length)
  const pages = readdirSync(PAGES + folder)
    .map(name => `${folder}/${name.endsWith('.md') ? name : `${name}/index.md`}`)
    .filter(page => page !== overview && existsSync(PAGES + page))
    .sort((a, b) => rank(a) - rank(b))
  return pages.map(page => {
    const subfolder = page.replace(/(?:\/index)?\.md$/, '')
    if (!existsSync(PAGES + subfolder)) return itemOf(page)
    return { ...itemOf(page), collapsed: true, items: itemsOf(subfolder, page) }
  })
}

export const sidebar = [
  ...Object.entries(SECTIONS).map(([folder, text]) => ({
    text,
    collapsed: folder === 'internals' || folder === 'zh-CN',
    items: itemsOf(folder, 'index.md')
  })),
  ...readdirSync(PAGES)
    .filter(name => name.endsWith('.md') && name !== 'index.md')
    .map(itemOf)
]
