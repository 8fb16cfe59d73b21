// tier: fast
import t from 'tap'
import { encodeProperties } from '../../src/protocol/index.ts'
import type { MessageInput, WritableStore } from '../../src/store/index.ts'
import { FakeLog } from '../helpers/fakeRaft.ts'
import {
  bodies,
  MemoryState,
  message,
  messagesOf,
  openFake,
  openLeader,
  pull,
  send
} from './helpers.ts'

const A = '%LMQ%a'
const B = '%LMQ%b'

/** A message that names light message queues. */
function named(body: string, queues: string, topic = 'T'): MessageInput {
  const input = message(topic, 0, body, { INNER_MULTI_DISPATCH: queues, TAGS: body })
  return { ...input, lmqNamesAt: Buffer.from(input.properties).indexOf(queues) }
}

async function read(store: WritableStore, topic: string, offset = 0): Promise<string[]> {
  return bodies(await pull(store, { topic, offset, maxMessages: 1_000 }))
}

t.test('light message queues', async t => {
  t.test('have the messages that name them, in order, without queues of their own', async t => {
    const { store } = await openLeader(t.testdir())
    t.teardown(() => store.stop())
    await store.execute({ type: 'beginLight' })
    await send(store, named('1', A))
    await send(store, named('2', `${A},${B},other`))
    await send(store, message('T', 0, '3'))
    await send(store, named('4', A))
    t.strictSame(await read(store, A), ['1', '2', '4'])
    t.strictSame(await read(store, B), ['2'])
    t.strictSame(await read(store, A, 1), ['2', '4'])
    t.strictSame(await read(store, 'T'), ['1', '2', '3', '4'])
    const [, second] = messagesOf(await pull(store, { topic: 'T' }))
    t.equal(second?.properties.get('INNER_MULTI_QUEUE_OFFSET'), '1,0,')
    t.strictSame(store.queues.topics(), ['T'])
    t.equal((await pull(store, { topic: A, offset: 3 })).status, 'OFFSET_OVERFLOW_ONE')
    const tag = new Set(['4'.charCodeAt(0)])
    t.strictSame(bodies(await pull(store, { topic: A, tagHashes: tag })), ['4'])
  })

  t.test('do not have messages that wait or failed', async t => {
    const { store } = await openLeader(t.testdir())
    t.teardown(() => store.stop())
    await store.execute({ type: 'beginLight' })
    await send(store, named('1', A))
    const [first] = messagesOf(await pull(store, { topic: 'T' }))
    const failed = named('1', A, '%RETRY%G')
    await send(store, failed)
    await send(store, { ...failed, properties: encodeProperties([...first!.properties]) })
    await send(store, named('2', A))
    t.strictSame(await read(store, A), ['1', '2'])
  })

  t.test('do not exist for messages from before the group used them', async t => {
    const { store } = await openLeader(t.testdir())
    t.teardown(() => store.stop())
    await send(store, named('early', A))
    await send(
      store,
      message('T', 0, 'x', { INNER_MULTI_DISPATCH: A, INNER_MULTI_QUEUE_OFFSET: '7' })
    )
    await store.execute({ type: 'beginLight' })
    await send(store, named('late', A))
    t.strictSame(await read(store, A), ['late'])
  })

  t.test('take back the offsets of a rejected message', async t => {
    const { store, node } = await openLeader(t.testdir())
    t.teardown(() => store.stop())
    await store.execute({ type: 'beginLight' })
    const huge = { ...named('', A), body: Buffer.alloc(13 * 1024 * 1024) }
    const waiter = {
      queueOffset: 0,
      physicalOffset: 0,
      storeTimestamp: 0,
      stored() {},
      failed() {}
    }
    t.equal(store.append(huge, waiter), 'tooLarge')
    t.equal(store.tables.light.count, 0, 'no empty queue remains')
    node.automatic = false
    const first = send(store, named('1', A))
    t.equal(store.append(huge, waiter), 'tooLarge')
    const second = send(store, named('2', A))
    node.commit()
    await Promise.all([first, second])
    t.strictSame(await read(store, A), ['1', '2'])
    t.strictSame(
      messagesOf(await pull(store, { topic: 'T' })).map(({ properties }) =>
        properties.get('INNER_MULTI_QUEUE_OFFSET')
      ),
      ['0', '1'],
      'a pending message keeps its offset'
    )
  })

  t.test('are the same after a restart, however long they are', async t => {
    const log = new FakeLog()
    const state = new MemoryState()
    const directory = t.testdir()
    const first = await openLeader(directory, { log, state })
    await first.store.execute({ type: 'beginLight' })
    await first.store.execute({ type: 'putGroup', group: group('G') })
    for (let i = 0; i < 300; i++) await send(first.store, named(String(i), A))
    await send(first.store, named('b', B))
    await subscribe(first.store, 'c1', [A, '%LMQ%new'])
    const commit = { group: 'G', topic: A, queueId: 0, offset: 7 }
    await first.store.execute({ type: 'commitOffsets', offsets: [commit] })
    await first.store.stop()
    const { store } = await openLeader(directory, { log, state })
    t.teardown(() => store.stop())
    t.strictSame(
      await all(store, A),
      Array.from({ length: 300 }, (_, i) => String(i))
    )
    t.strictSame(await read(store, B), ['b'])
    t.equal(store.tables.consumerOffset('G', A, 0), 7)
    const { light } = store.tables
    t.strictSame(names(light.client('G', 'c1')?.queues), new Set([A, '%LMQ%new']))
    t.equal(light.subscriptions, 2)
    await send(store, named('300', A))
    t.strictSame(await read(store, A, 299), ['299', '300'])
  })

  t.test('contain messages that arrived after their records, also after a removal', async t => {
    const log = new FakeLog()
    const state = new MemoryState()
    const directory = t.testdir()
    const lites = Array.from({ length: 60 }, (_, i) => `%LMQ%$P$${i}`)
    const first = await openLeader(directory, { log, state })
    await first.store.execute({ type: 'beginLight' })
    for (const lite of lites) await send(first.store, named('0', lite))
    await first.store.stop()
    for (let round = 1; round < 4; round++) {
      const { store } = await openLeader(directory, { log, state })
      for (const lite of lites) await send(store, named(String(round), lite))
      await store.execute({ type: 'lightDrop', drops: [{ name: lites[round]!, maxOffset: null }] })
      await send(store, named('again', lites[round]!))
      await store.stop()
    }
    const { store } = await openLeader(directory, { log, state })
    t.teardown(() => store.stop())
    t.strictSame(await read(store, lites[0]!), ['0', '1', '2', '3'])
    t.strictSame(await read(store, lites[1]!), ['again', '2', '3'])
    t.strictSame(await read(store, lites[3]!), ['again'])
    t.strictSame(await read(store, lites[59]!), ['0', '1', '2', '3'])
  })

  t.test('lose what the log loses, and nothing else', async t => {
    const { store, node } = await openLeader(t.testdir())
    t.teardown(() => store.stop())
    await store.execute({ type: 'beginLight' })
    for (let i = 0; i < 4; i++) await send(store, named(String(i), A))
    const { physicalOffset } = await send(store, named('4', A))
    await store.execute({ type: 'trimPrefix', index: 2, position: physicalOffset })
    while (node.trims.length === 0) await new Promise(resolve => setImmediate(resolve))
    t.equal(store.queues.minOffset(A, 0), 4)
    const early = await pull(store, { topic: A, offset: 1 })
    t.equal(early.status, 'OFFSET_TOO_SMALL')
    t.equal(early.nextBeginOffset, 4)
    t.strictSame(await read(store, A, 4), ['4'])
  })

  t.test('can be removed while messages for them are on their way', async t => {
    const { store, node } = await openLeader(t.testdir())
    t.teardown(() => store.stop())
    await store.execute({ type: 'beginLight' })
    await send(store, named('1', A))
    node.automatic = false
    const drop = store.execute({ type: 'lightDrop', drops: [{ name: A, maxOffset: 1 }] })
    const second = send(store, named('2', A))
    const third = send(store, named('3', A))
    node.commit()
    node.automatic = true
    t.equal((await drop).changed, true)
    await Promise.all([second, third])
    t.equal(store.queues.minOffset(A, 0), 1, 'goes on where it was')
    t.strictSame(await read(store, A, 1), ['2', '3'])
    t.equal(
      (await store.execute({ type: 'lightDrop', drops: [{ name: A, maxOffset: 1 }] })).changed,
      false
    )
  })

  t.test('keep no offset from before their first message, which is on its way', async t => {
    const { store, node } = await openLeader(t.testdir())
    t.teardown(() => store.stop())
    await store.execute({ type: 'beginLight' })
    node.automatic = false
    const offsets = [{ group: 'G', topic: A, queueId: 0, offset: 5 }]
    const early = store.execute({ type: 'setOffsets', offsets })
    const first = send(store, named('1', A))
    node.commit()
    node.automatic = true
    await Promise.all([early, first])
    t.equal(store.tables.consumerOffset('G', A, 0), -1, 'as on members that did not lead')
  })

  t.test('belong to their parent and its groups', async t => {
    const { store } = await openLeader(t.testdir())
    t.teardown(() => store.stop())
    await store.execute({ type: 'beginLight' })
    await store.execute({
      type: 'putTopic',
      topic: { ...topicOf('P'), attributes: { 'message.type': 'LITE' } }
    })
    await store.execute({ type: 'putGroup', group: group('G') })
    const lite = '%LMQ%$P$x'
    await send(store, named('1', lite, 'P'))
    await subscribe(store, 'c1', [lite])
    await store.execute({ type: 'deleteGroup', group: 'G', cleanOffsets: true })
    t.equal(store.tables.light.subscriptions, 0)
    await store.execute({ type: 'deleteTopic', topic: 'P' })
    t.equal(store.tables.light.find(lite), undefined)
  })

  t.test('are the same on a replica that applies the log', async t => {
    const { store, log } = await openLeader(t.testdir({}))
    t.teardown(() => store.stop())
    await store.execute({ type: 'beginLight' })
    for (let i = 0; i < 200; i++) await send(store, named(String(i), i % 3 === 0 ? `${A},${B}` : A))
    const replica = await openFake(t.testdir({ r: {} }), { log: log.fork() })
    t.teardown(() => replica.store.stop())
    t.strictSame(await all(replica.store, B), await all(store, B))
  })
})

