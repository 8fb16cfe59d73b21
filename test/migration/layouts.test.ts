// tier: thorough (a migration for each case)
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { readSettingsFiles } from '../../src/migration/files/sourceFiles.ts'
import { SourceLog } from '../../src/migration/files/sourceLog.ts'
import { exportStore, planImport } from '../../src/migration/index.ts'
import { layoutProblems } from '../../src/migration/layouts.ts'
import { propertiesText, RequestCode, readConfigText, response } from '../../src/protocol/index.ts'
import { exampleOf } from '../admin/examples.ts'
import { newDirectory, platform, until } from '../broker/helpers.ts'
import { invoke, startNameServer } from '../namesrv/helpers.ts'
import { attempt, caughtUp, copyOf } from './copies.ts'
import { recorded } from './imports.ts'
import { RocketMqMaster } from './rocketmqMaster.ts'

const settingsOf = (line: string) => readConfigText(line.replaceAll(' ', '\n'))

async function masterWith(t: Test, line: string): Promise<RocketMqMaster> {
  const master = await RocketMqMaster.start(t, 'master-5.3.3.tgz')
  for (const [key, value] of settingsOf(line)) master.settings.set(key, value)
  return master
}

t.test('each layout allows the methods that reach its data', async t => {
  const methods = ['live', 'rollback', 'import', 'export'] as const
  const allowed = (line: string, version = 'V5_5_1'): string =>
    methods.filter(each => layoutProblems(each, settingsOf(line), version).length === 0).join(' ')
  for (const [line, expected] of [
    ['storeType=default messageStorePlugIn= timerRocksDBEnable=true', methods.join(' ')],
    ['storeType=DefaultRocksDB', 'live rollback'],
    ['rocksdbCQDoubleWriteEnable=true', ''],
    ['configManagerVersion=v2', 'live rollback'],
    ['configManagerVersion=v2 enableLmq=true', ''],
    ['popConsumerKVServiceInit=true', 'live rollback export'],
    ['popConsumerKVServiceInit=true popConsumerFSServiceInit=false', 'rollback export'],
    ['messageStorePlugIn=Tiered', ''],
    ['storeType=other', ''],
    ['delayRocksDBEnable=true', '']
  ] as const)
    t.equal(allowed(line), expected, line)
  t.strictSame([allowed('', 'V5_6_0'), allowed('', 'V4_8_0')], ['', 'import'])
})

t.test('the check names the methods that work, and no step starts another', async t => {
  const master = await masterWith(t, 'storeType=defaultRocksDB')
  const check = (...more: string[]) =>
    attempt(...exampleOf('migrate', { b: master.address }), ...more)
  t.match(await check(), { status: 0, text: /rollback +possible\n +importStore +NOT.+storeType/ })
  const broker = await copyOf(t, master.address)
  await caughtUp(broker)

  master.settings.set('enableSlaveActingMaster', 'true').set('enableRemoteEscape', 'true')
  const directory = newDirectory()
  const files = ['-m', '10.0.0.1', '-o', directory]
  const rejected = { status: 1, text: /enableRemoteEscape=true would.+drain the old brokers/ }
  t.match(await check(...files), rejected)
  t.notOk(existsSync(directory))
  t.match(await attempt('migrate', 'cutover', '-b', broker.address), rejected)
  t.notOk(master.asked.includes(RequestCode.UPDATE_BROKER_CONFIG))
  broker.migration!.lead()
  await until(() => rejected.text.test(broker.migration!.problem ?? ''))

  master.settings.set('storeType', 'default').set('enableLmq', 'true')
  const text = /rollback +NOT possible: light.+import the store instead.+Wrote/s
  t.match(await check(...files), { status: 1, text })
})

t.test('the check names the ordered topics that hinder a rollback', async t => {
  const { server, connect } = await startNameServer(t)
  const master = await masterWith(t, `namesrvAddr=127.0.0.1:${server.port}`)
  const entry = { namespace: 'ORDER_TOPIC_CONFIG', key: 'Plain', value: 'broker-a:2' }
  await invoke(await connect(), RequestCode.PUT_KV_CONFIG, entry)
  const text = /rollback +NOT possible.+ORDER_TOPIC_CONFIG: Plain\n/
  t.match(await attempt('migrate', 'check', '-b', master.address), { status: 0, text })
})

