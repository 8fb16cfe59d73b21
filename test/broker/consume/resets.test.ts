import t from 'tap'
import { RequestCode } from '../../../src/protocol/index.ts'
import { serving, startBroker, TestClient } from '../helpers.ts'

t.test('a reset is stored even if the members that are notified never commit it', async t => {
  const broker = await startBroker(t)
  await serving(broker)
  const client = new TestClient(t, broker.address)
  client.version = 500
  await client.send('T', 'first', { queueId: 0 })
  await client.heartbeat('G', { T: {} })
  for (const [timestamp, offset] of [
    [-1, 1],
    [0, 0]
  ] as const) {
    const reset = { topic: 'T', group: 'G', timestamp, isForce: true }
    t.equal((await client.ask(RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, reset)).code, 0)
    t.equal(broker.store.tables.consumerOffset('G', 'T', 0), offset)
  }
})
