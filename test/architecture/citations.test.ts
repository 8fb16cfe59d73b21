// tier: fast
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import t from 'tap'

const FOLDERS = [
  'src',
  'test',
  'bin',
  'scripts',
  'bench',
  'examples',
  'packages',
  'conf',
  'deploy',
  'docs',
  'findings'
]
const SOURCE = /\.(?:ts|mjs|sh|md|conf)$/
/** Installed packages and recorded bytes are other people's words. */
const FOREIGN = /(?:^|\/)(?:node_modules|target|vectors|docs\/site)\//

const files = [
  ...readdirSync('.').filter(name => name.endsWith('.md')),
  ...FOLDERS.filter(folder => existsSync(folder)).flatMap(folder =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).map(name => join(folder, name))
  )
].filter(path => SOURCE.test(path) && !FOREIGN.test(path))

/** Published specifications of formats that we read. */
const SPECIFICATIONS = ['lz4_Frame_format.md', 'table_format.md', 'log_format.md', 'impl.md']

const texts = new Map(files.map(path => [path, readFileSync(path, 'utf8')]))
const documents = files.filter(path => path.endsWith('.md'))

/** Anchors of a Markdown file as GitHub and GitLab make them of its headings. */
function anchorsOf(path: string): Set<string> {
  const headings = (texts.get(path) ?? '').matchAll(/^#+ (.+)$/gm)
  return new Set(
    [...headings].map(([, title]) =>
      title!
        .toLowerCase()
        .replace(/[^\p{L}\p{N}\- _]/gu, '')
        .replaceAll(' ', '-')
    )
  )
}

t.test('a document that a comment or a message names is in the repository', async t => {
  const known = new Set([...documents.map(path => basename(path)), ...SPECIFICATIONS])
  for (const [path, text] of texts) {
    // A number after the name would be a section; ours have titles.
    for (const [, name, section] of text.matchAll(
      /([\w.-]+\.md)\b(?!\.)(,? (?:part |section )?\d)?/g
    )) {
      t.ok(known.has(name!), `${path} cites ${name}`)
      t.notOk(section, `${path} cites a numbered section of ${name}`)
    }
  }
})

t.test('docs/internals/raft-design.md defines each rule R-… that is cited', async t => {
  const design = texts.get(join('docs', 'internals', 'raft-design.md')) ?? ''
  const defined = new Set([...design.matchAll(/^\| (R-\w+) \|/gm)].map(([, rule]) => rule))
  t.ok(defined.size > 40, 'the rules were found')
  for (const [path, text] of texts) {
    for (const [rule] of text.matchAll(/\bR-[A-Z]\d*w?\b/g)) {
      t.ok(defined.has(rule), `${path} cites ${rule}`)
    }
  }
})

t.test('links between documents lead to a file and a heading', async t => {
  for (const path of documents) {
    for (const [, target] of texts.get(path)!.matchAll(/\]\(([^)\s]+)\)/g)) {
      if (/^[a-z]+:/.test(target!)) continue
      const [file, anchor] = target!.split('#')
      const linked = file === '' ? path : join(dirname(path), file!)
      t.ok(existsSync(linked), `${path} links to ${target}`)
      if (anchor) t.ok(anchorsOf(linked).has(anchor), `${path} links to ${target}`)
    }
  }
})

t.test('paths in documents exist', async t => {
  for (const path of documents) {
    for (const [, named] of texts.get(path)!.matchAll(/`((?:src|test|scripts|bin)\/[\w./-]+)`/g)) {
      t.ok(existsSync(named!), `${path} names ${named}`)
    }
  }
})

t.test(
  'no document installs our packages from a registry, where they are not published',
  async t => {
    const install =
      /\b(?:npm (?:i|install|add)|(?:pnpm|yarn|bun|deno) add|npx)(?: [\w@:-]+)* (?:npm:)?ledgermq.*/
    for (const path of documents) t.equal(install.exec(texts.get(path)!)?.[0], undefined, path)
  }
)
