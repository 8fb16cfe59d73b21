// tier: fast
import t from 'tap'
import {
  MessageSysFlag,
  parseOffsetMessageId,
  RequestCode,
  ResponseCode
} from '../../../src/protocol/index.ts'
import { movedPlatform, serving, startBroker, TestClient, until } from '../helpers.ts'

t.test('a topic gets more or fewer queues', async t => {
  const moved = movedPlatform()
  const broker = await startBroker(t, { messageDelayLevel: '1m' }, { platform: moved })
  await serving(broker)
  const client = new TestClient(t, broker.address)
  const resize = async (topic: string, writeQueueNums: number, readQueueNums: number) => {
    const fields = {
      topic,
      defaultTopic: 'TBW102',
      readQueueNums,
      writeQueueNums,
      perm: 6,
      topicFilterType: 'SINGLE_TAG',
      topicSysFlag: 0,
      order: false
    }
    const response = await client.invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, fields)
    t.equal(response.code, ResponseCode.SUCCESS)
  }
  const commit = (consumerGroup: string, topic: string, queueId: number, commitOffset: number) =>
    client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, {
      consumerGroup,
      topic,
      queueId,
      commitOffset
    })
  const begin = async (consumerGroup: string, topic: string, queueId: number): Promise<number> => {
    // With `setZeroIfNotFound` the broker returns only what is stored.
    const fields = { consumerGroup, topic, queueId, setZeroIfNotFound: false }
    const response = await client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, fields)
    return response.code === ResponseCode.SUCCESS ? Number(response.extFields!['offset']) : -1
  }

  t.test('groups that read it begin at the beginning of new queues, however late', async t => {
    await resize('More', 1, 1)
    await client.send('More', 'before')
    await commit('reads', 'More', 0, 1)
    await resize('More', 3, 1)
    await client.send('More', 'while it is away', { queueId: 2 })
    await resize('More', 3, 3)
    t.strictSame([await begin('reads', 'More', 1), await begin('reads', 'More', 2)], [0, 0])
    t.equal(await begin('new', 'More', 2), -1)
  })

  t.test('a restored queue delivers the messages that a group has not read', async t => {
    await resize('Back', 2, 2)
    await client.send('Back', 'old', { queueId: 1 })
    await commit('stays', 'Back', 1, 0)
    await resize('Back', 1, 1)
    t.equal(broker.topics.find('Back')?.readQueueNums, 2, 'what it had not read waits for it')
    await commit('stays', 'Back', 1, 1)
    await resize('Back', 1, 1)
    await commit('later', 'Back', 0, 0)
    await resize('Back', 2, 2)
    t.equal(await begin('later', 'Back', 1), 0, 'it joined while the queue was gone')
    t.equal(await begin('stays', 'Back', 1), 1, 'it keeps its offset')
  })

  t.test('messages bound for a removed queue go to an existing one', async t => {
    await resize('Fewer', 8, 8)
    const soon = String(broker.store.raft.timeMs() + 60_000)
    await client.send('Fewer', 'by level', { queueId: 7, props: { DELAY: '1' } })
    await client.send('Fewer', 'by time', { queueId: 6, props: { TIMER_DELIVER_MS: soon } })
    await client.send('Fewer', 'by level', { queueId: 1, props: { DELAY: '1' } })
    const props = { TRAN_MSG: 'true', PGROUP: 'P', UNIQ_KEY: 'U' }
    const half = await client.send('Fewer', 'half', { queueId: 5, props })
    await resize('Fewer', 4, 8)
    const { msgId, queueOffset } = half.extFields!
    const ended = await client.invoke(RequestCode.END_TRANSACTION, {
      producerGroup: 'P',
      tranStateTableOffset: queueOffset!,
      commitLogOffset: parseOffsetMessageId(msgId!)!.physicalOffset,
      commitOrRollback: MessageSysFlag.transactionCommit,
      fromTransactionCheck: false,
      msgId: 'U'
    })
    t.equal(ended.code, ResponseCode.SUCCESS)
    moved.advance(60_000)
    const ends = (): number[] =>
      Array.from({ length: 8 }, (_, queueId) => broker.store.queues.maxOffset('Fewer', queueId))
    await until(() => ends().reduce((sum, end) => sum + end) === 4)
    t.strictSame(ends(), [0, 2, 1, 1, 0, 0, 0, 0])
  })
})
