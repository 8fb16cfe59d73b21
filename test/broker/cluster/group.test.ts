// tier: thorough (waits for elections in real time)
import t from 'tap'
import {
  decodeStoredMessages,
  GetConsumerListByGroupResponseBody,
  LanguageCode,
  RequestCode,
  ResponseCode
} from '../../../src/protocol/index.ts'
import { thorough } from '../../helpers/needs.ts'
import { steady } from '../../helpers/pausingClock.ts'
import { halt, platform, TestClient, until } from '../helpers.ts'
import { Group } from '../threeMembers.ts'

t.test('a follower does what it may and forwards what only the leader may do', async t => {
  const group = await Group.start(t)
  const { leader, followers } = await group.settled()
  const follower = followers[0]!
  const client = new TestClient(t, follower.address)

  t.test('ids and roles', async t => {
    t.equal(leader.member.brokerId(), 0)
    t.equal(leader.member.role(), 'SYNC_MASTER')
    const at = group.brokers.indexOf(follower)
    t.equal(follower.member.brokerId(), at + 1)
    t.equal(follower.member.role(), 'SLAVE')
  })

  t.test('sends are stored by the leader, under the address of the client', async t => {
    for (let i = 0; i < 3; i++) {
      const sent = await client.send('Fwd', `m${i}`)
      t.equal(sent.code, 0, sent.remark ?? '')
      t.equal(sent.extFields?.['queueOffset'], String(i))
    }
    const clientPorts = [...follower.server.connections].map(connection => connection.remotePort)
    const direct = new TestClient(t, leader.address)
    const [message] = await direct.read('Fwd', 0)
    t.ok(clientPorts.includes(message!.bornHost.port), 'born at the client, not at the member')
    t.equal(`${message!.storeHost.address}:${message!.storeHost.port}`, leader.address)
  })

  t.test('a large send counts as input until the leader responds', async t => {
    const { server } = follower
    const retained = t.capture(server, 'retainInput', server.retainInput.bind(server))
    t.equal((await client.send('Large', Buffer.alloc(200_000))).code, 0)
    t.equal(retained().length, 1)
    t.equal(follower.platform.memory.shares.input.usedBytes, 0)
  })

  t.test('forwarded long polls are limited by the share of connections', async t => {
    const { connections } = follower.platform.memory.shares
    const fields = {
      ...{ consumerGroup: 'Poller', topic: 'Large', queueId: -1, pollTime: 1 },
      ...{ maxMsgNums: 1, invisibleTime: 60_000, initMode: 0 }
    }
    const { restore } = t.capture(connections.allocator, 'tryAllocate', () => false)
    t.match((await client.invoke(RequestCode.POP_MESSAGE, fields)).remark, /no memory/)
    restore()
    t.notMatch((await client.invoke(RequestCode.POP_MESSAGE, fields)).remark ?? '', /no memory/)
    t.equal(connections.available, connections.permits)
  })

  t.test('pulls and long polls are served by the follower itself', async t => {
    await until(() => follower.store.queues.maxOffset('Fwd', 0) === 3)
    t.strictSame(
      (await client.read('Fwd', 0)).map(message => message.body.toString()),
      ['m0', 'm1', 'm2']
    )
    const held = client.pull('Fwd', 0, 3, { sysFlag: 2, suspendMs: 10_000 })
    await until(() => follower.holds.size === 1)
    await new TestClient(t, leader.address).send('Fwd', 'm3')
    t.equal(decodeStoredMessages((await held).body!)[0]?.body.toString(), 'm3')
  })

  t.test('a lagging follower never rewinds a client', async t => {
    const response = await client.pull('Fwd', 0, 100)
    t.equal(response.code, ResponseCode.PULL_RETRY_IMMEDIATELY)
    t.equal(response.extFields?.['nextBeginOffset'], '100')
  })

  t.test('offsets are written to and read from the leader', async t => {
    const update = { consumerGroup: 'G', topic: 'Fwd', queueId: 0 }
    await client.oneway(RequestCode.UPDATE_CONSUMER_OFFSET, { ...update, commitOffset: 2 })
    await until(() => leader.store.tables.consumerOffset('G', 'Fwd', 0) === 2)
    const response = await client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, update)
    t.equal(response.extFields?.['offset'], '2')
  })

  t.test('a commit forwarded by a follower may be stale: it only raises the offset', async t => {
    const update = { consumerGroup: 'G', topic: 'Fwd', queueId: 0 }
    const code = RequestCode.UPDATE_CONSUMER_OFFSET
    const stored = (): number => leader.store.tables.consumerOffset('G', 'Fwd', 0)
    const early = new TestClient(t, leader.address)
    await early.invoke(code, { ...update, queueId: 1, commitOffset: 1 })
    await client.oneway(code, { ...update, commitOffset: 1 })
    const rejected = await client.invoke(code, { ...update, commitOffset: 1 })
    t.equal(rejected.code, ResponseCode.SERVICE_NOT_AVAILABLE)
    t.match(rejected.remark, /over a new connection to the leader/)
    t.equal(stored(), 2)
    t.equal(
      (await early.invoke(code, { ...update, commitOffset: 1 })).code,
      ResponseCode.SERVICE_NOT_AVAILABLE,
      'its client may have asked the follower since'
    )
    const late = new TestClient(t, leader.address)
    t.equal((await late.invoke(code, { ...update, commitOffset: 1 })).code, ResponseCode.SUCCESS)
    t.equal(stored(), 1)
    t.equal((await client.invoke(code, { ...update, commitOffset: 2 })).code, ResponseCode.SUCCESS)
    t.equal(stored(), 2)
  })

  t.test('a reset may rewind, whichever route its commit takes', async t => {
    const queue = { consumerGroup: 'R', topic: 'Fwd', queueId: 0 }
    const code = RequestCode.UPDATE_CONSUMER_OFFSET
    const consumer = new TestClient(t, follower.address, 'reset')
    await consumer.invoke(code, { ...queue, commitOffset: 3 })
    const online = new TestClient(t, leader.address, 'reset')
    // Such a member is notified, and commits the reset itself.
    online.language = LanguageCode.CPP
    await online.heartbeat('R', { Fwd: {} })
    const reset = { topic: 'Fwd', group: 'R', timestamp: 0, queueId: 0, offset: 0 }
    t.equal((await online.invoke(RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, reset)).code, 0)
    t.equal((await consumer.invoke(code, { ...queue, commitOffset: 0 })).code, ResponseCode.SUCCESS)
    t.equal(leader.store.tables.consumerOffset('R', 'Fwd', 0), 0)
    await consumer.invoke(code, { ...queue, commitOffset: 3 })
    t.equal(
      (await consumer.invoke(code, { ...queue, commitOffset: 0 })).code,
      ResponseCode.SERVICE_NOT_AVAILABLE,
      'only once'
    )
  })

  t.test('a leader that has just started asks the others who belongs to a group', async t => {
    const members = ['one', 'two'].map(id => new TestClient(t, follower.address, id))
    for (const member of members) await member.heartbeat('Elsewhere', { Fwd: {} })
    const own = new TestClient(t, leader.address, 'three')
    await own.heartbeat('Elsewhere', { Fwd: {} })
    const response = await own.invoke(RequestCode.GET_CONSUMER_LIST_BY_GROUP, {
      consumerGroup: 'Elsewhere'
    })
    const { consumerIdList } = GetConsumerListByGroupResponseBody.decode(response.body)
    t.strictSame(consumerIdList.sort(), ['one', 'three', 'two'])
  })

  t.test("the leader's errors are returned unchanged", async t => {
    const response = await client.send('Fwd', 'x', { queueId: 50 })
    t.equal(response.code, ResponseCode.SYSTEM_ERROR)
    t.match(response.remark, /queueId\[50\]/)
  })

  t.test('nobody else can forward: the key is asked for', async t => {
    const outsider = new TestClient(t, leader.address)
    const fields = {
      ...outsider.sendFields('Fwd'),
      __LMQ_CODE: '310',
      __LMQ_FWD: 'guess',
      __LMQ_ADDR: '10.1.1.1:5',
      __LMQ_HELD: '0'
    }
    const response = await outsider.invoke(9_900, fields, Buffer.from('x'))
    t.equal(response.code, ResponseCode.NO_PERMISSION)
    t.equal(leader.store.queues.maxOffset('Fwd', 0), 4)
  })
})

