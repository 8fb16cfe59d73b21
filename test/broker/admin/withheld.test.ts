// tier: thorough (takes seconds)
/** `ledgermq_messages_withheld_total`. */
import t from 'tap'
import { RequestCode } from '../../../src/protocol/index.ts'
import { serving, startBroker } from '../helpers.ts'
import { PopClient } from '../popClient.ts'

t.test('messages that are withheld on request are counted by reason', async t => {
  const broker = await startBroker(t, {
    initPopOffsetByCheckMsgInMem: 'false',
    useServerSideResetOffset: 'true'
  })
  await serving(broker)
  const client = new PopClient(t, broker.address)
  const { withheld } = broker.store.counters
  for (const tags of ['a', 'a', 'b', 'b', 'b']) await client.send('T', 'm', { tags })
  await client.pull('T', 0, 0, { subscription: 'b' })
  t.equal(withheld.filter, 2)

  await client.popped('T', { group: 'New', initMode: 1 })
  t.equal(withheld.start, 4)

  await client.heartbeat('G', { T: {} })
  const queue = { consumerGroup: 'G', topic: 'T', queueId: 0 }
  await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, { ...queue, commitOffset: 2 })
  await client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, queue)
  await client.invoke(RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, {
    topic: 'T',
    group: 'G',
    timestamp: -1,
    isForce: true
  })
  t.equal(withheld.reset, 3)

  await client.send('T', 'queued', { props: { UNIQ_KEY: 'A', KEYS: 'k' } })
  await client.send('T', 'delayed', { props: { UNIQ_KEY: 'B', KEYS: 'k', DELAY: '18' } })
  await client.invoke(RequestCode.CANCEL_MESSAGES, { topic: 'T', key: 'k' })
  t.equal(withheld.cancelled, 2)

  const family = (await broker.metrics()).find(
    ({ name }) => name === 'ledgermq_messages_withheld_total'
  )
  t.match(JSON.stringify(family), '"reason":"cancelled"')
})
