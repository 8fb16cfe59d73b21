// tier: thorough (a migration for each case)
import t from 'tap'
import { RequestCode } from '../../src/protocol/index.ts'
import { TestClient, until } from '../broker/helpers.ts'
import { ControlledGroup } from './controlledGroup.ts'
import { attempt, caughtUp, copyOf, differences } from './copies.ts'

t.test('a group replaces brokers in controller mode, and is rolled back', async t => {
  const group = await ControlledGroup.start(t)
  const broker = await copyOf(t, group.addresses)
  const migrate = (step: string) => attempt('migrate', step, '-b', broker.address)
  const end = () => broker.store.queues.maxOffset('Plain', 0)
  await caughtUp(broker)
  t.strictSame(group.learners, [true], 'the copy cannot be elected')

  group.master.add('Plain', 0, Buffer.from('replicated'), '')
  group.replicated = group.master.log.end
  group.master.add('Plain', 0, Buffer.from('on the master only'), '')
  await until(() => end() > 150)
  const polls = () => group.master.asked.filter(code => code === RequestCode.GET_BROKER_HA_STATUS)
  const { length } = polls()
  await until(() => polls().length > length + 1)
  t.equal(end(), 151, 'what an election could truncate is not copied')

  group.replicated = null
  group.elect()
  group.master.add('Plain', 0, Buffer.from('after the election'), '')
  await until(() => end() === 153)
  t.notMatch(differences(broker, group.master).join(), /Plain/)

  group.lost.push('127.0.0.1:1')
  t.match(await migrate('cutover'), { status: 1, text: /the controller knows .+127.0.0.1:1\b/ })
  group.lost.pop()
  const original = group.brokers.map(({ settings }) => new Map(settings))
  t.match(await migrate('cutover'), { status: 0 })
  await new TestClient(t, broker.address).send('Plain', 'after the cutover')

  const [slave, master] = group.brokers
  await until(() => master.settings.get('brokerName') === 'broker-a-replaced')
  master.keepOffsets()
  group.hasMaster = false
  const rollback = migrate('rollback')
  await until(() => master.settings.get('brokerName') === 'broker-a')
  t.equal(slave.settings.get('brokerName'), 'broker-a-replaced', 'the slave cannot be elected')
  group.hasMaster = true
  t.match(await rollback, { status: 0 })
  t.equal(master.ends.get('Plain/0'), 154)
  t.strictSame([slave.settings, master.settings], original)
})

// Found by seed 40 of the rehearsal.
t.test('the master is replaced only when the controller can no longer elect its slave', async t => {
  const group = await ControlledGroup.start(t)
  const broker = await copyOf(t, group.addresses)
  const [master, slave] = group.brokers
  group.isSlaveAlive = true
  const cutover = attempt('migrate', 'cutover', '-b', broker.address)
  await until(() => slave.settings.get('brokerName') === 'broker-a-replaced')
  const { polls } = group
  await until(() => group.polls > polls + 2 || master.settings.get('brokerRole') === 'SLAVE')
  t.equal(master.settings.get('brokerRole'), 'SYNC_MASTER', 'it still serves the clients')
  group.isSlaveAlive = false
  t.match(await cutover, { status: 0 })
})

t.test('the copy waits for a slave until the controller has removed it too', async t => {
  const group = await ControlledGroup.start(t)
  const broker = await copyOf(t, group.addresses)
  const end = () => broker.store.queues.maxOffset('Plain', 0)
  await caughtUp(broker)
  group.removedBy = 'master'
  group.master.add('Plain', 0, Buffer.from('on the master only'), '')
  const polls = () => group.master.asked.filter(code => code === RequestCode.GET_BROKER_HA_STATUS)
  const { length } = polls()
  await until(() => polls().length > length + 2 || end() > 150)
  t.equal(end(), 150)
  group.removedBy = 'both'
  await until(() => end() === 151)
})

t.test('the copy stops if an election has lost messages that it has', async t => {
  const group = await ControlledGroup.start(t)
  const broker = await copyOf(t, group.addresses)
  await caughtUp(broker)
  group.elect(group.master.lastPosition)
  await until(() => /an election has lost messages/.test(broker.migration?.problem ?? ''))
  t.pass()
})

t.test('the check finds all brokers, and rejects a log from before controller mode', async t => {
  const group = await ControlledGroup.start(t)
  const check = () => attempt('migrate', 'check', '-b', group.brokers[1].address)
  t.match(await check(), { status: 0, text: new RegExp(`master +${group.master.address}`) })
  group.epochs[0]!.startOffset = group.master.lastPosition
  t.match(await check(), { status: 1, text: /from before controller mode/ })
  const broker = await copyOf(t, group.addresses)
  await until(() => /from before controller mode/.test(broker.migration?.problem ?? ''))
})
