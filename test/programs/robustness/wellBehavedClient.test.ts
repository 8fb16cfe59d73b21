// tier: thorough (a long series of cases)
import t from 'tap'
import {
  LockBatchRequestBody,
  MessageProperty,
  PROPERTIES_BYTES_MAX,
  RequestCode,
  ResponseCode,
  SubscriptionGroupConfig
} from '../../../src/protocol/index.ts'
import { halt, newDirectory, serving, startBroker, TestClient } from '../../broker/helpers.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import { WellBehavedClient } from './wellBehavedClient.ts'

/** As long as clients allow them, and names that mean something in JavaScript. */
const GROUPS = ['g'.repeat(255), 'g'.repeat(249), 'g'.repeat(248), '__proto__', 'constructor', '%']
const TOPICS = ['t'.repeat(127), '__proto__', 'toString', '%RETRY%', '%RETRY%%RETRY%g', '|', '-']
const LARGEST = String(Number.MAX_SAFE_INTEGER)

t.test("one client's permitted load does not affect another", async t => {
  const first = await startNameServer(t)
  const { port } = first.server
  const settings = {
    namesrvAddr: `127.0.0.1:${port}`,
    storePathRootDir: newDirectory(),
    enablePropertyFilter: 'true'
  }
  const broker = await startBroker(t, settings)
  await serving(broker)
  const wellBehaved = new WellBehavedClient(settings.namesrvAddr, 'C', 'wellBehaved')
  t.teardown(() => wellBehaved.close())
  await wellBehaved.start()
  const client = new TestClient(t, broker.address, 'c'.repeat(255))
  await client.send('Shared', 'x')

  const check = async (
    what: string,
    accepted: Promise<{ code: number; remark: string | null }>
  ) => {
    const { code, remark } = await accepted
    t.equal(code, ResponseCode.SUCCESS, `${what} is accepted: ${remark}`)
    t.strictSame(await wellBehaved.complaints(), [], `after ${what}`)
  }

  for (const group of GROUPS) {
    const what = `a group of ${group.length} characters, ${group.slice(0, 12)}`
    await check(`a heartbeat for ${what}`, client.heartbeat(group, { Shared: {} }))
    await check(`an offset of ${what}`, commit(client, group, LARGEST))
    await check(`a pop by ${what}`, pop(client, group))
    const settings = SubscriptionGroupConfig.of({ groupName: group, retryMaxTimes: 2_147_483_647 })
    const code = RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP
    await check(
      `settings of ${what}`,
      client.invoke(code, {}, SubscriptionGroupConfig.encode(settings))
    )
    const locks = LockBatchRequestBody.encode({
      onlyThisBroker: false,
      consumerGroup: group,
      clientId: client.id,
      mqSet: [{ topic: 'Shared', brokerName: 'b', queueId: 0 }]
    })
    await check(`locks of ${what}`, client.invoke(RequestCode.LOCK_BATCH_MQ, {}, locks))
  }
  for (const topic of TOPICS) {
    const what = `a topic of ${topic.length} characters, ${topic.slice(0, 20)}`
    const isRetry = topic.startsWith('%RETRY%')
    if (!isRetry) await check(`a send to ${what}`, client.send(topic, 'x'))
    await check(`${what}, by an operator`, make(client, topic, {}))
    await check(`a heartbeat for ${what}`, client.heartbeat('G', { [topic]: {} }))
  }
  const attributes = `+message.type=FIFO,+reserve.time=${LARGEST}`
  const widest = { readQueueNums: 4_096, writeQueueNums: 4_096, perm: 7, topicSysFlag: 3 }
  await check('the widest topic with attributes', make(client, 'Wide', { ...widest, attributes }))
  await check('a topic that nobody may use', make(client, 'Closed', { perm: 0, writeQueueNums: 0 }))
  const fill = 'p'.repeat(PROPERTIES_BYTES_MAX - 200)
  for (const [name, value] of [
    [MessageProperty.KEYS, 'k '.repeat(5_000)],
    [MessageProperty.TAGS, fill],
    [MessageProperty.UNIQ_KEY, fill],
    [MessageProperty.DELAY, '2147483647'],
    [MessageProperty.TIMER_DELIVER_MS, '-1'],
    ['\ud800', '\ud800']
  ] as const)
    await check(`a message with ${name}`, client.send('Shared', 'x', { props: { [name]: value } }))
  const subscriptions = Object.fromEntries(
    Array.from({ length: 1_000 }, (_, n) => [`s-${n}`, { version: Number.MAX_SAFE_INTEGER }])
  )
  await check('a thousand subscriptions', client.heartbeat('Many', subscriptions))
  const type = 'SQL92'
  const expression = `n IN (${"'x',".repeat(2_000)}'y')`
  await check('a long filter', client.heartbeat('Filters', { Shared: { type, expression } }))

  const other = new TestClient(t, settings.namesrvAddr)
  const kv = { namespace: '__proto__', key: 'constructor', value: 'v'.repeat(100_000) }
  await check('a large KV entry', other.invoke(RequestCode.PUT_KV_CONFIG, kv))

  await halt(broker)
  await first.stop()
  await startNameServer(t, { settings: { listenPort: String(port) }, directory: first.directory })
  await serving(await startBroker(t, { ...settings, listenPort: String(broker.server.port) }))
  const endMs = performance.now() + 120_000
  let complaints = await wellBehaved.complaints()
  while (complaints.length > 0 && performance.now() < endMs)
    complaints = await wellBehaved.complaints()
  t.strictSame(complaints, [], 'after a restart of everything')
})

function commit(client: TestClient, consumerGroup: string, commitOffset: string) {
  const fields = { consumerGroup, topic: 'Shared', queueId: 0, commitOffset, bname: 'b' }
  return client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, fields)
}

async function pop(client: TestClient, consumerGroup: string) {
  const response = await client.invoke(RequestCode.POP_MESSAGE, {
    consumerGroup,
    topic: 'Shared',
    queueId: -1,
    maxMsgNums: 32,
    invisibleTime: 100,
    pollTime: 0,
    bornTime: Date.now(),
    initMode: 0,
    order: true
  })
  // 209: there is nothing, and nobody waits.
  return response.code === ResponseCode.POLLING_TIMEOUT ? { code: 0, remark: null } : response
}

function make(client: TestClient, topic: string, given: Record<string, string | number>) {
  return client.invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, {
    topic,
    defaultTopic: 'TBW102',
    readQueueNums: 4,
    writeQueueNums: 4,
    perm: 6,
    topicFilterType: 'SINGLE_TAG',
    topicSysFlag: 0,
    order: false,
    ...given
  })
}