t.test('without a leader, requests wait, and are rejected or dropped on timeout', async t => {
  const group = await Group.start(t, { forwardHoldMillis: '700', forwardHoldMaxRequests: '6' })
  const { leader, followers } = await group.settled()
  const survivor = followers[0]!
  const lost = [leader, followers[1]!].map(broker => group.brokers.indexOf(broker))
  const client = new TestClient(t, survivor.address)
  t.equal((await client.send('W', 'before')).code, 0)
  await Promise.all(lost.map(at => halt(group.brokers[at]!)))
  await until(() => survivor.store.raft.status().leaderId === null)

  t.test('sends get 14 after the hold', async t => {
    const startMs = platform.clock.monotonicMs()
    const response = await client.send('W', 'refused')
    t.equal(response.code, ResponseCode.SERVICE_NOT_AVAILABLE)
    const tookMs = platform.clock.monotonicMs() - startMs
    t.ok(tookMs >= 650, `after ${tookMs} ms`)
  })

  t.test('offset queries get nothing', async t => {
    const fields = { consumerGroup: 'G', topic: 'W', queueId: 0 }
    await t.rejects(client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, fields, null, 1_200), {
      code: 'LMQ_REQUEST_TIMEOUT'
    })
  })

  t.test('properties count for the bytes that may wait', async t => {
    survivor.config.update([
      ['forwardHoldMaxBytes', '20000'],
      ['forwardHoldMillis', '10000']
    ])
    const order: string[] = []
    const send = async (body: string, props: Record<string, string>): Promise<void> => {
      t.equal((await client.send('W', body, { props })).code, ResponseCode.SERVICE_NOT_AVAILABLE)
      order.push(body)
    }
    const waiting = send('small', {})
    await send('large', { p: 'x'.repeat(30_000) })
    survivor.config.update([
      ['forwardHoldMaxBytes', '33554432'],
      ['forwardHoldMillis', '700']
    ])
    await waiting
    t.strictSame(order, ['large', 'small'])
  })

  t.test('requests over the limit are rejected immediately', async t => {
    survivor.config.update([['forwardHoldMillis', '10000']])
    const order: number[] = []
    const sends = Array.from({ length: 5 }, async (_, i) => {
      t.equal((await client.send('W', `m${i}`)).code, ResponseCode.SERVICE_NOT_AVAILABLE)
      order.push(i)
    })
    await until(() => order.length > 0)
    survivor.config.update([['forwardHoldMillis', '700']])
    await Promise.all(sends)
    t.strictSame(order, [3, 4, 0, 1, 2])
  })

  t.test('previously readable messages stay readable', async t => {
    t.equal((await client.read('W', 0))[0]?.body.toString(), 'before')
  })

  t.test('pending sends are stored once when a leader is elected', async t => {
    survivor.config.update([['forwardHoldMillis', '10000']])
    const held = client.send('W', 'held')
    await Promise.all(lost.map(at => group.open(at)))
    t.equal((await held).code, 0)
    await group.settled()
    await until(() => survivor.store.queues.maxOffset('W', 0) === 2)
    t.strictSame(
      (await client.read('W', 0)).map(m => m.body.toString()),
      ['before', 'held']
    )
  })
})

