import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'

// It installs and compiles, which a busy machine does not in tap's 30 s.
const LIMIT = { timeout: 480_000 }
t.setTimeout(LIMIT.timeout)

t.test('a clone without test tools builds its programs and all packages', LIMIT, async t => {
  const folder = mkdtempSync(join(tmpdir(), 'ledgermq clone-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const files = execFileSync('git', ['ls-files', '-z'], { encoding: 'utf8' }).split('\0')
  for (const file of files.filter(name => name !== '')) cpSync(file, join(folder, file))
  const run = (program: string, ...argv: string[]): string =>
    execFileSync(join(folder, program), argv, {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'pipe']
    })
  run('scripts/build.sh')
  t.match(run('bin/mqadmin', '--version'), /\d+\.\d+\.\d+/)
  for (const plugin of ['nestjs', 'fastify']) {
    for (const name of ['index.js', 'index.mjs', 'index.d.ts']) {
      const path = join('build', plugin, name)
      t.equal(readFileSync(join(folder, path), 'utf8'), readFileSync(path, 'utf8'), path)
    }
  }
})
