import { defineConfig } from 'vitepress'
import { sidebar } from './sidebar.js'

/** Creates the anchor of a heading as GitHub and GitLab do, so that the same links work there. */
const slugify = title =>
  title
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\- _]/gu, '')
    .replaceAll(' ', '-')

/** Keeps Vue from evaluating `{{ … }}` in text and code spans. */
function escapeBraces({ renderer: { rules } }) {
  for (const name of ['text', 'code_inline']) {
    const render = rules[name]
    rules[name] = (...given) => render(...given).replaceAll('{{', '&#123;&#123;')
  }
}

// These functions are copied to the browser as text, so they cannot use anything outside them.
const miniSearch = {
  options: {
    // Chinese has no spaces: each character is a term.
    tokenize: text => text.match(/\p{Script=Han}|(?:(?!\p{Script=Han})[\p{L}\p{N}])+/gu) ?? [],
    // A plural matches its singular.
    processTerm: term => term.toLowerCase().replace(/(?<=[a-z]{2}[^su])s$/, '')
  },
  searchOptions: {
    combineWith: 'AND',
    fuzzy: term => (term.length > 8 ? 1 : false),
    boost: { title: 6, titles: 2, text: 1 },
    // The page that explains a subject ranks above pages that only list or define it.
    boostDocument: id => (/\/(?:internals\/|reference\/|glossary)/.test(id) ? 0.5 : 1)
  }
}

export default defineConfig({
  title: 'LedgerMQ',
  description: 'A RocketMQ-compatible message broker cluster on a Raft log',
  base: process.env.DOCS_BASE ?? '/',
  srcDir: 'build/pages',
  cacheDir: 'build/cache',
  outDir: '../../build/site',
  ignoreDeadLinks: 'localhostLinks',
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  // The pages are plain Markdown: <name> and {name} are text.
  markdown: {
    html: false,
    linkify: false,
    attrs: { disable: true },
    anchor: { slugify },
    config: escapeBraces
  },
  vite: { build: { chunkSizeWarningLimit: 2_000 } },
  themeConfig: {
    sidebar,
    outline: [2, 3],
    nav: [
      { text: 'Quick start', link: '/repository/' },
      { text: 'Settings', link: '/reference/settings' },
      { text: 'Commands', link: '/reference/commands' },
      { text: 'Glossary', link: '/glossary' }
    ],
    search: {
      provider: 'local',
      options: {
        miniSearch,
        detailedView: true,
        _render: (text, env, markdown) =>
          env.relativePath.startsWith('repository/') && !env.relativePath.endsWith('index.md')
            ? ''
            : markdown.render(text, env)
      }
    }
  }
})
