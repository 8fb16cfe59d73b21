// Copies the documents to build/pages, where VitePress reads them.
// The repository has no public address, so a file outside docs/ that a page links to becomes a page
// of the site too, below /repository/.
import fs from 'node:fs'
import { posix as path } from 'node:path'
import { fileURLToPath } from 'node:url'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const PAGES = fileURLToPath(new URL('build/pages/', import.meta.url))
const IMAGE = /\.(?:svg|webp|png|jpg)$/
/** A code block, a code span, a comment, or the target of a link. */
const TOKEN = /^ *(`{3,})[^]*?^ *\1$|`[^`\n]+`|<!--[^]*?-->|\]\(([^)\s]+)\)/gm
const LANGUAGES = new Set(['js', 'ts', 'sh', 'json', 'yml', 'yaml', 'java', 'xml', 'sql'])

const isFolder = file => fs.statSync(ROOT + file).isDirectory()

/** Returns the path on the site of a file or folder of the repository. */
function sitePath(file) {
  const staged = file.startsWith('docs/') ? file.slice('docs/'.length) : `repository/${file}`
  // Web servers hide names that begin with a dot.
  const visible = staged.replaceAll('/.', '/_')
  if (IMAGE.test(file)) return visible
  if (isFolder(file)) return `${visible}/index.md`
  return file.endsWith('.md') ? visible.replace(/README\.md$/, 'index.md') : `${visible}.md`
}

/** Returns the Markdown for a document, a folder or a source file. */
function markdownOf(file) {
  if (isFolder(file)) {
    const entries = fs.readdirSync(ROOT + file, { withFileTypes: true })
    const items = entries.map(entry =>
      entry.isFile() ? `- [${entry.name}](${path.basename(file)}/${entry.name})` : `- ${entry.name}/`
    )
    return `# ${file}\n\n${items.join('\n')}\n`
  }
  const text = fs.readFileSync(ROOT + file, 'utf8')
  if (file.endsWith('.md')) return text
  const extension = path.extname(file).slice(1)
  const fence = '`'.repeat(8)
  return `# ${file}\n\n${fence}${LANGUAGES.has(extension) ? extension : 'text'}\n${text}\n${fence}\n`
}

/** Files to copy. The set grows while links are rewritten. */
const files = new Set(['docs/README.md'])

function rewriteLink(from, target) {
  if (/^(?:[a-z]+:|#)/.test(target)) return target
  const [name, anchor] = target.split('#')
  let file = path.join(path.dirname(from), name).replace(/\/$/, '')
  if (!fs.existsSync(ROOT + file)) {
    console.error(`${from}: dead link to ${target}`)
    process.exitCode = 1
    return target
  }
  if (fs.existsSync(`${ROOT}${file}/README.md`)) file = path.join(file, 'README.md')
  files.add(file)
  const relative = path.relative(path.dirname(sitePath(from)), sitePath(file))
  return `./${relative}${anchor === undefined ? '' : `#${anchor}`}`
}

for (const name of fs.readdirSync(`${ROOT}docs`)) {
  if (name === 'api' || name === 'site') continue
  const below = isFolder(`docs/${name}`) ? fs.readdirSync(`${ROOT}docs/${name}`, { recursive: true }) : ['']
  for (const file of below.map(each => path.join('docs', name, each)))
    if (file.endsWith('.md')) files.add(file)
}

fs.rmSync(PAGES, { recursive: true, force: true })
for (const file of files) {
  const target = PAGES + sitePath(file)
  fs.mkdirSync(path.dirname(target), { recursive: true })
  if (IMAGE.test(file)) {
    fs.copyFileSync(ROOT + file, target)
    continue
  }
  const text = markdownOf(file).replace(TOKEN, (token, _fence, link) => {
    if (link !== undefined) return `](${rewriteLink(file, link)})`
    return token.startsWith('<!--') ? '' : token
  })
  fs.writeFileSync(target, text)
}
