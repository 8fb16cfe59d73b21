// tier: thorough (starts many processes)
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { freePort } from '../helpers/freePorts.ts'
import { thorough } from '../helpers/needs.ts'
import { bin, Program, runProgram } from './programs.ts'

t.test('mqdashboard serves as its file specifies until it is stopped', async t => {
  const home = join(t.testdirName, 'dashboard')
  mkdirSync(home, { recursive: true })
  const file = join(home, 'application.properties')
  const port = await freePort()
  writeFileSync(
    file,
    `server.address=127.0.0.1\nserver.port=${port}\nrocketmq.config.namesrvAddr=127.0.0.1:1\n`
  )
  const program = new Program(t, bin('mqdashboard'), ['-c', file])
  await program.says(new RegExp(`^The dashboard is at http://127\\.0\\.0\\.1:${port}$`, 'm'))
  t.match(program.stdout, /Account for brokers.*none/, 'not the sample of conf/tools.yml')
  const page = await fetch(`http://127.0.0.1:${port}/`)
  t.equal(page.status, 502)
  t.match(await page.text(), /127\.0\.0\.1:1\b/, 'the name server that does not answer')
  program.child.kill('SIGTERM')
  t.equal((await program.ended).status, 0)
})

t.test('mqdashboard reports missing or invalid settings', thorough(), async t => {
  const nothing = await runProgram(t, bin('mqdashboard'))
  t.equal(nothing.status, 255)
  t.match(nothing.stderr, /^No name server is configured: use -n host:port/)
  const port = await runProgram(t, bin('mqdashboard'), ['-n', '127.0.0.1:1', '-p', '70000'])
  t.equal(port.status, 1)
  t.match(port.stderr, 'port 70000: use a whole number from 0 to 65535')
})