t.test('a transfer of the leadership fails no write before or during it', async t => {
  // A transfer waits only a quarter of a second for the last commit.
  const group = await Group.start(t, {}, { platform: steady(platform) })
  const { leader } = await group.settled()
  const client = new TestClient(t, leader.address)
  await client.send('T', 'first')
  const offsets = [{ group: 'G', topic: 'T', queueId: 0, offset: 1 }]
  const before = leader.store.execute({ type: 'commitOffsets', offsets })
  const during = client.send('T', 'second')
  const moved = leader.store.raft.handOver(null)
  await t.resolves(before)
  t.match(await during, { code: 0, extFields: { queueOffset: '1' } })
  await moved
})

t.test('a stopping member ends its grace period once no leader can be elected', async t => {
  const group = await Group.start(t, { shutdownGraceSeconds: '3600' })
  const { leader, followers } = await group.settled()
  await new TestClient(t, leader.address, 'producer').heartbeat('G', {}, { producers: ['PG'] })
  const stopped = leader.stop()
  await until(() => followers.some(broker => broker.term.isActive))
  await Promise.all(followers.map(broker => broker.stop()))
  await t.resolves(stopped, 'although its producer is still connected')
})

t.test('a graceful stop of the leader costs no send and doubles none', async t => {
  const group = await Group.start(t, { shutdownGraceSeconds: '60' })
  const { leader, followers } = await group.settled()
  const client = new TestClient(t, leader.address, 'producer')
  await client.heartbeat('G', {}, { producers: ['PG'] })
  await client.send('S', 'm0')
  let sent = 1
  const failures: string[] = []
  let sending = true
  const senders = Array.from({ length: 4 }, async () => {
    while (sending) {
      const response = await client.send('S', `m${sent++}`)
      if (response.code !== 0) failures.push(`${response.code} ${response.remark}`)
    }
  })
  await until(() => sent > 50)
  const stopped = leader.stop()
  await until(() => !leader.term.isActive && followers.some(broker => broker.term.isActive))
  const handedOverAt = sent
  await until(() => sent > handedOverAt + 50)
  const next = followers.find(broker => broker.term.isActive)!
  t.ok(leader.server.connections.size > 0, 'the old leader forwards meanwhile')
  sending = false
  await Promise.all(senders)
  t.strictSame(failures, [])
  await client.invoke(RequestCode.UNREGISTER_CLIENT, {
    clientID: 'producer',
    producerGroup: 'PG',
    consumerGroup: 'G'
  })
  await stopped
  client.address = next.address
  const bodies: string[] = []
  for (;;) {
    const messages = await client.read('S', 0, bodies.length)
    if (messages.length === 0) break
    bodies.push(...messages.map(message => message.body.toString()))
  }
  t.equal(bodies.length, sent, 'each once')
  t.equal(new Set(bodies).size, sent)
})

t.test(
  'delayed messages are delivered exactly once when the leader changes before they are due',
  thorough(),
  async t => {
    const group = await Group.start(t, { messageDelayLevel: '1s' })
    const { leader, followers } = await group.settled()
    const client = new TestClient(t, leader.address)
    await client.send('Later', 'first')
    await Promise.all(
      Array.from({ length: 30 }, (_, i) => client.send('Later', `d${i}`, { props: { DELAY: '1' } }))
    )
    await halt(leader)
    await until(() => followers.some(broker => broker.term.isActive))
    const next = followers.find(broker => broker.term.isActive)!
    await until(() => next.store.tables.delayProgress(1) === 30)
    client.address = next.address
    const bodies = (await client.read('Later', 0)).map(message => message.body.toString())
    t.equal(bodies.length, 31)
    t.equal(new Set(bodies).size, 31)
    t.equal(next.store.queues.maxOffset('SCHEDULE_TOPIC_XXXX', 0), 30)
  }
)
