// tier: fast
import t, { type Test } from 'tap'
import type { Broker } from '../../../src/broker/index.ts'
import {
  encodeBatch,
  encodeProperties,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  SystemTopic
} from '../../../src/protocol/index.ts'
import { FakeLog, FakeNode } from '../../helpers/fakeRaft.ts'
import { MemoryState } from '../../store/helpers.ts'
import {
  eventually,
  movedPlatform,
  platform,
  serving,
  startBroker,
  TestClient,
  until
} from '../helpers.ts'
import { Group } from '../threeMembers.ts'

interface Fixture {
  broker: Broker
  node: FakeNode
  client(): TestClient
}

/** A broker on a log whose commits the test controls. */
async function fixture(
  t: Test,
  more: Record<string, string> = {},
  host = platform
): Promise<Fixture> {
  let node!: FakeNode
  const broker = await startBroker(t, more, {
    platform: host,
    adapters: {
      openState: async () => new MemoryState(),
      openNode: async (raft, source, machine) => {
        node = new FakeNode(new FakeLog(), raft, source, machine)
        return node
      }
    }
  })
  node.log.timeMs = platform.clock.wallMs()
  node.automatic = true
  node.lead()
  await serving(broker)
  const setup = new TestClient(t, broker.address)
  await setup.send('T', 'first')
  node.automatic = false
  return { broker, node, client: () => new TestClient(t, broker.address) }
}

const keyed = (key: string, more: Record<string, string> = {}) => ({
  props: { UNIQ_KEY: key, ...more }
})

/** Proposes what the senders sent, without a commit. */
async function inLog({ broker, node }: Fixture, sends: number): Promise<void> {
  await until(() => broker.store.runtime().pendingSends >= sends)
  node.propose()
}

async function cut(fixture: Pick<Fixture, 'broker'>, client: TestClient): Promise<void> {
  let closed = false
  fixture.broker.server.onClose(() => {
    closed = true
  })
  await client.remoting.close()
  await until(() => closed)
}

const position = (response: RemotingCommand): unknown => {
  const { queueOffset, msgId, queueId } = response.extFields ?? {}
  return [response.code, queueId, queueOffset, msgId]
}

t.test('a second send of the same message is stored', async t => {
  const a = await fixture(t)
  const client = a.client()
  t.test('after the response to the first', async t => {
    a.node.automatic = true
    const first = await client.send('T', 'x', keyed('K1'))
    const second = await client.send('T', 'x', keyed('K1'))
    t.not(first.extFields?.['queueOffset'], second.extFields?.['queueOffset'])
  })
  t.test('while the first is on its way over a living connection', async t => {
    a.node.automatic = false
    const before = a.broker.store.queues.maxOffset('T', 0)
    const both = [client.send('T', 'x', keyed('K2')), client.send('T', 'x', keyed('K2'))]
    await inLog(a, 2)
    a.node.commit()
    const responses = await Promise.all(both)
    t.strictSame(
      responses.map(response => response.code),
      [0, 0]
    )
    t.equal(a.broker.store.queues.maxOffset('T', 0), before + 2)
  })
})

