// tier: fast
import t from 'tap'
import {
  CheckClientRequestBody,
  GetConsumerListByGroupResponseBody,
  LockBatchRequestBody,
  LockBatchResponseBody,
  RequestCode,
  ResponseCode,
  SubscriptionData
} from '../../../src/protocol/index.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'
import { serving, startBroker, TestClient, until } from '../helpers.ts'

t.test('groups of clients', async t => {
  const broker = await startBroker(t)
  await serving(broker)
  const list = async (client: TestClient, group: string): Promise<string[] | number> => {
    const response = await client.invoke(RequestCode.GET_CONSUMER_LIST_BY_GROUP, {
      consumerGroup: group
    })
    if (response.code !== 0) return response.code
    return GetConsumerListByGroupResponseBody.decode(response.body).consumerIdList.sort()
  }

  t.test('a heartbeat registers, creates the retry topic and notifies the members', async t => {
    const one = new TestClient(t, broker.address, 'one')
    const two = new TestClient(t, broker.address, 'two')
    let notices = 0
    one.remoting.onRequest(RequestCode.NOTIFY_CONSUMER_IDS_CHANGED, request => {
      if (request.extFields?.['consumerGroup'] === 'CG') notices++
      return null
    })
    t.equal(await list(one, 'CG'), ResponseCode.SYSTEM_ERROR, 'nobody yet')
    const response = await one.heartbeat('CG', { T: {} }, { producers: ['PG'] })
    t.equal(response.code, 0)
    t.ok(response.version >= 232, 'or Java clients reject filters')
    t.equal(broker.topics.find('%RETRY%CG')?.perm, 6)
    t.ok(broker.groups.find('CG'))
    t.equal(broker.producers.members('PG')[0]?.clientId, 'one')
    await until(() => notices === 1)
    await two.heartbeat('CG', { T: {} })
    t.strictSame(await list(one, 'CG'), ['one', 'two'])
    await until(() => notices === 2)
    await two.heartbeat('CG', { T: { expression: 'a', version: 9 } })
    t.equal(broker.consumers.find('CG')?.subscriptions.get('T')?.version, 9)
    await two.invoke(RequestCode.UNREGISTER_CLIENT, { clientID: 'two', consumerGroup: 'CG' })
    t.strictSame(await list(one, 'CG'), ['one'])
    await until(() => notices === 3)
    await one.remoting.close()
    await until(() => broker.consumers.find('CG') === undefined)
    t.strictSame(broker.producers.groups(), [])
  })

  t.test('a heartbeat skips a group that cannot exist, and registers the others', async t => {
    const one = new TestClient(t, broker.address, 'one')
    for (const name of ['bad\x1b[31m\nname', 'with space', '']) {
      t.equal((await one.heartbeat(name, { T: {} }, { producers: ['any.name'] })).code, 0)
      t.equal(broker.consumers.find(name), undefined)
    }
    t.strictSame(broker.producers.groups(), ['any.name'])
    // An import from RocketMQ 4 creates groups without checking their names.
    await broker.groups.ensure('imported.name')
    await one.heartbeat('imported.name', { T: {} })
    t.strictSame(await list(one, 'imported.name'), ['one'])
    await one.remoting.close()
    await until(() => broker.consumers.find('imported.name') === undefined)
  })

  t.test('a group that wants no notices of changes gets none', async t => {
    const one = new TestClient(t, broker.address, 'one')
    const notices: string[] = []
    one.remoting.onRequest(RequestCode.NOTIFY_CONSUMER_IDS_CHANGED, request => {
      notices.push(request.extFields!['consumerGroup']!)
      return null
    })
    const quiet = { groupName: 'Quiet', notifyConsumerIdsChangedEnable: false }
    const body = Buffer.from(JSON.stringify(quiet))
    await one.invoke(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, body)
    await one.heartbeat('Quiet', { T: {} })
    // Notices of one broker leave in the order of their groups' changes.
    await one.heartbeat('Loud', { T: {} })
    await until(() => notices.length > 0)
    t.strictSame(notices, ['Loud'])
    await one.remoting.close()
    await until(() => broker.consumers.find('Loud') === undefined)
  })

  t.test('limits of groups and members hold', async t => {
    broker.config.update([['maxClientsPerGroup', '1']])
    const one = new TestClient(t, broker.address, 'one')
    const two = new TestClient(t, broker.address, 'two')
    await one.heartbeat('Small', { T: {} })
    const rejected = await two.heartbeat('Small', { T: {} })
    t.equal(rejected.code, ResponseCode.SYSTEM_ERROR)
    t.match(rejected.remark, /1 groups of this heartbeat were rejected/)
    t.strictSame(await list(one, 'Small'), ['one'])
    broker.config.update([['maxClientsPerGroup', '100']])
  })

  t.test('a full group table is logged once, not on each pull', async t => {
    const logger = new RecordingLogger()
    const full = await startBroker(t, { maxGroups: '16' }, logger)
    await serving(full)
    const client = new TestClient(t, full.address)
    await client.send('T', 'x')
    for (let n = 0; n < 8; n++) await client.heartbeat(`Living${n}`, { T: {} })
    for (let n = 0; n < 40; n++) await client.pull('T', 0, 0, { group: `G${n}` })
    t.equal(full.store.tables.groups.size, 16)
    const output = logger.messages('warn').filter(text => text.startsWith('LMQ3055'))
    t.equal(output.length, 1)
  })

  t.test('a filter that is not served stops the consumer at its start', async t => {
    const client = new TestClient(t, broker.address)
    const check = async (expressionType: string): Promise<number> => {
      const subscriptionData = SubscriptionData.of({
        topic: 'T',
        subString: 'a > 1',
        expressionType
      })
      const body = CheckClientRequestBody.encode({ clientId: 'c', group: 'G', subscriptionData })
      return (await client.invoke(RequestCode.CHECK_CLIENT_CONFIG, null, body)).code
    }
    t.equal(await check('TAG'), ResponseCode.SUCCESS)
    t.equal(await check('SQL92'), ResponseCode.SYSTEM_ERROR)
  })

  t.test('a body that cannot be read is an error and costs nothing else', async t => {
    const client = new TestClient(t, broker.address)
    const response = await client.invoke(RequestCode.HEART_BEAT, null, Buffer.from('{"clientID":'))
    t.equal(response.code, ResponseCode.SYSTEM_ERROR)
    t.equal((await client.heartbeat('Other', { T: {} })).code, 0)
  })
})

