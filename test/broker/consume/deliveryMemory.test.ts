// tier: fast
import { connect } from 'node:net'
import t from 'tap'
import { type MemoryPool, MemoryReservation } from '../../../src/platform/index.ts'
import {
  decodeStoredMessages,
  encodeCommand,
  RequestCode,
  ResponseCode
} from '../../../src/protocol/index.ts'
import { SocketConnection } from '../../../src/remoting/connection.ts'
import { DeliveryPool } from '../../../src/store/index.ts'
import { eventually, platform, serving, startBroker, until } from '../helpers.ts'
import { LiteClient } from '../liteClient.ts'
import { PopClient } from '../popClient.ts'

const LARGE = 600_000
const POLL = { pollMs: 30_000 }

t.test('deliveries within their share of memory', async t => {
  const host = { ...platform.host, memoryBytes: () => 128 * 2 ** 20 }
  const broker = await startBroker(t, {}, { platform: { ...platform, host } })
  await serving(broker)
  const share = broker.platform.memory.shares.deliveries
  const client = new PopClient(t, broker.address)
  t.afterEach(() => until(() => share.usedBytes === 0))

  const create = (topic: string, attributes = '') =>
    client.invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, {
      topic,
      readQueueNums: 3,
      writeQueueNums: 3,
      perm: 6,
      attributes
    })
  const send = (topic: string, queueId = 0, props = {}) =>
    client.send(topic, Buffer.alloc(LARGE, 'x'), { queueId, props })
  /** Takes all that the pools grant to large messages. Returns the function that releases it. */
  const exhaust = (...pools: MemoryPool[]) => {
    const held: MemoryReservation[] = []
    for (const pool of pools)
      do held.push(new MemoryReservation(share, { connection: {}, account: '' }))
      while (held.at(-1)!.tryResize(LARGE, pool))
    return () => {
      for (const each of held) each.release()
    }
  }
  await create('T')
  await create('Keyed', '+order.by=KEY')
  for (const queueId of [0, 1, 2]) await send('T', queueId, { KEYS: 'k' })

  t.test('a pop takes what fits into its response, and leaves the rest', async t => {
    const fields = { consumerGroup: 'G', topic: 'T', queueId: -1, maxMsgNums: 32 }
    const peeked = await client.invoke(RequestCode.PEEK_MESSAGE, fields)
    t.equal(decodeStoredMessages(peeked.body!).length, 1)
    for (const options of [{ group: 'A' }, { group: 'B', order: true }, { group: 'C', bulk: 99 }]) {
      const counts = []
      for (let i = 0; i < 4; i++) counts.push((await client.popped('T', options)).length)
      t.strictSame(counts, [1, 1, 1, 0])
    }
  })

  t.test('a key or lite topic whose message did not fit is first in the next pop', async t => {
    const lite = new LiteClient(t, broker.address)
    lite.group = 'Lite'
    await lite.parent()
    await lite.liteGroup('Lite')
    await lite.subscribe(['0', '1', '2'])
    await create('Mixed', '+order.by=KEY')
    const sizes = [1, 2 * LARGE, 2]
    for (const [key, size] of sizes.entries()) {
      await lite.sendLite(`${key}`, 'x'.repeat(size))
      await client.send('Mixed', 'x'.repeat(size), { props: { __SHARDINGKEY: `${key}` } })
    }
    for (const size of sizes) {
      t.equal((await lite.receive(POLL))[0]!.body.length, size)
      t.equal((await client.popped('Mixed', { order: true, ...POLL }))[0]!.body.length, size)
    }
  })

  t.test('large reads wait for memory, while small ones continue', async t => {
    const [message] = await client.read('T', 0)
    const offset = message!.physicalOffset
    await until(() => share.usedBytes === 0)
    const release = exhaust(DeliveryPool.cache, DeliveryPool.disk, DeliveryPool.append)
    const waits = t.capture(share.allocator, 'enqueue', share.allocator.enqueue)
    const held = client.pop('Keyed', { group: 'Held', order: true, ...POLL })
    await until(() =>
      broker.modes.all.some(mode => mode.keyOrder?.waitingOf('Keyed', 'Held') === 1)
    )
    await send('Keyed', 0, { __SHARDINGKEY: 'a' })
    await send('Timed', 0, { TIMER_DELAY_MS: '200' })
    const query = { topic: 'T', key: 'k', maxNum: 9, beginTimestamp: 0, endTimestamp: 2 ** 50 }
    const requests = [
      held,
      client.pop('Keyed', { group: 'New', order: true, ...POLL }),
      client.pop('T', { group: 'D', ...POLL }),
      eventually(() => client.pull('T', 0, 0).then(each => each.remark !== 'NO_MEMORY' && each)),
      client.invoke(RequestCode.VIEW_MESSAGE_BY_ID, { offset }),
      client.invoke(RequestCode.QUERY_MESSAGE, query),
      client.invoke(RequestCode.CONSUMER_SEND_MSG_BACK, { offset, group: 'D', delayLevel: -1 })
    ]
    await until(() => waits.calls.length > requests.length)
    t.equal(broker.store.tables.pops.usage.of('D'), 0, 'nothing is leased meanwhile')
    await client.send('Small', Buffer.alloc(100_000))
    t.equal((await client.popped('Small')).length, 1)
    release()
    const responses = await Promise.all(requests)
    t.ok(responses.every(({ code }) => code === ResponseCode.SUCCESS))
    t.strictSame(
      responses.map(({ body }) => Math.floor((body?.length ?? 0) / LARGE)),
      [1, 1, 1, 1, 1, 3, 0]
    )
    await until(() => broker.store.queues.maxOffset('Timed', 0) === 1)
  })

  t.test('a consumer that does not read stays connected, and blocks no other', async t => {
    const waits = t.capture(share.allocator, 'enqueue', share.allocator.enqueue)
    const socket = connect(Number(broker.address.split(':')[1]), '127.0.0.1').pause()
    const fields = client.pullFields('T', 0, 1, { sysFlag: 2, suspendMs: 60_000 })
    const frames = encodeCommand(client.command(RequestCode.PULL_MESSAGE, fields))
    socket.write(Buffer.concat(Array(100).fill(frames).flat()))
    await until(() => broker.holds.size === 100)
    await send('T')
    await until(() => waits.calls.length > 50)
    t.equal((await client.read('T', 0, 1)).length, 1)
    t.ok(share.usedBytes > LARGE && share.usedBytes < share.limitBytes)
    socket.destroy()
  })

  t.test('stalled consumers lose the memory for which another waits', async t => {
    const drops = t.capture(SocketConnection.prototype, 'drop', SocketConnection.prototype.drop)
    // The waits must outlast six sweeps, even if the process stalls.
    const { wait } = MemoryReservation.prototype
    t.teardown(() => void Object.assign(MemoryReservation.prototype, { wait }))
    MemoryReservation.prototype.wait = function (this: MemoryReservation, timeout) {
      return wait.call(this, timeout && { ...timeout, ms: 10 * timeout.ms })
    }
    const fields = client.pullFields('T', 1, 1, { sysFlag: 2, suspendMs: 60_000 })
    const frames = encodeCommand(client.command(RequestCode.PULL_MESSAGE, fields))
    const port = Number(broker.address.split(':')[1])
    const sockets = [1, 2, 3].map(() => connect(port, '127.0.0.1').pause())
    for (const socket of sockets)
      socket.on('error', () => {}).write(Buffer.concat(Array(30).fill(frames).flat()))
    await until(() => broker.holds.size === 90)
    await send('T', 1)
    await client.send('Larger', Buffer.alloc(4_000_000))
    t.equal((await client.popped('Larger', POLL)).length, 1)
    await until(() => drops.calls.length > 0)
    t.match(drops.calls[0]!.args[0], /others wait/)
    for (const socket of sockets) socket.destroy()
  })

  t.test('large timer messages that are due together are not read together', async t => {
    const reads = t.capture(broker.store.lookups, 'messageAt', broker.store.lookups.messageAt)
    const { endPosition } = broker.store.lookups
    const release = exhaust(DeliveryPool.append)
    for (let i = 0; i < 10; i++) await send('Due', 0, { TIMER_DELAY_MS: '100' })
    const dueMs = platform.clock.wallMs() + 100
    await until(() => platform.clock.wallMs() > dueMs)
    release()
    await until(() => broker.store.queues.maxOffset('Due', 0) === 10)
    // On a slow machine, the pops of the earlier cases expire and are read too.
    const { length } = reads.calls.filter(({ args }) => args[0] >= endPosition)
    t.ok(length <= 20, `${length} reads`)
  })
})
