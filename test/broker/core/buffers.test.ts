// tier: fast
import t from 'tap'
import { LiveConfig } from '../../../src/broker/index.ts'
import { CommitTimeout } from '../../../src/store/append/commitTimeout.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'
import { halt, platform, serving, startBroker, TestClient, TIMEOUT_MS, until } from '../helpers.ts'

const MIB = 2 ** 20
const withMib = (mib: number) => ({ ...platform, budgetBytes: mib * MIB })

t.test('default sizes shrink with a budget below 1 GiB', async t => {
  const sizes = (mib: number): number[] => {
    const { values } = new LiveConfig([['storePathRootDir', '/store']], {}, withMib(mib))
    return [values.tailCacheBytes, values.tieredStoreCacheBytes, values.forwardHoldMaxBytes].map(
      bytes => bytes / MIB
    )
  }
  t.strictSame([512, 1024, 2048].flatMap(sizes), [32, 32, 16, 64, 64, 32, 64, 64, 32])
})

t.test('the shares count buffers, and a size that does not fit applies with a warning', async t => {
  const logger = new RecordingLogger()
  const warnings = t.capture(logger, 'warn')
  const broker = await startBroker(
    t,
    { tailCacheBytes: String(64 * MIB) },
    { logger, platform: withMib(512) }
  )
  t.equal(broker.config.values.tailCacheBytes, 64 * MIB)
  t.equal(warnings().filter(({ args }) => args[0].startsWith('LMQ3640')).length, 1)
  t.equal(broker.limits.all.find(({ name }) => name === 'uncommitted sends')?.max, 16 * MIB)
  await serving(broker)
  await new TestClient(t, broker.address).send('T', 'body')
  const { log, caches, connections } = broker.platform.memory.shares
  t.ok(log.usedBytes >= 4 * MIB, 'one message retains a whole block')
  t.ok(caches.usedBytes > 0 && connections.usedBytes > 0)
  await halt(broker)
  t.strictSame([caches.usedBytes, connections.usedBytes], [0, 0])
})

t.test("concurrent large sends that exceed the log's share wait, and are stored", async t => {
  // A send that times out on a slow disk admits further ones, which may be rejected.
  t.intercept(CommitTimeout.prototype, 'ms', { value: TIMEOUT_MS })
  const broker = await startBroker(t, {}, { platform: withMib(512) })
  await serving(broker)
  const clients = Array.from({ length: 16 }, () => new TestClient(t, broker.address))
  for (const client of clients) await client.send('T', 'body')
  const body = Buffer.alloc(4_000_000)
  const replies = await Promise.all(clients.map(client => client.send('T', body)))
  t.notMatch(replies.map(({ remark }) => remark).join(), /busy/)
  await until(() => broker.store.queues.maxOffset('T', 0) === 32)
  t.equal(broker.platform.memory.shares.input.usedBytes, 0)
})
