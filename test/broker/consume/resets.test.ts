// tier: fast
import t from 'tap'
import { OWN_LANGUAGE, OWN_VERSION, RequestCode } from '../../../src/protocol/index.ts'
import { serving, startBroker, TestClient } from '../helpers.ts'

t.test('a reset is stored even if our own clients never commit it', async t => {
  const broker = await startBroker(t)
  await serving(broker)
  const client = new TestClient(t, broker.address)
  client.version = 500
  await client.send('T', 'first', { queueId: 0 })
  await client.heartbeat('G', { T: {} })
  const member = broker.consumers.findMember('G', client.id)!
  Object.assign(member, { language: OWN_LANGUAGE, version: OWN_VERSION })
  for (const [timestamp, offset] of [
    [-1, 1],
    [0, 0]
  ] as const) {
    const reset = { topic: 'T', group: 'G', timestamp, isForce: true }
    t.equal((await client.invoke(RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, reset)).code, 0)
    t.equal(broker.store.tables.consumerOffset('G', 'T', 0), offset)
  }
})
