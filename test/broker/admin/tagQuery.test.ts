// tier: thorough (takes seconds)
import t from 'tap'
import { decodeStoredMessages, RequestCode, ResponseCode } from '../../../src/protocol/index.ts'
import { queryByTag } from '../../../src/store/index.ts'
import { serving, startBroker, TestClient } from '../helpers.ts'

t.test('a query with indexType=T finds the newest messages with the tag', async t => {
  const broker = await startBroker(t)
  await serving(broker)
  const client = new TestClient(t, broker.address)
  // "Aa" and "BB" have the same hash.
  for (const [i, tags] of ['Aa', 'BB', 'Aa', 'Aa', 'other', 'other'].entries())
    await client.send('T', `${i}`, { queueId: i % 2, tags, props: i === 4 ? { KEYS: 'Aa' } : {} })
  const times = { beginTimestamp: 0, endTimestamp: '9223372036854775807' }
  const query = async (fields: Record<string, string | number>) => {
    const all = { topic: 'T', key: 'Aa', indexType: 'T', maxNum: 64, ...times, ...fields }
    const { code, body } = await client.invoke(RequestCode.QUERY_MESSAGE, all)
    return code === 0 ? decodeStoredMessages(body!).map(each => `${each.body}`) : code
  }
  t.strictSame(await query({}), ['0', '2', '3'])
  t.strictSame(await query({ maxNum: 2 }), ['2', '3'])
  t.strictSame(await query({ indexType: 'K' }), ['4'])
  t.equal(await query({ endTimestamp: 1 }), ResponseCode.QUERY_NOT_FOUND)
  t.equal(await query({ beginTimestamp: 2 ** 50 }), ResponseCode.QUERY_NOT_FOUND)
  t.equal(await query({ indexType: 'X' }), ResponseCode.SYSTEM_ERROR)

  const search = { topic: 'T', tag: 'Aa', maxMessages: 9, beginTimestamp: 0, endTimestamp: 2 ** 50 }
  t.strictSame(await queryByTag(broker.store, search, 2), { messages: [], isComplete: false })
})
