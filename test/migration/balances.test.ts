// tier: thorough (a migration for each case)
import t, { type Test } from 'tap'
import { ROCKSDB_HALF } from '../../src/migration/files/recordKinds.ts'
import { RemoteBroker } from '../../src/migration/live/remoteBroker.ts'
import { CHANGED_SETTINGS } from '../../src/migration/live/state.ts'
import { remoteReader } from '../../src/migration/verify/side.ts'
import {
  propertiesText,
  RequestCode,
  ResponseCode,
  response,
  SystemTopic
} from '../../src/protocol/index.ts'
import { eventually, halt, newDirectory, TestClient, until } from '../broker/helpers.ts'
import { json } from './controlledGroup.ts'
import { attempt, copyOf } from './copies.ts'
import { allBodies, imported, recordedWith } from './imports.ts'
import { RocketMqMaster } from './rocketmqMaster.ts'

const ARCHIVE = 'master-5.3.3.tgz'
const RETRIES = 'timerEnableRetryUntilSuccess'
/** The numbers that are pending in the archive. */
const [TIMERS, HALVES] = [4, 2]

/** Starts a master with two identical timers that its checkpoint has passed, and one half message. */
async function started(t: Test) {
  const master = await RocketMqMaster.start(t, ARCHIVE)
  master.settings.set('timerWheelEnable', 'true').set(RETRIES, 'false')
  const own = { UNIQ_KEY: 'AB12', REAL_TOPIC: 'Popped', REAL_QID: '0', TIMER_OUT_MS: '1000' }
  const add = (topic: string) =>
    master.add(
      topic,
      0,
      Buffer.from('twin'),
      propertiesText(Object.entries({ ...own, PGROUP: 'P' }))
    )
  for (const topic of [SystemTopic.TIMER, SystemTopic.TIMER, ROCKSDB_HALF]) add(topic)
  return { master, add }
}

const migrate = (step: string, { address }: { address: string }) =>
  attempt('migrate', step, '-b', address)

t.test('an import keeps what has no outcome in the log', async t => {
  const { master } = await started(t)
  const { store, verification } = await imported(t, recordedWith(t, ARCHIVE, master.log))
  t.strictSame(
    [store.tables.timers.count, store.tables.transactions.size],
    [TIMERS + 2, HALVES + 1]
  )
  t.strictSame(verification.differences, [])
  t.equal(
    Object.values(verification.records!).reduce((sum, count) => sum + count),
    master.log.records.length
  )
})

t.test('a cutover does too, and a restarted copy counts no delivery twice', async t => {
  const { master, add } = await started(t)
  const offsetTable = { 'RMQ_SYS_TRANS_HALF_TOPIC@CID_RMQ_SYS_TRANS': { 0: 1_000 } }
  master.handle(RequestCode.GET_ALL_CONSUMER_OFFSET, () => json({ offsetTable }))
  add('Popped')
  const settings = { storePathRootDir: newDirectory() }
  const first = await copyOf(t, master.address, settings)
  const sums = ({ text }: { text: string }) => text.match(/.+ = .+/g)
  const before = await migrate('verify', first)
  t.match(before.text, new RegExp(`timer messages in RocketMQ .+ ${TIMERS + 1} pending`))
  t.match(before.text, new RegExp(`log records +${master.log.records.length} =`))
  await halt(first)
  const broker = await copyOf(t, master.address, settings)
  const after = await migrate('cutover', broker)
  t.strictSame([after.status, sums(after)], [0, sums(before)])
  t.equal(broker.store.tables.transactions.size, HALVES + 1)
  await eventually(
    async () =>
      (await allBodies(broker.store, 'Popped')).filter(body => body === 'twin').length === 2
  )
})

t.test('a copy that lacks a pending timer does not replace the master', async t => {
  const { master } = await started(t)
  const broker = await copyOf(t, master.address)
  t.match(await migrate('verify', broker), { status: 0 })
  const timers = await broker.store.lookups.timers({ dueMs: 0, position: 0 }, 2_000, 1)
  await broker.store.execute({ type: 'timersDone', timers })
  t.match(await migrate('cutover', broker), {
    status: 1,
    text: /DIFFERENCE: pending timer messages/
  })
})

t.test(
  'a master holds its timers while it rejects writes, until the cutover is aborted',
  async t => {
    const { master } = await started(t)
    const broker = await copyOf(t, master.address)
    const resends = 'scheduleAsyncDeliverMaxResendNum2Blocked'
    master.settings.set(resends, '3')
    const state = () =>
      ['brokerRole', RETRIES, resends].map(key => master.settings.get(key)).join(' ')
    const states: string[] = []
    master.configured = () => states.push(state())
    master.rejects = ({ code }) =>
      code === RequestCode.GET_ALL_DELAY_OFFSET && state().startsWith('SLAVE') ? 'it fails' : null
    t.match(await migrate('cutover', broker), { status: 1 })
    await until(() => !state().startsWith('SLAVE'))
    t.strictSame(states.slice(1), [
      'ASYNC_MASTER true 1000000',
      'SLAVE true 1000000',
      'ASYNC_MASTER false 3'
    ])
  }
)

t.test('an aborted cutover delivers the timers that RocksDB has discarded, once', async t => {
  const { master } = await started(t)
  master.settings.set('timerRocksDBEnable', 'true')
  const broker = await copyOf(t, master.address)
  const end = master.ends.get('Popped/0')!
  master.rejects = ({ code }) =>
    code === RequestCode.GET_ALL_DELAY_OFFSET && master.settings.get('brokerRole') === 'SLAVE'
      ? 'it fails'
      : null
  for (const run of ['first', 'second']) {
    t.match(await migrate('cutover', broker), { status: 1, text: /it fails/ })
    await until(() => CHANGED_SETTINGS.get(broker.store) === null)
    const found = await new TestClient(t, master.address).read('Popped', 0, end)
    t.equal(found.filter(({ body }) => String(body) === 'twin').length, 2, `after the ${run}`)
  }
})

t.test('a record of an unknown system topic stops the import and the copy', async t => {
  const { master, add } = await started(t)
  add('RMQ_SYS_FUTURE')
  const message = /unknown system topic RMQ_SYS_FUTURE/
  await t.rejects(imported(t, recordedWith(t, ARCHIVE, master.log)), { message })
  const broker = await copyOf(t, master.address)
  await until(() => message.test(broker.migration?.problem ?? ''))
})

t.test('a verification reads the retries that only their own group may pull', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const topic = '%RETRY%fill_g'
  const offset = master.add(topic, 0, Buffer.from('a retry'), '')
  master.handle(RequestCode.PULL_MESSAGE, () => response(ResponseCode.NO_PERMISSION))
  const remote = new RemoteBroker(master.address, new TestClient(t, master.address).remoting, null)
  t.match(String(await remoteReader(remote, await remote.shared())(topic, 0, offset, 1)), 'a retry')
})
