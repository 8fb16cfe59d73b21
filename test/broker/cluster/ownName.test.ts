// tier: thorough (starts many brokers)
/** An empty broker does not take the name of another one in silence. */
import t from 'tap'
import { findings } from '../../../src/broker/admin/conditions/index.ts'
import { type Broker, handleProbe } from '../../../src/broker/index.ts'
import { RequestCode } from '../../../src/protocol/index.ts'
import { freePorts } from '../../helpers/freePorts.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import {
  eventually,
  halt,
  newDirectory,
  type Settings,
  serving,
  startBroker,
  TestClient,
  until
} from '../helpers.ts'

async function names(broker: Broker): Promise<string[]> {
  const found = (await findings(broker)).filter(({ condition }) => /^name[HT]/.test(condition.name))
  return found.map(({ condition, details }) => `${condition.name}: ${details}`)
}

/** A name server, and a broker with one message that it lists. */
async function withFirst(t: Parameters<typeof startBroker>[0], own: Settings = {}) {
  const { server } = await startNameServer(t)
  const settings = { namesrvAddr: `127.0.0.1:${server.port}` }
  const first = await startBroker(t, { ...settings, ...own })
  await serving(first)
  await new TestClient(t, first.address).send('Orders', 'm')
  return { settings, first }
}

t.test('the second broker is rejected, with lines that make both one group', async t => {
  const [port = 0, otherPort = 0] = await freePorts(2)
  const own = { storePathRootDir: newDirectory(), listenPort: String(port) }
  const other = { storePathRootDir: newDirectory(), haListenPort: String(otherPort) }
  const { settings, first } = await withFirst(t, own)
  const rejection = await startBroker(t, { ...settings, ...other }).then(String, String)
  t.match(rejection, `${first.address} has the same brokerName`)
  const lines = Object.fromEntries(
    [...rejection.matchAll(/^ {2}(\w+)=(.*)$/gm)].map(m => m.slice(1))
  )
  await halt(first)
  await serving(await startBroker(t, { ...settings, ...own, ...lines, dLegerSelfId: 'n0' }))
  const second = await startBroker(t, { ...settings, ...other, ...lines, dLegerSelfId: 'n1' })
  await until(() => second.member.hasState())
  t.equal(second.store.queues.maxOffset('Orders', 0), 1)
})

t.test(
  'an empty broker that reaches the name server later stays out until it is renamed',
  async t => {
    const { settings, first } = await withFirst(t)
    const storePathRootDir = newDirectory()
    const second = await startBroker(t, { storePathRootDir })
    await serving(second)
    second.config.update([['namesrvAddr', settings.namesrvAddr]])
    await until(() => second.registration.conflictingAddress !== null)
    await halt(first)
    second.registration.registerNow()
    await second.topics.ensureDeadLetter('g')
    t.strictSame(await names(second), [`nameHeldByOther: ${first.address}`])
    t.match(await handleProbe(second, '/ready'), { status: 503, body: first.address })
    await halt(second)
    await serving(await startBroker(t, { ...settings, storePathRootDir, brokerName: 'own' }))
    const nameServer = new TestClient(t, settings.namesrvAddr)
    const route = () => nameServer.invoke(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: 'own' })
    await eventually(async () => (await route()).code === 0)
  }
)

t.test('after the first broker is gone, only a non-replica takes its name', async t => {
  const { settings, first } = await withFirst(t)
  await halt(first)
  const replica = await startBroker(t, { ...settings, enableControllerMode: 'true' })
  await until(() => replica.registration.conflictingAddress !== null)
  const storePathRootDir = newDirectory()
  const next = await startBroker(t, { ...settings, storePathRootDir })
  await until(() => next.registration.replaced !== null)
  t.strictSame(await names(next), [`nameTakenOver: ${first.address}`])
  await halt(next)
  const again = await startBroker(t, { ...settings, storePathRootDir })
  await serving(again)
  await again.topics.ensureDeadLetter('g')
  t.strictSame(await names(again), [], 'the same store at another address is no conflict')
})