t.test('consumer offsets', async t => {
  const broker = await startBroker(t)
  await serving(broker)
  const client = new TestClient(t, broker.address)
  for (let i = 0; i < 5; i++) await client.send('O', `m${i}`)
  const update = { consumerGroup: 'G', topic: 'O', queueId: 0 }
  const query = (more: Record<string, string | number | boolean> = {}) =>
    client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, { ...update, ...more })

  t.test('a new group starts at 0 on a recent queue, and otherwise gets "no offset"', async t => {
    t.equal((await query()).extFields?.['offset'], '0')
    t.equal((await query({ queueId: 1 })).extFields?.['offset'], '0', 'of an empty one too')
    t.equal((await query({ setZeroIfNotFound: false })).code, ResponseCode.QUERY_NOT_FOUND)
  })

  t.test(
    'a new group gets no response while the units are damaged: an error would move it to the end',
    async t => {
      const { lookups } = broker.store
      const { isInDisk } = lookups
      lookups.isInDisk = () => Promise.reject(new Error('units of the queue are damaged'))
      const asked = { consumerGroup: 'New', topic: 'O', queueId: 0 }
      await t.rejects(client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, asked, null, 300), /300 ms/)
      const none = await query({ setZeroIfNotFound: false })
      t.equal(none.code, ResponseCode.QUERY_NOT_FOUND, 'who wants none is told so')
      lookups.isInDisk = isInDisk
      t.equal((await query({ consumerGroup: 'New' })).extFields?.['offset'], '0')
    }
  )

  t.test('a question sees the one-way update before it', async t => {
    await client.oneway(RequestCode.UPDATE_CONSUMER_OFFSET, { ...update, commitOffset: 3 })
    t.equal((await query()).extFields?.['offset'], '3')
  })

  t.test('an update may go back, what rides on a pull may not', async t => {
    const back = await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, {
      ...update,
      commitOffset: 1
    })
    t.equal(back.code, 0)
    t.equal((await query()).extFields?.['offset'], '1')
    await client.pull('O', 0, 4, { sysFlag: 1, commitOffset: 4 })
    t.equal((await query()).extFields?.['offset'], '4')
    await client.pull('O', 0, 2, { sysFlag: 1, commitOffset: 2 })
    t.equal((await query()).extFields?.['offset'], '4')
  })

  t.test('senseless offsets and missing fields are rejected by name', async t => {
    const bad = await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, {
      ...update,
      commitOffset: -5
    })
    t.equal(bad.code, ResponseCode.SYSTEM_ERROR)
    const missing = await client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, { topic: 'O' })
    t.equal(missing.code, ResponseCode.SYSTEM_ERROR)
    t.match(missing.remark, /consumerGroup/)
  })

  t.test('ends of a queue and offsets by time', async t => {
    const invoke = async (code: number, more: Record<string, string | number> = {}) =>
      (await client.invoke(code, { topic: 'O', queueId: 0, ...more })).extFields ?? {}
    t.equal((await invoke(RequestCode.GET_MAX_OFFSET))['offset'], '5')
    t.equal((await invoke(RequestCode.GET_MIN_OFFSET))['offset'], '0')
    const stored = await client.read('O', 0)
    t.equal(
      (await invoke(RequestCode.GET_EARLIEST_MSG_STORETIME))['timestamp'],
      String(stored[0]!.storeTimestamp)
    )
    const search = (timestamp: number) =>
      invoke(RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, { timestamp })
    t.equal((await search(0))['offset'], '0')
    t.equal((await search(stored[4]!.storeTimestamp + 1))['offset'], '5')
    t.equal((await invoke(RequestCode.GET_MAX_OFFSET, { queueId: 2 }))['offset'], '0')
    t.equal(
      (await invoke(RequestCode.GET_EARLIEST_MSG_STORETIME, { queueId: 2 }))['timestamp'],
      '-1'
    )
  })
})

