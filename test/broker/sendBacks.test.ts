// tier: thorough (waits for elections in real time)
/** A failed message is retried wherever its client sends it back, and however that reacts. */
import t, { type Test } from 'tap'
import {
  decodeStoredMessages,
  encodeHost,
  hostText,
  LanguageCode,
  RequestCode,
  ResponseCode,
  withStoreHost
} from '../../src/protocol/index.ts'
import { TOPIC_NAME_BYTES_MAX } from '../../src/store/index.ts'
import { startCluster } from '../client/cluster.ts'
import { startProxy } from '../proxy/rpcClient.ts'
import { serving, startBroker, TestClient, until } from './helpers.ts'
import { Group } from './threeMembers.ts'

const { CPP, GO, JAVA } = LanguageCode
const { SUCCESS, SYSTEM_ERROR } = ResponseCode
const broker = await startBroker(t)
await serving(broker)

function clientOf(t: Test, language: number, address = broker.address): TestClient {
  return Object.assign(new TestClient(t, address), { language })
}

async function deadLetter(client: TestClient, group: string, offset: number, more = {}) {
  const fields = { group, offset, delayLevel: -1, ...more }
  return (await client.invoke(RequestCode.CONSUMER_SEND_MSG_BACK, fields)).code
}

t.test('a message that is not at its position is found by its id', async t => {
  const java = clientOf(t, JAVA)
  for (const body of ['A1', 'B1', 'C1', 'C2'])
    await java.send('Ids', body, { props: { UNIQ_KEY: body[0]! } })
  const { physicalOffset } = (await java.read('Ids', 0))[0]!
  const back = (originMsgId: string, offset: number) =>
    deadLetter(java, 'ids', offset, { originMsgId, originTopic: 'Ids' })
  t.equal(await back('B', physicalOffset), SUCCESS)
  t.equal(await back('A', 2 ** 40), SUCCESS)
  t.equal(await back('C', physicalOffset), SYSTEM_ERROR, 'two messages have this id')
  t.equal(await back('D', physicalOffset), SYSTEM_ERROR)
  const letters = await java.read('%DLQ%ids', 0)
  t.equal(letters.map(({ body }) => body).join(), 'B1,A1')
})

t.test('a read-only broker stores what C++ would lose', async t => {
  const cpp = clientOf(t, CPP)
  await cpp.send('ReadOnly', 'm')
  const { physicalOffset } = (await cpp.read('ReadOnly', 0))[0]!
  broker.config.update([['brokerPermission', '4']])
  t.teardown(() => void broker.config.update([['brokerPermission', '6']]))
  t.equal(await deadLetter(clientOf(t, JAVA), 'ro', physicalOffset), ResponseCode.NO_PERMISSION)
  t.equal(await deadLetter(cpp, 'ro', physicalOffset), SUCCESS)
  t.equal(broker.store.queues.maxOffset('%DLQ%ro', 0), 1)
})

t.test("on a full disk, a send-back holds its queue's offset until it is stored", async t => {
  const full = await startBroker(t)
  await serving(full)
  const cpp = clientOf(t, CPP, full.address)
  for (const topic of ['T', 'T', 'Other']) await cpp.send(topic, 'm')
  const { physicalOffset } = (await cpp.read('T', 0))[1]!
  let percent = 100
  Object.defineProperties(full.store.diskUsage, {
    isFull: { get: () => percent > 90, set: () => {} },
    hasOnlyReserve: { value: false }
  })
  const commit = async (commitOffset: number, topic = 'T') => {
    const fields = { consumerGroup: 'G', topic, queueId: 0, commitOffset }
    await cpp.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, fields)
    return await full.offsets.query('G', topic, 0)
  }
  const sentBack = deadLetter(cpp, 'G', physicalOffset)
  await until(() => full.offsets.sendBacks.has('G'))
  t.equal(await commit(2), 1)
  t.notOk(full.offsets.commitFromPull('G', 'T', 0, 2))
  t.equal(await commit(1, 'Other'), 1)
  for (const offset of [2, 0]) {
    full.offsets.order.expectReset('T@G@0', offset)
    t.equal(await commit(offset), offset, 'a reset passes')
  }
  percent = 50
  t.equal(await sentBack, SUCCESS)
  t.equal(await commit(2), 2)
})

t.test('a group whose name allows no retry topic has no send-back kept', async t => {
  const cpp = clientOf(t, CPP)
  await cpp.send('Long', 'm')
  const { physicalOffset } = (await cpp.read('Long', 0))[0]!
  t.equal(await deadLetter(cpp, 'g'.repeat(TOPIC_NAME_BYTES_MAX), physicalOffset), SYSTEM_ERROR)
})

t.test('a send-back outlasts leader and connection, and the store host serves', async t => {
  const group = await Group.start(t)
  const { leader, followers } = await group.settled()
  const [holder, other] = [followers[0]!, followers[1]!]
  const cpp = clientOf(t, CPP, holder.address)
  await cpp.send('T', 'm')
  await until(() => holder.store.queues.maxOffset('T', 0) === 1)
  const { physicalOffset } = (await cpp.read('T', 0))[0]!
  holder.config.update([['forwardHoldMillis', '0']])
  const at = group.brokers.indexOf(other)
  await other.stop()
  await group.kill(leader)
  deadLetter(cpp, 'G', physicalOffset).catch(() => {})
  await until(() => holder.offsets.sendBacks.has('G'))
  await cpp.remoting.close()
  const running = [holder.address, (await group.open(at)).address]
  await until(() => holder.store.queues.maxOffset('%DLQ%G', 0) > 0)
  await until(() => holder.offsets.sendBacks.isEmpty)
  const [message] = await clientOf(t, GO, holder.address).read('T', 0)
  t.ok(running.includes(hostText(message!.storeHost)))
})

t.test('the proxy is the store host, and repeats a send-back', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  await cluster.topic('T', 1)
  const address = `127.0.0.1:${(await startProxy(t, cluster.nameServer)).remotingPort}`
  const cpp = clientOf(t, CPP, address)
  await cpp.send('T', 'm')
  const { storeHost, physicalOffset } = (await cpp.read('T', 0))[0]!
  t.equal(hostText(storeHost), address)
  const { sendBacks } = cluster.leader().offsets
  const { run } = sendBacks
  sendBacks.run = async (_, { connection }) => {
    sendBacks.run = run
    connection.close('the broker has failed')
    return null
  }
  t.equal(await deadLetter(cpp, 'G', physicalOffset), SUCCESS)
  t.equal(cluster.leader().store.queues.maxOffset('%DLQ%G', 0), 1)
  t.equal(await deadLetter(cpp, 'G', physicalOffset, { bname: 'none' }), SYSTEM_ERROR, 'not kept')
})

t.test('a store host may change its IP version, and an equal one needs no copy', async t => {
  const java = clientOf(t, JAVA)
  for (const body of ['a', 'b']) await java.send('Hosts', body)
  const stored = (await java.pull('Hosts', 0, 0)).body!
  const v6 = withStoreHost([stored], encodeHost('fd00::1', 1))!
  t.strictSame(
    decodeStoredMessages(v6).map(({ body, storeHost }) => `${body} ${hostText(storeHost)}`),
    ['a [fd00::1]:1', 'b [fd00::1]:1']
  )
  t.strictSame(withStoreHost([v6], broker.storeHost), stored)
  t.equal(withStoreHost([stored], broker.storeHost), null)
})
