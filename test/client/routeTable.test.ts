// tier: default
import t from 'tap'
import type { NameServers } from '../../src/client/cluster/nameServers.ts'
import { Outages } from '../../src/client/cluster/outages.ts'
import { RouteCache } from '../../src/client/cluster/routeCache.ts'
import { silentLogger } from '../../src/platform/index.ts'
import {
  BrokerData,
  compareText,
  ResponseCode,
  response,
  TopicRouteData
} from '../../src/protocol/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

const outages = new Outages(new FakeClock(), silentLogger)

t.test('a full table of routes forgets those that are not used', async t => {
  const body = TopicRouteData.encode(TopicRouteData.of())
  const nameServers = {
    call: async () => ({
      address: 'n:1',
      command: response(ResponseCode.SUCCESS, null, null, body)
    })
  } as unknown as NameServers
  const clock = new FakeClock()
  const routes = new RouteCache(nameServers, clock, outages, 30_000)
  routes.watch('Watched')
  await routes.get('Watched')
  for (let n = 0; n < 20_000; n++) {
    await routes.get(`T${n}`)
    if (n % 100 === 0) routes.known('Used')
    if (n === 0) await routes.get('Used')
  }
  t.ok(routes.known('T19999'))
  t.ok(routes.known('Used'))
  t.ok(routes.known('Watched'))
  t.equal(routes.known('T5'), null)
  routes.close()
})

t.test('a broker that is queried for a route is distinguished from a name server', async t => {
  const call = async (): Promise<unknown> => ({
    address: 'b:10911',
    command: response(ResponseCode.REQUEST_CODE_NOT_SUPPORTED, 'request type 105 not supported')
  })
  const nameServers = { call } as unknown as NameServers
  const routes = new RouteCache(nameServers, new FakeClock(), outages, 30_000)
  await t.rejects(routes.get('T'), {
    code: 'BAD_ARGUMENT',
    message: /^b:10911 is not a name server: pass the address of one/
  })
  routes.close()
})

t.test('a deleted topic is no longer polled, unless it is used or subscribed to', async t => {
  const body = TopicRouteData.encode(TopicRouteData.of())
  const existing = new Set(['Kept', 'Deleted', 'Used', 'Subscribed'])
  const polled = new Set<string>()
  const call = async (_: number, { topic }: { topic: string }): Promise<unknown> => {
    polled.add(topic)
    const code = existing.has(topic) ? ResponseCode.SUCCESS : ResponseCode.TOPIC_NOT_EXIST
    return { address: 'n:1', command: response(code, null, null, body) }
  }
  const clock = new FakeClock()
  const routes = new RouteCache({ call } as unknown as NameServers, clock, outages, 30_000)
  const evicted: string[] = []
  routes.onEvicted(topic => evicted.push(topic))
  routes.watch('Subscribed')
  for (const topic of [...existing, 'Mistyped']) {
    routes.watchWhileUsed(topic)
    await routes.get(topic)
  }
  for (const topic of ['Deleted', 'Used', 'Subscribed']) existing.delete(topic)
  for (let poll = 1; poll <= 24; poll++) {
    polled.clear()
    routes.known('Used')
    clock.advance(30_000)
    await new Promise(resolve => setImmediate(resolve))
    if (poll === 19) t.strictSame(evicted, [], 'a name server may lose a topic for a while')
  }
  t.strictSame([...polled].sort(compareText), ['Kept', 'Subscribed', 'Used'])
  t.strictSame(new Set(evicted), new Set(['Deleted', 'Mistyped']))
  t.equal(routes.known('Deleted'), null)
  t.ok(routes.known('Used'))
  routes.close()
})

t.test('a used route is refreshed until each of its groups has a leader', async t => {
  let brokerId = 1
  let queries = 0
  const call = async (): Promise<unknown> => {
    queries++
    const brokerDatas = [0, brokerId].map((id, n) =>
      BrokerData.of({ cluster: 'C', brokerName: `b${n}`, brokerAddrs: new Map([[id, `b${n}:1`]]) })
    )
    const body = TopicRouteData.encode(TopicRouteData.of({ brokerDatas }))
    return { address: 'n:1', command: response(ResponseCode.SUCCESS, null, null, body) }
  }
  const clock = new FakeClock()
  const routes = new RouteCache({ call } as unknown as NameServers, clock, outages, 30_000)
  const use = async (ms: number): Promise<number> => {
    clock.advance(ms)
    await routes.get('T')
    await new Promise(setImmediate)
    return queries
  }
  t.same([await use(0), await use(499), await use(1)], [1, 1, 2])
  brokerId = 0
  t.same([await use(500), await use(5_000)], [3, 3])
  t.equal(routes.broker('b1')?.addresses.get(0), 'b1:1')
  routes.close()
})
