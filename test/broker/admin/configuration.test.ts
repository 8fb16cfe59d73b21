// tier: thorough (waits for timeouts in real time)
/** `mqadmin check` compares what runs with what was configured. */
import { appendFileSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { runMqadmin } from '../../../src/admin/index.ts'
import { findings } from '../../../src/broker/admin/conditions/index.ts'
import { keyWarnings, LiveConfig, settingDifferences } from '../../../src/broker/config/index.ts'
import { type Broker, openBroker } from '../../../src/broker/index.ts'
import { openBrokerConfig } from '../../../src/launch/startup/brokerConfig.ts'
import { readEnvironment } from '../../../src/launch/startup/environment.ts'
import { type Network, silentLogger, TLS_DEFAULTS } from '../../../src/platform/index.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import {
  eventually,
  leaderOf,
  memberSettings,
  newDirectory,
  platform,
  type Settings,
  serving,
  startBroker
} from '../helpers.ts'

async function details(broker: Broker, name: string): Promise<string | undefined> {
  return (await findings(broker)).find(({ condition }) => condition.name === name)?.details
}

async function mqadmin(...argv: string[]): Promise<string> {
  let text = ''
  const write = (more: string): void => {
    text += more
  }
  await runMqadmin(argv, { stdout: write, stderr: write, env: {}, platform })
  return text
}

function readConfig(path: string): Promise<LiveConfig> {
  return openBrokerConfig(path, undefined, readEnvironment(), platform)
}

/** Returns the differences that n0 finds at n1. */
function differences(own: Settings, other: Settings, { voter = true, tls = TLS_DEFAULTS } = {}) {
  const shared = (settings: Settings, host = platform): string =>
    new LiveConfig(
      Object.entries(settings as Record<string, string>),
      { storePathRootDir: '/store' },
      host
    ).shared
  return settingDifferences({ id: 'n0', voter: true, settings: shared(own) }, [
    { id: 'n1', voter, settings: shared(other, { ...platform, tls }) }
  ])
}

t.test('check names the settings in which members differ, also after a change', async t => {
  const namesrvAddr = `127.0.0.1:${(await startNameServer(t)).server.port}`
  const settings = await memberSettings(3, { namesrvAddr })
  settings[2]!['fileReservedTime'] = '1'
  const brokers = await Promise.all(settings.map(each => startBroker(t, each)))
  await leaderOf(brokers)
  const shows = (pattern: RegExp) =>
    eventually(async () => pattern.test(await mqadmin('check', '-n', namesrvAddr)))
  await shows(/^WARNING: [^;]*LMQ4101: [^;]*fileReservedTime is .*\b1 at n2[^;]*; next/)
  brokers[2]!.config.update([['fileReservedTime', '72']])
  await shows(/^OK/)
  for (const broker of brokers) broker.config.update([['maxTopics', '100']])
  t.match(await mqadmin('check', '-n', namesrvAddr), /^OK/, 'a change of all is no difference')
  brokers[0]!.config.update([['autoCreateTopicEnable', 'false']])
  await shows(/autoCreateTopicEnable is .*false at n0/)
})

t.test('accounts, TLS and name servers are compared, and secrets stay secret', async t => {
  const initAuthenticationUser = '{"username":"admin","password":"first-password"}'
  t.strictSame(differences({ authenticationEnabled: 'true', initAuthenticationUser }, {}), [
    'authenticationEnabled is true at n0, but false at n1',
    'initAuthenticationUser is set at n0, but not set at n1'
  ])
  t.match(differences({}, {}, { tls: { ...TLS_DEFAULTS, mode: 'enforcing' } }), [
    'tls.server.mode is permissive at n0, but enforcing at n1'
  ])
  t.match(differences({ namesrvAddr: 'a:1;b:1' }, { namesrvAddr: 'a:1' }), [/^namesrvAddr/])
  t.strictSame(differences({ namesrvAddr: 'a:1;b:1' }, { namesrvAddr: 'b:1, a:1;' }), [])
})

