// tier: default
/** A leader fills the KV table of a replaced name server from the others. */
import t, { type Test } from 'tap'
import { GROUP_LOGS } from '../../src/broker/cluster/registration/formerLogs.ts'
import { Admin } from '../../src/client/index.ts'
import { eventually, newDirectory, startBroker } from '../broker/helpers.ts'
import { clientOptions } from '../helpers/checklist.ts'
import { startNameServer } from './helpers.ts'

/** A name server that can start again at its address, with its file or without. */
async function replaceable(t: Test) {
  let running = await startNameServer(t, { directory: newDirectory() })
  const listenPort = String(running.server.port)
  const address = `127.0.0.1:${listenPort}`
  const admin = new Admin({ nameServers: address, ...clientOptions })
  t.teardown(() => admin.close())
  const list = async (namespace: string): Promise<Record<string, string>> =>
    Object.fromEntries(await admin.nameServers.kvList(namespace).catch(() => []))
  return {
    address,
    kv: admin.nameServers,
    list,
    /** Resolves when the leader has finished with it. */
    filled: () => eventually(async () => Object.keys(await list(GROUP_LOGS)).join() === 'a'),
    marked: () => eventually(async () => Object.keys(await list(GROUP_LOGS)).length === 2),
    stop: () => running.stop(),
    async start(directory = running.directory) {
      running = await startNameServer(t, { directory, settings: { listenPort } })
    }
  }
}

async function twoNameServers(t: Test) {
  const [first, second] = [await replaceable(t), await replaceable(t)]
  await startBroker(t, { brokerName: 'a', namesrvAddr: `${first.address};${second.address}` })
  await Promise.all([first.filled(), second.filled()])
  for (const { kv } of [first, second]) {
    await kv.putKv('ORDER_TOPIC_CONFIG', 'Orders', 'a:4')
    await kv.putKv('owners', 'Orders', 'shop')
  }
  return { first, second }
}

t.test('a name server without a file gets all entries, and one with a file gets none', async t => {
  const { first, second } = await twoNameServers(t)
  await second.stop()
  await second.start(newDirectory())
  await second.filled()
  for (const namespace of ['ORDER_TOPIC_CONFIG', 'owners', GROUP_LOGS])
    t.strictSame(await second.list(namespace), await first.list(namespace), namespace)

  await second.kv.deleteKv('owners', 'Orders')
  await second.stop()
  await second.start()
  await eventually(async () => 'a' in (await second.list('LEDGERMQ_BROKER_GROUPS')))
  t.strictSame(await second.list('owners'), {})
})

t.test('the copy waits for a name server that is down, and keeps newer entries', async t => {
  const { first, second } = await twoNameServers(t)
  await Promise.all([first.stop(), second.stop()])
  await second.start(newDirectory())
  await second.marked()
  await second.kv.putKv('owners', 'Orders', 'billing')
  await first.start()
  await second.filled()
  t.strictSame(await second.list('ORDER_TOPIC_CONFIG'), { Orders: 'a:4' })
  t.strictSame(await second.list('owners'), { Orders: 'billing' })
})
