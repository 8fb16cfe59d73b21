// tier: default
process.env['TZ'] = 'UTC'

import t from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import type { Broker } from '../../src/broker/index.ts'
import {
  fixedAllocation,
  type MessageQueue,
  Producer,
  PushConsumer
} from '../../src/client/index.ts'
import { createRealPlatform } from '../../src/platform/index.ts'
import { OffsetMovedEvent } from '../../src/protocol/index.ts'
import { Collector, startCluster, until } from '../client/cluster.ts'
import { exampleOf } from './examples.ts'

const platform = createRealPlatform()
const QUEUE: MessageQueue = { topic: 'Watched', brokerName: 'b', queueId: 0 }

/** Writes what a broker of 4.9 writes when a consumer asked for messages that are deleted. */
function moveOffset({ store, storeHost }: Broker): void {
  const body = OffsetMovedEvent.encode({
    consumerGroup: 'G',
    messageQueue: { topic: 'Old', brokerName: 'b', queueId: 3 },
    offsetRequest: 7,
    offsetNew: 100
  })
  const message = {
    topic: 'OFFSET_MOVED_EVENT',
    queueId: 0,
    flag: 0,
    sysFlag: 0,
    bornTimestamp: 0,
    bornHost: storeHost,
    storeHost,
    reconsumeTimes: 0,
    preparedTransactionOffset: 0,
    body,
    properties: Buffer.alloc(0)
  }
  const nobody = { queueOffset: 0, physicalOffset: 0, storeTimestamp: 0, stored() {}, failed() {} }
  t.equal(store.append(message, nobody), null)
}

/**
 * Runs the command for two rounds. `meanwhile` replaces the minute between them, and the second
 * round sees a later time.
 */
async function twoRounds(nameServer: string, meanwhile: () => Promise<void>): Promise<string[]> {
  const { clock } = platform
  let pauses = 0
  const after: typeof clock.after = (delayMs, callback) => {
    if (delayMs !== 60_000) return clock.after(delayMs, callback)
    pauses += 1
    if (pauses === 2) throw new Error('seen enough')
    void meanwhile().then(callback)
    return { cancel() {} }
  }
  const wallMs = (): number => clock.wallMs() + pauses * 300_000
  let out = ''
  let err = ''
  await runMqadmin(exampleOf('startMonitoring', { n: nameServer }), {
    stdout: text => {
      out += text
    },
    stderr: text => {
      err += text
    },
    env: {},
    platform: { ...platform, clock: { ...clock, after, wallMs } }
  })
  t.equal(err, 'mqadmin startMonitoring: seen enough\n')
  return out.split(/^.*=beginRound\n/m).slice(1)
}

t.test('startMonitoring reports the lag of connected groups every minute', async t => {
  const cluster = await startCluster(t, 1)
  const broker = await cluster.settled()
  const { nameServer } = cluster
  await cluster.topic('Watched', 1)
  const producer = new Producer({ producerGroup: 'P_monitor', nameServers: nameServer })
  await producer.start()
  t.teardown(() => producer.close())
  const got = new Collector<string>()
  let release = (): void => {}
  const released = new Promise<void>(resolve => {
    release = resolve
  })
  /** Consumes the first message, and blocks on the next. */
  const join = async (tags: string, queues: MessageQueue[]): Promise<PushConsumer> => {
    const consumer = new PushConsumer({
      group: 'G_monitor',
      nameServers: nameServer,
      consumeFrom: 'first',
      concurrency: 1,
      allocation: fixedAllocation(queues),
      listener: async ([message]) => {
        got.add(String(message?.body))
        if (got.items.length > 1) await released
      }
    })
    consumer.subscribe('Watched', tags)
    await consumer.start()
    t.teardown(() => consumer.close())
    return consumer
  }
  const consumer = await join('*', [QUEUE])
  await producer.send({ topic: 'Watched', body: 'one' })
  await got.reach(1)
  await consumer.commit()
  await until(() => broker.store.tables.consumerOffset('G_monitor', 'Watched', 0) === 1)

  const [first = '', second = ''] = await twoRounds(nameServer, async () => {
    for (const body of ['two', 'three']) await producer.send({ topic: 'Watched', body })
    await got.reach(2)
    await join('A', [])
    moveOffset(broker)
    await until(() => broker.store.queues.maxOffset('OFFSET_MOVED_EVENT', 0) === 1)
  })
  release()
  const undone = 'reportUndoneMsgs: UndoneMsgs [consumerGroup=G_monitor, topic=Watched, '
  t.match(first, `${undone}undoneMsgsTotal=0, undoneMsgsSingleMQ=0, undoneMsgsDelayTimeMills=0]`)
  t.notMatch(first, /NOTIFY|DeleteMsgs/)
  t.match(second, `${undone}undoneMsgsTotal=2, undoneMsgsSingleMQ=2, undoneMsgsDelayTimeMills=`)
  t.match(
    second,
    /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3} \[MONITOR\] {2}\[NOTIFY\] reportConsumerRunningInfo: ConsumerGroup: G_monitor, Subscription different$/m
  )
  t.match(second, /ConsumerGroup: G_monitor, ClientId: .* can't consume for a while, maybe blocked/)
  t.match(
    second,
    'reportDeleteMsgsEvent: DeleteMsgsEvent [offsetMovedEvent=OffsetMovedEvent [consumerGroup=G, ' +
      'messageQueue=MessageQueue [topic=Old, brokerName=b, queueId=3], offsetRequest=7, offsetNew=100], eventTimestamp='
  )
})