t.test("a member's own settings may differ, and more of a slave's", async t => {
  const own = { brokerIP1: '10.0.0.2', listenPort: '1', storePathRootDir: '/b', raftJoin: 'true' }
  t.strictSame(differences({}, { ...own, tailCacheBytes: '8388608', brokerId: '2' }), [])
  t.strictSame(differences({}, { sendMessageThreadPoolNums: '1' }), [])
  const slave = { flushDiskType: 'ASYNC_FLUSH', messageDelayLevel: '5s' }
  t.match(differences({}, slave, { voter: false }).join('|'), /^messageDelayLevel[^|]*$/)
  const newer = { id: 'n1', voter: true, settings: 'keyOfNewerVersion=1' }
  t.strictSame(settingDifferences({ id: 'n0', voter: true, settings: '' }, [newer]), [])
})

/** Starts a broker as the launcher does. `write` replaces the file's additional lines. */
async function startWithFile(t: Test, ...lines: string[]) {
  const directory = newDirectory()
  mkdirSync(directory)
  const path = `${directory}/broker.conf`
  const base = [`storePathRootDir=${directory}/store`, 'listenPort=0', 'brokerIP1=127.0.0.1']
  const write = (...more: string[]): void => writeFileSync(path, [...base, ...more, ''].join('\n'))
  write(...lines)
  const broker = await openBroker(await readConfig(path), platform, silentLogger)
  t.teardown(() => broker.stop())
  await broker.start()
  await serving(broker)
  return { broker, path, write }
}

t.test('a misspelt key is named until the file is corrected, then the restart', async t => {
  const { broker, path, write } = await startWithFile(t, 'flushDiskTyp=ASYNC_FLUSH')
  const problem = () => details(broker, 'settingIgnored')
  t.match(await problem(), 'flushDiskTyp; did you mean flushDiskType?')
  write('flushDiskType=ASYNC_FLUSH', 'maxTopics=100')
  t.equal(await problem(), 'flushDiskType, maxTopics: takes effect after a restart')
  write('flushDiskType=SOON')
  t.match(await problem(), /^the next start would fail: flushDiskType/)
  write()
  t.equal(await problem(), undefined)
  const update = (key: string, value: string) =>
    mqadmin('updateBrokerConfig', '-b', broker.address, '-k', key, '-v', value)
  await update('maxTopics', '100')
  t.equal(await problem(), undefined)
  await update('messageDelayLevel', '1s')
  t.equal(await problem(), 'messageDelayLevel: takes effect after a restart')
  await update('messageDelayLevel', '1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h')
  appendFileSync(path, 'enableControllerMode=true\n')
  t.match(await problem(), /^LMQ3038: Not supported: enableControllerMode[^;]*$/)
  rmSync(path)
  t.match(await problem(), 'flushDiskTyp', 'without the file, its last contents count')
})

t.test('the sample files raise no warning', async t => {
  const files = readdirSync('conf', { recursive: true, encoding: 'utf8' })
  const samples = files.filter(name => /broker[^/]*$/.test(name))
  t.ok(samples.length > 20)
  for (const name of samples) {
    const configured = await (await readConfig(`conf/${name}`)).configured()
    t.strictSame([...keyWarnings(configured), ...configured.pending], [], name)
  }
})

t.test('updateTopic and check name a reserve.time that outlasts a forced retention', async t => {
  const broker = await startBroker(t)
  await serving(broker)
  const update = (topic: string, hours: number) =>
    mqadmin('updateTopic', '-b', broker.address, '-t', topic, '-a', `+reserve.time=${hours}`)
  t.notMatch(await update('Quotes', 72), 'fileReservedTime')
  t.notMatch(await update('Payments', 720), 'fileReservedTime')
  t.equal(await details(broker, 'settingIgnored'), undefined)
  broker.config.update([['cleanFileForciblyEnable', 'true']])
  const text =
    'reserve.time of Payments is 720 hours, but fileReservedTime keeps messages for only 72 while cleanFileForciblyEnable is true'
  t.match(await update('Payments', 720), text)
  t.equal(await details(broker, 'settingIgnored'), text)
  broker.config.update([['fileReservedTime', '720']])
  t.equal(await details(broker, 'settingIgnored'), undefined)
})

