// tier: default
/** Tests that a change of a topic or a consumer group keeps the settings that it does not name. */
import t, { type Test } from 'tap'
import { Admin, planTopicChange } from '../../src/client/index.ts'
import { eventually, serving, startBroker } from '../broker/helpers.ts'
import { startNameServer } from '../namesrv/helpers.ts'

async function open(t: Test): Promise<{ admin: Admin; at: string }> {
  const namesrvAddr = `127.0.0.1:${(await startNameServer(t)).server.port}`
  await serving(await startBroker(t, { namesrvAddr }))
  const admin = new Admin({ nameServers: namesrvAddr })
  t.teardown(() => admin.close())
  await eventually(async () => (await admin.leaders('C').catch(() => [])).length > 0)
  return { admin, at: (await admin.leaders('C'))[0]! }
}

t.test('a change of a topic keeps what it does not name', async t => {
  const { admin, at } = await open(t)
  await admin.createTopic('C', 'T', { queues: 16, perm: 4 })
  await admin.createTopic('C', 'T', { attributes: { 'reserve.time': '6' } })
  const stale = await admin.topics.find(at, 'T')
  t.match(stale, { readQueueNums: 16, writeQueueNums: 16, perm: 4 })

  const { differences } = await admin.topics.change(at, 'T', { writeQueueNums: 20 })
  t.strictSame(differences, [
    { name: 'writeQueueNums', before: 16, after: 20 },
    { name: 'readQueueNums', before: 16, after: 20 }
  ])
  await admin.topics.change(at, 'T', { perm: 6 }, { present: stale })
  const config = await admin.topics.find(at, 'T')
  t.match(config, { readQueueNums: 20, writeQueueNums: 20, perm: 6 }, 'despite an outdated read')
  t.same([...config!.attributes], [['reserve.time', '6']])

  const removal = { attributes: { 'reserve.time': null } }
  t.equal((await admin.topics.change(at, 'T', removal)).differences.length, 1)
  t.same((await admin.topics.change(at, 'T', removal)).differences, [], 'a repetition succeeds')
  await t.rejects(admin.topics.change(at, 'T', { attributes: { 'reserve.tme': null } }), /tme/)
})

t.test('a change of a group keeps what it does not name', async t => {
  const { admin, at } = await open(t)
  t.equal(await admin.topics.findGroup(at, 'G'), null)
  const settings = { consumeEnable: false, retryMaxTimes: 100, consumeTimeoutMinute: 3 }
  await admin.changeGroup('C', 'G', settings)
  const attributes = { 'key.on.exhausted': 'HOLD' }
  await admin.topics.changeGroup(at, 'G', { attributes }, { present: null })
  const config = await admin.topics.findGroup(at, 'G')
  t.match(config, settings)
  t.same(Object.fromEntries(config!.attributes), attributes)
})

t.test('a misspelt setting or a value of the wrong type is rejected', async t => {
  const plan = (change: object) => () => planTopicChange('T', null, change)
  t.throws(plan({ writeQueueNum: 4 }), /no setting "writeQueueNum". Did you mean writeQueueNums/)
  t.throws(plan({ perm: '6' }), /perm must be an integer/)
  t.throws(plan({ attributes: new Map() }), /not a Map/)
  t.throws(plan({ attributes: { 'reserve.time': '1,-order.by' } }), /comma/)
})
