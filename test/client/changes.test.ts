// tier: default
/** Tests that a change of a topic or a consumer group keeps the settings that it does not name. */
import t, { type Test } from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import { Admin, Producer, planTopicChange } from '../../src/client/index.ts'
import { RequestCode } from '../../src/protocol/index.ts'
import { eventually, platform, serving, startBroker } from '../broker/helpers.ts'
import { startNameServer } from '../namesrv/helpers.ts'

async function open(t: Test) {
  const namesrvAddr = `127.0.0.1:${(await startNameServer(t)).server.port}`
  const admin = new Admin({ nameServers: namesrvAddr })
  t.teardown(() => admin.close())
  const addGroup = async (brokerName: string): Promise<string> => {
    await serving(await startBroker(t, { namesrvAddr, brokerName }))
    const leader = async () =>
      (await admin.nameServers.clusters()).brokers.get(brokerName)?.addresses.get(0)
    await eventually(leader)
    return (await leader())!
  }
  const at = await addGroup('a')
  /** Runs a command that has to succeed, and returns all its output. */
  const mqadmin = async (line: string): Promise<string> => {
    let output = ''
    const write = (text: string): void => {
      output += text
    }
    const io = { stdout: write, stderr: write, env: { NAMESRV_ADDR: namesrvAddr }, platform }
    if ((await runMqadmin(line.split(' '), io)) !== 0) throw new Error(output)
    return output
  }
  /** Sends the request of RocketMQ's `updateTopic`, which has defaults for all that is omitted. */
  const rocketmq = (topic: string, fields: Record<string, string | number> = {}) => {
    const defaults = { readQueueNums: 8, writeQueueNums: 8, perm: 6, order: false }
    return admin.invoke(at, RequestCode.UPDATE_AND_CREATE_TOPIC, { topic, ...defaults, ...fields })
  }
  const send = async (topic: string, queueId: number): Promise<void> => {
    await using producer = new Producer({ nameServers: namesrvAddr, producerGroup: 'P' })
    await producer.start()
    await producer.send({ topic, body: 'm' }, { selectQueue: queues => queues[queueId]! })
  }
  const queuesOf = async (topic: string): Promise<number[]> => {
    const { readQueueNums, writeQueueNums } = (await admin.topics.find(at, topic))!
    return [readQueueNums, writeQueueNums]
  }
  return { admin, at, addGroup, mqadmin, rocketmq, send, queuesOf }
}

t.test('a change of a topic keeps what it does not name', async t => {
  const { admin, at } = await open(t)
  await admin.createTopic('C', 'T', { queues: 16, perm: 4 })
  await admin.createTopic('C', 'T', { attributes: { 'reserve.time': '6' } })
  const stale = await admin.topics.find(at, 'T')
  t.match(stale, { readQueueNums: 16, writeQueueNums: 16, perm: 4 })

  const { differences } = await admin.topics.change(at, 'T', { writeQueueNums: 20 })
  t.strictSame(differences, [
    { name: 'writeQueueNums', before: 16, after: 20 },
    { name: 'readQueueNums', before: 16, after: 20 }
  ])
  await admin.topics.change(at, 'T', { perm: 6 }, { present: stale })
  const config = await admin.topics.find(at, 'T')
  t.match(config, { readQueueNums: 20, writeQueueNums: 20, perm: 6 }, 'despite an outdated read')
  t.same([...config!.attributes], [['reserve.time', '6']])

  const removal = { attributes: { 'reserve.time': null } }
  t.equal((await admin.topics.change(at, 'T', removal)).differences.length, 1)
  t.same((await admin.topics.change(at, 'T', removal)).differences, [], 'a repetition succeeds')
  await t.rejects(admin.topics.change(at, 'T', { attributes: { 'reserve.tme': null } }), /tme/)
})

t.test('a change of a group keeps what it does not name', async t => {
  const { admin, at } = await open(t)
  t.equal(await admin.topics.findGroup(at, 'G'), null)
  const settings = { consumeEnable: false, retryMaxTimes: 100, consumeTimeoutMinute: 3 }
  await admin.changeGroup('C', 'G', settings)
  const attributes = { 'key.on.exhausted': 'HOLD' }
  await admin.topics.changeGroup(at, 'G', { attributes }, { present: null })
  const config = await admin.topics.findGroup(at, 'G')
  t.match(config, settings)
  t.same(Object.fromEntries(config!.attributes), attributes)
})

