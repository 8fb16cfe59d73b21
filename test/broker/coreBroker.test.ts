// tier: fast
import t, { type Test } from 'tap'
import { LiveConfig, openCoreBroker } from '../../src/broker/index.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { Enforcement, RequestCode, ResponseCode, SystemTopic } from '../../src/protocol/index.ts'
import {
  halt,
  newDirectory,
  platform,
  type Settings,
  serving,
  small,
  startBroker,
  TestClient,
  until
} from './helpers.ts'

/** Resolves to a broker without features that serves, and a client of it. */
async function startCore(t: Test, settings: Settings = {}): Promise<TestClient> {
  const entries = Object.entries({ ...small, storePathRootDir: newDirectory(), ...settings })
  const broker = await openCoreBroker(new LiveConfig(entries, {}, platform), platform, silentLogger)
  t.teardown(() => Promise.all([broker.stop(), broker.stop()]))
  await broker.start()
  await until(() => broker.topics.find(SystemTopic.AUTO_CREATE) !== undefined)
  return new TestClient(t, broker.address)
}

t.test('the core rejects each message that needs a feature, and serves on', async t => {
  const client = await startCore(t)
  const needingFeatures: Record<string, string>[] = [
    { DELAY: '1' },
    { TIMER_DELAY_SEC: '5' },
    { TRAN_MSG: 'true', PGROUP: 'P' },
    { INNER_MULTI_DISPATCH: '%LMQ%a' },
    { _SYS_MSG_PRIORITY_: '1' }
  ]
  for (const props of needingFeatures)
    t.not(
      (await client.send('T', 'x', { props })).code,
      ResponseCode.SUCCESS,
      Object.keys(props)[0]!
    )
  for (const topic of [SystemTopic.SCHEDULE, SystemTopic.TIMER, SystemTopic.TRANS_HALF])
    t.not((await client.send(topic, 'x')).code, ResponseCode.SUCCESS, topic)
  t.equal((await client.send('T', 'plain')).code, ResponseCode.SUCCESS)
  t.strictSame(
    (await client.read('T', 0)).map(({ body }) => body.toString()),
    ['plain']
  )
  const filtered = await client.pull('T', 0, 0, { subscription: 'a = 1', expressionType: 'SQL92' })
  t.match(filtered.remark, /does not support/)
})

t.test('the core denies a request that a proxy wants checked', async t => {
  const client = await startCore(t)
  const fields = { consumerGroup: 'G', [Enforcement.AUTHORIZATION]: 'true' }
  const { code } = await client.invoke(RequestCode.GET_CONSUMER_LIST_BY_GROUP, fields)
  t.equal(code, ResponseCode.NO_PERMISSION)
})

for (const [key, value, feature] of [
  ['authenticationEnabled', 'true', 'accounts'],
  ['authorizationEnabled', 'true', 'accounts'],
  ['aclEnable', 'true', 'accounts'],
  ['enablePropertyFilter', 'true', 'sqlFilter'],
  ['brokerRole', 'SYNC_MASTER', 'slaves']
] as const)
  t.test(`the core does not start with ${key}=${value}`, async t => {
    await t.rejects(
      startCore(t, { [key]: value }),
      new RegExp(`${key} requires the feature ${feature}`)
    )
  })

t.test(
  'the core does not start on a log with quotas, which a whole broker still opens',
  async t => {
    const settings = { storePathRootDir: newDirectory() }
    const whole = await startBroker(t, settings)
    await serving(whole)
    await whole.quotas.change('', () => ({ topics: 1 }))
    await halt(whole)
    await t.test('the core', async t => {
      await t.rejects(startCore(t, settings), /the log requires the feature quotas/)
    })
    await serving(await startBroker(t, settings))
  }
)

t.test('the core does not open a log with a delayed message', async t => {
  const settings = { storePathRootDir: newDirectory() }
  const whole = await startBroker(t, settings)
  await serving(whole)
  await new TestClient(t, whole.address).send('T', 'x', { props: { DELAY: '18' } })
  await halt(whole)
  await t.rejects(startCore(t, settings), /delay/)
})
