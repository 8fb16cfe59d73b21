// tier: thorough (starts each kind of server)
import t from 'tap'
import { provenAccount } from '../../../src/access/proof.ts'
import {
  isSignedWith,
  LockBatchRequestBody,
  RequestCode,
  ResponseCode,
  request,
  SerializeType
} from '../../../src/protocol/index.ts'
import { brokerOfLocks, omitsSubscriptions } from '../../../src/proxy/remoting/bodyPeeks.ts'
import { type Cluster, startCluster } from '../../client/cluster.ts'
import { openConsole } from '../../dashboard/console.ts'
import { RawPeer } from '../../helpers/rawPeer.ts'
import { startProxy } from '../../proxy/rpcClient.ts'

const DEEP = '['.repeat(1_000_000)
const WIDE = `[${'{},'.repeat(1_000_000)}0]`

let cluster: Cluster

t.before(async () => {
  cluster = await startCluster(t, 1)
  await cluster.settled()
})

const portOf = (address: string): number => Number(address.split(':').at(-1))

t.test('a long header gets an error from each server, and its connection stays open', async t => {
  const { remotingPort } = await startProxy(t, cluster.nameServer)
  for (const port of [cluster.leader().server.port, portOf(cluster.nameServer), remotingPort]) {
    const peer = await RawPeer.connect(port)
    t.teardown(() => peer.destroy())
    for (const serializeType of [SerializeType.JSON, SerializeType.ROCKETMQ]) {
      const fields = { properties: `"opaque":1,${'x'.repeat(1_048_576)}` }
      t.match(await peer.invoke({ ...request(RequestCode.SEND_MESSAGE, fields), serializeType }), {
        code: ResponseCode.SYSTEM_ERROR,
        remark: /the header has \d+ bytes, limit 1048576/
      })
    }
  }
})

t.test('a broker and a name server reject a deep or wide body', async t => {
  const broker = await RawPeer.connect(cluster.leader().server.port)
  const nameServer = await RawPeer.connect(portOf(cluster.nameServer))
  t.teardown(() => {
    broker.destroy()
    nameServer.destroy()
  })
  const fields = { brokerName: 'x', brokerAddr: '127.0.0.1:1', clusterName: 'X', brokerId: '0' }
  for (const body of [DEEP, WIDE].map(text => Buffer.from(text))) {
    const rejection = { code: ResponseCode.SYSTEM_ERROR, remark: /the JSON has more than/ }
    t.match(await broker.invoke(request(RequestCode.LOCK_BATCH_MQ, null, body)), rejection)
    t.match(await nameServer.invoke(request(RequestCode.REGISTER_BROKER, fields, body)), rejection)
  }
})

t.test('a large body is not parsed before its signature is verified', async t => {
  const mqSet = Array.from({ length: 2_000 }, (_, queueId) => ({
    topic: 'T',
    brokerName: 'b',
    queueId
  }))
  const locks = LockBatchRequestBody.encode(LockBatchRequestBody.of({ mqSet }))
  const padded = (fields: string): Buffer => Buffer.from(`{"x":"${'x'.repeat(65_536)}",${fields}}`)
  const fields = { AccessKey: 'ann', username: 'ann', Signature: 'wrong' }
  const update = request(RequestCode.AUTH_UPDATE_USER, fields, padded('"password":"p"'))
  const parse = t.capture(JSON, 'parse')
  const results = [
    brokerOfLocks(locks),
    omitsSubscriptions(padded('"withoutSub":true')),
    omitsSubscriptions(padded('"withoutSub":false')),
    provenAccount(undefined, update, isSignedWith),
    parse().length
  ]
  parse.restore()
  t.strictSame(results, ['b', true, false, null, 0])
})

t.test('the console rejects deep or wide JSON, and a form of countless fields', async t => {
  const console = await openConsole(t, cluster.nameServer)
  const post = (path: string, type: string, body: string): Promise<Response> =>
    console.fetch(path, {
      method: 'POST',
      headers: { 'content-type': type, origin: console.url },
      body
    })
  for (const body of [DEEP, WIDE]) {
    const response = await post('/api/actions/createTopic', 'application/json', body)
    t.equal(response.status, 400)
    t.match(await response.text(), /the JSON has more than/)
  }
  const form = 'application/x-www-form-urlencoded'
  t.equal((await post('/actions/createTopic', form, 'a&'.repeat(50_001))).status, 413)
  const long = await post('/actions/createTopic', form, `topic=Long&other=${'x'.repeat(100_000)}`)
  t.match(await long.text(), 'Long', 'a long form with few fields is read')
})
