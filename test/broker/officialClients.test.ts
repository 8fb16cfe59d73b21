// tier: fast
/** What RocketMQ's clients would misread, and their dialects. */
import t, { type Test } from 'tap'
import { findings } from '../../src/broker/admin/conditions/index.ts'
import {
  ConsumerRunningInfo,
  decodeStoredMessages,
  LanguageCode,
  LockBatchResponseBody,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  response,
  safeResponse
} from '../../src/protocol/index.ts'
import type { WritableStore } from '../../src/store/index.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'
import { eventually, movedPlatform, serving, startBroker, until } from './helpers.ts'
import { PopClient } from './popClient.ts'
import { Group } from './threeMembers.ts'

const { CPP, GO, JAVA, OTHER } = LanguageCode
const machine = movedPlatform()
const broker = await startBroker(t, {}, { platform: machine })
await serving(broker)

function clientOf(t: Test, language: number, id = `client${language}`, { address } = broker) {
  return Object.assign(new PopClient(t, address, id), { language })
}

const risks = async (): Promise<string> =>
  (await findings(broker)).find(({ condition }) => condition.name === 'clientsAtRisk')?.details ??
  ''

t.test('each client gets only the rejections that it understands', async t => {
  const outcomes = (code: number, language: number, version = 513) =>
    [0, 1, 2, 14, 16, 215]
      .map(each => safeResponse({ code, language, version }, response(each))?.code ?? '-')
      .join(' ')
  for (const code of [RequestCode.CONSUMER_SEND_MSG_BACK, RequestCode.GET_CONSUMER_LIST_BY_GROUP]) {
    t.equal(outcomes(code, GO), '0 - - - - -')
    t.equal(outcomes(code, JAVA), '0 1 2 14 16 215')
  }
  t.equal(outcomes(RequestCode.CONSUMER_SEND_MSG_BACK, LanguageCode.PHP), '0 - - - - -')
  t.equal(outcomes(RequestCode.QUERY_CONSUMER_OFFSET, JAVA), '0 - - - 16 -')
  t.equal(outcomes(RequestCode.QUERY_CONSUMER_OFFSET, OTHER), '0 1 - - 16 -')
  t.equal(outcomes(RequestCode.LITE_PULL_MESSAGE, JAVA), '0 1 20 20 16 20')
  t.equal(outcomes(RequestCode.PULL_MESSAGE, OTHER), '0 1 2 14 16 215')
})

t.test(
  "without a leader, Go's send-back gets no response, and others get their offset",
  async t => {
    const logger = new RecordingLogger()
    const group = await Group.start(t, {}, { logger })
    const { leader, followers } = await group.settled()
    const last = followers[0]!
    const [go, cpp] = [clientOf(t, GO, 'go', last), clientOf(t, CPP, 'cpp', last)]
    const queue = { consumerGroup: 'G', topic: 'T', queueId: 0 }
    await cpp.send('T', 'm')
    await cpp.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, { ...queue, commitOffset: 1 })
    await until(() => last.store.tables.consumerOffset('G', 'T', 0) === 1)
    last.config.update([['forwardHoldMillis', '0']])
    await Promise.all([group.kill(leader), group.kill(followers[1]!)])
    const responses: RemotingCommand[] = []
    go.invoke(RequestCode.CONSUMER_SEND_MSG_BACK, { offset: 0, group: 'G', delayLevel: 0 }).then(
      each => responses.push(each),
      () => {}
    )
    await until(() => logger.messages('warn').some(text => text.startsWith('LMQ7060')))
    t.equal((await go.send('T', 'm')).code, ResponseCode.SERVICE_NOT_AVAILABLE)
    t.strictSame(responses, [])
    const ons = Object.assign(clientOf(t, JAVA, 'ons', last), { version: 121 })
    for (const client of [cpp, ons, clientOf(t, LanguageCode.PHP, 'unknown', last)])
      t.match(await client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, queue), {
        extFields: { offset: '1' }
      })
  }
)

t.test("a follower forwards the leader's rejection of a malformed offset query", async t => {
  const { followers } = await (await Group.start(t)).settled()
  const java = clientOf(t, JAVA, 'java', followers[0])
  t.match(await java.invoke(RequestCode.QUERY_CONSUMER_OFFSET, { topic: 'T', queueId: 0 }), {
    code: ResponseCode.SYSTEM_ERROR,
    remark: /consumerGroup is missing/
  })
})

