// tier: default
process.env['TZ'] = 'UTC'

import t from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import type { Platform } from '../../src/platform/index.ts'
import { EpochEntryCache, HARuntimeInfo, RequestCode, response } from '../../src/protocol/index.ts'
import { RecordedServer } from './recordedServer.ts'

interface Run {
  status: number
  out: string
  err: string
}

async function run(line: string, platform: Platform): Promise<Run> {
  const output = { out: '', err: '' }
  const status = await runMqadmin(line.split(' '), {
    stdout: text => {
      output.out += text
    },
    stderr: text => {
      output.err += text
    },
    env: { NAMESRV_ADDR: '127.0.0.1:9876' },
    platform
  })
  return { status, ...output }
}

/** Plays the recorded cluster, whose brokers are of 4.9 and know nothing of these requests. */
async function started(test: Pick<typeof t, 'teardown'>): Promise<RecordedServer> {
  const server = new RecordedServer()
  await server.start()
  test.teardown(() => server.stop())
  return server
}

const MASTER = HARuntimeInfo.encode(
  HARuntimeInfo.of({
    master: true,
    masterCommitLogMaxOffset: 125_266,
    inSyncSlaveNums: 1,
    haConnectionInfo: [
      {
        addr: '192.0.2.2:30911',
        slaveAckOffset: 125_266,
        diff: 0,
        inSync: true,
        transferredByteInSecond: 48_701,
        transferFromWhere: 125_266
      },
      {
        addr: '192.0.2.2:30931',
        slaveAckOffset: -1,
        diff: 125_267,
        inSync: false,
        transferredByteInSecond: 0,
        transferFromWhere: -1
      }
    ]
  })
)

const MASTER_TEXT = `
#MasterAddr	192.0.2.2:30921
#MasterCommitLogMaxOffset	125266
#SlaveNum	2
#InSyncSlaveNum	1
#SlaveAddr                        #SlaveAckOffset             #Diff #TransferSpeed(KB/s)          #Status #TransferFromWhere
192.0.2.2:30911                   125266                          0            47.56               OK           125266
192.0.2.2:30931                   -1                         125267             0.00      Fall Behind               -1
`

t.test('haStatus prints a master and a slave as the original does', async t => {
  const server = await started(t)
  server.on(RequestCode.GET_BROKER_HA_STATUS, () => response(0, null, null, MASTER))
  t.strictSame(await run('haStatus -b 192.0.2.2:30921', server.platform), {
    status: 0,
    out: MASTER_TEXT,
    err: ''
  })
  const slave = HARuntimeInfo.of()
  slave.haClientRuntimeInfo = {
    ...slave.haClientRuntimeInfo,
    masterAddr: '192.0.2.2:30921',
    maxOffset: 299_601,
    transferredByteInSecond: 645,
    lastReadTimestamp: 1_700_000_000_123,
    lastWriteTimestamp: 1_700_000_000_123
  }
  const body = HARuntimeInfo.encode(slave)
  server.on(RequestCode.GET_BROKER_HA_STATUS, () => response(0, null, null, body))
  const { out } = await run('haStatus -b 192.0.2.2:30911', server.platform)
  t.equal(
    out,
    `
#MasterAddr	192.0.2.2:30921
#CommitLogMaxOffset	299601
#TransferSpeed(KB/s)	0.63
#LastReadTime	2023-11-14 22:13:20,123
#LastWriteTime	2023-11-14 22:13:20,123
#MasterFlushOffset	0
`
  )
})

t.test('getBrokerEpoch prints every broker; the last epoch ends with the log', async t => {
  const server = await started(t)
  const body = EpochEntryCache.encode({
    clusterName: 'RaftCluster',
    brokerName: 'RaftNode00',
    brokerId: 2,
    epochList: [
      { epoch: 1, startOffset: 0, endOffset: 299_601 },
      { epoch: 3, startOffset: 299_601, endOffset: 2 ** 63 }
    ],
    maxOffset: 301_189
  })
  server.on(RequestCode.GET_BROKER_EPOCH_CACHE, () => response(0, null, null, body))
  const { status, out } = await run('getBrokerEpoch -b RaftNode00', server.platform)
  t.equal(status, 0)
  const brokers = out.split('\n\n')
  t.equal(brokers.length, 3)
  t.match(
    brokers[0],
    /^\n#clusterName\tRaftCluster\n#brokerName\tRaftNode00\n#brokerAddr\t[\d.:]+\n#brokerId\t2\n#Epoch: EpochEntry\{epoch=1, startOffset=0, endOffset=299601\}\n#Epoch: EpochEntry\{epoch=3, startOffset=299601, endOffset=301189\}$/
  )
  const unknown = await run('getBrokerEpoch -b Nobody', server.platform)
  t.equal(unknown.status, 1)
  t.match(unknown.err, /the broker name Nobody is unknown to the name server \(known: RaftNode00\)/)
})

t.test('a broker that cannot report its status does not hide the others', async t => {
  const server = await started(t)
  let asked = 0
  server.on(RequestCode.GET_BROKER_EPOCH_CACHE, () => {
    asked += 1
    if (asked === 1) return response(1, 'this request only for controllerMode ')
    return response(0, null, null, EpochEntryCache.encode(EpochEntryCache.of()))
  })
  const { status, out, err } = await run('getBrokerEpoch -c RaftCluster', server.platform)
  t.equal(status, 1)
  t.equal(out.split('#clusterName').length, 3)
  t.match(err, /^mqadmin getBrokerEpoch: failed at [\d.:]+ \(this request only for controllerMode/)
})

/** Its pauses of seven seconds are over at once, until so many rounds were seen. */
function hasty(platform: Platform, rounds: number): Platform {
  const { clock } = platform
  let pauses = 0
  const after: typeof clock.after = (delayMs, callback) => {
    if (delayMs !== 7_000) return clock.after(delayMs, callback)
    pauses += 1
    if (pauses === rounds) throw new Error('seen enough')
    return clock.after(0, callback)
  }
  return { ...platform, clock: { ...clock, after } }
}

t.test('watch mode shows a failed round and continues', async t => {
  const server = await started(t)
  let asked = 0
  server.on(RequestCode.GET_BROKER_HA_STATUS, () => {
    asked += 1
    return asked === 2 ? response(1, 'not now') : response(0, null, null, MASTER)
  })
  const { out, err } = await run('haStatus -b 192.0.2.2:30921 -i 7', hasty(server.platform, 3))
  t.equal(out, MASTER_TEXT + MASTER_TEXT)
  t.equal(err, 'not now\nmqadmin haStatus: seen enough\n')
})

t.test('a broker that is silent from the start ends no watch, a wrong name does', async t => {
  const server = await started(t)
  server.on(RequestCode.GET_BROKER_RUNTIME_INFO, () => response(1, 'not now'))
  const { out, err } = await run('clusterList -i 7', hasty(server.platform, 2))
  t.equal(out.split('#Cluster Name').length, 3)
  t.match(err, /^(failed at .*\(not now\) of RaftNode00\n){2}mqadmin clusterList: seen enough\n$/)
  const wrong = await run('haStatus -c Nowhere -i 7', server.platform)
  t.match(wrong, { status: 1, err: /the cluster Nowhere is unknown/ })
})
