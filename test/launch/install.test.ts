// tier: thorough (runs other programs)
import { spawnSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import process from 'node:process'
import t, { type Test } from 'tap'
import { type InitRequest, initCluster } from '../../src/admin/index.ts'
import { parseNameServers } from '../../src/client/index.ts'
import { createRealPlatform } from '../../src/platform/index.ts'
import { useQuickKeys } from '../helpers/quickKeys.ts'
import { unpack } from '../store/archive.ts'
import { writeFile } from './programs.ts'

useQuickKeys(t)

/** Returns a machine below a temporary directory, on which install.sh can run. */
function newMachine(t: Test) {
  const home = mkdtempSync(join(tmpdir(), 'ledgermq-install-'))
  t.teardown(() => rmSync(home, { recursive: true }))
  for (const path of ['scripts/install.sh', 'bin', 'conf', 'deploy/systemd', 'package.json'])
    cpSync(path, join(home, 'archive', path), { recursive: true })
  mkdirSync(join(home, 'archive/node/bin'), { recursive: true })
  symlinkSync(process.execPath, join(home, 'archive/node/bin/node'))
  symlinkSync(resolve('build'), join(home, 'archive/build'))
  const init = (name: string, machines: string[], more: Partial<InitRequest> = {}) =>
    initCluster(createRealPlatform(), { directory: join(home, name), machines, ...more })
  const env = { ...process.env, DESTDIR: join(home, 'machine') }
  const install = (...argv: string[]) =>
    spawnSync('archive/scripts/install.sh', argv, { cwd: home, env, encoding: 'utf8' })
  const pathOf = (name: string): string => join(env.DESTDIR, 'etc/ledgermq', name)
  const read = (name: string): string => readFileSync(pathOf(name), 'utf8')
  return { home, env, init, install, pathOf, read }
}

// The suite `operating` covers users and services.
t.test("install.sh takes a machine's folder", async t => {
  const { home, env, init, install, pathOf, read } = newMachine(t)
  await init('prod', ['a', 'b', 'c'])
  t.match(install('prod'), { status: 1, stderr: /has no conf\/broker\.conf/ })
  t.notOk(existsSync(env.DESTDIR), 'a wrong folder installs nothing')

  install()
  const tried = read('broker.conf')
  mkdirSync(join(env.DESTDIR, 'var/lib/ledgermq/store'))
  t.match(install('prod/a'), { status: 0, stdout: /broker\.conf\.before/ })
  t.equal(read('broker.conf'), readFileSync(join(home, 'prod/a/conf/broker.conf'), 'utf8'))
  t.equal(read('broker.conf.before'), tried, "a trial's files are replaced, and kept")
  for (const name of ['broker.conf', 'namesrv.conf', 'member.key', 'secrets.key', '.installed'])
    t.equal(statSync(pathOf(name)).mode & 0o77, 0, name)

  const edited = `${read('broker.conf').replace('PROM', 'DISABLE')}fileReservedTime=1\n`
  writeFile(pathOf('broker.conf'), edited)
  const key = `${Buffer.alloc(32, 1).toString('base64')}\n`
  writeFile(pathOf('secrets.key'), key)
  await init('prod', ['a', 'b', 'd'])
  t.match(install('prod/a'), { status: 0 })
  t.match(install(), { status: 0 })
  t.equal(read('broker.conf'), edited.replace('n2-c:', 'n2-d:'), 'edits on the machine stay')
  t.equal(read('secrets.key'), key)

  await init('other', ['a'])
  await init('trial', ['a'], { inPlace: true })
  t.match(install('prod/b'), { status: 1, stderr: /This machine is broker-a n0/ })
  t.match(install('other/a'), { status: 1, stderr: /other secrets/ })
  t.match(install('trial/a'), { status: 1, stderr: /--inPlace/ })
  t.equal(read('broker.conf'), edited.replace('n2-c:', 'n2-d:'))
})

t.test("a folder of 0.6.0's init is installed as it is, and after a new run of init", async t => {
  const { home, install, pathOf, read } = newMachine(t)
  unpack('test/vectors/releases/0.6.0-init.tgz', home)
  const folder = 'prod/10.0.0.11'
  // systemd takes the rest of the line as the value, also after a semicolon.
  const nameServers = () => parseNameServers(/^NAMESRV_ADDR=(.*)$/m.exec(read('environment'))![1]!)
  const expected = ['10.0.0.11:9876', '10.0.0.12:9876']
  t.match(install(folder), { status: 0 })
  for (const name of readdirSync(join(home, folder, 'conf')))
    t.equal(read(name), readFileSync(join(home, folder, 'conf', name), 'utf8'), name)
  t.strictSame(nameServers(), expected)

  writeFile(pathOf('environment'), `${read('environment')}TZ=UTC\n`)
  await initCluster(createRealPlatform(), { directory: join(home, 'prod') })
  t.match(install(folder), { status: 0 })
  t.strictSame(nameServers(), expected)
  t.notMatch(read('environment'), ';')
  t.match(read('environment'), 'TZ=UTC')
})

t.test('a folder with which a service would not start installs nothing', async t => {
  const { home, init, install, read } = newMachine(t)
  await init('prod', ['a', 'b', 'c'], { gateways: ['proxy', 'mqtt', 'amqp'] })
  t.match(install('prod/a'), { status: 0 })
  const otherKey = readFileSync(join(home, 'prod/b/conf/member.key'), 'utf8')
  const mistakes: [name: string, change: (text: string) => string, error: RegExp][] = [
    ['broker.conf', text => `${text}flushDiskType=SYNC\n`, /^broker\.conf: .*flushDiskType/s],
    ['namesrv.conf', text => `${text}listenPort=many\n`, /^namesrv\.conf: .*listenPort/s],
    ['rmq-proxy.json', text => text.replace('8081', '70000'), /^rmq-proxy\.json/],
    ['mqtt.conf', text => `${text}mqttPort=70000\n`, /^mqtt\.conf: .*mqttPort/s],
    ['amqp.conf', text => `${text}amqpPort=-1\n`, /^amqp\.conf: .*amqpPort/s],
    ['console.properties', text => `${text}server.port=x\n`, /^console\.properties/],
    ['environment', text => `${text}LEDGERMQ_LOG_LEVEL=loud\n`, /LEDGERMQ_LOG_LEVEL=loud/],
    ['server.key', () => 'none', /server\.key/],
    ['member.key', () => otherKey, /member\.pem cannot be used/],
    ['secrets.key', () => 'short', /secretsKeyPath/]
  ]
  for (const [name, change, error] of mistakes) {
    const path = join(home, 'prod/a/conf', name)
    const text = readFileSync(path, 'utf8')
    writeFile(path, change(text))
    const { status, stderr } = install('prod/a')
    t.match({ status, stderr }, { status: 1, stderr: error }, name)
    t.equal(read(name), text)
    writeFile(path, text)
  }
  for (const words of [['--wait'], ['--wait', 'x'], ['--restore', '/backups'], ['a', 'b'], ['-x']])
    t.match(install(...words), { status: 2, stderr: /^Usage/ }, words.join(' '))
})
