// tier: default
import t, { type Test } from 'tap'
import { RateLimit } from '../../src/client/consume/rateLimit.ts'
import { connect } from '../../src/client/index.ts'
import { ClientInstance, resolveOptions } from '../../src/client/parts.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { RequestCode, ResponseCode, response } from '../../src/protocol/index.ts'
import { platform } from '../broker/helpers.ts'
import { Collector } from './cluster.ts'
import { ScriptedBroker, ScriptedNameServer } from './scriptedCluster.ts'

const RATES = {
  group: 'G',
  ratePerSecond: 10,
  rateByKey: null,
  globalConcurrency: null,
  liteTopics: null
}

/** Two broker groups, `b` and `c`. The first grants one permit at a time, the second two. */
async function twoGroups(t: Test) {
  const names = new ScriptedNameServer(t)
  const [first, second] = [new ScriptedBroker(t), new ScriptedBroker(t)]
  const script: { refusal: number | null } = { refusal: null }
  for (const code of [RequestCode.TAKE_PERMITS, RequestCode.GET_REPORTS]) {
    first.server.handle(code, () => response(script.refusal ?? 0, null, { permits: '1' }))
    second.server.handle(code, () =>
      code === RequestCode.GET_REPORTS
        ? response(script.refusal ?? 0)
        : response(0, null, { permits: '2' })
    )
  }
  await Promise.all([names, first, second].map(({ server }) => server.start()))
  names.leader = first.address
  names.others.set('c', second.address)
  return { names, first, script }
}

/** Creates the rate limit of a consumer of topic `T`, whose clock the test controls. */
function rateLimitOf(t: Test, nameServers: string, monotonicMs: () => number) {
  const clock = { ...platform.clock, monotonicMs }
  const instance = new ClientInstance(
    resolveOptions({ nameServers, logger: silentLogger, platform: { ...platform, clock } }),
    { producerGroups: [], consumer: null }
  )
  t.teardown(() => instance.close())
  return { instance, limit: new RateLimit(instance, RATES, () => ['T']) }
}

for (const sign of ['its route', 'its answer, as behind a proxy'])
  t.test(`the next group counts while the first has no leader by ${sign}`, async t => {
    const { names, first, script } = await twoGroups(t)
    let nowMs = 0
    const { instance, limit } = rateLimitOf(t, names.address, () => nowMs)
    const permitsAt = async (atMs: number): Promise<number> => {
      nowMs = atMs
      await instance.routes.refresh('T')
      return limit.permits(5, false)
    }
    t.equal(await permitsAt(0), 1)
    if (sign === 'its route') names.leader = null
    else script.refusal = ResponseCode.SERVICE_NOT_AVAILABLE
    t.strictSame([await permitsAt(1_000), await permitsAt(10_900)], [0, 0], 'during an election')
    t.equal(await permitsAt(11_000), 2)

    names.leader = first.address
    script.refusal = null
    while ((await permitsAt(nowMs + 2_000)) !== 1);
    script.refusal = ResponseCode.SERVICE_NOT_AVAILABLE
    t.equal(await permitsAt(nowMs + 2_000), 0, 'the next election has its own time')
  })

/** A rate limit whose requests are held until the test grants their permits. */
async function heldRequests(t: Test) {
  const { names, first } = await twoGroups(t)
  const grants = new Collector<(permits: number) => void>()
  first.server.handle(
    RequestCode.TAKE_PERMITS,
    () =>
      new Promise(resolve =>
        grants.add(permits => resolve(response(0, null, { permits: String(permits) })))
      )
  )
  const { instance, limit } = rateLimitOf(t, names.address, () => 0)
  await instance.routes.refresh('T')
  return { limit, grants }
}

t.test('a rebalance does not interrupt a request that does not wait', async t => {
  const { limit, grants } = await heldRequests(t)
  const permits = limit.permits(1, false)
  const [grant] = await grants.reach(1)
  limit.interrupt()
  grant!(1)
  t.equal(await permits, 1)
})

t.test('the permits of an interrupted wait go to the next one', async t => {
  const { limit, grants } = await heldRequests(t)
  const interrupted = limit.permits(5, true)
  await grants.reach(1)
  limit.interrupt()
  t.equal(await interrupted, 0)
  const next = limit.permits(2, true)
  const [grant] = await grants.reach(2)
  grant!(5)
  t.equal(await next, 2)
  t.equal(await limit.permits(5, false), 3, 'the rest is kept')
})

t.test('brokers without rate limits and progress are named as the reason', async t => {
  const { names, script } = await twoGroups(t)
  script.refusal = ResponseCode.REQUEST_CODE_NOT_SUPPORTED
  await using mq = await connect(names.address, { logger: silentLogger })
  const rejection = { code: 'REFUSED', message: /LedgerMQ brokers/ }
  for (const rates of [{ ratePerSecond: 1 }, { rateByKey: 1 }])
    await t.rejects(
      mq.consume('T', { group: 'G', ...rates }, () => {}),
      rejection
    )
  await t.rejects(mq.progress('T', 'id'), rejection)
})