t.test('mqadmin keeps the settings whose options are omitted', async t => {
  const { admin, at, mqadmin } = await open(t)
  await mqadmin('updateTopic -c C -t T -r 16 -w 16 -p 4 -o true -u true')
  await mqadmin('updateTopic -c C -t T -a +reserve.time=6 -s true')
  await mqadmin('updateTopicPerm -c C -t T -p 6')
  const topic = { readQueueNums: 16, writeQueueNums: 16, perm: 6, order: true, topicSysFlag: 3 }
  t.match(await admin.topics.find(at, 'T'), topic)
  t.match(await mqadmin('updateTopic -c C -t T -w 20'), /keys of T move.*orderConf=\[a:20\]/s)
  t.match(await mqadmin('updateTopic -c C -t T -r 4'), /pass -w too.*readQueueNums=20/s)

  await mqadmin('updateSubGroup -c C -g G -s false -o true -r 100')
  await mqadmin('updateSubGroup -c C -g G --attributes +key.on.exhausted=HOLD')
  const group = { consumeEnable: false, consumeMessageOrderly: true, retryMaxTimes: 100 }
  t.match(await admin.topics.findGroup(at, 'G'), { ...group, consumeBroadcastEnable: false })
  const policy = '{"customizedRetryPolicy":{"nxet":[5]}}'
  await t.rejects(mqadmin(`updateSubGroup -c C -g G -p ${policy}`), /no field "nxet"/)
})

t.test('a queue stays readable while it is writable or has unconsumed messages', async t => {
  const { admin, at, rocketmq, send, queuesOf } = await open(t)
  t.match((await rocketmq('T', { writeQueueNums: 16 })).remark, /producers write to all/)
  t.same(await queuesOf('T'), [16, 16])
  await admin.createTopic('C', 'T')
  await send('T', 11)
  t.match((await rocketmq('T')).remark, /12 read queues instead of 8.*unconsumed/)
  t.same(await queuesOf('T'), [12, 8], 'before any group has started')

  const commit = async (consumerGroup: string, commitOffset: number): Promise<void> => {
    await admin.changeGroup('C', consumerGroup, {})
    const fields = { consumerGroup, topic: 'T', queueId: 11, commitOffset }
    await admin.invoke(at, RequestCode.UPDATE_CONSUMER_OFFSET, fields)
  }
  await commit('fast', 1)
  await commit('slow', 0)
  const { after, differences } = await admin.topics.change(at, 'T', { readQueueNums: 8 })
  t.same([after.readQueueNums, differences], [12, []], 'the result says what has happened')
  await commit('slow', 1)
  await rocketmq('T')
  t.same(await queuesOf('T'), [8, 8])
})

t.test('the keys of an ordered topic move only when that is asked for', async t => {
  const { admin, at, addGroup, mqadmin, rocketmq, send, queuesOf } = await open(t)
  await mqadmin('updateTopic -c C -t F -r 4 -w 4 -o true -a +message.type=FIFO')
  await admin.createTopic('C', 'F')
  await send('F', 0)
  const attributes = '+reserve.time=6'
  await t.rejects(rocketmq('F', { attributes }), /keys would move.*pass -r 4 -w 4/)
  await rocketmq('F', { attributes, readQueueNums: 4, writeQueueNums: 4 })
  t.match(await admin.topics.find(at, 'F'), { writeQueueNums: 4, order: true })
  await rocketmq('F', { readQueueNums: 6, writeQueueNums: 6 })
  await mqadmin('updateTopic -c C -t F -w 8')
  t.same(await queuesOf('F'), [8, 8])

  await admin.createTopic('C', 'Plain', { queues: 3, attributes: { 'reserve.time': '5' } })
  const further = await addGroup('b')
  t.match(await mqadmin('updateTopic -c C -t F -a +reserve.time=7'), /topic is not created at/)
  t.equal(await admin.topics.find(further, 'F'), null)
  await mqadmin('updateTopic -c C -t Plain')
  t.same(await admin.topics.find(further, 'Plain'), await admin.topics.find(at, 'Plain'))
})

t.test('a misspelt setting or a value of the wrong type is rejected', async t => {
  const plan = (change: object) => () => planTopicChange('T', null, change)
  t.throws(plan({ writeQueueNum: 4 }), /no setting "writeQueueNum". Did you mean writeQueueNums/)
  t.throws(plan({ perm: '6' }), /perm must be an integer/)
  t.throws(plan({ attributes: new Map() }), /not a Map/)
  t.throws(plan({ attributes: { 'reserve.time': '1,-order.by' } }), /comma/)
})
