// tier: thorough (a long series of cases)
import t from 'tap'
import { roundRobinCounts } from '../../src/dashboard/rocketmq/messageEndpoints.ts'
import { CHANGES, READS } from '../../src/dashboard/rocketmq/routes.ts'
import { producerOf, startCluster } from '../client/cluster.ts'
import { openConsole } from './console.ts'

interface Response {
  status: number
  data: unknown
  errMsg: string | null
}

t.test("a topic's message pages interleave its queues", async t => {
  t.strictSame(roundRobinCounts([5, 1, 0, 3], 0), [0, 0, 0, 0])
  t.strictSame(roundRobinCounts([5, 1, 0, 3], 1), [1, 0, 0, 0])
  t.strictSame(roundRobinCounts([5, 1, 0, 3], 4), [2, 1, 0, 1])
  t.strictSame(roundRobinCounts([5, 1, 0, 3], 8), [4, 1, 0, 3])
  t.strictSame(roundRobinCounts([5, 1, 0, 3], 99), [5, 1, 0, 3])
  t.strictSame(roundRobinCounts([], 2), [])
})

t.test("addresses of RocketMQ's dashboard", async t => {
  const cluster = await startCluster(t, 1)
  const { address } = await cluster.settled()

  t.test("scripts for RocketMQ's dashboard go on working", async t => {
    const console = await openConsole(t, cluster.nameServer)
    const invoke = async (path: string, options: RequestInit = {}): Promise<unknown> => {
      // Many scripts send this header with every call.
      const headers = options.body === undefined ? { 'content-type': 'application/json' } : {}
      const response = (await (
        await console.fetch(path, { headers, ...options })
      ).json()) as Response
      if (response.status !== 0) throw new Error(response.errMsg ?? '')
      return response.data
    }
    const post = (path: string, body: object): Promise<unknown> =>
      invoke(path, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(body)
      })
    const topic = {
      clusterNameList: ['C'],
      brokerNameList: [],
      topicName: 'Orders',
      writeQueueNums: 2,
      readQueueNums: 2,
      perm: 6,
      order: false,
      messageType: 'FIFO'
    }
    t.equal(await post('/topic/createOrUpdate.do', topic), true)
    t.equal(await post('/topic/createOrUpdate.do', { ...topic, readQueueNums: 3 }), true, 'again')
    t.match(await invoke('/topic/examineTopicConfig.query?topic=Orders'), [
      { brokerNameList: ['b'], readQueueNums: 3, messageType: 'FIFO' }
    ])
    const group = { groupName: 'billing', consumeEnable: true, retryMaxTimes: 5, retryQueueNums: 1 }
    const given = { clusterNameList: ['C'], brokerNameList: [], subscriptionGroupConfig: group }
    t.equal(await post('/consumer/createOrUpdate.do', given), true)
    t.match(await invoke('/consumer/examineSubscriptionGroupConfig.query?consumerGroup=billing'), [
      { subscriptionGroupConfig: { retryMaxTimes: 5 } }
    ])
    const message = {
      topic: 'Orders',
      key: 'k',
      tag: 't',
      messageBody: 'hello',
      traceEnabled: false
    }
    t.match(await post('/topic/sendTopicMessage.do', message), {
      sendStatus: 'SEND_OK',
      msgId: /^\w+$/
    })

    const search = { topic: 'Orders', begin: 0, end: Date.now() + 1_000, pageNum: 1, pageSize: 10 }
    const found = { page: { totalElements: 1, content: [{ messageBody: 'hello' }] } }
    t.match(await post('/message/queryMessagePageByTopic.query', search), found)

    // All pages together have each message once, whole, although new ones arrive.
    const producer = await producerOf(t, cluster)
    const long = 'x'.repeat(10_000)
    const bodies = ['hello', long, '\ufffd\0', '3', '4', '5']
    for (const body of bodies.slice(1))
      await producer.send({
        topic: 'Orders',
        body: body === '\ufffd\0' ? Buffer.from([255, 0]) : Buffer.from(body)
      })
    const seen: string[] = []
    let taskId = ''
    for (const pageNum of [1, 2, 3]) {
      const fields = { ...search, end: Date.now() + 1_000, pageNum, pageSize: 2, taskId }
      const { page, taskId: next } = (await post(
        '/message/queryMessagePageByTopic.query',
        fields
      )) as { page: { totalElements: number; content: { messageBody: string }[] }; taskId: string }
      t.equal(page.totalElements, bodies.length)
      seen.push(...page.content.map(({ messageBody }) => messageBody))
      taskId = next
      await producer.send({ topic: 'Orders', body: Buffer.from('later') })
    }
    t.equal(seen.length, bodies.length)
    t.strictSame(new Set(seen), new Set(bodies))
    const [{ msgId }] = (await invoke(
      '/message/queryMessageByTopicAndKey.query?topic=Orders&key=k'
    )) as [{ msgId: string }]
    t.match(await invoke(`/message/viewMessage.query?topic=Orders&msgId=${msgId}`), {
      messageView: { messageBody: 'hello', properties: { TAGS: 't' } }
    })

    t.match(await invoke('/cluster/list.query'), {
      clusterInfo: { clusterAddrTable: { C: ['b'] } },
      brokerServer: { b: { 0: { putTps: String } } }
    })
    t.match(await invoke('/topic/stats.query?topic=Orders'), {
      offsetTable: { 'MessageQueue [topic=Orders, brokerName=b, queueId=0]': { minOffset: 0 } }
    })
    t.match(await invoke('/topic/route.query?topic=Orders'), { brokerDatas: [{ brokerName: 'b' }] })
    const groups = (await invoke('/consumer/groupList.query?skipSysGroup=true')) as object[]
    t.match(groups, [{ group: 'billing', count: 0 }])
    for (const queueId of [0, 1]) {
      const queue = { topic: 'Orders', brokerName: 'b', queueId }
      await cluster.admin.offsets.set(address, 'billing', queue, 0)
    }
    const skip = { consumerGroupList: ['billing'], topic: 'Orders', resetTime: -1, force: true }
    t.match(await post('/consumer/skipAccumulate.do', skip), { billing: { status: true } })
    t.equal(await post('/topic/deleteTopic.do?topic=Orders', {}), true)
    await t.rejects(invoke('/topic/stats.query?topic=Orders'), /No topic Orders/)
    t.match(await console.json('/audit'), { rows: [{ action: 'deleteTopic' }] })
  })

  t.test('a reader reads by any of these addresses, and changes nothing', async t => {
    await cluster.topic('Bills', 1)
    const console = await openConsole(t, cluster.nameServer, {
      users: 'admin=a,1\nreader=readonly\n'
    })
    const login = await console.fetch('/login/login.do?username=reader&password=readonly', {
      method: 'POST'
    })
    t.match(await login.json(), { status: 0, data: { loginUserName: 'reader' } })
    const cookie = login.headers.get('set-cookie')!.split(';')[0]!
    for (const path of Object.keys(CHANGES))
      for (const method of ['GET', 'POST', 'DELETE', 'PUT']) {
        const response = await console.fetch(`/${path}?topic=Bills`, {
          method,
          headers: { cookie }
        })
        const text = await response.text()
        t.ok(response.status === 404 || text.includes('no permission'), `${method} ${path}`)
      }
    for (const path of Object.keys(READS)) {
      const response = await console.fetch(`/${path}?topic=Bills`, {
        method: 'POST',
        headers: { cookie }
      })
      t.equal(response.status, 200, path)
      t.notMatch(await response.text(), 'no permission')
      t.equal((await console.fetch(`/${path}`)).status, 401, 'without a session')
    }
    t.match(await console.fetch('/api/audit', { headers: { cookie } }).then(a => a.json()), {
      total: 0
    })
  })
})
