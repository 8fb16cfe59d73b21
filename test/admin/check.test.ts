// tier: default
/** Tests `mqadmin check` when brokers do not report the status of their Raft group. */
import t from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import { RequestCode, response } from '../../src/protocol/index.ts'
import { RecordedServer } from './recordedServer.ts'

const NOT_SUPPORTED = response(3, ' request type 710001 not supported')

t.test('a check reports why brokers reject it', async t => {
  const server = new RecordedServer()
  await server.start()
  t.teardown(() => server.stop())
  const check = async (): Promise<string> => {
    let out = ''
    const stdout = (text: string): void => {
      out += text
    }
    const io = { stdout, stderr: stdout, env: {}, platform: server.platform }
    const status = await runMqadmin(['check', '-n', '127.0.0.1:9876'], io)
    return `${status} ${out}`
  }

  server.on(RequestCode.RAFT_STATUS, () => NOT_SUPPORTED)
  t.equal(await check(), '0 OK: RaftNode00 (RocketMQ) has a master and 2 slaves\n')

  let asked = 0
  server.on(RequestCode.RAFT_STATUS, () => {
    asked += 1
    return asked === 1 ? response(1, 'stopping') : NOT_SUPPORTED
  })
  t.equal(await check(), '2 CRITICAL: RaftNode00 (RocketMQ) has no master\n')

  const rejection = response(16, 'check signature failed.')
  server.on(RequestCode.RAFT_STATUS, () => rejection)
  server.on(RequestCode.GET_BROKER_RUNTIME_INFO, () => rejection)
  t.match(
    await check(),
    /^3 UNKNOWN: RaftNode00 rejects this account: check signature failed\.; next: .*no account/
  )

  const busy = response(2, 'too many requests')
  server.on(RequestCode.RAFT_STATUS, () => busy)
  t.match(
    await check(),
    /^2 CRITICAL: RaftNode00: no response from [\d.:]+ \(too many requests\), /
  )

  const empty = Buffer.from('{"brokerAddrTable":{},"clusterAddrTable":{}}')
  server.on(RequestCode.GET_BROKER_CLUSTER_INFO, () => ({ ...response(0), body: empty }))
  server.on(RequestCode.GET_KVLIST_BY_NAMESPACE, () => response(22))
  const ofNewCluster = await check()
  t.match(ofNewCluster, /^2 CRITICAL: no broker is registered; next: .*A new group waits/)
  t.notMatch(ofNewCluster, 'raftRestore')
})
