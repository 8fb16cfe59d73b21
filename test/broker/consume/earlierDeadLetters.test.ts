// tier: thorough (starts many brokers)
import t from 'tap'
import type { Broker } from '../../../src/broker/index.ts'
import { parseOffsetMessageId, RequestCode, ResponseCode } from '../../../src/protocol/index.ts'
import {
  halt,
  movedPlatform,
  newDirectory,
  serving,
  startBroker,
  TestClient,
  until
} from '../helpers.ts'
import { PopClient } from '../popClient.ts'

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
    t.equal(
      (await client.invoke(RequestCode.CONSUMER_SEND_MSG_BACK, back)).code,
      ResponseCode.SUCCESS
    )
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

t.test('nor is one that a consumer sends as its own copy, or whose pop expires', async t => {
  const settings = { storePathRootDir: newDirectory() }
  const platform = movedPlatform()
  const first = await startBroker(t, settings, { platform })
  await serving(first)
  const client = new PopClient(t, first.address)
  const props = { UNIQ_KEY: 'A1' }
  const ids: string[] = []
  for (const topic of ['T', 'Other'])
    ids.push((await client.send(topic, 'same', { props, queueId: 0 })).extFields!['msgId']!)
  const back = (id: string, group: string) => {
    const offset = parseOffsetMessageId(id)!.physicalOffset
    return client.invoke(RequestCode.CONSUMER_SEND_MSG_BACK, { offset, group, delayLevel: -1 })
  }
  const sendCopy = (origin: string) => {
    const copy = { props: { ...props, RETRY_TOPIC: 'T', ORIGIN_MESSAGE_ID: origin }, queueId: 0 }
    const fields = { ...client.sendFields('%RETRY%copies', copy), j: 3, l: 2 }
    return client.invoke(RequestCode.SEND_MESSAGE_V2, fields, Buffer.from('same'))
  }
  const stored = await sendCopy(ids[0]!)
  await back(ids[0]!, 'topics')
  await client.popped('T', { group: 'pops', invisibleMs: 60_000 })
  await back(ids[0]!, 'pops')
  const group = { ...first.groups.find('pops')!, retryMaxTimes: 0 }
  await first.store.execute({ type: 'putGroup', group })
  await halt(first)

  const next = await startBroker(t, settings, { platform })
  await serving(next)
  client.address = next.address
  const count = (group: string): number => next.store.queues.maxOffset(`%DLQ%${group}`, 0)
  t.match(await sendCopy(ids[0]!), { code: 0, extFields: { msgId: stored.extFields!['msgId'] } })
  t.equal(count('copies'), 1)
  await sendCopy(ids[1]!)
  t.equal(count('copies'), 2, 'that of a resent copy, which has another origin, is')
  await back(ids[1]!, 'topics')
  t.equal(count('topics'), 2, 'and so is that of an equal message of another topic')
  platform.advance(61_000)
  await until(() => next.store.tables.pops.count === 0)
  t.equal(count('pops'), 1)
})

t.test('an equal message with the same id gets its own dead letter', async t => {
  const settings = { storePathRootDir: newDirectory() }
  const platform = movedPlatform()
  const first = await startBroker(t, settings, { platform })
  await serving(first)
  const client = new PopClient(t, first.address)
  const send = async (topic: string, props: Record<string, string>) =>
    (await client.send(topic, 'same', { props })).extFields!['msgId']!
  // Two consumers have sent one retry on.
  const props = { UNIQ_KEY: 'A1', ORIGIN_MESSAGE_ID: await send('Source', { UNIQ_KEY: 'A1' }) }
  const ids = [await send('T', props), await send('T', props)]
  const fail = async (id: string): Promise<void> => {
    const offset = parseOffsetMessageId(id)!.physicalOffset
    await client.invoke(RequestCode.CONSUMER_SEND_MSG_BACK, { offset, group: 'G', delayLevel: -1 })
    const copy = client.sendFields('%RETRY%copies', { props: { ...props, RETRY_TOPIC: 'T' } })
    await client.invoke(RequestCode.SEND_MESSAGE_V2, { ...copy, j: 3, l: 2 }, Buffer.from('same'))
  }
  await fail(ids[0]!)
  await halt(first)

  const next = await startBroker(t, settings, { platform })
  await serving(next)
  client.address = next.address
  await fail(ids[1]!)
  const letters = await client.read('%DLQ%G', 0)
  t.strictSame(
    letters.map(({ properties }) => properties.get('ORIGIN_MESSAGE_ID')),
    ids
  )
  t.equal(next.store.queues.maxOffset('%DLQ%copies', 0), 2)
})
