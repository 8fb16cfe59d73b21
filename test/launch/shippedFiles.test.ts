// tier: thorough (starts a broker with each file); needs: root, ip
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { root } from './programs.ts'
import { closedBy, lacksNamespaces, Machine } from './twoMachines.ts'

t.test('no shipped file of a broker opens it', { skip: lacksNamespaces }, async t => {
  const names = readdirSync(join(root, 'conf'), { recursive: true, encoding: 'utf8' })
  for (const name of names.filter(each => /\.(conf|properties)$/.test(each)).sort()) {
    const text = readFileSync(join(root, 'conf', name), 'utf8')
    if (!/^brokerName=/m.test(text)) continue
    await t.test(name, async t => {
      const [server, other] = await Machine.pair(t)
      const file = server.file(text.replaceAll(/^(storePath\w+=)/gm, `$1${t.testdirName}/`))
      await server.start('mqbroker', ['-n', 'localhost:9876', '-c', file], {
        JAVA_OPT: '-Dtls.server.mode=disabled'
      })
      const outcomes = Object.entries(await other.probe(server))
      t.equal(outcomes.length, 4)
      for (const [port, outcome] of outcomes) t.match(outcome, closedBy('\\w+'), `port ${port}`)
    })
  }
})
