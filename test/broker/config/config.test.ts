// tier: fast
import { readFileSync } from 'node:fs'
import t from 'tap'
import { reportKeys } from '../../../src/broker/config/index.ts'
import { configKeys, LiveConfig } from '../../../src/broker/index.ts'
import { createRealPlatform, type LogFields, type Logger } from '../../../src/platform/index.ts'
import { ConfigError, readSettings } from '../../../src/protocol/index.ts'
import { NO_ITEMS } from '../../helpers/patterns.ts'

const platform = createRealPlatform()
const base: [string, string][] = [['storePathRootDir', '/data/store']]

function load(entries: [string, string][], defaults = {}): LiveConfig {
  return new LiveConfig([...base, ...entries], defaults, platform)
}

function problemsOf(entries: [string, string][]): readonly string[] {
  try {
    load(entries)
  } catch (error) {
    if (error instanceof ConfigError) return error.problems
    throw error
  }
  return []
}

t.test('without a file it is the single broker of DefaultCluster on port 10911', async t => {
  const { settings, values } = load([])
  t.equal(settings.clusterName, 'DefaultCluster')
  t.equal(settings.listenPort, 10_911)
  t.equal(settings.part, 'master')
  t.equal(settings.peers.length, 1)
  t.equal(settings.syncFlush, true)
  t.equal(values.autoCreateTopicEnable, true)
  t.equal(settings.delayLevelsMs.length, 18)
  t.equal(settings.delayLevelsMs[17], 7_200_000)
})

t.test('name servers have semicolons or commas between them', t => {
  const { settings } = load([['namesrvAddr', 'ns1:9876, ns2:9876;[::1]:9876 ;']])
  t.strictSame(settings.nameServers, ['ns1:9876', 'ns2:9876', '[::1]:9876'])
  t.end()
})

t.test('a broker that nobody named has the name of its host: each machine another', t => {
  const nameOn = (host: string, ...entries: [string, string][]): string => {
    const machine = { ...platform, host: { ...platform.host, name: () => host } }
    return new LiveConfig([...base, ...entries], {}, machine).settings.brokerName
  }
  t.equal(nameOn('mq1'), 'mq1')
  t.equal(nameOn('mq2.example.com'), 'mq2.example.com')
  t.equal(nameOn('my mac'), 'my-mac')
  t.equal(nameOn(''), 'DEFAULT_BROKER')
  t.equal(nameOn('mq1', ['brokerName', 'a.b']), 'a.b')
  const group: [string, string][] = [
    ['enableDLegerCommitLog', 'true'],
    ['dLegerGroup', 'g'],
    ['dLegerPeers', 'n0-127.0.0.1:40911'],
    ['dLegerSelfId', 'n0']
  ]
  t.equal(nameOn('mq1', ...group), 'g', 'members of a group have one')
  t.end()
})

t.test("files of the original's masters and slaves, with the keys of 4.5", t => {
  const common: [string, string][] = [
    ['brokerName', 'broker-a'],
    ['mapedFileSizeCommitLog', '268435456'],
    ['listenPort', '11011'],
    ['brokerIP2', '10.0.0.2']
  ]
  const slave = load([...common, ['brokerRole', 'SLAVE'], ['brokerId', '1']])
  t.strictSame(slave.unknown, [])
  t.equal(slave.settings.segmentBytes, 268_435_456)
  t.equal(slave.settings.followerBrokerId, 1)
  t.strictSame(slave.settings.peers, [{ id: 's1', host: '10.0.0.2', port: 11_012 }])
  const master = load([...common, ['brokerRole', 'SYNC_MASTER'], ['haListenPort', '7000']])
  t.equal(master.settings.raftGroup, slave.settings.raftGroup)
  t.strictSame(master.settings.peers, [{ id: 'n0', host: '10.0.0.2', port: 7_000 }])
  t.end()
})

