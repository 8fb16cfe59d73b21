// tier: default
import t from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import { createRealPlatform, type Platform, silentLogger } from '../../src/platform/index.ts'
import {
  ClusterInfo,
  RequestCode,
  ResponseCode,
  response,
  TopicConfig,
  TopicRouteData,
  TopicStatsTable
} from '../../src/protocol/index.ts'
import { RemotingServer } from '../../src/remoting/index.ts'

const HOST = '127.0.0.1'

/** Number of queues and permission of the topic that all groups have. */
type Queues = [count: number, perm: number]

/** A broker group of the cluster `C`. */
interface Group {
  readonly addresses: Map<number, string>
  readonly queues: Queues
  /** Requests that members got: `id code`, and settings of the topic. */
  readonly asked: string[]
}

/** Starts brokers with these ids. The first one also acts as the name server. */
async function startGroups(
  test: Pick<typeof t, 'teardown'>,
  groups: Record<string, { ids: number[]; queues?: Queues }>
) {
  const platform = createRealPlatform()
  const servers: RemotingServer[] = []
  test.teardown(() => Promise.all(servers.map(server => server.stop())))
  const started = new Map<string, Group>()
  for (const [name, { ids, queues }] of Object.entries(groups)) {
    const group: Group = { addresses: new Map(), queues: queues ?? [4, 6], asked: [] }
    started.set(name, group)
    for (const id of ids) {
      const server = new RemotingServer({ ...platform, logger: silentLogger, host: HOST, port: 0 })
      server.handleDefault(({ code, extFields }) => {
        const { writeQueueNums, perm } = extFields ?? {}
        group.asked.push(
          [id, code, writeQueueNums, perm].filter(part => part !== undefined).join(' ')
        )
        return response(ResponseCode.SUCCESS)
      })
      server.handle(RequestCode.GET_TOPIC_STATS_INFO, () =>
        response(ResponseCode.SUCCESS, null, {}, TopicStatsTable.encode(TopicStatsTable.of()))
      )
      server.handle(RequestCode.GET_TOPIC_CONFIG, () => {
        const [count, perm] = group.queues
        const config = { topicName: 'T', readQueueNums: count, writeQueueNums: count, perm }
        return response(ResponseCode.SUCCESS, null, {}, TopicConfig.encode(TopicConfig.of(config)))
      })
      await server.start()
      servers.push(server)
      group.addresses.set(id, `${HOST}:${server.port}`)
    }
  }
  const data = () =>
    [...started].map(([brokerName, { addresses }]) => ({
      brokerAddrs: addresses,
      brokerName,
      cluster: 'C',
      enableActingMaster: false
    }))
  const nameServer = servers[0]!
  nameServer.handle(RequestCode.GET_KVLIST_BY_NAMESPACE, () =>
    response(ResponseCode.QUERY_NOT_FOUND)
  )
  nameServer.handle(RequestCode.GET_BROKER_CLUSTER_INFO, () => {
    const info = {
      brokerAddrTable: new Map(data().map(group => [group.brokerName, group])),
      clusterAddrTable: new Map([['C', [...started.keys()]]])
    }
    return response(ResponseCode.SUCCESS, null, {}, Buffer.from(ClusterInfo.encode(info)))
  })
  nameServer.handle(RequestCode.GET_ROUTEINFO_BY_TOPIC, () => {
    const queueDatas = [...started].map(
      ([
        brokerName,
        {
          queues: [count, perm]
        }
      ]) => ({
        brokerName,
        readQueueNums: count,
        writeQueueNums: count,
        perm,
        topicSysFlag: 0
      })
    )
    const route = TopicRouteData.of({ brokerDatas: data(), queueDatas })
    return response(ResponseCode.SUCCESS, null, {}, TopicRouteData.encode(route))
  })
  const run = async (
    line: string,
    given: Platform = platform
  ): Promise<{ status: number; out: string; err: string }> => {
    const output = { out: '', err: '' }
    const status = await runMqadmin(line.split(' '), {
      stdout: text => {
        output.out += text
      },
      stderr: text => {
        output.err += text
      },
      env: { NAMESRV_ADDR: `${HOST}:${nameServer.port}` },
      platform: given
    })
    return { status, ...output }
  }
  return { group: (name: string) => started.get(name)!, run, platform }
}

