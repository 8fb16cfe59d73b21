// tier: fast
/** Transactions, deduplication keys and cancel records do not end with `fileReservedTime`. */
import t, { type Test } from 'tap'
import { connect } from '../../../src/client/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import { MessageSysFlag } from '../../../src/protocol/index.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import {
  movedPlatform,
  type Settings,
  serving,
  startBroker,
  TestClient,
  until
} from '../helpers.ts'

const HOUR_MS = 3_600_000

async function start(t: Test, settings: Settings) {
  const moved = movedPlatform()
  const namesrvAddr = `127.0.0.1:${(await startNameServer(t)).server.port}`
  const own = { namesrvAddr, mappedFileSizeCommitLog: '262144', fileReservedTime: '1' }
  const broker = await startBroker(t, { ...own, ...settings }, { platform: moved })
  await serving(broker)
  const client = new TestClient(t, broker.address)
  const mq = await connect(namesrvAddr, { logger: silentLogger })
  t.teardown(() => mq.close())
  const fill = async (): Promise<void> => {
    for (let i = 0; i < 10; i++) await client.send('Filler', Buffer.alloc(32_768, 'x'))
  }
  /** Moves the clock and runs the retention. Resolves to whether the first segment is gone. */
  const isTrimmedAfter = async (hours: number): Promise<boolean> => {
    moved.advance(hours * HOUR_MS)
    await broker.store.cleanExpired()
    return broker.store.tables.trim.position > 0
  }
  return { broker, moved, client, mq, fill, isTrimmedAfter }
}

t.test('a deduplication key counts for its own time, and then frees its space', async t => {
  const { broker, mq, fill, isTrimmedAfter } = await start(t, {})
  const { kept } = broker.store.tables
  const send = () => mq.send('T', 1, { deduplicationKey: 'k', deduplicationWindowMs: 5 * HOUR_MS })
  await send()
  await fill()
  t.ok(await isTrimmedAfter(4))
  await until(() => broker.store.raft.log.startPosition > 0)
  t.ok((await send()).isDuplicate)
  await isTrimmedAfter(2)
  t.equal(kept.starts.size, 0)
  t.notOk((await send()).isDuplicate)
})

t.test('a cancellation is reported for cancelReservedTime', async t => {
  const { mq, fill, isTrimmedAfter } = await start(t, { cancelReservedTime: '5' })
  await mq.send('T', 1, { delayMs: HOUR_MS, keys: 'k' })
  const first = await mq.cancel('T', { key: 'k' })
  await fill()
  t.notOk(await isTrimmedAfter(4))
  t.strictSame(await mq.cancel('T', { key: 'k' }), first)
  t.ok(await isTrimmedAfter(6))
})

t.test('a transaction stays undecided for transactionReservedTime', async t => {
  const settings = { transactionReservedTime: '5', transactionCheckInterval: String(HOUR_MS) }
  const { broker, moved, client } = await start(t, settings)
  const half = { sysFlag: MessageSysFlag.transactionPrepared }
  const send = (key: string) =>
    client.send('T', key, { ...half, props: { TRAN_MSG: 'true', PGROUP: 'p', UNIQ_KEY: key } })
  await send('older')
  moved.advance(3 * HOUR_MS)
  await send('younger')
  moved.advance(3 * HOUR_MS)
  await until(() => broker.store.losses.of('transaction') !== null)
  t.equal(broker.store.tables.transactions.size, 1)
})
