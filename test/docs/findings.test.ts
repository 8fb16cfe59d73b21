// tier: fast
import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'

const byName = (a: string, b: string): number => a.localeCompare(b)

t.test('the index of findings/README.md lists each finding once', async t => {
  const links = readFileSync('findings/README.md', 'utf8').matchAll(/^- \[.+\]\((.+\.sh)\)/gm)
  const scripts = readdirSync('findings').filter(name => name.endsWith('.sh'))
  t.strictSame([...links].map(([, name]) => name!).sort(byName), scripts.sort(byName))
})