t.test("the original's DLedger file makes a member of a group", async t => {
  const text = `brokerClusterName = RaftCluster
brokerName=RaftNode00
listenPort=30921
namesrvAddr=127.0.0.1:9876
storePathRootDir=/tmp/rmqstore/node01
storePathCommitLog=/tmp/rmqstore/node01/commitlog
enableDLegerCommitLog=true
dLegerGroup=RaftNode00
dLegerPeers=n0-127.0.0.1:40911;n1-127.0.0.1:40912;n2-127.0.0.1:40913
## must be unique
dLegerSelfId=n1
sendMessageThreadPoolNums=16
`
  const config = new LiveConfig(readSettings(text, configKeys), {}, platform)
  const { settings } = config
  t.strictSame(config.unknown, [])
  t.equal(settings.raftGroup, 'RaftNode00')
  t.equal(settings.selfId, 'n1')
  t.equal(settings.followerBrokerId, 2)
  t.strictSame(settings.peers[2], { id: 'n2', host: '127.0.0.1', port: 40_913 })
  t.strictSame(settings.nameServers, ['127.0.0.1:9876'])
})

t.test('a bad value is rejected with the key, the value and what is allowed', async t => {
  t.strictSame(problemsOf([['flushDiskType', 'SYNC']]), [
    'flushDiskType = SYNC: use one of SYNC_FLUSH, ASYNC_FLUSH'
  ])
  t.strictSame(problemsOf([['listenPort', '70000']]), [
    'listenPort = 70000: use a whole number from 0 to 65535'
  ])
  t.strictSame(problemsOf([['serverCallbackExecutorThreads', '-1']]), [], 'nothing depends on it')
  t.match(problemsOf([['serverCallbackExecutorThreads', 'many']])[0], /use a whole number/)
  t.strictSame(problemsOf([['autoCreateTopicEnable', 'yes']]), [
    'autoCreateTopicEnable = yes: use true or false'
  ])
  t.equal(
    problemsOf([
      ['maxMessageSize', '4m'],
      ['defaultTopicQueueNums', 'eight']
    ]).length,
    2,
    'all of them at once'
  )
})

t.test('the metrics exporter type is set by name or, as in RocketMQ, by number', async t => {
  t.equal(load([['metricsExporterType', '2']]).values.metricsExporterType, 'PROM')
  t.equal(load([['metricsExporterType', 'PROM']]).values.metricsExporterType, 'PROM')
  t.throws(() => load([['metricsExporterType', '4']]), /one of DISABLE/)
  t.throws(() => load([['flushDiskType', '1']]), /one of/)
})

t.test('a number beyond what is possible here is taken as the nearest that is', async t => {
  const file: [string, string][] = [
    ['maxMessageSize', '16777216'],
    ['fileReservedTime', '0'],
    ['maxTransferCountOnMessageInMemory', '32']
  ]
  const { values } = load(file)
  t.match(values, { maxMessageSize: 16_000_000, fileReservedTime: 1 })
  t.strictSame(reported(file), [
    'warn LMQ3033: maxMessageSize = 16777216 is out of range: 16000000 is used',
    'warn LMQ3033: fileReservedTime = 0 is out of range: 1 is used'
  ])
})

t.test(
  'quirks of published files: trailing comments, lines without a value, old paths',
  async t => {
    const text = `brokerId=0                    # 0: a master
brokerRole=ASYNC_MASTER       # or SYNC_MASTER
brokerName=broker-a # ours
deleteWhen=05 # at five
defaultTopicQueueNums=
initAuthenticationUser={"username":"a","password":"x #y"}
storePathConsumeQueue=/data/store/consumequeue
abortFile=/data/store/abort`
    const file = [...readSettings(text, configKeys)]
    const { values, settings } = load(file)
    t.match(values, {
      brokerRole: 'ASYNC_MASTER',
      brokerName: 'broker-a',
      defaultTopicQueueNums: 8
    })
    t.strictSame(settings.deleteWhenHours, [5])
    t.strictSame(settings.initialUsers, [{ username: 'a', password: 'x #y' }])
    t.strictSame(reported(file), ['info Keys without effect: storePathConsumeQueue abortFile'])
  }
)

