// tier: default
import { readFileSync } from 'node:fs'
import t from 'tap'

/** Returns the lines of a page's `sh` blocks that belong to a live migration or an import. */
function linesOf(path: string): string[] {
  const lines = readFileSync(path, 'utf8').split('\n')
  return lines
    .map(line => line.replace(/ +#.*/, '').trim())
    .filter(line =>
      /^(export|sed|mqbroker|mqnamesrv|mqadmin (migrate|importStore|raftAddMember)) /.test(line)
    )
}

t.test('the Chinese runbook has the command lines that the rehearsal runs', async t => {
  const english = linesOf('docs/start/migration.md')
  t.ok(english.length > 10)
  t.strictSame(linesOf('docs/zh-CN/migration.md'), english)
})