t.test('a member is filtered neither by the tags of another, nor of one that has left', async t => {
  const [go, java] = [clientOf(t, GO), clientOf(t, JAVA)]
  for (const tags of ['paid', 'refunded', 'other']) await java.send('Tags', tags, { tags })
  const read = async (client: PopClient) => {
    const { body } = await client.pull('Tags', 0, 0, { group: 'tags', subscription: null })
    return decodeStoredMessages(body!).map(each => String(each.body))
  }
  const subscribe = () =>
    java.heartbeat('tags', { Tags: { expression: 'paid || refunded', version: 1 } })
  await go.heartbeat('tags', { Tags: { expression: 'paid', version: 2_000_000 } })
  t.equal(broker.consumers.find('tags')?.subscriptions.get('Tags')?.version, 2)
  await subscribe()
  t.strictSame(await read(go), ['paid'])
  t.ok((await read(java)).includes('refunded'))
  t.match(await risks(), '"client0" of tags: pulling with a subscription that differs')
  await go.invoke(RequestCode.UNREGISTER_CLIENT, { clientID: go.id, consumerGroup: 'tags' })
  t.ok((await read(java)).includes('refunded'))
  await subscribe()
  t.strictSame(await read(java), ['paid', 'refunded'])
  t.equal(await risks(), '')
})

t.test('lite pull consumers are named if their filters differ, but not their topics', async t => {
  const members = ['a', 'b', 'c'].map(id => clientOf(t, JAVA, id))
  const pulls = { consumeType: 'CONSUME_ACTIVELY' } as const
  for (const topic of ['Shared', 'Own']) await members[0]!.send(topic, 'm')
  await members[0]!.heartbeat('lite', { Own: {} }, pulls)
  await members[1]!.heartbeat('lite', { Shared: { expression: 'paid', version: 1 } }, pulls)
  t.equal(await risks(), '')
  await members[2]!.heartbeat('lite', { Shared: { expression: 'sent', version: 2 } }, pulls)
  t.match(await risks(), /^"b" of lite: pulling with .* Remedy: .* a group for each$/)
  for (const member of members)
    await member.invoke(RequestCode.UNREGISTER_CLIENT, {
      clientID: member.id,
      consumerGroup: 'lite'
    })
})

t.test('clients that no broker can protect are named, with the remedy', async t => {
  for (const id of ['host@123', 'host@fixed'])
    await clientOf(t, GO, id).heartbeat('all', { T: {} }, { messageModel: 'BROADCASTING' })
  await clientOf(t, CPP).heartbeat('last', { T: {} })
  t.match(await risks(), /^"host@123" of all: .*WithInstance.*"client1" of last: .*FIRST_OFFSET/)
})

t.test("the TTL of Go's requests is stored in ms", async t => {
  const props = { TTL: '15', REPLY_TO_CLIENT: 'c' }
  const go = clientOf(t, GO)
  await go.send('Ttl', 'm', { props })
  await go.send('Ttl', 'no request', { props: { TTL: '15' } })
  await clientOf(t, JAVA).send('Ttl', 'm', { props })
  t.strictSame(
    (await go.read('Ttl', 0)).map(each => each.properties.get('TTL')),
    ['15000', '15', '15']
  )
})

t.test('a message of ons-client waits for its delivery time', async t => {
  const client = clientOf(t, JAVA)
  const at = (ms: number) => ({ props: { __STARTDELIVERTIME: String(ms) } })
  await client.send('Ons', 'later', at(machine.clock.wallMs() + 30_000))
  await client.send('Ons', 'now', at(1))
  machine.advance(30_000)
  await until(() => broker.store.queues.maxOffset('Ons', 0) === 2)
  t.strictSame(
    (await client.read('Ons', 0)).map(each => String(each.body)),
    ['now', 'later']
  )
})

t.test("a pull of ali-ons at a queue's start stores the offset that it never commits", async t => {
  await clientOf(t, JAVA).send('Zero', 'm')
  const offsetAfterPull = async (group: string, version: number, offset: number, more = {}) => {
    const member = Object.assign(clientOf(t, JAVA, group), { version })
    await member.heartbeat(group, { Zero: {} }, more)
    await member.pull('Zero', 0, offset, { group })
    return broker.offsets.query(group, 'Zero', 0)
  }
  t.equal(await offsetAfterPull('zeroOns', 121, 0), 0)
  t.equal(await offsetAfterPull('zeroLater', 121, 1), -1, 'it may have started at the end')
  t.equal(await offsetAfterPull('zeroAll', 121, 0, { messageModel: 'BROADCASTING' }), -1)
  t.equal(await offsetAfterPull('zeroJava', 513, 0), -1)
})

t.test('a Java POP consumer sees no retry count at which it drops a message', async t => {
  const client = clientOf(t, JAVA)
  const properties = new Map([['maxReconsumeTimes', '2']])
  client.remoting.onRequest(RequestCode.GET_CONSUMER_RUNNING_INFO, ({ extFields }) =>
    extFields?.['consumerGroup'] === 'push'
      ? response(0, null, null, ConsumerRunningInfo.encode(ConsumerRunningInfo.of({ properties })))
      : response(ResponseCode.SYSTEM_ERROR)
  )
  for (const reconsumeTimes of [1, 5])
    await client.send('Pop', 'new', { reconsumeTimes, bornTimestamp: machine.clock.wallMs() })
  await client.send('Pop', 'old', { reconsumeTimes: 5 })
  const counts = async (group: string) =>
    (await client.popped('Pop', { group })).map(({ message }) => message.reconsumeTimes)
  t.strictSame(await counts('push'), [1, 2, 1])
  t.strictSame(await counts('proxy'), [1, 5, 5])
})

