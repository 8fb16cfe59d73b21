// tier: thorough (a long series of cases)
import t, { type Test } from 'tap'
import type { Broker } from '../../src/broker/index.ts'
import { halt, newDirectory, type Settings, TestClient, until } from '../broker/helpers.ts'
import { thorough } from '../helpers/needs.ts'
import { caughtUp, copyOf, differences, mqadmin } from './copies.ts'
import { DLedgerGroup } from './dledgerGroup.ts'

function copyOfGroup(t: Test, group: DLedgerGroup, more: Settings = {}): Promise<Broker> {
  const names = { brokerClusterName: 'RaftCluster', brokerName: 'RaftNode00' }
  return copyOf(t, group.addresses, { ...names, ...more })
}

t.test('a group copies a running DLedger group and replaces it', async t => {
  const group = await DLedgerGroup.start(t)
  const settings = { storePathRootDir: newDirectory() }
  let broker = await copyOfGroup(t, group, settings)
  await caughtUp(broker)
  t.strictSame(differences(broker, group), [])

  await t.test('up to the last committed entry', async t => {
    const client = new TestClient(t, group.leader.address)
    const { end } = group.log
    for (const { broker } of group.members) broker.committed = end
    await client.send('CapTopic', 'not committed', { queueId: 0 })
    await client.send('CapTopic', 'not committed either', { queueId: 1 })
    for (const { broker } of group.members) broker.committed = group.log.end - 1
    const before = broker.store.queues.maxOffset('CapTopic', 1)
    await until(
      () => broker.store.queues.maxOffset('CapTopic', 0) === group.log.ends.get('CapTopic/0')
    )
    t.equal(broker.store.queues.maxOffset('CapTopic', 1), before)
    for (const { broker } of group.members) broker.committed = null
    await caughtUp(broker)
    t.strictSame(differences(broker, group), [])
  })

  await t.test('through a change of its leader', async t => {
    group.lead('n1')
    const client = new TestClient(t, group.leader.address)
    // The second one begins a new file.
    for (const body of ['after the election', 'x'.repeat(30_000), 'y'.repeat(30_000)])
      await client.send('CapTopic', body, { queueId: 2 })
    await until(() => broker.migration?.master === group.leader.address)
    await caughtUp(broker)
    t.strictSame(differences(broker, group), [])
  })

  await halt(broker)
  await new TestClient(t, group.leader.address).send('CapTopic', 'meanwhile', { queueId: 3 })
  broker = await copyOfGroup(t, group, settings)
  await caughtUp(broker)
  t.strictSame(differences(broker, group), [], 'after a restart of its own it goes on where it was')

  t.match(await mqadmin('raftPromote', '-b', broker.address), /has replaced 127/)
  await until(() => group.leader.settings.get('brokerName') === 'RaftNode00-replaced')
  for (const { broker } of group.members) {
    await until(() => broker.settings.get('brokerPermission') === '0')
    t.equal(broker.settings.get('brokerName'), 'RaftNode00-replaced')
  }
  const client = new TestClient(t, broker.address)
  const { extFields } = await client.send('CapTopic', 'own', { queueId: 3 })
  t.equal(Number(extFields?.['queueOffset']), group.log.ends.get('CapTopic/3'))
  const bodies = (await client.read('CapTopic', 3, 0)).map(({ body }) => body.toString())
  t.strictSame(bodies.slice(-2), ['meanwhile', 'own'])
})

t.test(
  'a DLedger group that elects another leader meanwhile is not replaced',
  thorough(),
  async t => {
    const group = await DLedgerGroup.start(t)
    const broker = await copyOfGroup(t, group, { shutdownGraceSeconds: '1' })
    await caughtUp(broker)
    const old = group.members.map(({ broker }) => new Map(broker.settings))
    const promoted = mqadmin('raftPromote', '-b', broker.address)
    await until(() => group.leader.settings.get('listenPort') === broker.address.split(':')[1])
    group.lead('n2')
    t.match(await promoted, /remains the master: .+ is no longer the leader of its group/)
    await until(
      () => group.members[0]!.broker.settings.get('listenPort') === old[0]!.get('listenPort')
    )
    t.equal(
      group.members[0]!.broker.settings.get('brokerRole'),
      'SLAVE',
      'DLedger gave it this role'
    )
    for (const { broker } of group.members) t.equal(broker.settings.get('brokerName'), 'RaftNode00')

    await caughtUp(broker)
    t.match(
      await mqadmin('raftPromote', '-b', broker.address),
      /has replaced/,
      'the next try succeeds'
    )
  }
)

t.test('a DLedger group whose leader dies midway is not replaced', async t => {
  const group = await DLedgerGroup.start(t)
  const broker = await copyOfGroup(t, group, { shutdownGraceSeconds: '1' })
  await caughtUp(broker)
  const [dead, elected, last] = group.members.map(member => member.broker)
  const { settings } = last!
  const set = settings.set.bind(settings)
  let stopped: Promise<void> | null = null
  settings.set = (key, value) => {
    // All others have another name now.
    if (value === 'RaftNode00-replaced' && stopped === null) {
      stopped = dead!.stop()
      group.lead('n1')
    }
    return set(key, value)
  }
  t.match(await mqadmin('raftPromote', '-b', broker.address), /remains the master/)
  t.ok(stopped)
  for (const { settings } of [elected!, last!])
    await until(() => settings.get('brokerName') === 'RaftNode00')
  await new TestClient(t, elected!.address).send('CapTopic', 'after the election', { queueId: 0 })
  await caughtUp(broker)
  t.strictSame(differences(broker, group), [])
})

t.test('all members must be known and run', async t => {
  const group = await DLedgerGroup.start(t)
  const broker = await copyOf(t, group.leader.address, { brokerClusterName: 'RaftCluster' })
  await until(() => /one of the 3 members/.test(broker.migration?.problem ?? ''))
  t.pass()
  await halt(broker)

  const whole = await copyOfGroup(t, group)
  await caughtUp(whole)
  await group.members[2]!.broker.stop()
  const rejected = await mqadmin('raftPromote', '-b', whole.address)
  t.match(rejected, /all members of the old group must be running/)
  t.equal(group.leader.settings.get('brokerRole'), 'SYNC_MASTER')
})

t.test('a log whose beginning is deleted is copied from there', async t => {
  const group = await DLedgerGroup.start(t)
  group.trim(100)
  const broker = await copyOfGroup(t, group)
  await caughtUp(broker)
  t.match(await mqadmin('raftPromote', '-b', broker.address), /has replaced/)
  t.strictSame(differences(broker, group), [])
})

t.test('a log that is deleted before it is copied', async t => {
  const group = await DLedgerGroup.start(t)
  const settings = { storePathRootDir: newDirectory() }
  const broker = await copyOfGroup(t, group, settings)
  await caughtUp(broker)
  await halt(broker)
  const client = new TestClient(t, group.leader.address)
  for (const body of ['missed', 'kept']) await client.send('CapTopic', body)
  group.trim(group.log.records.length - 1)
  const late = await copyOfGroup(t, group, settings)
  await until(() => /has deleted its log/.test(late.migration?.problem ?? ''))
  t.pass('a gap is rejected')
})