t.test('a send whose connection closed before its response is retried', async t => {
  const a = await fixture(t)
  t.test('and waits for the first, which is still on its way', async t => {
    const first = a.client()
    const before = a.broker.store.queues.maxOffset('T', 0)
    first.send('T', 'pending', keyed('K3')).catch(() => {})
    await inLog(a, 1)
    await cut(a, first)
    const other = a.client()
    const repeated = other.send('T', 'pending', { ...keyed('K3'), queueId: 2 })
    const different = other.send('T', 'another body', keyed('K3'))
    await inLog(a, 2)
    a.node.commit()
    t.equal(a.broker.store.queues.maxOffset('T', 0), before + 2, 'another body is another message')
    t.match((await repeated).extFields, { queueId: '0', queueOffset: String(before) })
    t.equal((await different).extFields?.['queueOffset'], String(before + 1))
    t.equal(a.broker.store.queues.maxOffset('T', 2), 0)
    a.node.automatic = true
    const expected = await other.send('T', 'pending', keyed('K3'))
    t.equal(expected.extFields?.['queueOffset'], String(before + 2), 'answered: no repetition')
    a.node.automatic = false
  })
  t.test('but not by another delivery of its object, which a moved queue forwards', async t => {
    const first = a.client()
    const before = a.broker.store.queues.maxOffset('T', 0)
    first.send('T', 'late', keyed('F1', { LMQ_SENT_ON: 'other/100' })).catch(() => {})
    await inLog(a, 1)
    await cut(a, first)
    a.node.automatic = true
    a.node.commit()
    const offsetOf = async (more: Record<string, string>): Promise<number> =>
      Number((await a.client().send('T', 'late', keyed('F1', more))).extFields?.['queueOffset'])
    t.equal(await offsetOf({ LMQ_SENT_ON: 'other/200' }), before + 1)
    t.equal(await offsetOf({}), before + 2, 'nor by its producer')
    t.equal(await offsetOf({ LMQ_SENT_ON: 'other/100' }), before, 'the same delivery is a retry')
    a.node.automatic = false
  })
  t.test('or gets its outcome', async t => {
    const first = a.client()
    const before = a.broker.store.queues.maxOffset('T', 0)
    first.send('T', 'stored', keyed('K4')).catch(() => {})
    await inLog(a, 1)
    await cut(a, first)
    a.node.commit()
    const response = await a.client().send('T', 'stored', keyed('K4'))
    t.equal(response.extFields?.['queueOffset'], String(before))
    t.equal(a.broker.store.queues.maxOffset('T', 0), before + 1)
  })
  t.test('each repetition finds one first attempt', async t => {
    const first = a.client()
    const before = a.broker.store.queues.maxOffset('T', 0)
    for (let n = 0; n < 2; n++) first.send('T', 'twice', keyed('K5')).catch(() => {})
    await inLog(a, 2)
    await cut(a, first)
    a.node.commit()
    const client = a.client()
    const responses = [
      await client.send('T', 'twice', keyed('K5')),
      await client.send('T', 'twice', keyed('K5'))
    ]
    t.strictSame(
      responses.map(response => response.extFields?.['queueOffset']),
      [String(before), String(before + 1)]
    )
  })
  t.test('a batch as a whole', async t => {
    const batch = encodeBatch(
      ['b1', 'b2', 'b3'].map(key => ({
        flag: 0,
        body: Buffer.from(`body of ${key}`),
        properties: encodeProperties([['UNIQ_KEY', key]])
      }))
    )
    const fields = a.client().sendFields('T', { batch: true })
    const first = a.client()
    const before = a.broker.store.queues.maxOffset('T', 0)
    first.invoke(RequestCode.SEND_BATCH_MESSAGE, fields, batch).catch(() => {})
    await inLog(a, 1)
    await cut(a, first)
    const repeated = a.client().invoke(RequestCode.SEND_BATCH_MESSAGE, fields, batch)
    a.node.commit()
    const response = await repeated
    t.equal(response.extFields?.['queueOffset'], String(before))
    t.equal(response.extFields?.['msgId']?.split(',').length, 3)
    t.equal(a.broker.store.queues.maxOffset('T', 0), before + 3)
  })
  t.test('a half message, with its transaction', async t => {
    const half = { ...keyed('K6', { TRAN_MSG: 'true', PGROUP: 'PG' }), queueId: 1 }
    const first = a.client()
    first.send('T', 'half', half).catch(() => {})
    await inLog(a, 1)
    await cut(a, first)
    a.node.commit()
    const response = await a.client().send('T', 'half', half)
    t.match(response.extFields, { queueId: '1', transactionId: 'K6' })
    t.equal(a.broker.store.queues.maxOffset(SystemTopic.TRANS_HALF, 0), 1)
    t.equal(a.broker.store.tables.transactions.size, 1)
  })
  t.test('one that waits for a time, with its handle', async t => {
    const due = String(platform.clock.wallMs() + 3_600_000)
    const timed = keyed('K7', { TIMER_DELIVER_MS: due })
    const first = a.client()
    first.send('T', 'timed', timed).catch(() => {})
    await inLog(a, 1)
    await cut(a, first)
    a.node.commit()
    const client = a.client()
    client.version = 493
    const response = await client.send('T', 'timed', timed)
    const handle = Buffer.from(response.extFields?.['recallHandle'] ?? '', 'base64url')
    t.equal(handle.toString(), `v1 T b ${due} K7`)
    t.equal(a.broker.store.tables.timers.count, 1)
  })
  t.test('a one-way send is never repeated', async t => {
    const first = a.client()
    const before = a.broker.store.queues.maxOffset('T', 0)
    const command = first.command(
      RequestCode.SEND_MESSAGE_V2,
      first.sendFields('T', keyed('K8')),
      Buffer.from('one way')
    )
    await first.remoting.oneway(a.broker.address, command)
    await inLog(a, 1)
    await cut(a, first)
    a.node.automatic = true
    await a.client().send('T', 'one way', keyed('K8'))
    a.node.automatic = false
    t.equal(a.broker.store.queues.maxOffset('T', 0), before + 2)
  })
})