t.test('an offset query waits only for the commits of its own queue', async t => {
  const { offsets } = broker.store
  await clientOf(t, JAVA).send('Query', 'm')
  await broker.groups.ensure('query')
  const waits = t.capture(offsets, 'awaitApplied', offsets.awaitApplied.bind(offsets))
  offsets.commit({ group: 'query', topic: 'Query', queueId: 0, offset: 1 })
  const queries = [1, 0, 0].map(queueId => broker.offsets.query('query', 'Query', queueId))
  t.equal(waits().length, 2)
  t.strictSame(await Promise.all(queries), [-1, 1, 1])
})

t.test('locks and heartbeats do not wait for a slow commit, if that is safe', async t => {
  const client = clientOf(t, JAVA)
  let notices = 0
  client.remoting.onRequest(RequestCode.NOTIFY_CONSUMER_IDS_CHANGED, ({ extFields }) => {
    if (extFields?.['consumerGroup'] === 'locks') notices += 1
    return null
  })
  await client.send('Locks', 'm')
  await client.heartbeat('locks', { Locks: {} })
  await until(() => notices === 1)
  const invoke = (code: number, ids: number[], clientId = client.id) => {
    const mqSet = ids.map(queueId => ({ topic: 'Locks', brokerName: 'b', queueId }))
    return client.invoke(
      code,
      null,
      Buffer.from(JSON.stringify({ consumerGroup: 'locks', clientId, mqSet }))
    )
  }
  const lock = async (ids: number[], clientId?: string) => {
    const { body } = await invoke(RequestCode.LOCK_BATCH_MQ, ids, clientId)
    return LockBatchResponseBody.decode(body).lockOKMQSet.map(({ queueId }) => queueId)
  }
  await eventually(async () => (await lock([3])).length === 1)
  machine.advance(30_000)
  await eventually(async () => (await lock([0, 2])).length === 2)

  const store = broker.store as WritableStore
  const execute = store.execute.bind(store)
  const commits: (() => void)[] = []
  store.execute = command => new Promise(resolve => commits.push(() => resolve(execute(command))))
  const heartbeat = client.heartbeat('new', { Locks: {} })
  const unlocked = invoke(RequestCode.UNLOCK_BATCH_MQ, [2])
  const [successor, released, old, renewed] = [
    lock([2], 'other'),
    lock([2]),
    lock([3]),
    lock([0, 1])
  ]
  await until(() => commits.length >= 6)
  machine.advance(2_000)
  t.strictSame([await renewed, await successor], [[0], []], 'only committed locks are granted')
  t.equal((await heartbeat).code, ResponseCode.SUCCESS)
  t.equal(await Promise.race([released, old, 'pending']), 'pending')
  const before = notices
  store.execute = execute
  for (const commit of commits) commit()
  await unlocked
  t.strictSame([await released, await old], [[], [3]])
  await until(() => notices > before)
  t.strictSame(await lock([0, 1]), [0, 1])
})

t.test('a reset waits for the next pull, unless the members need a notification', async t => {
  const tool = Object.assign(clientOf(t, JAVA), { version: 513 })
  await tool.send('Reset', 'm')
  const remarkAfterReset = async (group: string, language: number, more = {}) => {
    const member = clientOf(t, language, group)
    await member.heartbeat(group, { Reset: {} }, more)
    const commit = { consumerGroup: group, topic: 'Reset', queueId: 0, commitOffset: 1 }
    await member.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, commit)
    const reset = { topic: 'Reset', group, timestamp: 0, queueId: 0, isForce: true }
    t.equal((await tool.invoke(RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, reset)).code, 0)
    return (await member.pull('Reset', 0, 1, { group })).remark
  }
  t.equal(await remarkAfterReset('resetJava', JAVA), 'OFFSET_RESET')
  t.equal(await remarkAfterReset('resetGo', GO), 'OFFSET_RESET')
  t.equal(await remarkAfterReset('resetCpp', CPP), 'the offset is being reset')
  const broadcasting = { messageModel: 'BROADCASTING' }
  t.equal(await remarkAfterReset('resetAll', JAVA, broadcasting), 'the offset is being reset')
})

