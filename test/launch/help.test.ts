// tier: thorough (starts many processes); needs: disk
import { cpSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { shutdown } from '../../src/launch/shutdown.ts'
import { runProgram } from './programs.ts'

const VERSION = `LedgerMQ ${JSON.parse(readFileSync('package.json', 'utf8')).version}\n`

const pathsIn = (folder: string): string[] =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' }).map(name => join(folder, name))

/** Files without an interpreter are only sourced or imported. */
const programsIn = (folder: string): string[] =>
  pathsIn(folder).filter(
    path => statSync(path).isFile() && readFileSync(path, 'utf8').startsWith('#!')
  )

async function assertResponds(t: Test, file: string, ...before: string[]): Promise<void> {
  const outputOf = async (option: string): Promise<string> => {
    const { status, stdout, stderr } = await runProgram(t, file, [...before, option])
    t.strictSame([status, stderr], [0, ''], [file, ...before, option].join(' '))
    return stdout
  }
  const help = await outputOf('--help')
  t.match(help, /^[A-Z]\w+[:,]? \w.+\n/)
  t.equal(await outputOf('-h'), help)
  t.equal(await outputOf('--version'), VERSION)
}

t.test('every program of bin responds to --help, -h and --version, and writes nothing', async t => {
  const home = t.testdir()
  const programs = programsIn('bin')
  t.ok(programs.includes('bin/dledger/fast-try.sh'))
  for (const file of programs) await assertResponds(t, file)
  await assertResponds(t, 'bin/runbroker.sh', '-Xmx1g')
  await assertResponds(t, 'bin/tools.sh', 'org.apache.rocketmq.example.quickstart.Producer')
  await assertResponds(t, 'bin/mqnamesrv', '-c', 'missing.conf')
  t.strictSame(pathsIn(home), [])
})

t.test('every script responds before the first build, and builds nothing', async t => {
  const clone = t.testdir()
  for (const part of ['bin', 'scripts', '.ci/run', 'bench/measure.sh', 'package.json'])
    cpSync(part, join(clone, part), { recursive: true })
  const before = pathsIn(clone)
  for (const file of [...programsIn('scripts'), '.ci/run', 'bench/measure.sh'])
    await assertResponds(t, join(clone, file))
  for (const file of ['bin/mqadmin', 'bin/mqbroker']) await assertResponds(t, join(clone, file))
  await assertResponds(t, join(clone, 'scripts/fast-try.sh'), 'clean')
  await assertResponds(t, join(clone, 'scripts/install.sh'), '--remove')
  t.strictSame(pathsIn(clone), before)
})

t.test('mqshutdown broker --help stops no broker', async t => {
  const unused = (): never => {
    throw new Error('only stdout may be used')
  }
  const host = { processes: unused, terminate: unused, stderr: unused, stdout() {} }
  t.equal(shutdown(['broker', '--help'], host), 0)
})
