// tier: fast
/** Keeps the layout of `test`, and the declarations of its files. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import t from 'tap'
import { declarationOf, testFiles } from '../runner/declarations.ts'

/** Folders of `test` that mirror nothing. */
const OTHER_FOLDERS = ['architecture', 'helpers', 'programs', 'runner', 'vectors']
const CONTRIBUTING_BYTES_MAX = 6000

t.test('a folder of tests mirrors a module or a folder of the repository', async t => {
  const mirrors = (name: string): boolean => existsSync(`src/${name}`) || existsSync(name)
  const others = readdirSync('test').filter(name => !mirrors(name))
  t.strictSame(others.sort(), OTHER_FOLDERS, 'programs belong in test/programs')
})

t.test('every test file declares its tier, and the programs that its tests need', async t => {
  const undeclared = testFiles().flatMap(({ path, needs }) => {
    const text = readFileSync(path, 'utf8')
    const used = [...text.matchAll(/\bneeds\('([\w-]+)'/g)].map(([, name]) => name!)
    if (/\bimport \{[^}]*\binBrowser\b/.test(text)) used.push('chromium')
    return used.filter(name => !needs.includes(name)).map(name => `${path}: ${name}`)
  })
  t.strictSame(undeclared, [])
})

t.test('CONTRIBUTING.md stays short enough to be read', async t => {
  t.ok(
    statSync('CONTRIBUTING.md').size <= CONTRIBUTING_BYTES_MAX,
    'details belong in docs/internals'
  )
})

t.test('a declaration has a known tier, and a reason if that is thorough', async t => {
  t.strictSame(declarationOf('a', '// tier: thorough (slow); needs: own-process, helm\n'), {
    path: 'a',
    tier: 'thorough',
    needs: ['own-process', 'helm']
  })
  for (const text of ['', '// tier: slow', '// tier: thorough', '\n// tier: fast'])
    t.throws(() => declarationOf('a', text), /must begin with/)
})
