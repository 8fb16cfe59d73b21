// tier: thorough (starts many brokers)
/** A group that starts empty under a used name is a fork (R-F6). */
import { rename } from 'node:fs/promises'
import { setImmediate } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { GROUP_LOGS } from '../../../src/broker/cluster/registration/formerLogs.ts'
import { newTopic } from '../../../src/broker/metadata/topics/index.ts'
import { GROUP_RECORDS, RequestCode, ResponseCode } from '../../../src/protocol/index.ts'
import { freePorts } from '../../helpers/freePorts.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import {
  eventually,
  memberSettings,
  newDirectory,
  startBroker,
  TestClient,
  TIMEOUT_MS,
  until
} from '../helpers.ts'
import { Forking, named } from './forking.ts'

async function withNameServer(t: Test) {
  const [port] = await freePorts(1)
  const options = { directory: newDirectory(), settings: { listenPort: String(port) } }
  const start = () => startNameServer(t, options)
  const { server } = await start()
  const namesrvAddr = `127.0.0.1:${port}`
  return { server, start, namesrvAddr, client: new TestClient(t, namesrvAddr) }
}

/** Like `until`, for a state that lasts for one round trip only. */
async function untilFirstTick(condition: () => boolean): Promise<void> {
  for (const endMs = performance.now() + TIMEOUT_MS; !condition(); await setImmediate())
    if (performance.now() > endMs) throw new Error(`not within ${TIMEOUT_MS} ms: ${condition}`)
}

/** Sends three messages once the group has joined. Resolves to the offset of the first. */
async function fill(site: Forking): Promise<number> {
  await until(() => !site.broker.clusterMetadata.isJoining)
  await site.topic('T')
  await site.send('T', named('m', 3))
  return site.broker.store.queues.maxOffset('T', 0) - 3
}

t.test('each wipe leaps, also while the name server restarts', async t => {
  const { server, start, namesrvAddr, client } = await withNameServer(t)
  const site = await Forking.start(t, { namesrvAddr })
  t.equal(await fill(site), 0, 'a new cluster')
  const entry = { namespace: GROUP_LOGS, key: 'b' }
  await eventually(async () => (await client.invoke(RequestCode.GET_KV_CONFIG, entry)).code === 0)
  const moveDisk = (to: string) => rename(site.directory, to)
  const original = newDirectory()

  await site.restart(() => Promise.all([moveDisk(original), server.stop()]))
  const { code } = await new TestClient(t, site.broker.address).send('T', 'early')
  t.equal(code, ResponseCode.SERVICE_NOT_AVAILABLE, 'a producer that still has the route')
  // Found by seed 1048 of the fork simulation.
  const topic = { topic: 'T', defaultTopic: 'TBW102', readQueueNums: 1, writeQueueNums: 1, perm: 6 }
  const operator = new TestClient(t, site.broker.address)
  t.match(
    await operator.invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, {
      ...topic,
      topicFilterType: 'SINGLE_TAG'
    }),
    { remark: /until this new broker group has reached a name server/ }
  )
  const retry = await operator.send('%RETRY%G', 'after a failed send-back')
  t.match(retry, { code: ResponseCode.SERVICE_NOT_AVAILABLE, remark: /has reached a name server/ })
  await start()
  const first = await fill(site)
  t.match(await site.queue().pull(3), { code: ResponseCode.PULL_OFFSET_MOVED, next: first })
  await site.restart()
  t.equal(await fill(site), first + 3, 'a restart is no wipe')

  await site.restart(() => moveDisk(newDirectory()))
  const second = await fill(site)
  t.ok(second > first + 6, 'a second wipe')

  await site.restart(() => moveDisk(newDirectory()).then(() => rename(original, site.directory)))
  t.equal(await fill(site), 3, 'the old disk is back')
  t.match(await site.queue().pull(second + 3), { code: ResponseCode.PULL_OFFSET_MOVED, next: 0 })
})

t.test('the record of a removed group is enough, without a log id', async t => {
  const { namesrvAddr, client } = await withNameServer(t)
  const record = { namespace: GROUP_RECORDS, key: 'b', value: '1 removed C' }
  await client.invoke(RequestCode.PUT_KV_CONFIG, record)
  t.ok((await fill(await Forking.start(t, { namesrvAddr }))) > 1_000_000)
})

// Found by seed 2033044977 of the fork simulation.
t.test(
  'a topic that is requested before the first entry is applied waits for the leap',
  async t => {
    const { namesrvAddr, client } = await withNameServer(t)
    await client.invoke(RequestCode.PUT_KV_CONFIG, {
      namespace: GROUP_LOGS,
      key: 'b',
      value: 'old'
    })
    const members = await memberSettings(3, { namesrvAddr })
    const brokers = await Promise.all(members.map(settings => startBroker(t, settings)))
    await untilFirstTick(() => brokers.some(({ term }) => term.isActive))
    const { topics, store, clusterMetadata } = brokers.find(({ term }) => term.isActive)!
    t.notOk(clusterMetadata.isJoining, 'the leader has only proposed its first entries')
    const created = topics.ensure(newTopic('T', 1), '127.0.0.1:1')
    await untilFirstTick(() => topics.find('T') !== undefined)
    t.ok(store.tables.epochs.epochBaseOffset('T', 0) > 1_000_000)
    await created
  }
)