t.test('settings that behave differently here are logged at startup', async t => {
  t.strictSame(reported([['storePathCommitLog', '/data/store/commitlog']]), [
    'info Keys without effect: storePathCommitLog'
  ])
  t.match(reported([['storePathCommitLog', '/ssd/commitlog']])[0], /^warn .*\/data\/store\/raft/)
  const both: [string, string][] = [
    ['aclEnable', 'true'],
    ['authenticationEnabled', 'true']
  ]
  t.match(reported(both), [
    'warn LMQ3034: aclEnable has no effect with authenticationEnabled: only users are checked'
  ])
  t.match(reported([['dLegerPeers', 'n0-10.0.0.1:40911;n1-10.0.0.2:40911']]), [
    /^warn LMQ3035: dLegerPeers has no effect without enableDLegerCommitLog=true/
  ])
})

t.test('contradictions are rejected in words', async t => {
  t.match(problemsOf([['brokerRole', 'SLAVE']]), [
    /brokerId = 0: a SLAVE needs a number above 0/,
    /brokerName is missing/
  ])
  t.match(
    problemsOf([
      ['enableDLegerCommitLog', 'true'],
      ['dLegerGroup', 'g'],
      ['dLegerPeers', 'n0-127.0.0.1:40911'],
      ['dLegerSelfId', 'n7']
    ])[0],
    /dLegerSelfId = n7: use one of n0/
  )
  t.match(
    problemsOf([
      ['enableDLegerCommitLog', 'true'],
      ['dLegerGroup', 'g'],
      ['dLegerPeers', 'n0:127.0.0.1']
    ])[0],
    /n0-host:port/
  )
  t.match(problemsOf([['messageDelayLevel', '1s 5x']])[0], /messageDelayLevel = 1s 5x/)
  t.match(problemsOf([['namesrvAddr', 'localhost']])[0], /namesrvAddr = localhost/)
  t.match(problemsOf([['deleteWhen', '25']])[0], /deleteWhen = 25/)
})

t.test('a pull from the disk gets as many messages as one from memory by default', async t => {
  const { values } = load([])
  t.equal(values.maxTransferCountOnMessageInDisk, values.maxTransferCountOnMessageInMemory)
})

t.test('unknown keys are named and do not stop the start', async t => {
  const config = load([
    ['flushDiskTyp', 'SYNC_FLUSH'],
    ['brokerpermission', '6']
  ])
  t.strictSame(config.unknown, ['flushDiskTyp', 'brokerpermission'])
})

/** Returns the log lines of a broker that starts with this file. */
function reported(entries: [string, string][]): string[] {
  const lines: string[] = []
  const write =
    (level: string) =>
    (text: string, fields: LogFields = {}): void => {
      lines.push(`${level} ${text}${'keys' in fields ? `: ${fields['keys']}` : ''}`)
    }
  const logger: Logger = {
    debug: write('debug'),
    info: write('info'),
    warn: write('warn'),
    error: write('error')
  }
  reportKeys(load(entries), logger)
  return lines
}

t.test('an unknown key is reported as a possible typo', async t => {
  t.strictSame(
    reported([
      ['flushDiskTyp', 'SYNC_FLUSH'],
      ['brokerpermission', '6'],
      ['enableDLedgerCommitLog', 'true'],
      ['somethingElse', '1'],
      ['usetls', 'true'],
      ['noTLS', 'true'],
      ['x'.repeat(10_000), '1']
    ]),
    [
      'warn LMQ3037: Unknown key in the configuration: flushDiskTyp; did you mean flushDiskType?',
      'warn LMQ3037: Unknown key in the configuration: brokerpermission; did you mean brokerPermission?',
      'warn LMQ3037: Unknown key in the configuration: enableDLedgerCommitLog; did you mean enableDLegerCommitLog?',
      'warn LMQ3037: Unknown key in the configuration: somethingElse',
      'warn LMQ3037: Unknown key in the configuration: usetls; did you mean useTLS?',
      'warn LMQ3037: Unknown key in the configuration: noTLS',
      `warn LMQ3037: Unknown key in the configuration: ${'x'.repeat(10_000)}`
    ]
  )
})