t.test('a store with data beyond its files is neither imported nor changed', async t => {
  const root = recorded(t, 'master-5.3.3.tgz')
  const settings = await readSettingsFiles(platform.disk, join(root, 'config'))
  const status = async () => settingsOf('timerCongestNum=0 transactionsOpen=0')
  const options = { platform, root, settings, status, progress: () => {}, async *read() {} }
  const create = (path: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), '')
  }
  for (const name of ['consumequeue', 'config/consumerOffsets', 'config/rdb', 'unknown']) {
    create(`${name}/CURRENT`)
    await t.rejects(planImport(options), new RegExp(`RocksDB \\(${name}\\).+migrate it live`))
    await t.rejects(exportStore(options), /RocksDB.+migrate rollback/)
    rmSync(join(root, name, 'CURRENT'))
  }
  for (const name of ['rocksdbstore', 'config/acls', 'consumequeue/CURRENT'])
    create(`${name}/CURRENT`)
  await t.resolves(planImport(options))
  create('kvStore/CURRENT')
  await t.rejects(planImport(options), /RocksDB \(kvStore\)/)

  const { path, at } = await (await SourceLog.open(platform.disk, root)).end()
  const bytes = readFileSync(path)
  bytes.write('__CRC32#\u00010123456789\u0002', at - 20)
  writeFileSync(path, bytes)
  await t.rejects(exportStore(options), /enabledAppendPropCRC/)
  t.notOk(existsSync(join(root, 'abort')))
  create('config/tieredStoreMetadata.json')
  await t.rejects(planImport(options), /tiered storage/)
})

t.test('POP messages in flight in RocksDB are not skipped', async t => {
  const line = 'popConsumerKVServiceInit=true popConsumerKVServiceEnable=true'
  const master = await masterWith(t, `timerWheelEnable=true ${line}`)
  const states = new Set<string>()
  master.handle(RequestCode.POP_ROLLBACK, () => {
    const { settings } = master
    states.add(`${settings.get('brokerRole')} ${settings.get('popConsumerKVServiceEnable')}`)
    const pt = Math.round(platform.clock.wallMs())
    const body = JSON.stringify({ c: 'gpop', t: 'Popped', q: 0, so: 1, pt, it: 3_600_000, n: 1 })
    const own = { TAGS: 'ck', REAL_TOPIC: 'rmq_sys_REVIVE_LOG_DefaultCluster' }
    master.add('rmq_sys_wheel_timer', 0, Buffer.from(body), propertiesText(Object.entries(own)))
    return response(0)
  })
  const broker = await copyOf(t, master.address)
  await caughtUp(broker)
  t.match(await attempt('migrate', 'cutover', '-b', broker.address), { status: 0 })
  t.strictSame([...states], ['ASYNC_MASTER false'])
  t.equal(broker.store.tables.consumerOffset('gpop', 'Popped', 0), 1)
})

t.test('a queue that RocksDB writes late does not count as recreated', async t => {
  const master = await masterWith(t, 'storeType=defaultRocksDB')
  const broker = await copyOf(t, master.address)
  await caughtUp(broker)
  const end = master.ends.get('Plain/0')!
  let lateResponses = 0
  master.configured = () => {
    if (master.settings.get('brokerRole') !== 'SLAVE') return
    master.configured = () => {}
    master.add('Plain', 0, Buffer.from('last'), '')
    lateResponses = 3
  }
  master.rejects = ({ code, extFields }) => {
    const isStats = code === RequestCode.GET_TOPIC_STATS_INFO && extFields?.['topic'] === 'Plain'
    master.notQueued = isStats && lateResponses-- > 0 ? 1 : 0
    return null
  }
  t.match(await attempt('migrate', 'cutover', '-b', broker.address), { status: 0 })
  t.equal(broker.store.queues.maxOffset('Plain', 0), end + 1)
})