const real = platform.network
/** Every host is this one, and each broker has its own ports up to 3, as on its own machine. */
const network: Network = {
  hostAddresses: () => real.hostAddresses(),
  addressOf: () => real.addressOf('127.0.0.1'),
  connect: options => real.connect({ ...options, host: '127.0.0.1' }),
  listen: (options, accept) =>
    real.listen(
      { ...options, host: '127.0.0.1', port: options.port > 3 ? options.port : 0 },
      accept
    )
}

t.test('two groups that advertise one address are named', async t => {
  const namesrvAddr = `127.0.0.1:${(await startNameServer(t)).server.port}`
  const common = { namesrvAddr, listenPort: '3', brokerIP1: '127.0.0.1' }
  await serving(await startBroker(t, { ...common, brokerName: 'a' }, {}, { ...platform, network }))
  const broker = await startBroker(t, { ...common, brokerName: 'b' }, {}, { ...platform, network })
  const text = await eventually(() => details(broker, 'addressUnusable'))
  t.equal(text, '127.0.0.1:3 is also advertised by a')
})

t.test('members in containers may publish their ports on one host, but not one port', async t => {
  const settings = await memberSettings(3, { listenPort: '3', brokerIP1: '127.0.0.1' })
  settings[2]!['listenPort'] = '2'
  const dLegerPeers = settings[0]!['dLegerPeers']!.replace(/(\d)-127.0.0.1/g, '$1-container$1')
  const [first, , third] = await Promise.all(
    settings.map(each => startBroker(t, { ...each, dLegerPeers }, {}, { ...platform, network }))
  )
  const text = await eventually(() => details(first!, 'addressUnusable'))
  t.equal(text, '127.0.0.1:3 is also advertised by n1')
  t.equal(await details(third!, 'addressUnusable'), undefined)
})

t.test('an address that the machine has lost is named, one that it never had is not', async t => {
  let addresses = ['192.0.2.1', '127.0.0.1']
  const host = { ...platform, network: { ...platform.network, hostAddresses: () => addresses } }
  const [own, translated] = await Promise.all(
    ['192.0.2.1', '192.0.2.9'].map(brokerIP1 => startBroker(t, { brokerIP1 }, {}, host))
  )
  addresses = ['192.0.2.2', '127.0.0.1']
  t.equal(await details(own!, 'addressUnusable'), 'this machine no longer has 192.0.2.1')
  t.equal(await details(translated!, 'addressUnusable'), undefined)
  addresses = ['192.0.2.1']
  t.equal(await details(own!, 'addressUnusable'), undefined)
})

t.test(
  'changes outlive a file that is generated at each start, until it sets them anew',
  async t => {
    const root = newDirectory()
    mkdirSync(root, { recursive: true })
    const path = `${root}/broker.conf`
    const start = (lines = ''): Promise<LiveConfig> => {
      writeFileSync(path, `storePathRootDir=${root}\nkeepChangedSettings=true\n${lines}`)
      return readConfig(path)
    }
    const first = await start()
    const changes = { fileReservedTime: '720', maxTopics: '70', objectStoreSecretKey: 'secret' }
    await first.file!.save(first.update(Object.entries(changes)).changed)
    await readConfig(path)
    const second = await start()
    t.match(second.values, { fileReservedTime: 720, maxTopics: 70, objectStoreSecretKey: /^$/ })
    t.strictSame((await second.configured()).pending, [])
    t.match((await start('fileReservedTime=100')).values, { fileReservedTime: 100, maxTopics: 70 })
    t.equal((await start()).values.fileReservedTime, 72, 'a superseded change does not return')
    writeFileSync(`${root}/changed-settings.json`, '{')
    await t.rejects(start(), /changed-settings.json is damaged/)
  }
)