t.test('a skip reaches a push consumer that has fetched everything', async t => {
  const member = Object.assign(clientOf(t, JAVA, 'stuck'), { version: 513 })
  const notified = new Promise<void>(resolve =>
    member.remoting.onRequest(RequestCode.RESET_CONSUMER_CLIENT_OFFSET, () => {
      resolve()
      return null
    })
  )
  await member.send('Skip', 'm')
  await member.heartbeat('stuck', { Skip: {} })
  const commit = { consumerGroup: 'stuck', topic: 'Skip', queueId: 0, commitOffset: 0 }
  await member.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, commit)
  const skip = { topic: 'Skip', group: 'stuck', timestamp: -1, queueId: 0, isForce: true }
  t.equal((await member.invoke(RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, skip)).code, 0)
  t.equal(broker.store.tables.consumerOffset('stuck', 'Skip', 0), 1)
  if (t.equal(broker.resets.find('stuck', 'Skip', 0), null)) await notified
})

t.test('a skip reaches a push consumer that ignores notifications', async t => {
  const tool = Object.assign(clientOf(t, JAVA), { version: 513 })
  for (const body of ['a', 'b', 'c']) await tool.send('Ignored', body)
  const skipping = async (group: string, version: number, more = {}) => {
    const members = ['1', '2'].map(id => Object.assign(clientOf(t, JAVA, group + id), { version }))
    for (const member of members) await member.heartbeat(group, { Ignored: {} }, more)
    const commit = { consumerGroup: group, topic: 'Ignored', queueId: 0, commitOffset: 0 }
    await members[0]!.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, commit)
    const skip = { topic: 'Ignored', group, timestamp: -1, queueId: 0, isForce: true }
    t.equal((await tool.invoke(RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, skip)).code, 0)
    return async (member: number, offset: number): Promise<string> => {
      const { code, extFields } = await members[member]!.pull('Ignored', 0, offset, { group })
      return `${code} ${extFields?.['nextBeginOffset']}`
    }
  }
  const ons = await skipping('ons', 121)
  t.equal(await ons(0, 1), '21 3', 'ali-ons is moved at once')

  const unknown = await skipping('unknown', 513)
  t.equal(await unknown(0, 1), '20 1', 'a pull may have crossed the notification')
  t.equal(await unknown(0, 1), '21 3', 'the next one has not')
  t.equal(await unknown(0, 3), '19 3')
  t.equal(await unknown(1, 1), '0 3', 'the reset has ended for the group')

  const all = await skipping('all', 121, { messageModel: 'BROADCASTING' })
  t.equal(await all(0, 3), '19 3')
  t.strictSame([await all(1, 1), await all(1, 1)], ['20 1', '21 3'], 'each must follow')
  t.equal(await all(0, 2), '0 3')

  const moving = await skipping('moving', 513)
  t.equal(await moving(0, 1), '20 1')
  const again = clientOf(t, JAVA, 'moving1')
  const codeAt = async (offset: number): Promise<number> =>
    (await again.pull('Ignored', 0, offset, { group: 'moving' })).code
  t.strictSame([await codeAt(1), await codeAt(1)], [20, 21], 'also over a new connection')
})

t.test('a member that has followed a reset at a follower is not moved back', async t => {
  const member = clientOf(t, CPP, 'rewound')
  for (const body of ['a', 'b', 'c']) await member.send('Rewound', body)
  await member.heartbeat('rewound', { Rewound: {} })
  broker.config.update([['slaveReadEnable', 'true']])
  t.teardown(() => void broker.config.update([['slaveReadEnable', 'false']]))
  const reset = { topic: 'Rewound', group: 'rewound', timestamp: 0, queueId: 0, isForce: true }
  const tool = Object.assign(clientOf(t, JAVA), { version: 513 })
  const commit = { consumerGroup: 'rewound', topic: 'Rewound', queueId: 0, commitOffset: 3 }
  await member.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, commit)
  t.equal((await tool.invoke(RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, reset)).code, 0)
  t.equal((await member.pull('Rewound', 0, 2, { group: 'rewound' })).remark, 'FOUND')
})

t.test('a commit that races with a reset does not keep the client from following', async t => {
  const member = clientOf(t, JAVA, 'racing')
  await member.send('Race', 'm')
  await member.heartbeat('racing', { Race: {} })
  const { resets, offsets, term } = broker
  const stored = resets.put(term, 'racing', 'Race', [{ queueId: 0, offset: 0 }])
  t.ok(offsets.commitFromPull('racing', 'Race', 0, 1))
  await stored
  t.equal(await offsets.query('racing', 'Race', 0), 0)
  // The next leader finds this state if the correction is lost.
  await term.commitOffsetAndWait({ group: 'racing', topic: 'Race', queueId: 0, offset: 1 })
  const commit = { consumerGroup: 'racing', topic: 'Race', queueId: 0, commitOffset: 0 }
  await member.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, commit)
  t.equal(await offsets.query('racing', 'Race', 0), 0)
})
