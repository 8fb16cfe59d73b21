// tier: default
/** The readers of init's files get the directory and the passwords back. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import { configKeys } from '../../src/broker/config/index.ts'
import { parseNameServers } from '../../src/client/index.ts'
import { ConsoleAccounts } from '../../src/dashboard/access/accounts.ts'
import { consoleKeys } from '../../src/launch/startup/consoleSettings.ts'
import { readTlsSettings } from '../../src/launch/startup/tlsSettings.ts'
import { mqttKeys } from '../../src/mqtt/settings.ts'
import { namesrvKeys } from '../../src/namesrv/config.ts'
import { createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import { readSettings } from '../../src/protocol/index.ts'
import { useQuickKeys } from '../helpers/quickKeys.ts'

useQuickKeys(t)
const platform = createRealPlatform()
const home = mkdtempSync(join(tmpdir(), 'ledgermq-init-'))
t.teardown(() => rmSync(home, { recursive: true }))

const VALUES = [
  'my cluster #2',
  `"it's"`,
  '$HOME $(echo x) `echo y`; z & !*',
  'back\\slash\\n\\u0041\\',
  '生产，集群 “一” é😀',
  '#a=b:c,1'
]

const read = (...path: string[]): string => readFileSync(join(...path), 'utf8')

/** Returns the status and what init printed on stderr. Each directory has its own contexts. */
async function init(directory: string, ...words: string[]) {
  let errors = ''
  const stderr = (text: string): void => {
    errors += text
  }
  const io = { stdout() {}, stderr, env: { HOME: `${directory}-home` }, platform }
  return { status: await runMqadmin(['init', '-d', directory, ...words], io), errors }
}

function setPasswords(directory: string, password: string): void {
  const passwords = { admin: password, inner: password, console: password }
  const serverPasswords = { 'mqtt-1': password, 'console-1': password }
  const layout = { ...JSON.parse(read(directory, 'cluster.json')), passwords, serverPasswords }
  writeFileSync(join(directory, 'cluster.json'), JSON.stringify(layout))
}

function inShell(folder: string, name: string): string {
  const script = `set -e; . ./conf/environment; printf %s "$${name}"`
  return execFileSync('sh', ['-c', script], { cwd: folder, encoding: 'utf8' })
}

for (const [index, value] of VALUES.entries())
  t.test(`unusual directory and passwords, number ${index + 1}`, async t => {
    const directory = join(home, value)
    const machines = ['-m', 'a,fd00::2', '--inPlace', '--with', 'mqtt']
    t.strictSame(await init(directory, ...machines), { status: 0, errors: '' })
    setPasswords(directory, value)
    const folder = join(directory, 'a')
    rmSync(folder, { recursive: true })
    t.strictSame(await init(directory), { status: 0, errors: '' })

    for (const name of ['HOME', 'ROCKETMQ_HOME']) t.equal(inShell(folder, name), folder)
    t.strictSame(parseNameServers(inShell(folder, 'NAMESRV_ADDR')), ['a:9876', '[fd00::2]:9876'])
    const broker = readSettings(read(folder, 'conf/broker.conf'), configKeys)
    t.equal(broker.get('storePathRootDir'), `${folder}/store`)
    t.equal(broker.get('raftTlsKeyPath'), `${folder}/conf/member.key`)
    const tls = JSON.stringify(readTlsSettings({ ROCKETMQ_HOME: folder }))
    t.ok(tls.includes(JSON.stringify(`${folder}/conf/server.key`)))
    for (const server of [broker, readSettings(read(folder, 'conf/namesrv.conf'), namesrvKeys)]) {
      t.equal(JSON.parse(server.get('initAuthenticationUser')!).password, value)
      t.equal(JSON.parse(server.get('innerClientAuthenticationCredentials')!).secretKey, value)
    }
    t.equal(JSON.parse(broker.get('serverCredentials')!)['mqtt-1'], value)
    t.equal(readSettings(read(folder, 'conf/mqtt.conf'), mqttKeys).get('secretKey'), value)
    const settings = readSettings(read(folder, 'conf/console.properties'), consoleKeys)
    t.equal(settings.get('rocketmq.config.secretKey'), value)
    const users = join(folder, 'rocketmq-console/data/users.properties')
    const accounts = new ConsoleAccounts(platform.clock, platform.disk, users, silentLogger)
    t.has(await accounts.find('admin'), { secret: value, role: 'admin' })
  })

t.test('a value that the files cannot hold is rejected', async t => {
  const broken = join(home, 'two\nlines')
  t.match(await init(broken, '-m', 'a', '--inPlace'), { status: 1, errors: /control character/ })
  t.notOk(existsSync(broken))
  const directory = join(home, 'spaces')
  await init(directory, '-m', 'a')
  setPasswords(directory, 'secret ')
  t.match(await init(directory), { status: 1, errors: /password of admin in cluster.json/ })
})

t.test('the unquoted lines of 0.6.0 do not count as edits', async t => {
  const directory = join(home, 'old')
  await init(directory, '-m', 'a,b,c')
  const path = join(directory, 'c/conf/environment')
  writeFileSync(path, read(path).replace('a:9876,b:9876', 'a:9876;b:9876'))
  t.strictSame(await init(directory, '-m', 'd,b,c'), { status: 0, errors: '' })
  t.match(read(path), /^NAMESRV_ADDR=d:9876,b:9876$/m)
})

t.test(
  "a run without changes quotes the paths of 0.6.0, and keeps the operator's quotes",
  async t => {
    const directory = join(home, 'old $trial é')
    await init(directory, '-m', 'a,b,c', '--inPlace')
    const folder = join(directory, 'c')
    const path = join(folder, 'conf/environment')
    const edited = 'NAMESRV_ADDR="a:9876;b:9876"'
    writeFileSync(path, `${edited}\nHOME=${folder}\nROCKETMQ_HOME=${folder}\n`)
    t.strictSame(await init(directory), { status: 0, errors: '' })
    for (const name of ['HOME', 'ROCKETMQ_HOME']) t.equal(inShell(folder, name), folder)
    t.match(read(path), edited)
  }
)
