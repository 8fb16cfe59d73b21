// tier: fast
import t, { type Test } from 'tap'
import { Capability } from '../../src/raft/index.ts'
import { FEATURE_LEVEL_MAX } from '../../src/store/featureLevel.ts'
import type { FakeNode } from '../helpers/fakeRaft.ts'
import { message, type Opened, openFake, openLeader, send } from './helpers.ts'

/** Sets the node's peers n1, n2 and so on; null is a peer that has not reported yet. */
function setPeers(node: FakeNode, ...peers: (number | null)[]): void {
  node.peerMatchIndexes = peers.map(() => 0)
  node.peerFacts = peers.map(capabilities => ({ capabilities }))
}

async function leader(t: Test): Promise<Opened> {
  const opened = await openLeader(t.testdir())
  t.teardown(() => opened.store.stop())
  return opened
}

t.test('the level rises at first use, as far as all members support it', async t => {
  const { store, node, log } = await leader(t)
  const { featureLevel } = store
  setPeers(node, 0, Capability.base)
  await send(store, message('T', 0, 'plain'))
  const entries = log.entries.length
  await t.rejects(featureLevel.require('compaction'), {
    message: 'feature level 1 is required for compacted topics: upgrade n1'
  })
  t.strictSame([featureLevel.current, featureLevel.supported, log.entries.length], [0, 0, entries])

  setPeers(node, Capability.base, null)
  t.strictSame([featureLevel.current, featureLevel.supported], [0, 3])
  await Promise.all([featureLevel.require('tieredStorage'), featureLevel.require('tieredStorage')])
  await featureLevel.require('tieredStorage')
  t.strictSame([featureLevel.current, log.entries.length], [2, entries + 1])
})

const NEWEST = Capability.base | Capability.level4

t.test('level 4 needs an operator, and all members connected and upgraded', async t => {
  const { store, node } = await leader(t)
  const { featureLevel } = store
  setPeers(node, NEWEST, NEWEST)
  await featureLevel.initialize()
  await t.rejects(featureLevel.require('sortedObjects'), /run mqadmin upgradeFeatureLevel/)
  setPeers(node, Capability.base, null)
  t.match(await featureLevel.upgrade(), /n1 runs an older version.*version of n2 is unknown/)
  node.peerFacts = [{ capabilities: NEWEST }, { capabilities: NEWEST, connected: false }]
  t.match(await featureLevel.upgrade(), /possible: the version of n2 is unknown/)
  setPeers(node, NEWEST, NEWEST)
  t.match(await featureLevel.upgrade(FEATURE_LEVEL_MAX + 1), /supports feature levels up to/)
  t.equal(featureLevel.current, 3)
  t.strictSame([await featureLevel.upgrade(4), await featureLevel.upgrade(4)], [null, null])
  t.ok(featureLevel.has('sortedObjects'))
  t.match(await featureLevel.upgrade(3), /never decreases/)
})

t.test('a group that was created with an older member waits for the operator', async t => {
  const { store, node } = await leader(t)
  const status = node.status.bind(node)
  node.status = () => ({ ...status(), hasCreatedLog: true })
  for (const capabilities of [Capability.base, NEWEST]) {
    setPeers(node, NEWEST, capabilities)
    await store.featureLevel.initialize()
    t.equal(store.featureLevel.current, 3)
  }
})

t.test('a feature of a lower level still gets its command, and the level stays', async t => {
  const { store } = await leader(t)
  await store.featureLevel.require('objectAttempts')
  t.notOk(store.tables.light.isOn)
  await store.featureLevel.require('lightQueues')
  t.strictSame([store.tables.light.isOn, store.featureLevel.current], [true, 3])
})

t.test('logs from before feature levels have the level of their commands', async t => {
  const { store } = await leader(t)
  await store.execute({ type: 'beginLight' })
  t.equal(store.featureLevel.current, 1)
  const { segmentBytes } = store
  await store.execute({
    type: 'tiered',
    change: { kind: 'begin', folder: 'g/1', after: null, logId: 'id', segmentBytes }
  })
  t.equal(store.featureLevel.current, 2)
})

t.test('the level survives a restart', async t => {
  const directory = t.testdir()
  const { store, log, state } = await openLeader(directory)
  await store.featureLevel.require('tieredStorage')
  await store.stop()
  const again = await openFake(directory, { log, state })
  t.teardown(() => again.store.stop())
  t.equal(again.store.featureLevel.current, 2)
})

t.test('a member stops at a level that it does not support', async t => {
  const { store, node } = await leader(t)
  node.automatic = false
  const key = String(FEATURE_LEVEL_MAX + 1)
  store.execute({ type: 'putValue', room: 'featureLevel', key, value: '' }).catch(() => {})
  t.throws(() => node.commit(), /feature level \d+, and this version .*upgrade this broker/)
})
