// tier: thorough (a long series of cases)
import t from 'tap'
import { findings } from '../../../../../src/broker/admin/conditions/index.ts'
import { compactedBytesMax } from '../../../../../src/broker/features/sending/compaction/compaction.ts'
import {
  CancelList,
  decodeStoredMessages,
  encodeBatch,
  MessageSysFlag,
  RequestCode,
  ResponseCode
} from '../../../../../src/protocol/index.ts'
import type { QuotaUsage } from '../../../../../src/store/index.ts'
import { expire, smallSegments, TableClient, textOf } from '../../../compacted.ts'
import { eventually, movedPlatform, serving, startBroker, until } from '../../../helpers.ts'

const DAY_MS = 86_400_000
const TOTAL_BYTES = 1e10

t.test('compacted topics', async t => {
  const moved = movedPlatform()
  let freeBytes = 0.4 * TOTAL_BYTES
  const space = async () => ({ totalBytes: TOTAL_BYTES, freeBytes })
  const platform = { ...moved, disk: { ...moved.disk, space } }
  const settings = {
    ...smallSegments,
    enablePropertyFilter: 'true',
    enableLmq: 'true',
    enableMultiDispatch: 'true',
    cleanFileForciblyEnable: 'false',
    cancelReservedTime: '0'
  }
  const broker = await startBroker(t, settings, { platform })
  await serving(broker)
  const client = new TableClient(t, broker.address)
  const invoke = async (code: number, topic: string, more = {}): Promise<Record<string, string>> =>
    (await client.invoke(code, { topic, queueId: 0, ...more })).extFields ?? {}
  const commit = (topic: string, commitOffset: number, consumerGroup: string) =>
    broker.store.execute({
      type: 'setOffsets',
      offsets: [{ group: consumerGroup, topic, queueId: 0, offset: commitOffset }]
    })

  // Before the first trim, which would void a measurement until the next one is due.
  await t.test('get a third of what other files leave below the limit of 90 %', async () => {
    platform.advance(1_000)
    await until(() => Math.abs(compactedBytesMax(broker) / TOTAL_BYTES - 0.1) < 0.001)
  })

  await t.test('keep the last values at their offsets (RocketMQ issue 7540)', async t => {
    await client.create('Prices')
    await client.put('Prices', 'a=1 b=1', { TAGS: 'x' })
    await client.put('Prices', 'a=2 c=1 a=3', { TAGS: 'y', size: '5' })
    await commit('Prices', 1, 'Slow')
    t.equal(await client.table('Prices'), '0:a=1 1:b=1 2:a=2 3:c=1 4:a=3', 'all while they are new')
    const [, before] = await client.read('Prices', 0)
    await client.nextTick(broker)
    t.match(await invoke(RequestCode.GET_MIN_OFFSET, 'Prices'), { offset: '0' })
    t.equal(await client.table('Prices'), '1:b=1 3:c=1 4:a=3')
    t.equal(await client.table('Prices', 2), '3:c=1 4:a=3', 'a committed offset in a gap')
    t.equal(await client.table('Prices', 5), '', 'none comes again')
    t.equal(await client.table('Prices', 0, { subscription: 'x' }), '1:b=1')
    const sql = { subscription: 'size > 4', expressionType: 'SQL92' }
    t.equal(await client.table('Prices', 0, sql), '3:c=1 4:a=3')
    const [after] = await client.read('Prices', 0)
    t.strictSame({ ...after, physicalOffset: 0 }, { ...before, physicalOffset: 0 })
    const search = (timestamp: number) =>
      invoke(RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, 'Prices', { timestamp })
    t.match([await search(0), await search(1e15)], [{ offset: '0' }, { offset: '5' }])
    const query = { topic: 'Prices', key: 'a', maxNum: 8, beginTimestamp: 0, endTimestamp: 1e15 }
    const found = await client.invoke(RequestCode.QUERY_MESSAGE, query)
    t.equal(textOf(decodeStoredMessages(found.body!)), '4:a=3')
    const back = { group: 'G', offset: after!.physicalOffset, delayLevel: -1 }
    t.match(await client.invoke(RequestCode.CONSUMER_SEND_MSG_BACK, back), { code: 0 })
    t.equal(await client.table('%DLQ%G'), '0:b=1')
    const fresh = { topic: 'Prices', queueId: 0, consumerGroup: 'New' }
    t.match(await client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, fresh), {
      extFields: { offset: '0' }
    })
    await client.put('Prices', 'b=2')
    await client.nextTick(broker)
    t.equal(await client.table('Prices'), '3:c=1 4:a=3 5:b=2')
    t.notOk(broker.store.losses.of('expired')?.topics.some(({ topic }) => topic === 'Prices'))
  })

  await t.test('delete keys, and notify lagging groups (RocketMQ issue 5779)', async t => {
    await client.create('Users')
    await client.put('Users', 'a=1 b=1 c=1 a= never=')
    await client.put('Users', 'b=-', { TOMBSTONE: 'true' })
    t.equal((await client.read('Users', 0, 3))[0]?.properties.get('TOMBSTONE'), 'true')
    await commit('Users', 3, 'Slow')
    await client.nextTick(broker)
    t.equal(await client.table('Users'), '2:c=1 3:a= 5:b=-')
    await commit('Users', 4, 'Slow')
    await client.nextTick(broker)
    t.equal(await client.table('Users'), '2:c=1 5:b=-')
  })

  await t.test('serve pops, also of values that are replaced while in flight', async t => {
    await client.create('Popped')
    await client.put('Popped', 'a=1 a=2 b=1 c=1 d=1')
    await client.nextTick(broker)
    t.strictSame(await client.drain('Popped', { group: 'InOrder', order: true }), [
      '2',
      '1',
      '1',
      '1'
    ])
    const [a, b, c, d] = await client.popped('Popped', { invisibleMs: 3_600_000, initMode: 1 })
    t.equal(textOf([a!.message, d!.message]), '1:a=2 4:d=1')
    t.match(await client.ack(a!), { code: 0 })
    await client.put('Popped', 'b=2 d=2')
    await broker.store.checkpoint()
    await client.change(b!, 1)
    await until(() => broker.store.tables.pops.count === 1)
    await client.nextTick(broker)
    await client.change(c!, 1)
    await until(() => broker.store.tables.pops.count === 0)
    const rest = await client.popped('Popped')
    const pairs = rest.map(({ message, body }) => `${message.properties.get('KEYS')}=${body}`)
    t.strictSame(
      pairs.sort((a, b) => (a < b ? -1 : 1)),
      ['b=2', 'c=1', 'd=2']
    )
    for (const popped of rest) await client.ack(popped)
    t.equal(broker.store.losses.of('dropped'), null)
  })

  await t.test('keep a value whose key is followed by an empty one', async t => {
    await client.create('Twice')
    await client.send('Twice', '1', { properties: 'KEYS\u0001a\u0002KEYS\u0001\u0002' })
    await client.nextTick(broker)
    t.equal(await client.table('Twice'), '0:a=1')
  })

  await t.test('do not take back a value that has replaced another', async t => {
    await client.create('Cancelled')
    await client.put('Cancelled', 'a=1', { UNIQ_KEY: 'U' })
    const fields = { topic: 'Cancelled', messageId: 'U' }
    const { body } = await client.invoke(RequestCode.CANCEL_MESSAGES, fields)
    t.match(CancelList.decode(body).messages, [{ outcome: 'tooLate' }])
    t.equal(await client.table('Cancelled'), '0:a=1')
  })

  await t.test('reject what they could not keep', async t => {
    const noKey = { code: ResponseCode.MESSAGE_ILLEGAL, remark: 'Required message key is missing' }
    t.match(await client.send('Prices', 'v'), noKey)
    t.match(await client.send('Prices', 'v', { props: { KEYS: ' ' } }), noKey)
    t.match(await client.send('Prices', 'v', { props: { DELAY: '1' } }), noKey)
    const batch = encodeBatch([{ flag: 0, body: Buffer.from('v'), properties: Buffer.alloc(0) }])
    t.match(await client.send('Prices', batch, { batch: true }), noKey)
    const props = { KEYS: 'a' }
    t.match(
      await client.send('Prices', Buffer.alloc(65_200), { props }),
      { code: 13 },
      'no copy fits'
    )
    const INNER_MULTI_DISPATCH = Array.from({ length: 60 }, (_, i) =>
      `%LMQ%${i}`.padEnd(30, 'x')
    ).join()
    const named = { props: { ...props, INNER_MULTI_DISPATCH } }
    t.match(
      await client.send('Prices', Buffer.alloc(63_000), named),
      { code: 13 },
      'nor with these'
    )
    t.match(await client.send('Filler', '', { props }), { code: 13 }, 'others need a body')
    t.match(await client.create('Filler'), { remark: /unchangeable attribute/ })
    t.match(await client.create('K', '+order.by=KEY'), {
      remark: /not supported for a topic ordered by key/
    })
    t.match(await client.create('L', '+message.type=LITE'), {
      remark: /not supported for a lite parent/
    })
    t.match(await client.create('%DLQ%X'), { remark: /not supported for a retry/ })
  })

  await t.test('share their quota, and accept deletions when it is exhausted', async t => {
    broker.config.update([['maxCompactedBytes', '40000']])
    await client.create('Greedy')
    const big = 'x'.repeat(9_000)
    await client.put('Greedy', `a=${big} b=${big}`)
    await broker.store.checkpoint()
    await t.rejects(
      client.put('Greedy', `c=${big}`),
      /14 topic\[Greedy\] has exhausted its quota.*=40000/
    )
    const finding = (await findings(broker)).find(each => each.condition.name === 'compactedFull')
    t.match(finding?.details, /^Greedy keeps/)
    await client.put('Prices', `z=${big}`)
    await client.put('Greedy', 'a= b=')
    await broker.store.checkpoint()
    await client.put('Greedy', `c=${big}`)
    await client.invoke(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'Greedy' })
    t.equal(broker.store.tables.compacted.usage.of('Greedy'), 0)
    broker.config.update([['maxCompactedBytes', '0']])
  })

  await t.test('count values from their send, however they wait', async t => {
    broker.config.update([['maxCompactedBytes', '70000']])
    const { compacted, waitingValues } = broker.store.tables
    const big = 'x'.repeat(9_000)
    await client.create('Later')
    await client.put('Later', `a=${big}`, { DELAY: '17' })
    await client.put('Later', `b=${big}`, { TIMER_DELAY_SEC: '3600' })
    const props = { KEYS: 'c', TRAN_MSG: 'true', PGROUP: 'PG', UNIQ_KEY: 'h' }
    const half = (await client.send('Later', big, { props })).extFields!
    for (const more of [{}, { DELAY: '17' }])
      await t.rejects(client.put('Later', `d=${big}`, more), /exhausted its quota/)
    await client.put('Later', 'never=', { DELAY: '17' })
    const { bytes } = waitingValues
    for (let i = 0; i < 4; i++) await client.send('Filler', Buffer.alloc(32_768))
    await client.nextTick(broker)
    t.equal(waitingValues.counts.of('Later'), 3, 'once each after they were carried')
    t.ok(Math.abs(waitingValues.bytes - bytes) < 100)
    await client.invoke(RequestCode.END_TRANSACTION, {
      producerGroup: 'PG',
      tranStateTableOffset: half['queueOffset']!,
      commitLogOffset: Number.parseInt(half['msgId']!.slice(-16), 16),
      commitOrRollback: MessageSysFlag.transactionRollback,
      fromTransactionCheck: false,
      msgId: 'h'
    })
    platform.advance(3_601_000)
    await until(() => waitingValues.counts.total === 0)
    await broker.store.checkpoint()
    t.strictSame(
      [compacted.keysOf('Later'), Math.floor(compacted.usage.of('Later') / 9_000)],
      [2, 2]
    )
    await client.invoke(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'Later' })
    broker.config.update([['maxCompactedBytes', '0']])
  })

  await t.test('reject a value that would wait beside too many of its topic', async t => {
    const counts = broker.store.tables.waitingValues.counts as QuotaUsage
    const later = { DELAY: '17' }
    for (const topic of ['Crowded', 'Calm']) await client.create(topic)
    counts.add('Crowded', 100_000)
    const half = { TRAN_MSG: 'true', PGROUP: 'PG' }
    for (const more of [later, { TIMER_DELAY_SEC: '3600' }, half])
      await t.rejects(
        client.put('Crowded', 'a=1', more),
        /14 topic\[Crowded\] has too many delayed/
      )
    await t.resolves(client.put('Crowded', 'a=1'), 'not one that is stored at once')
    await t.resolves(client.put('Crowded', 'a=', later), 'nor a tombstone')
    await t.resolves(client.put('Calm', 'a=1', later), 'nor one of another topic')
    counts.remove('Crowded', 100_000)
    await t.resolves(client.put('Crowded', 'a=1', later), 'nor when the others were delivered')
    platform.advance(3_601_000)
    await until(() => counts.total === 0)
    for (const topic of ['Crowded', 'Calm'])
      await client.invoke(RequestCode.DELETE_TOPIC_IN_BROKER, { topic })
  })

  /** Deletes `count` keys, with tombstones of about 1 200 bytes that `Slow` has not consumed. */
  const deleteKeys = async (topic: string, count: number): Promise<void> => {
    // With the retention of these tests, any other group has left.
    broker.config.update([['protectUnconsumedMessages', 'true']])
    await client.create(topic)
    for (let i = 0; i < count; i++) await client.put(topic, `k${i}=1`)
    await commit(topic, count, 'Slow')
    for (let i = 0; i < count; i++)
      await client.put(topic, `k${i}=${'x'.repeat(900)}`, { TOMBSTONE: 'true' })
    await broker.store.checkpoint()
  }

  await t.test('keep owed tombstones beyond their quota, and reject values instead', async t => {
    const { usage } = broker.store.tables.compacted
    broker.config.update([['maxCompactedBytes', String(usage.total + 20_000)]])
    await deleteKeys('Owed', 12)
    for (let round = 0; round < 2; round++) await client.nextTick(broker)
    t.equal((await client.table('Owed')).split(' ').length, 12)
    await t.rejects(client.put('Owed', 'a=1'), /exhausted its quota/)
    await commit('Owed', 24, 'Slow')
    await client.nextTick(broker)
    await t.resolves(client.put('Owed', 'a=1'), 'until the group has consumed them')
    await client.invoke(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'Owed' })
    broker.config.update([['maxCompactedBytes', '0']])
  })

  await t.test('keep a flood of tombstones only within the limit, and report it', async t => {
    const { usage } = broker.store.tables.compacted
    const max = usage.total + 20_000
    broker.config.update([['maxCompactedBytes', String(max)]])
    await deleteKeys('Gone', 20)
    t.equal(usage.of('Gone'), 0, 'they make room at once')
    await client.nextTick(broker)
    t.ok(usage.of('Gone') > 0 && usage.total <= max)
    const kept = (await client.table('Gone')).split(' ').length
    const lost = broker.store.losses.of('expired')?.topics.find(({ topic }) => topic === 'Gone')
    t.match(lost, { groups: ['Slow'], messages: 20 - kept })
    await client.invoke(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'Gone' })
    broker.config.update([['protectUnconsumedMessages', 'false']])
    broker.config.update([['maxCompactedBytes', '0']])
  })

  await t.test('drop a tombstone after a week unless it is protected, and report it', async t => {
    broker.store.configure({ protectsAllGroups: true })
    platform.advance(8 * DAY_MS)
    await client.nextTick(broker)
    t.not(await client.table('Users'), '2:c=1')
    broker.store.configure({ protectsAllGroups: false })
    await client.nextTick(broker)
    t.equal(await client.table('Users'), '2:c=1')
    const lost = broker.store.losses.of('expired')?.topics.find(({ topic }) => topic === 'Users')
    t.match(lost, { groups: ['Slow'], messages: 1 })
  })

  await t.test(
    'are not relocated if they fill the disk, and sends are rejected with the reason',
    async t => {
      await client.create('Huge')
      for (let i = 0; i < 12; i++) await client.put('Huge', `k${i}=${'x'.repeat(30_000)}`)
      await broker.store.checkpoint()
      const isPinned = new Promise(resolve => broker.store.onPinned(resolve))
      await expire(broker)
      await isPinned
      await broker.store.checkpoint()
      freeBytes = 0
      platform.advance(1_000)
      await until(() => broker.store.runtime().diskFull)
      t.match(await client.send('Filler', 'x'), { code: 14, remark: /full of last values/ })
      t.equal((await client.table('Huge')).split(' ').length, 12)
      const copies = await broker.store.lookups.lastMessages.relocated(
        { topic: 'Huge', queueId: 0 },
        0,
        12,
        12
      )
      t.strictSame(copies, [])

      const pinnedAt = broker.store.tables.trim.position
      await client.invoke(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'Huge' })
      await eventually(async () => {
        await expire(broker)
        return broker.store.tables.trim.position > pinnedAt
      })
      freeBytes = 0.4 * TOTAL_BYTES
      platform.advance(1_000)
      await until(() => !broker.store.runtime().diskFull)
      t.equal((await client.send('Filler', 'x')).code, 0, 'deleting the topic frees its segments')
    }
  )
})
