// tier: fast
import t, { type Test } from 'tap'
import { pause, settlesWithin } from '../../../src/platform/index.ts'
import {
  OWN_LANGUAGE,
  OWN_VERSION,
  RequestCode,
  ResponseCode
} from '../../../src/protocol/index.ts'
import { APPEND_TIMEOUT_MS } from '../../../src/store/index.ts'
import { thorough } from '../../helpers/needs.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'
import { Mortal } from '../../raft/node/killablePlatform.ts'
import {
  kill,
  leaderOf,
  memberSettings,
  platform,
  serving,
  startBroker,
  TestClient,
  until
} from '../helpers.ts'

t.test('sends succeed at the speed of a majority with slow disks', thorough(), t => sendSlowly(t))

t.test('a slow send just after a stall is stored once, too', thorough(), t => sendSlowly(t, 1_300))

t.test('a fenced leader stops although an offset cannot be committed', thorough(), async t => {
  const broker = await startBroker(t, {})
  await serving(broker)
  await new TestClient(t, broker.address).send('T', 'read')
  let mayWrite = false
  t.teardown(() => {
    mayWrite = true
  })
  broker.store.fenceWrites(() => mayWrite)
  t.ok(broker.term.commitOffset({ group: 'G', topic: 'T', queueId: 0, offset: 1 }))
  t.ok(await settlesWithin(platform.clock, 60_000, broker.stop()))
})

async function sendSlowly(t: Test, stallMs = 0): Promise<void> {
  const settings = await memberSettings(3, { flushDiskType: 'SYNC_FLUSH' })
  const machine = new Mortal(platform, 'boot')
  const brokers = await Promise.all(
    settings.map(each => startBroker(t, each, { platform: machine }))
  )
  const leader = await leaderOf(brokers)
  const near = new TestClient(t, leader.address)
  const far = new TestClient(t, brokers.find(broker => broker !== leader)!.address)
  t.equal((await far.send('T', 'fast')).code, 0)
  const slowMs = APPEND_TIMEOUT_MS + 1_500
  machine.trouble = () => pause(platform.clock, slowMs).then(() => null)
  await near.send('T', 'shows how slow commits are')
  await until(() => leader.store.appendTimeoutMs > slowMs)

  const fields = {
    ...near.sendFields('T', { queueId: 2, props: { UNIQ_KEY: 'OWN' } }),
    sendId: '1:0'
  }
  const sendOwn = () => {
    const command = near.command(RequestCode.SEND_MESSAGE_V2, fields, Buffer.from('own'))
    const own = { ...command, language: OWN_LANGUAGE, version: OWN_VERSION }
    return near.remoting.invoke(near.address, own, 60_000)
  }
  const sendOther = () => far.send('T', 'other', { queueId: 1, props: { UNIQ_KEY: 'OTHER' } })
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, stallMs)
  const [forwarded, own] = await Promise.all([sendOther(), sendOwn()])
  t.equal(forwarded.code, 0, 'a follower waits for its leader')
  t.equal(own.code, 0)

  machine.trouble = async () => null
  t.equal((await sendOwn()).extFields?.['queueOffset'], '0', 'our client may have timed out')
  t.equal((await sendOther()).extFields?.['queueOffset'], '1', 'Java may send an object again')
}

t.test('the first send of a new leader with slow disks succeeds', thorough(), async t => {
  const settings = await memberSettings(3, { flushDiskType: 'SYNC_FLUSH' })
  const machine = new Mortal(platform, 'boot')
  const brokers = await Promise.all(
    settings.map(each => startBroker(t, each, { platform: machine, isMortal: true }))
  )
  t.equal((await new TestClient(t, (await leaderOf(brokers)).address).send('T', 'fast')).code, 0)
  const first = await leaderOf(brokers)
  const slowMs = APPEND_TIMEOUT_MS + 1_000
  machine.trouble = async operation =>
    operation === 'sync' ? pause(platform.clock, slowMs).then(() => null) : null
  // A transfer would time out if the leader happened to append an entry just before it.
  await kill(first)
  const others = brokers.filter(broker => broker !== first)
  await until(() => others.some(({ store }) => store.ready), 60_000)
  const next = others.find(({ store }) => store.ready)!
  t.equal((await new TestClient(t, next.address).send('T', 'slow')).code, 0)
  machine.trouble = async () => null
})

t.test('a command that times out is not logged as a failed handler', thorough(), async t => {
  const machine = new Mortal(platform, 'boot')
  const logger = new RecordingLogger()
  const broker = await startBroker(
    t,
    { flushDiskType: 'SYNC_FLUSH', autoCreateTopicEnable: 'true' },
    { platform: machine, logger }
  )
  const client = new TestClient(t, (await leaderOf([broker])).address)
  t.equal((await client.send('T', 'fast')).code, 0)
  let hangs = true
  machine.trouble = () => until(() => !hangs).then(() => null)
  const fields = { consumerGroup: 'G', topic: 'T', queueId: '0', commitOffset: '1' }
  const command = client.command(RequestCode.UPDATE_CONSUMER_OFFSET, fields)
  const { code, remark } = await client.remoting.invoke(client.address, command, 60_000)
  hangs = false
  t.equal(code, ResponseCode.SYSTEM_ERROR)
  t.match(remark, /^not committed in time/)
  t.notMatch(JSON.stringify(logger.lines), 'LMQ7038')
})