t.test('irrelevant keys are logged in one line, unsupported ones with a reason', async t => {
  t.strictSame(
    reported([
      ['sendMessageThreadPoolNums', '16'],
      ['lockInStrictMode', 'true'],
      ['pullMessageThreadPoolNums', '20'],
      ['brokerElectionPriority', '-1'],
      ['readAheadCacheSizeThresholdRate', '0.5'],
      ['migrateAuthFromV1Enabled', 'true'],
      ['enableControllerMode', 'true'],
      ['enableSlaveActingMaster', 'false'],
      ['storeType', 'defaultRocksDB'],
      ['maxMessageSize', '1024']
    ]),
    [
      'warn LMQ3038: Not supported: migrateAuthFromV1Enabled. Accounts of aclEnable are not converted to users; create them with mqadmin createUser.',
      'warn LMQ3038: Not supported: enableControllerMode. The members of a Raft group elect their leader.',
      'warn LMQ3038: Not supported: storeType. There is one store.',
      'info Keys without effect: sendMessageThreadPoolNums lockInStrictMode brokerElectionPriority readAheadCacheSizeThresholdRate'
    ]
  )
  t.strictSame(reported([]), [])
  const changed = load([]).update([
    ['lockInStrictMode', 'true'],
    ['coldDataFlowControlEnable', 'true'],
    ['enableRocksDBLog', 'false']
  ])
  t.match(changed, {
    applied: NO_ITEMS,
    atNextStart: NO_ITEMS,
    withoutEffect: ['lockInStrictMode', 'coldDataFlowControlEnable'],
    unknown: NO_ITEMS
  })
})

t.test('secrets that nothing needs are shown to nobody', async t => {
  const config = load([
    ['initAuthenticationUser', '{"username":"me","password":"hunter2"}'],
    ['objectStoreSecretKey', 'hunter2']
  ])
  const lines = config.lines()
  t.notMatch(lines, 'hunter2')
  t.match(lines, 'objectStoreSecretKey=***\n')
  t.match(lines, 'objectStoreAccessKey=\n')
})

t.test('serverCredentials names accounts, and a bad value is rejected unseen', async t => {
  const { settings } = load([['serverCredentials', '{"proxy-1":"a","mqtt-1":"b"}']])
  t.strictSame(settings.serverUsers, [
    { username: 'proxy-1', password: 'a' },
    { username: 'mqtt-1', password: 'b' }
  ])
  for (const text of ['hunter2', '"hunter2"', '["hunter2"]', '{"a":1}', '{"":"hunter2"}', 'null'])
    t.throws(() => load([['serverCredentials', text]]), /^(?!.*hunter2).*serverCredentials: use/s)
})

t.test('every key of the original is known', async t => {
  const recorded = readFileSync('test/vectors/mqadmin/getBrokerConfig.txt', 'utf8')
  const entries = [...recorded.matchAll(/^(\w+) += (.*)$/gm)].map(
    ([, name, value]) => [name!, value!.trim()] as const
  )
  t.ok(entries.length > 170)
  t.strictSame(new LiveConfig(entries, {}, platform).unknown, [], 'as a broker of 4.9.7 shows it')
  for (const version of ['4.9.8', '5.3.3', '5.5.0', 'added-in-5.5.1']) {
    const names = readFileSync(`test/vectors/config/keys-${version}.txt`, 'utf8').trim().split('\n')
    t.ok(names.length > 10)
    t.strictSame(
      names.filter(name => !Object.hasOwn(configKeys, name)),
      [],
      version
    )
  }
})

t.test('values change at run time, those of the start only wait for it', async t => {
  const config = load([])
  const reported: string[][] = []
  config.onChange(changed => reported.push([...changed]))
  const result = config.update([
    ['maxMessageSize', '1024'],
    ['brokerPermission', '4'],
    ['httpPort', '12000'],
    ['noSuchKey', '1']
  ])
  t.strictSame(result, {
    applied: ['maxMessageSize', 'brokerPermission'],
    atNextStart: ['httpPort'],
    atFirstStart: [],
    withoutEffect: [],
    unknown: ['noSuchKey'],
    changed: new Map([
      ['maxMessageSize', '1024'],
      ['brokerPermission', '4'],
      ['httpPort', '12000']
    ])
  })
  t.strictSame(reported, [['maxMessageSize', 'brokerPermission']])
  t.equal(config.values.maxMessageSize, 1_024)
  t.equal(config.settings.permission, 4)
  t.equal(config.settings.httpPort, 10_913, 'the open port stays')
  t.equal(config.version.counter, 1)
})

