// tier: default
/** Tests consumers that start before their topic, their name server or their leader. */
import t from 'tap'
import { connect, PushConsumer } from '../../src/client/index.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { RequestCode, ResponseCode, response } from '../../src/protocol/index.ts'
import { newDirectory, TestClient } from '../broker/helpers.ts'
import { freePort } from '../helpers/freePorts.ts'
import { PopReader } from '../helpers/readers.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'
import { startNameServer } from '../namesrv/helpers.ts'
import { Collector, consume, producerOf, startCluster, TIMEOUT_MS, until } from './cluster.ts'

t.test('a group that was there before its topic gets all messages', async t => {
  // No topic's route leads a consumer to the broker.
  const cluster = await startCluster(t, 1, { autoCreateTopicEnable: 'false' })
  // As after gigabytes of other messages: RocketMQ's rule for young queues does not apply.
  cluster.brokers[0]!.store.lookups.isInDisk = async () => true
  await until(() => cluster.brokers[0]!.topics.find('SELF_TEST_TOPIC') !== undefined)
  await cluster.topic('Other', 1)
  const producer = await producerOf(t, cluster)
  const fill = async (topic: string): Promise<void> => {
    await cluster.topic(topic, 2)
    for (const body of 'abcd') await producer.send({ topic, body })
  }
  const bodies = (messages: readonly { body: Uint8Array }[]): string =>
    messages
      .map(({ body }) => String(body))
      .sort()
      .join('')
  const last = { consumeFrom: 'last' } as const

  for (const messageModel of ['clustering', 'broadcasting'] as const)
    t.test(messageModel, async t => {
      const options = { ...last, messageModel, offsetDirectory: newDirectory() }
      await (await consume(t, cluster, messageModel, options)).consumer.close()
      await fill(messageModel)
      const { got } = await consume(t, cluster, messageModel, options)
      t.equal(bodies(await got.reach(4)), 'abcd')
    })

  t.test('by POP', async t => {
    const start = async (): Promise<PopReader> => {
      const made = new PopReader({
        nameServers: cluster.nameServer,
        group: 'P',
        topic: 'Popped',
        popFrom: 'last'
      })
      await made.start()
      return made
    }
    await (await start()).close()
    await fill('Popped')
    const consumer = await start()
    t.teardown(() => consumer.close())
    t.equal(bodies(await consumer.receive()), 'abcd')
  })

  t.test('a group that joined later gets the messages sent after its start', async t => {
    await fill('Old')
    await (await consume(t, cluster, 'Old', last)).consumer.close()
    for (const body of 'ef') await producer.send({ topic: 'Old', body })
    const { got } = await consume(t, cluster, 'Old', last)
    t.equal(bodies(await got.reach(2)), 'ef')
  })

  t.test('a deleted group is forgotten', async t => {
    await (await consume(t, cluster, 'Late', last)).consumer.close()
    const client = new TestClient(t, cluster.leader().address)
    await client.invoke(RequestCode.DELETE_SUBSCRIPTIONGROUP, { groupName: 'G_Late' })
    await fill('Late')
    const asked = { consumerGroup: 'G_Late', topic: 'Late', queueId: 0 }
    t.match((await client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, asked)).remark, /Not found/)
  })
})

t.test('connect waits for a name server for retryWithinMs', async t => {
  const listenPort = String(await freePort())
  const address = `127.0.0.1:${listenPort}`
  const impatient = { nameServers: address, logger: silentLogger, retryWithinMs: 1 }
  await t.rejects(connect(impatient), { code: 'NO_NAME_SERVER' })
  const logger = new RecordingLogger()
  const connecting = connect(address, { logger, retryWithinMs: TIMEOUT_MS })
  await until(() => logger.messages('warn').includes('LMQ5007: Waiting for a name server'))
  await startNameServer(t, { settings: { listenPort } })
  await t.resolves((await connecting).close())
})

t.test('a consumer with an SQL92 filter starts while its leader is away', async t => {
  const cluster = await startCluster(t, 1)
  const broker = await cluster.settled()
  await cluster.topic('T', 1)
  const { nameServer } = cluster
  const consumer = new PushConsumer({
    nameServers: nameServer,
    group: 'G',
    logger: silentLogger,
    retryWithinMs: TIMEOUT_MS,
    listener: () => {}
  })
  t.teardown(() => consumer.close())
  let checks = 0
  broker.server.handle(RequestCode.CHECK_CLIENT_CONFIG, () =>
    response(checks++ === 0 ? ResponseCode.SERVICE_NOT_AVAILABLE : ResponseCode.SUCCESS)
  )
  consumer.subscribeSql('T', 'a > 1')
  await consumer.start()
  t.equal(checks, 2)
})

t.test('a consumer of 500 topics sends few heartbeats and requests for locks', async t => {
  const cluster = await startCluster(t, 1)
  const broker = await cluster.settled()
  const topics = Array.from({ length: 500 }, (_, i) => `T${i}`)
  await Promise.all(topics.map(topic => cluster.topic(topic, 1)))
  let heartbeats = 0
  const register = broker.consumers.register.bind(broker.consumers)
  broker.consumers.register = (...given) => {
    heartbeats += 1
    return register(...given)
  }
  let commands = 0
  const execute = broker.store.execute.bind(broker.store)
  Object.assign(broker.store, {
    execute(...given: Parameters<typeof execute>) {
      commands += 1
      return execute(...given)
    }
  })
  const logger = new RecordingLogger()
  const got = new Collector<string>()
  await using consumer = new PushConsumer({
    nameServers: cluster.nameServer,
    group: 'G',
    logger,
    listener: ([message]) => got.add(message!.topic)
  })
  for (const topic of topics) consumer.subscribe(topic)
  await consumer.start()
  await (await producerOf(t, cluster)).send({ topic: 'T499', body: 'x' })
  t.strictSame(await got.reach(1), ['T499'])
  t.ok(heartbeats < 100, `${heartbeats} heartbeats`)
  t.ok(commands > 0 && commands < 100, `${commands} commands, such as locks`)
  t.notOk(logger.messages('warn').includes('LMQ5006: A heartbeat failed'))
})