t.test('a send that took too long is repeated', async t => {
  const a = await fixture(t)
  const client = a.client()
  const before = a.broker.store.queues.maxOffset('T', 0)
  const late = client.send('T', 'late', keyed('K1'))
  await inLog(a, 1)
  t.match(await late, { code: ResponseCode.SYSTEM_ERROR, remark: 'in-sync replicas not enough' })
  const third = client.send('T', 'late', keyed('K1'))
  const untouched = client.send('T', 'other', keyed('K9'))
  await inLog(a, 1)
  a.node.commit()
  t.equal((await third).extFields?.['queueOffset'], String(before))
  await untouched
  t.equal(a.broker.store.queues.maxOffset('T', 0), before + 2)
})

t.test('a former leader responds to the retry of a send that it committed too late', async t => {
  const a = await fixture(t)
  const client = a.client()
  const offset = a.broker.store.queues.maxOffset('T', 0)
  const late = client.send('T', 'late', keyed('K1'))
  await inLog(a, 1)
  t.match(await late, { code: ResponseCode.SYSTEM_ERROR })
  a.node.commit()
  await until(() => a.broker.store.queues.maxOffset('T', 0) > offset)
  a.node.follow()
  const retried = await client.send('T', 'late', keyed('K1'))
  t.strictSame([retried.code, retried.extFields?.['queueOffset']], [0, String(offset)])
})

t.test('a new leader knows which sends its predecessor may not have acknowledged', async t => {
  const a = await fixture(t)
  const client = a.client()
  a.node.automatic = true
  const responded = await client.send('T', 'answered', keyed('K0'))
  a.node.automatic = false
  const before = a.broker.store.queues.maxOffset('T', 0)
  const batch = encodeBatch(
    ['c1', 'c2'].map(key => ({
      flag: 0,
      body: Buffer.from(`body of ${key}`),
      properties: encodeProperties([['UNIQ_KEY', key]])
    }))
  )
  const fields = client.sendFields('T', { batch: true })
  const single = client.send('T', 'left', keyed('K1'))
  const batched = client.invoke(RequestCode.SEND_BATCH_MESSAGE, fields, batch)
  await inLog(a, 2)
  a.node.follow()
  t.equal((await single).code, ResponseCode.SERVICE_NOT_AVAILABLE)
  t.equal((await batched).code, ResponseCode.SERVICE_NOT_AVAILABLE)
  a.node.lead()
  a.node.automatic = true
  t.equal(a.broker.store.queues.maxOffset('T', 0), before + 3)
  const repeated = await client.send('T', 'left', keyed('K1'))
  t.equal(repeated.extFields?.['queueOffset'], String(before))
  const repeatedBatch = await client.invoke(RequestCode.SEND_BATCH_MESSAGE, fields, batch)
  t.equal(repeatedBatch.extFields?.['queueOffset'], String(before + 1))
  t.equal(repeatedBatch.extFields?.['msgId']?.split(',').length, 2)
  t.equal(a.broker.store.queues.maxOffset('T', 0), before + 3)
  const expected = await client.send('T', 'answered', keyed('K0'))
  t.notSame(position(expected), position(responded), 'what was answered before is no repetition')
  t.equal(a.broker.store.queues.maxOffset('T', 0), before + 4)
})

t.test('a second failover keeps all sends that are still pending', async t => {
  const a = await fixture(t)
  const client = a.client()
  const leftBehind = async (key: string): Promise<number> => {
    const before = a.broker.store.queues.maxOffset('T', 0)
    const send = client.send('T', 'left', keyed(key))
    await inLog(a, 1)
    a.node.follow()
    t.equal((await send).code, ResponseCode.SERVICE_NOT_AVAILABLE)
    return before
  }
  const repeated = async (key: string, before: number): Promise<void> => {
    a.node.automatic = true
    const response = await client.send('T', 'left', keyed(key))
    t.equal(response.extFields?.['queueOffset'], String(before))
    t.equal(a.broker.store.queues.maxOffset('T', 0), before + 1)
    a.node.automatic = false
  }
  t.test('when another member led in between', async () => {
    const before = await leftBehind('K1')
    a.node.followNext()
    a.node.commit()
    a.node.lead()
    await repeated('K1', before)
  })
  t.test('when this member led in between', async () => {
    const before = await leftBehind('K2')
    a.node.lead()
    a.node.followNext()
    a.node.lead()
    await repeated('K2', before)
  })
  t.test('but a send that another leader acknowledged is not a retry', async t => {
    a.node.automatic = true
    const first = await client.send('T', 'answered', keyed('K3'))
    a.node.automatic = false
    a.node.followNext()
    a.node.lead()
    a.node.automatic = true
    t.notSame(position(await client.send('T', 'answered', keyed('K3'))), position(first))
  })
})