t.test('how long messages are kept changes at run time, as in RocketMQ', async t => {
  const config = load([])
  const { applied } = config.update([
    ['fileReservedTime', '24'],
    ['deleteWhen', '05;17'],
    ['diskMaxUsedSpaceRatio', '60'],
    ['diskSpaceCleanForciblyRatio', '70'],
    ['diskSpaceWarningLevelRatio', '80'],
    ['cleanFileForciblyEnable', 'false']
  ])
  t.equal(applied.length, 6)
  const { fileReservedMs, deleteWhenHours, diskMaxUsedPercent, diskForcePercent, diskFullPercent } =
    config.settings
  t.strictSame(
    [fileReservedMs, deleteWhenHours, diskMaxUsedPercent, diskForcePercent, diskFullPercent],
    [86_400_000, [5, 17], 60, 70, 80]
  )
})

t.test('a value that needs a restart is reported each time it is set', async t => {
  const config = load([])
  for (let i = 0; i < 2; i++)
    t.strictSame(config.update([['httpPort', '12000']]).atNextStart, ['httpPort'])
  t.strictSame(config.update([['httpPort', '0']]).atNextStart, [], 'as it is now')
})

t.test('a new listenPort keeps the first one, and moves no other port', async t => {
  const config = load([])
  const { peers, httpPort } = config.settings
  const saved = (port: string): string | undefined =>
    config.update([['listenPort', port]]).changed.get('formerListenPort')
  t.equal(saved('32911'), '10911')
  t.has(config.settings, { listenPort: 32_911, peers, httpPort })
  t.equal(saved('33911'), '10911', 'a container is published at another port')
  t.equal(saved('10911'), '0')
})

t.test('brokerIP1 changes at run time, to a host only', async t => {
  const config = load([])
  for (const host of ['localhost', '2001:db8::5', '10.0.0.1']) {
    config.update([['brokerIP1', host]])
    t.equal(config.settings.publicHost, host)
  }
  for (const text of ['10.0.0.2:10911', 'tcp://docker', 'a b'])
    t.throws(() => config.update([['brokerIP1', text]]), /use an IP address or a host name/)
  t.equal(config.settings.publicHost, '10.0.0.1')
})

t.test('a change that is not allowed changes nothing', async t => {
  const config = load([])
  t.throws(() => config.update([['configBlackList', '']]), { code: 'LMQ_CONFIG_FORBIDDEN' })
  t.throws(
    () =>
      config.update([
        ['brokerPermission', '4'],
        ['maxMessageSize', '-1']
      ]),
    { code: 'LMQ_CONFIG' }
  )
  t.equal(config.settings.permission, 6)
  t.equal(config.version.counter, 0)
})

t.test(
  'all keys are printed as lines, with the current role instead of the configured one',
  async t => {
    const lines = load([]).lines({ brokerRole: 'SYNC_MASTER' }).trimEnd().split('\n')
    t.equal(lines.length, Object.keys(configKeys).length)
    t.ok(lines.includes('brokerRole=SYNC_MASTER'))
    t.ok(lines.includes('maxMessageSize=4194304'))
    t.ok(
      lines.every((line, i) => i === 0 || line > lines[i - 1]!),
      'sorted by name'
    )
  }
)

t.test('disk usage ratios leave some free space', async t => {
  const shares = (force: string, full: string): readonly number[] => {
    const { settings } = load([
      ['diskSpaceCleanForciblyRatio', force],
      ['diskSpaceWarningLevelRatio', full]
    ])
    return [settings.diskForcePercent, settings.diskFullPercent]
  }
  t.strictSame(shares('60', '70'), [60, 70])
  t.strictSame(shares('100', '100'), [98, 99])
  t.strictSame(shares('1', '1'), [30, 35])
})