function group(groupName: string) {
  return {
    groupName,
    consumeEnable: true,
    consumeFromMinEnable: true,
    consumeBroadcastEnable: true,
    retryQueueNums: 1,
    retryMaxTimes: 16,
    brokerId: 0,
    whichBrokerWhenConsumeSlowly: 1,
    notifyConsumerIdsChangedEnable: true
  }
}

function topicOf(topicName: string) {
  return {
    topicName,
    readQueueNums: 1,
    writeQueueNums: 1,
    perm: 6,
    topicFilterType: 'SINGLE_TAG' as const,
    topicSysFlag: 0,
    order: false
  }
}

async function subscribe(store: WritableStore, clientId: string, add: string[]): Promise<void> {
  const subscribe = { group: 'G', clientId, add, remove: [], exclusive: false, offsets: [] }
  await store.execute({ type: 'lightSubscribe', subscribe })
}

function names(queues: Iterable<{ name: string }> = []): Set<string> {
  return new Set(Array.from(queues, ({ name }) => name))
}

async function all(store: WritableStore, topic: string): Promise<string[]> {
  const found: string[] = []
  for (let offset = 0; ; ) {
    const result = await pull(store, { topic, offset, maxMessages: 1_000 })
    if (result.messageCount === 0) return found
    found.push(...bodies(result))
    offset = result.nextBeginOffset
  }
}