t.test('the deduplication state is bounded, and can be disabled', async t => {
  t.test('by time', async t => {
    const a = await fixture(t, { sendRetryWindowMillis: '300' })
    const first = a.client()
    const before = a.broker.store.queues.maxOffset('T', 0)
    first.send('T', 'x', keyed('K1')).catch(() => {})
    await inLog(a, 1)
    await cut(a, first)
    a.node.commit()
    const endMs = platform.clock.monotonicMs() + 1_000
    await until(() => platform.clock.monotonicMs() > endMs)
    a.node.automatic = true
    await a.client().send('T', 'x', keyed('K1'))
    t.equal(a.broker.store.queues.maxOffset('T', 0), before + 2)
  })
  t.test('with 0 nothing is', async t => {
    const a = await fixture(t, { sendRetryWindowMillis: '0' })
    const first = a.client()
    const before = a.broker.store.queues.maxOffset('T', 0)
    first.send('T', 'x', keyed('K1')).catch(() => {})
    await inLog(a, 1)
    await cut(a, first)
    a.node.automatic = true
    a.node.commit()
    await a.client().send('T', 'x', keyed('K1'))
    t.equal(a.broker.store.queues.maxOffset('T', 0), before + 2)
  })
})

t.test('after a stall, attempts and closed connections are read in any order', async t => {
  const moved = movedPlatform()
  const a = await fixture(t, {}, moved)
  const stored = (): number => a.broker.store.queues.maxOffset('T', 0)
  /** Sends just after a stall, so that a slow machine does not outlast the backlog. */
  const send = (client: TestClient, key: string): Promise<RemotingCommand> => {
    moved.advance(1_000)
    return client.send('T', key, keyed(key))
  }
  t.test('retries arrive before the first attempt is stored or known to be abandoned', async t => {
    const before = stored()
    const sends = [send(a.client(), 'S1')]
    await inLog(a, 1)
    sends.push(send(a.client(), 'S1'), send(a.client(), 'S1'))
    a.node.automatic = true
    a.node.commit()
    const [first, ...repeated] = (await Promise.all(sends)).map(position)
    t.strictSame(repeated, [first, first])
    t.equal(stored(), before + 1)
  })
  t.test('the response was written to a connection that turns out to be closed', async t => {
    const client = a.client()
    const first = await send(client, 'S2')
    const received = await send(a.client(), 'S3')
    await cut(a, client)
    // The backlog has ended once the send whose response was received is evicted.
    await eventually(async () => {
      const again = await a.client().send('T', 'S3', keyed('S3'))
      return again.extFields?.['msgId'] !== received.extFields?.['msgId']
    })
    t.strictSame(position(await a.client().send('T', 'S2', keyed('S2'))), position(first))
  })
  t.test('a second send over the same connection is not a retry', async t => {
    const client = a.client()
    t.strictNotSame(position(await send(client, 'S4')), position(await send(client, 'S4')))
  })
})

t.test('a follower that stood still does not forward what its client has abandoned', async t => {
  const moved = movedPlatform()
  let isStalled = false
  // Slow timers wait, so that the time after the stall does not end before the connection.
  const every: typeof moved.clock.every = (periodMs, callback) =>
    moved.clock.every(periodMs, () => {
      if (!isStalled || periodMs < 250) callback()
    })
  const group = await Group.start(
    t,
    {},
    { platform: { ...moved, clock: { ...moved.clock, every } } }
  )
  const [follower] = (await group.settled()).followers as [Broker]
  const client = new TestClient(t, follower.address)
  await client.send('T', 'before')
  isStalled = true
  moved.advance(1_000)
  client.send('T', 'abandoned').catch(() => {})
  // The follower handles this one itself, after it has read the send.
  await client.invoke(RequestCode.GET_BROKER_CONFIG)
  await cut({ broker: follower }, client)
  isStalled = false
  const other = new TestClient(t, follower.address)
  await eventually(async () => (await other.send('T', 'after')).code === 0)
  const bodies = (await other.read('T', 0)).map(({ body }) => body.toString())
  t.notOk(bodies.includes('abandoned'))
})
