// tier: fast
import t from 'tap'
import { parseOffsetMessageId, RequestCode, ResponseCode } from '../../../src/protocol/index.ts'
import { serving, startBroker, until } from '../helpers.ts'
import { messagesOf, PopClient } from '../popClient.ts'

t.test('a group that changes from PULL to POP gets what it had sent back', async t => {
  const broker = await startBroker(t, { messageDelayLevel: '1s' })
  await serving(broker)
  const before = new PopClient(t, broker.address, 'before')
  const failing = async (topic: string, body: string): Promise<void> => {
    const sent = await before.send(topic, body, { tags: 'x' })
    const { physicalOffset } = parseOffsetMessageId(sent.extFields!['msgId']!)!
    const back = { offset: physicalOffset, group: 'G', delayLevel: 1, originTopic: topic }
    const response = await before.invoke(RequestCode.CONSUMER_SEND_MSG_BACK, back)
    t.equal(response.code, ResponseCode.SUCCESS)
  }
  await before.heartbeat('G', { A: {}, '%RETRY%G': {} })
  await failing('A', 'one of A')
  await failing('B', 'one of B')
  await until(() => broker.store.queues.maxOffset('%RETRY%G', 0) === 2)

  const client = new PopClient(t, broker.address, 'after')
  // The topic itself was read to its end.
  const consumed = { consumerGroup: 'G', topic: 'A', queueId: 0, commitOffset: 1 }
  await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, consumed)
  const popped = async (topic: string): Promise<unknown[]> => {
    const response = await client.pop(topic)
    if (response.body === null) return []
    return messagesOf(response, topic, 'G').map(({ body, message }) => [
      body,
      message.reconsumeTimes
    ])
  }
  t.strictSame(await popped('A'), [], 'as long as a member pulls them, they are its own')
  t.equal(broker.store.tables.consumerOffset('G', '%RETRY%G', 0), -1)

  await before.remoting.close()
  await until(() => broker.consumers.find('G') === undefined)
  const pop = { consumerGroup: 'G', topic: 'A', queueId: -1, maxMsgNums: 1, invisibleTime: 60_000 }
  await client.invoke(RequestCode.POP_MESSAGE, {
    ...pop,
    pollTime: 0,
    bornTime: 0,
    initMode: 0,
    pullsRetries: true
  })
  await client.send('B', 'committed after any move')
  t.equal(
    broker.store.tables.consumerOffset('G', '%RETRY%G', 0),
    -1,
    'a consumer that pulls them need not have sent a heartbeat yet'
  )
  await client.pop('A')
  await until(() => broker.store.tables.consumerOffset('G', '%RETRY%G', 0) === 2)
  t.strictSame(await popped('A'), [['one of A', 1]])
  t.equal(
    broker.store.queues.maxOffset('%RETRY%G_B', 0),
    1,
    'those of other topics wait for their pops'
  )
  t.strictSame(await popped('A'), [], 'once')
})

t.test('a group that changes from ordered POP to PULL', async t => {
  const broker = await startBroker(t)
  await serving(broker)
  const client = new PopClient(t, broker.address)
  await client.send('T', 'first', { queueId: 0 })
  await client.popped('T', { order: true })
  const resend = async () => {
    const head = { properties: 'KEYS\u0001k\u0002', flag: 0, sysFlag: 0, bornTimestamp: 0 }
    const fields = { topic: 'T', group: 'G', ...head }
    const response = await client.invoke(RequestCode.RESEND_MESSAGE, fields, Buffer.from('copy'))
    return response.extFields?.['resent']
  }
  t.equal(await resend(), 'true')
  await client.heartbeat('G', { T: {}, '%RETRY%G': {} })
  t.equal(await resend(), 'false', 'is resent messages through the retry topic that it pulls')
})
