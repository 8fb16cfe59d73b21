// tier: fast
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'

t.test('constants of the same name in two modules are declared under two names', async t => {
  const { joinTypes } = await import(pathToFileURL(resolve('scripts/bundle/types.js')).href)
  const folder = t.testdir({
    'a.d.ts': 'declare const fields: 1;\nexport type A = typeof fields;\n',
    'b.d.ts': 'declare const fields: 2;\nexport type B = typeof fields;\n',
    'index.d.ts': "export * from './a.ts';\nexport * from './b.ts';\n"
  })
  const joined: string = joinTypes(`${folder}/index.d.ts`)
  for (const part of ['const fields: 1', 'const fields$1: 2', 'B = typeof fields$1'])
    t.match(joined, part)
})