t.test('clients get a reachable address, also in a home network', async t => {
  const hostOn = (...addresses: string[]): string => {
    const network = { ...platform.network, hostAddresses: () => addresses }
    return new LiveConfig(base, {}, { ...platform, network }).settings.publicHost
  }
  t.equal(hostOn('192.168.1.5', 'fe80::1', '127.0.0.1', '::1'), '192.168.1.5')
  t.equal(hostOn('192.168.1.5', '10.0.0.5', '127.0.0.1'), '10.0.0.5', 'as RocketMQ')
  t.equal(hostOn('2001:db8::5', 'fe80::1', '127.0.0.1', '::1'), '2001:db8::5')
  t.equal(hostOn('fe80::1', '127.0.0.1', '::1'), '127.0.0.1')
})

t.test('without brokerIP1, a broker advertises the host that its file gives it', async t => {
  const hostAddresses = (): string[] => ['192.0.2.11', '10.0.0.11', '127.0.0.1']
  const machine = { ...platform, network: { ...platform.network, hostAddresses } }
  const advertised = (host: string, more: Record<string, string> = {}): string => {
    const entries = Object.entries({
      enableDLegerCommitLog: 'true',
      dLegerGroup: 'g',
      dLegerPeers: `n0-10.0.0.10:40911;n1-${host}:40911`,
      dLegerSelfId: 'n1',
      ...more
    })
    return new LiveConfig([...base, ...entries], {}, machine).settings.publicHost
  }
  t.equal(advertised('10.0.0.11'), '10.0.0.11')
  t.equal(advertised('mq-1.example'), 'mq-1.example')
  t.equal(advertised('[2001:db8::5]'), '2001:db8::5')
  for (const host of ['127.0.0.1', 'localhost', '[::1]', '0.0.0.0'])
    t.equal(advertised(host), '192.0.2.11', `${host} is of no use to other machines`)
  t.equal(advertised('10.0.0.11', { brokerIP1: '203.0.113.1' }), '203.0.113.1')
  t.equal(advertised('10.0.0.11', { bindAddress: '127.0.0.1' }), '127.0.0.1', 'the only open one')
  t.equal(advertised('10.0.0.11', { enableDLegerCommitLog: 'false' }), '192.0.2.11')
})

t.test('a host name in brokerIP1 is published, and message ids contain an address', async t => {
  const { settings } = load([['brokerIP1', 'leader.example']])
  t.equal(settings.publicHost, 'leader.example')
  t.match(settings.storeAddress, /^[0-9.]+$|:/)
  t.equal(load([['brokerIP1', '10.1.2.3']]).settings.storeAddress, '10.1.2.3')
})

t.test('the timeouts follow raftElectionTimeoutMillis, or DLedger’s keys', async t => {
  const timeouts = (entries: Record<string, string>): number[] => {
    const { values } = load(Object.entries(entries))
    return [values.raftElectionTimeoutMillis, values.forwardHoldMillis]
  }
  t.strictSame(timeouts({}), [1_000, 2_000])
  t.strictSame(timeouts({ raftElectionTimeoutMillis: '8000' }), [8_000, 16_000])
  t.strictSame(timeouts({ raftElectionTimeoutMillis: '300' }), [300, 2_000])
  t.strictSame(timeouts({ raftElectionTimeoutMillis: '8000', forwardHoldMillis: '0' }), [8_000, 0])
  t.strictSame(timeouts({ heartBeatTimeIntervalMs: '1000' }), [3_000, 6_000])
  t.strictSame(timeouts({ maxHeartBeatLeak: '5' }), [10_000, 20_000])
  t.strictSame(
    timeouts({ maxHeartBeatLeak: '5', raftElectionTimeoutMillis: '1500' }),
    [1_500, 3_000]
  )
  t.strictSame(timeouts({ raftElectionTimeoutMillis: '10' }), [200, 2_000])
  t.strictSame(load([['maxVoteIntervalMs', '5000']]).unknown, [])
})
