// tier: default
import t from 'tap'
import { Producer } from '../../src/client/index.ts'
import type { Clock } from '../../src/platform/index.ts'
import { RequestCode } from '../../src/protocol/index.ts'
import { Code, type Read, type TelemetryCommand } from '../../src/proxy/wire/index.ts'
import { platform } from '../broker/helpers.ts'
import { startCluster } from '../client/cluster.ts'
import { RpcClient, startProxy } from './rpcClient.ts'

const PUSH_CONSUMER = 2
const RESPONSE_MS = 5_000

/** The real clock, but without a timeout for a consumer's response. */
const clock: Clock = {
  ...platform.clock,
  after: (delayMs, callback) =>
    platform.clock.after(delayMs, delayMs === RESPONSE_MS ? () => {} : callback)
}

t.test('operators reach a consumer over its stream of telemetry', async t => {
  const cluster = await startCluster(t, 1)
  const { address } = await cluster.settled()
  const proxy = await startProxy(t, cluster.nameServer, {}, clock)
  await cluster.topic('T', 1)
  const client = new RpcClient(proxy.port, 'me')
  t.teardown(() => client.close())
  const { stream } = await client.settle({
    clientType: PUSH_CONSUMER,
    subscription: {
      group: { name: 'G' },
      subscriptions: [{ topic: { name: 'T' }, expression: { type: 1, expression: 'a||b' } }]
    }
  })
  // The proxy repeats the settings a moment later.
  const onNextCommand = (listener: (command: Read<typeof TelemetryCommand>) => void): void => {
    stream.once('data', command => (command.settings ? onNextCommand(listener) : listener(command)))
  }
  const { offsets, topics } = cluster.admin
  const isMember = () => topics.consumerIds(address, 'G').then(ids => ids.includes('me'))
  while (!(await isMember().catch(() => false))) await new Promise(setImmediate)

  t.test('to see what it is', async t => {
    const info = await offsets.runningInfoText(address, 'G', 'me')
    t.match(info, '"PROP_CONSUME_TYPE":"CONSUME_PASSIVELY"')
    t.match(info, '"subString":"a||b"')
  })

  t.test('to have it consume one message now', async t => {
    const producer = new Producer({ producerGroup: 'PG', nameServers: cluster.nameServer })
    t.teardown(() => producer.close())
    await producer.start()
    const { offsetMessageId } = await producer.send({ topic: 'T', body: 'again', tag: 'a' })
    const consume = () => offsets.consumeDirectly(address, 'G', 'me', offsetMessageId)
    const outcomes = new Map<number, string>([
      [Code.OK, 'CR_SUCCESS'],
      [Code.FAILED_TO_CONSUME_MESSAGE, 'CR_LATER'],
      [Code.MESSAGE_CORRUPTED, 'CR_RETURN_NULL'],
      [Code.INTERNAL_SERVER_ERROR, 'CR_THROW_EXCEPTION']
    ])
    for (const [code, result] of outcomes) {
      onNextCommand(({ verifyMessageCommand: command }) => {
        t.equal(Buffer.from(command?.message?.body ?? '').toString(), 'again')
        const verifyMessageResult = { nonce: command?.nonce ?? '' }
        stream.write({ status: { code, message: 'so it went' }, verifyMessageResult })
      })
      t.equal((await consume()).consumeResult, result)
    }
    onNextCommand(({ verifyMessageCommand }) => {
      stream.write({ status: { code: Code.NOT_IMPLEMENTED }, verifyMessageCommand })
    })
    t.match(await consume(), { remark: 'NOT_IMPLEMENTED' }, "as Node.js's clients say it")
  })

  const threads = () =>
    cluster.admin.invoke(address, RequestCode.GET_CONSUMER_RUNNING_INFO, {
      consumerGroup: 'G',
      clientId: 'me',
      jstackEnable: true
    })

  t.test('to see what its threads do', async t => {
    onNextCommand(({ printThreadStackTraceCommand: command }) => {
      const threadStackTrace = { nonce: command?.nonce ?? '', threadStackTrace: 'main: sleeps' }
      stream.write({ status: { code: Code.OK }, threadStackTrace })
    })
    t.match((await threads()).body?.toString(), '"jstack":"main: sleeps"')
  })

  t.test('and hear it soon when it goes meanwhile', async t => {
    const gone = new Promise(resolve => {
      onNextCommand(() => resolve(client.call('NotifyClientTermination', {})))
    })
    await t.rejects(threads(), /call remote timeout/)
    await gone
  })
})
