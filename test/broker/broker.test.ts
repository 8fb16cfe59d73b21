// tier: fast
import t from 'tap'
import { silentLogger } from '../../src/platform/index.ts'
import {
  decodeStoredMessages,
  RequestCode,
  ResponseCode,
  requestOf
} from '../../src/protocol/index.ts'
import { halt, newDirectory, platform, serving, startBroker, TestClient } from './helpers.ts'

t.test('a broker that starts again has everything it had', async t => {
  const storePathRootDir = newDirectory()
  const first = await startBroker(t, { storePathRootDir, messageDelayLevel: '1s 2s' })
  await serving(first)
  const client = new TestClient(t, first.address)
  await client.send('Kept', 'one')
  await client.send('Kept', 'two', { props: { DELAY: '1' } })
  await client.send('Fewer', 'of a level that is no more', { props: { DELAY: '2' } })
  await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, {
    consumerGroup: 'G',
    topic: 'Kept',
    queueId: 0,
    commitOffset: 1
  })
  await halt(first)
  const second = await startBroker(t, { storePathRootDir, messageDelayLevel: '1s' })
  await serving(second)
  client.address = second.address
  const held = await client.pull('Kept', 0, 1, { sysFlag: 2, suspendMs: 10_000 })
  t.equal(
    decodeStoredMessages(held.body!)[0]?.body.toString(),
    'two',
    'delivered after the restart'
  )
  t.equal((await client.read('Kept', 0))[0]?.body.toString(), 'one')
  const offset = await client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, {
    consumerGroup: 'G',
    topic: 'Kept',
    queueId: 0
  })
  t.equal(offset.extFields?.['offset'], '1')
  const fewer = await client.pull('Fewer', 0, 0, { sysFlag: 2, suspendMs: 20_000 })
  t.equal(decodeStoredMessages(fewer.body!)[0]?.body.toString(), 'of a level that is no more')
})

t.test('message ids have the address that brokerIP1 resolves to', async t => {
  const addressOf = async (host: string): Promise<string> => {
    if (host === 'rmqbroker') return '10.7.0.3'
    if (host === 'debian') return '127.0.1.1'
    throw new Error(`no ${host}`)
  }
  const host = {
    ...platform,
    network: { ...platform.network, addressOf, hostAddresses: () => ['10.7.0.9'] }
  }
  const broker = await startBroker(t, { brokerIP1: 'rmqbroker' }, silentLogger, host)
  t.match(broker.address, /^rmqbroker:\d+$/, 'what clients are told')
  t.strictSame([...broker.storeHost.subarray(0, 4)], [10, 7, 0, 3])
  const lost = await startBroker(t, { brokerIP1: 'nowhere' }, silentLogger, host)
  t.equal(lost.storeHost.length, 8, 'one of this host')
  const own = await startBroker(t, { brokerIP1: 'debian' }, silentLogger, host)
  t.strictSame([...own.storeHost.subarray(0, 4)], [10, 7, 0, 9], 'not the loopback')
})

t.test('a member whose address is a host name sends requests to members', async t => {
  const broker = await startBroker(t, { brokerIP1: 'localhost' })
  await serving(broker)
  const request = requestOf(RequestCode.RAFT_STATUS)
  t.has(await broker.members.invoke(broker.address, request, 60_000), {
    code: ResponseCode.SUCCESS
  })
})
