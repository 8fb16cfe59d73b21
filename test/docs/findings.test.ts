// tier: fast
import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'

t.test('the index of findings/README.md lists each finding once', async t => {
  const links = readFileSync('findings/README.md', 'utf8').matchAll(/^- \[.+\]\((.+\.sh)\)/gm)
  const scripts = readdirSync('findings').filter(name => name.endsWith('.sh'))
  const listed: string[] = [...links].map(([, name]) => name!)
  t.strictSame(listed.sort(), scripts.sort())
})
