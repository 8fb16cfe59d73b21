// tier: fast
import t from 'tap'
import { MessageSysFlag, parseOffsetMessageId, RequestCode } from '../../src/protocol/index.ts'
import { spoiltBlocks } from '../helpers/poisonedBlocks.ts'
import { platform, serving, startBroker, until } from './helpers.ts'
import { messagesOf, PopClient } from './popClient.ts'

t.test('commits, timers and pops leave the memory of the log reusable', async t => {
  const blocks = spoiltBlocks()
  const broker = await startBroker(t, {}, { platform: { ...platform, blocks } })
  await serving(broker)
  const client = new PopClient(t, broker.address)
  const half = { TRAN_MSG: 'true', PGROUP: 'PG', UNIQ_KEY: 'k' }
  const { msgId, queueOffset } = (await client.send('T', 'committed', { props: half })).extFields!
  const kept = t.capture(blocks, 'keep', blocks.keep)

  await client.invoke(RequestCode.END_TRANSACTION, {
    producerGroup: 'PG',
    tranStateTableOffset: queueOffset!,
    commitLogOffset: parseOffsetMessageId(msgId!)!.physicalOffset,
    commitOrRollback: MessageSysFlag.transactionCommit
  })
  await client.send('T', 'due', { props: { TIMER_DELAY_MS: '1' } })
  await until(() => broker.store.queues.maxOffset('T', 0) === 2)
  const popped = messagesOf(await client.pop('T'), 'T', 'G')

  t.same(
    popped.map(({ body }) => body),
    ['committed', 'due']
  )
  t.equal(kept().length, 0)
})
