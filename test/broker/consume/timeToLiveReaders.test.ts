// tier: thorough (a cluster for each case)
/** `reserve.time`, as set by `mqadmin` and seen by clients. timeToLive.test.ts has its rules. */
import t, { type Test } from 'tap'
import { connect } from '../../../src/client/index.ts'
import type { Found } from '../../../src/dashboard/messages/find.ts'
import { RequestCode } from '../../../src/protocol/index.ts'
import { consume, producerOf, startCluster, TIMEOUT_MS } from '../../client/cluster.ts'
import { openConsole } from '../../dashboard/console.ts'
import { thorough } from '../../helpers/needs.ts'
import { attempt } from '../../migration/copies.ts'
import { MqttClient, startGateway } from '../../mqtt/mqttClient.ts'
import { MemoryBucket, SMALL_TIERED_STORE, toBucket } from '../../tiered/memoryBucket.ts'
import { movedPlatform, type Settings, type StartOptions, TestClient } from '../helpers.ts'

const NEVER_IDLE = { serverChannelMaxIdleTimeSeconds: '1000000' }
const ONE_HOUR = '-a +reserve.time=1'

async function start(t: Test, settings: Settings = {}, options: StartOptions = {}) {
  const platform = movedPlatform()
  const cluster = await startCluster(t, 1, { ...NEVER_IDLE, ...settings }, { platform, ...options })
  const broker = await cluster.settled()
  const mqadmin = async (line: string): Promise<void> => {
    const { status, text } = await attempt(...line.split(' '), '-n', cluster.nameServer)
    if (status !== 0) throw new Error(text)
  }
  const pass = async (minutes: number): Promise<void> => {
    platform.advance(minutes * 60_000)
    await mqadmin('deleteExpiredCommitLog -c C')
  }
  return { platform, cluster, broker, mqadmin, pass }
}

t.test('an expired message has a state of its own, and no reset brings it back', async t => {
  const { cluster, broker, mqadmin, pass } = await start(t)
  await mqadmin(`updateTopic -c C -t T -r 1 -w 1 ${ONE_HOUR}`)
  const producer = await producerOf(t, cluster)
  const { messageId } = await producer.send({ topic: 'T', body: 'old', keys: ['order'] })
  const raw = new TestClient(t, broker.address)
  for (const [commitOffset, consumerGroup] of ['Late', 'Done'].entries()) {
    await mqadmin(`updateSubGroup -c C -g ${consumerGroup}`)
    const fields = { consumerGroup, topic: 'T', queueId: 0, commitOffset }
    await raw.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, fields)
  }
  await pass(61)
  const { rows } = await (await openConsole(t, cluster.nameServer)).json<Found>('/find?q=order')
  t.strictSame(
    rows[0]!.groups.map(({ name, state }) => `${name} ${state}`),
    ['Late expired', 'Done consumedOrExpired']
  )
  const mq = await connect(cluster.nameServer, { callTimeoutMs: TIMEOUT_MS })
  t.teardown(() => mq.close())
  t.strictSame(
    (await mq.state('T', messageId))!.groups.map(
      each => `${each.group} ${each.state} ${each.reason}`
    ),
    ['Done unknown expired', 'Late cancelled expired']
  )

  await producer.send({ topic: 'T', body: 'new' })
  await mqadmin('resetOffsetByTime -g Done -t T -s 0')
  const { got } = await consume(t, cluster, 'T', { group: 'Done' })
  t.equal(String((await got.reach(1))[0]!.body), 'new')
})

t.test("a device's session omits the messages that expired while it was away", async t => {
  const { cluster, mqadmin, pass } = await start(t)
  await mqadmin(`updateTopic -c C -t Plant -r 1 -w 1 ${ONE_HOUR}`)
  const { port } = await startGateway(t, cluster.nameServer)
  const session = { clientId: 'sleeper', clean: false }
  const first = new MqttClient(t, port, 4)
  await first.connect(session)
  await first.subscribe({ topic: 'Plant/+', qos: 1 })
  first.send({ cmd: 'disconnect' })
  await first.ended()
  const sender = new MqttClient(t, port, 4)
  await sender.connect({ clientId: 'sender' })
  // More than the positions that are noted for a client: the rest is searched.
  await Promise.all(Array.from({ length: 600 }, () => sender.publish('Plant/x', 'old')))
  await pass(61)
  await sender.publish('Plant/x', 'new')
  const again = new MqttClient(t, port, 4)
  await again.connect(session)
  t.equal((await again.message()).text, 'new')
})

t.test('a logical queue continues after its expired part in another group', thorough(), async t => {
  const { platform, cluster, broker, mqadmin, pass } = await start(t)
  const settings = { ...NEVER_IDLE, brokerName: 'next', namesrvAddr: cluster.nameServer }
  await (await startCluster(t, 1, settings, { platform })).settled()
  await mqadmin('updateStaticTopic -b b -t S -qn 1')
  await mqadmin(`updateTopic -b ${broker.address} -t S -r 1 -w 1 ${ONE_HOUR}`)
  const send = async (body: string) => (await producerOf(t, cluster)).send({ topic: 'S', body })
  await send('old in b')
  await mqadmin('remappingStaticTopic -b next -t S')
  await send('old in next')
  await pass(61)
  await send('new')
  const { got } = await consume(t, cluster, 'S')
  t.equal(String((await got.reach(1))[0]!.body), 'new')
})

t.test('messages expire in tiered storage too', thorough(), async t => {
  const openTieredStore = new MemoryBucket().history()
  const { cluster, broker, mqadmin, pass } = await start(t, SMALL_TIERED_STORE, { openTieredStore })
  await mqadmin('updateTopic -c C -t T -r 1 -w 1')
  const producer = await producerOf(t, cluster)
  await producer.send({ topic: 'T', body: 'old' })
  await pass(50)
  await producer.send({ topic: 'T', body: 'new' })
  await toBucket(broker)
  await mqadmin(`updateTopic -c C -t T -r 1 -w 1 ${ONE_HOUR}`)
  await pass(11)
  const { got } = await consume(t, cluster, 'T')
  t.equal(String((await got.reach(1))[0]!.body), 'new')
})
