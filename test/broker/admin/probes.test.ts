// tier: thorough (waits for elections in real time)
import t from 'tap'
import type { Broker } from '../../../src/broker/index.ts'
import { handleProbe } from '../../../src/broker/index.ts'
import { ClusterInfo, RequestCode, TopicRouteData } from '../../../src/protocol/index.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import { halt, platform, TestClient, until } from '../helpers.ts'
import { Group } from '../threeMembers.ts'

const statusOf = async (broker: Broker | null, path: string): Promise<number | undefined> =>
  (await handleProbe(broker, path))?.status

t.test('load balancers find the one member that takes writes', async t => {
  const group = await Group.start(t)
  const { leader, followers } = await group.settled()
  const all = (path: string) =>
    Promise.all([leader, ...followers].map(broker => statusOf(broker, path)))
  t.strictSame(await all('/leader'), [200, 503, 503])
  t.strictSame(await all('/haproxy'), [200, 404, 404], 'their connections may stay')
  t.strictSame(await all('/ready'), [200, 200, 200])
  t.strictSame(await all('/live'), [200, 200, 200])
  t.equal(await handleProbe(leader, '/other'), null)
  t.match(await handleProbe(followers[0]!, '/leader'), { body: /^not the leader; n\d leads\n$/ })

  await halt(followers[0]!)
  t.strictSame(
    [await statusOf(followers[0]!, '/ready'), await statusOf(leader, '/leader')],
    [503, 200]
  )
  await group.kill(followers[1]!)
  t.equal(await statusOf(leader, '/leader'), 503, 'without a majority nobody takes writes')
  await until(() => !leader.term.isActive)
  t.equal(await statusOf(leader, '/ready'), 503)
  t.equal(await statusOf(leader, '/haproxy'), 503)
})

t.test('keepalived hears of changes when they happen', async t => {
  const group = await Group.start(t)
  const { leader, followers } = await group.settled()
  t.equal(await statusOf(leader, '/leader/changes'), 200)
  const beganMs = platform.clock.monotonicMs()
  t.equal(await statusOf(followers[0]!, '/leader/changes'), 503)
  const waitedMs = platform.clock.monotonicMs() - beganMs
  t.ok(waitedMs >= 800, `without a change after ${waitedMs} ms`)
  const changes = followers.map(async broker => {
    while (!followers.some(follower => follower.term.isActive))
      await statusOf(broker, '/leader/changes')
    return await statusOf(broker, '/leader/changes')
  })
  await group.kill(leader)
  t.strictSame(
    (await Promise.all(changes)).sort((a, b) => a! - b!),
    [200, 503]
  )
})

for (const settings of [{}, { leaderAddress: '127.0.0.1:9' }])
  t.test(`consumers hear that the leader is lost, with ${JSON.stringify(settings)}`, async t => {
    const group = await Group.start(t, settings)
    const { leader, followers } = await group.settled()
    const notices: string[] = []
    for (const { address } of followers) {
      const client = new TestClient(t, address)
      client.remoting.onRequest(RequestCode.NOTIFY_CONSUMER_IDS_CHANGED, () => {
        notices.push(address)
        return null
      })
      await client.heartbeat('CG', { T: {} })
    }
    // A notice of each heartbeat.
    await until(() => notices.length === 2)
    await group.kill(leader)
    await until(() => notices.length === 4)
    const members = new Set(followers.map(({ address }) => address))
    t.strictSame(new Set(notices.slice(2)), members, 'from all that live')
  })

t.test('a broker that is still starting lives, and is not ready', async t => {
  const paths = ['/live', '/ready', '/leader']
  t.strictSame(await Promise.all(paths.map(path => statusOf(null, path))), [200, 503, 503])
})

t.test('clients get leaderAddress for the leader, tools get the members', async t => {
  const { server } = await startNameServer(t)
  const leaderAddress = '127.0.0.1:9'
  const group = await Group.start(t, { leaderAddress, namesrvAddr: `127.0.0.1:${server.port}` })
  const client = new TestClient(t, `127.0.0.1:${server.port}`)
  const reported = async (): Promise<{
    clients: string | undefined
    tools: string | undefined
  }> => {
    const route = await client.invoke(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: 'TBW102' })
    const cluster = await client.invoke(RequestCode.GET_BROKER_CLUSTER_INFO)
    const [data] = route.body === null ? [] : TopicRouteData.decode(route.body).brokerDatas
    const tools = ClusterInfo.decode(cluster.body).brokerAddrTable.get('b')?.brokerAddrs.get(0)
    return { clients: data?.brokerAddrs.get(0), tools }
  }
  const { leader } = await group.settled()
  let now = await reported()
  while (now.tools !== leader.address) now = await reported()
  t.equal(now.clients, leaderAddress)
  await group.kill(leader)
  const seen = new Set<string | undefined>()
  while (now.tools === leader.address || now.tools === undefined) {
    now = await reported()
    seen.add(now.clients)
  }
  t.strictSame([...seen], [leaderAddress], 'whoever leads, and if nobody does')
})