t.test('a setting that is changed for a cluster is changed at followers too', async t => {
  const { group, run } = await startGroups(t, { a: { ids: [0, 2] } })
  const { asked } = group('a')
  const line = 'updateBrokerConfig -c C -k fileReservedTime -v 71'
  t.match(await run(line), { status: 0, err: '' })
  t.strictSame(asked.splice(0), ['0 25', '2 25', `0 ${RequestCode.UPDATE_CLUSTER_SETTING}`])
  t.match(await run(`${line} -a false`), { status: 0, err: '' })
  t.strictSame(asked, ['0 25'], 'leaders only, as RocketMQ does without -a')
})

t.test('a permission is changed group by group, and each keeps its queues', async t => {
  const { group, run } = await startGroups(t, {
    a: { ids: [0], queues: [4, 4] },
    b: { ids: [0], queues: [8, 6] }
  })
  const [a, b] = [group('a'), group('b')]
  const [address, other] = [a.addresses.get(0), b.addresses.get(0)]
  t.match(await run(`updateTopicPerm -t T -b ${other} -p 4`), {
    status: 0,
    out: `update topic perm from 6 to 4 in ${other} success.\n`
  })
  t.strictSame(b.asked.splice(0), ['0 17 8 4'])
  t.match(await run(`updateTopicPerm -t T -b ${address} -p 4`), {
    status: 0,
    out: 'new perm equals to the old one!\n'
  })
  t.strictSame(a.asked, [])
  t.match(await run('updateTopicPerm -t T -c C -p 2'), {
    status: 0,
    out: `update topic perm from 4 to 2 in ${address} success.\nupdate topic perm from 6 to 2 in ${other} success.\n`
  })
  t.strictSame([a.asked, b.asked], [['0 17 4 2'], ['0 17 8 2']])
  t.match(await run('updateTopicPerm -t T -b 127.0.0.1:1 -p 2'), {
    status: 1,
    err: /leads no broker/
  })
})

t.test('a change waits for a broker group that is electing its leader', async t => {
  const { group, run, platform } = await startGroups(t, { a: { ids: [0] }, b: { ids: [2, 3] } })
  const [a, b] = [group('a'), group('b')]
  const { clock } = platform
  /** Skips the pauses between polls of the cluster, and calls `act` instead. */
  const during = (act: () => void): Platform => {
    let skippedMs = 0
    const after: typeof clock.after = (delayMs, callback) => {
      if (delayMs !== 200) return clock.after(delayMs, callback)
      act()
      skippedMs += 2_000
      return clock.after(0, callback)
    }
    const monotonicMs = (): number => clock.monotonicMs() + skippedMs
    return { ...platform, clock: { ...clock, after, monotonicMs } }
  }
  const leaderless = during(() => {})
  const missed = /b: no leader; the other broker groups were reached/
  t.match(await run('updateTopic -t T -c C', leaderless), { status: 1, err: missed })
  t.strictSame(a.asked.splice(0), ['0 17 4 6'])
  const err = /b: no leader(?!.*may still delete)/
  t.match(await run('deleteTopic -t T -c C', leaderless), { status: 1, out: '', err })
  const deleted = String(RequestCode.DELETE_TOPIC_IN_NAMESRV)
  t.ok(a.asked.splice(0).includes(`0 ${deleted}`), 'nobody is sent to those that deleted it')
  t.strictSame(b.asked, [])

  const elected = during(() => {
    const [[id, address] = [0, '']] = b.addresses
    b.addresses.delete(id)
    b.addresses.set(0, address)
  })
  t.match(await run('updateTopic -t T -c C', elected), { status: 0, err: '' })
  t.strictSame(b.asked, ['2 17 4 6'])
})