t.test('a commit delayed in a replaced connection rewinds no offset', async t => {
  const broker = await startBroker(t)
  await serving(broker)
  const old = new TestClient(t, broker.address, 'same')
  const fresh = new TestClient(t, broker.address, 'same')
  await old.send('O', 'x')
  await old.heartbeat('G', { O: {} })
  const commit = (client: TestClient, commitOffset: number): Promise<void> =>
    client.oneway(RequestCode.UPDATE_CONSUMER_OFFSET, {
      consumerGroup: 'G',
      topic: 'O',
      queueId: 0,
      commitOffset,
      bname: 'b'
    })
  const stored = async (client: TestClient): Promise<string | undefined> => {
    const fields = { consumerGroup: 'G', topic: 'O', queueId: 0 }
    const response = await client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, fields)
    return response.extFields?.['offset']
  }
  await commit(old, 9)
  await commit(old, 5)
  t.equal(await stored(old), '5', 'a client may go back')
  await fresh.heartbeat('G', { O: {} })
  await commit(fresh, 20)
  t.equal(await stored(fresh), '20')
  await commit(old, 7)
  t.equal(await stored(old), '20')
  await commit(old, 21)
  t.equal(await stored(old), '21', 'forward it may still go')
})

t.test('order locks: a queue has one owner until it is released', async t => {
  const broker = await startBroker(t)
  await serving(broker)
  const client = new TestClient(t, broker.address)
  await client.send('T', 'x')
  const body = (clientId: string, queues: number[]): Buffer =>
    LockBatchRequestBody.encode({
      clientId,
      consumerGroup: 'G',
      mqSet: queues.map(queueId => ({ brokerName: 'b', topic: 'T', queueId })),
      onlyThisBroker: false
    })
  const lock = async (clientId: string, queues: number[]): Promise<number[]> => {
    const response = await client.invoke(RequestCode.LOCK_BATCH_MQ, null, body(clientId, queues))
    const { lockOKMQSet } = LockBatchResponseBody.decode(response.body)
    t.ok(lockOKMQSet.every(queue => queue.brokerName === 'b' && queue.topic === 'T'))
    return lockOKMQSet.map(queue => queue.queueId).sort()
  }
  t.strictSame(await lock('one', [0, 1]), [0, 1])
  t.strictSame(await lock('two', [0, 1, 2]), [2])
  t.strictSame(await lock('one', [0, 1]), [0, 1], 'renewed')
  await client.invoke(RequestCode.UNLOCK_BATCH_MQ, null, body('two', [0]))
  t.strictSame(await lock('two', [0]), [], 'only the owner unlocks')
  await client.invoke(RequestCode.UNLOCK_BATCH_MQ, null, body('one', [0]))
  t.strictSame(await lock('two', [0]), [0])
})
