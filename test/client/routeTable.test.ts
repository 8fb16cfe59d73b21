// tier: default
import t from 'tap'
import type { NameServers } from '../../src/client/cluster/nameServers.ts'
import { Outages } from '../../src/client/cluster/outages.ts'
import { RouteCache } from '../../src/client/cluster/routeCache.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { ResponseCode, response, TopicRouteData } from '../../src/protocol/index.ts'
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
