import t from 'tap'
import type { Broker } from '../../../src/broker/index.ts'
import { parseOffsetMessageId, RequestCode, ResponseCode } from '../../../src/protocol/index.ts'
import { halt, movedPlatform, newDirectory, serving, startBroker, TestClient } from '../helpers.ts'

t.test('a dead letter that the previous leader has stored is not stored again', async t => {
  const settings = { storePathRootDir: newDirectory() }
  const platform = movedPlatform()
  const first = await startBroker(t, settings, { platform })
  await serving(first)
  const producer = new TestClient(t, first.address)
  const positions: number[] = []
  for (const uniqueKey of ['A1', 'B2']) {
    const sent = await producer.send('T', uniqueKey, { props: { UNIQ_KEY: uniqueKey } })
    positions.push(parseOffsetMessageId(sent.extFields!['msgId']!)!.physicalOffset)
  }
  /** Resolves to the number of the group's dead letters. */
  const deadLetter = async (broker: Broker, offset: number): Promise<number> => {
    const back = { offset, group: 'G', delayLevel: -1 }
    const client = new TestClient(t, broker.address)
    t.equal((await client.ask(RequestCode.CONSUMER_SEND_MSG_BACK, back)).code, ResponseCode.SUCCESS)
    return broker.store.queues.maxOffset('%DLQ%G', 0)
  }
  t.equal(await deadLetter(first, positions[0]!), 1)
  await halt(first)

  const next = await startBroker(t, settings, { platform })
  await serving(next)
  t.equal(await deadLetter(next, positions[0]!), 1)
  t.equal(await deadLetter(next, positions[1]!), 2, 'that of another message is')
  const offsets = [{ group: 'G', topic: '%DLQ%G', queueId: 0, offset: 1 }]
  await next.store.execute({ type: 'commitOffsets', offsets })
  t.equal(await deadLetter(next, positions[0]!), 3, 'and so is one after the first was resolved')
})
