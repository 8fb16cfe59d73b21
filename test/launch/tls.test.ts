// tier: thorough (starts many processes)
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { Admin, Producer } from '../../src/client/index.ts'
import { readTlsSettings } from '../../src/launch/startup/tlsSettings.ts'
import { TLS_DEFAULTS } from '../../src/platform/index.ts'
import { makeCertificate } from '../../src/platform/tls/certificate.ts'
import { freePort } from '../helpers/freePorts.ts'
import { thorough } from '../helpers/needs.ts'
import { QueueReader } from '../helpers/readers.ts'
import { bin, Program, runProgram } from './programs.ts'

/** A folder with these files whose path has no space, which would end an option. */
function folderOf(t: Test, files: Record<string, string>): string {
  const folder = mkdtempSync(join(tmpdir(), 'ledgermq-tls-'))
  t.after(() => rmSync(folder, { recursive: true }))
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
  return folder
}

t.test('TLS is set up as with RocketMQ', async t => {
  const read = (values: Record<string, string>, name = 'JAVA_OPT_EXT') =>
    readTlsSettings({
      [name]: `-Xmx4g ${Object.entries(values)
        .map(([key, value]) => `-D${key}=${value}`)
        .join(' ')}`
    })
  const home = folderOf(t, {
    'tls.properties':
      'tls.test.mode.enable = false\ntls.server.mode=disabled\ntls.server.keyPath=/k\ntls.server.certPath=/c\n' +
      'tls.server.keyPassword=secret\ntls.server.authClient=true\ntls.server.trustCertPath=/ca\n' +
      'tls.server.need.client.auth=require\ntls.client.trustCertPath=/ca2\ntls.client.authServer=true\n'
  })
  const client = { ...TLS_DEFAULTS.client, verifiesPeer: true }
  t.strictSame(readTlsSettings({}), { ...TLS_DEFAULTS, client, verifiesByDefault: true })
  t.match(read({ 'tls.server.mode': 'enforcing' }), { mode: 'enforcing', connects: true })
  t.match(read({ 'tls.enable': 'TRUE' }, 'JAVA_OPT'), { mode: 'permissive', connects: true })
  t.strictSame(
    read({ 'tls.config.file': join(home, 'tls.properties'), 'tls.server.keyPath': '/x' }),
    {
      mode: 'permissive',
      testMode: false,
      clientCertificate: 'require',
      server: {
        keyPath: '/k',
        keyPassword: 'secret',
        certPath: '/c',
        trustCertPath: '/ca',
        verifiesPeer: true
      },
      connects: false,
      client: { ...TLS_DEFAULTS.client, trustCertPath: '/ca2', verifiesPeer: true },
      verifiesByDefault: false
    },
    'what the file says wins, and the mode is none of its things'
  )
  t.throws(() => read({ 'tls.config.file': join(home, 'none') }), /tls.config.file: ENOENT/)
  t.throws(() => read({ 'tls.server.mode': 'enforced' }), /use one of disabled, permissive, /)
})

t.test('a server that takes nothing but TLS refuses to start without its certificate', async t => {
  const [one, other] = await Promise.all([makeCertificate(), makeCertificate()])
  const home = folderOf(t, { 'key.pem': one.key, 'cert.pem': other.cert })
  const env = (cert: string): Record<string, string> => ({
    JAVA_OPT_EXT:
      '-Dtls.server.mode=enforcing -Dtls.test.mode.enable=false ' +
      `-Dtls.server.keyPath=${home}/key.pem -Dtls.server.certPath=${home}/${cert}`
  })
  const broker = runProgram(t, bin('mqbroker'), [], { env: env('cert.pem') })
  const nameServer = runProgram(t, bin('mqnamesrv'), [], { env: env('none.pem') })
  t.match(await broker, {
    status: 253,
    stderr: `the certificate ${home}/cert.pem does not match the key ${home}/key.pem: `
  })
  t.match(await nameServer, { status: 253, stderr: `${home}/none.pem does not exist.\n` })
})

t.test('a cluster that takes nothing but TLS', { ...thorough(), timeout: 480_000 }, async t => {
  const { key, cert } = await makeCertificate()
  const home = folderOf(t, { 'key.pem': key, 'cert.pem': cert })
  const file = (name: string): string => join(home, name)
  const options = {
    'tls.server.mode': 'enforcing',
    'tls.test.mode.enable': 'false',
    'tls.server.keyPath': file('key.pem'),
    'tls.server.certPath': file('cert.pem'),
    'tls.client.authServer': 'true',
    'tls.client.trustCertPath': file('cert.pem')
  }
  const words = Object.entries(options).map(([name, value]) => `-D${name}=${value}`)
  const env = { JAVA_OPT_EXT: words.join(' ') }
  const port = await freePort()
  writeFileSync(file('namesrv'), `listenPort=${port}\nkvConfigPath=${home}/kv.json\n`)
  await new Program(t, bin('mqnamesrv'), ['-c', file('namesrv')], { env }).says(/boot success/)
  const nameServers = `127.0.0.1:${port}`
  writeFileSync(
    file('broker'),
    `brokerIP1=127.0.0.1\nlistenPort=${await freePort()}\nnamesrvAddr=${nameServers}\nstorePathRootDir=${home}/store\n` +
      'mappedFileSizeCommitLog=8388608\n'
  )
  await new Program(t, bin('mqbroker'), ['-c', file('broker')], { env }).says(/boot success/)

  const list = ['clusterList', '-n', nameServers]
  t.match((await runProgram(t, bin('mqadmin'), list, { env })).stdout, /DefaultCluster +\S+ +0 /)
  const without = await runProgram(t, bin('mqadmin'), list)
  t.match(without, { status: 1, stderr: / requires TLS; next: .*mqadmin context/ })

  const tls = { trustCertPath: file('cert.pem') }
  const admin = new Admin({ nameServers, tls })
  t.after(() => admin.close())
  await admin.createTopic('DefaultCluster', 'Secret', { queues: 1 })
  const producer = new Producer({ nameServers, producerGroup: 'P', tls })
  t.after(() => producer.close())
  await producer.start()
  await producer.send({ topic: 'Secret', body: 'whispered' })
  const consumer = new QueueReader({ nameServers, group: 'C', tls })
  t.after(() => consumer.close())
  await consumer.start()
  const [queue] = await consumer.queues('Secret')
  const { messages } = await consumer.fetch(queue!, 0)
  t.strictSame(
    messages.map(({ body }) => String(body)),
    ['whispered']
  )
})
