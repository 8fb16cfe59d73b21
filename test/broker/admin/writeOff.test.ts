// tier: thorough (restarts brokers on a real disk)
/** A single broker whose old files an operator has deleted (R-D15, R-D17). */
import t, { type Test } from 'tap'
import { writeOff } from '../../../src/broker/admin/writeOff.ts'
import type { Broker } from '../../../src/broker/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import type { RaftNode } from '../../../src/raft/index.ts'
import { rebuildStore } from '../../../src/store/index.ts'
import { smallSegments, TableClient } from '../compacted.ts'
import {
  eventually,
  halt,
  movedPlatform,
  newDirectory,
  platform,
  serving,
  startBroker,
  until
} from '../helpers.ts'

const HOUR_MS = 3_600_000
const OLD_SEGMENTS = ['raft/data/00000000000000000000', 'raft/data/00000000000000065536']

/** Resolves to a stopped broker with one message of each kind in its first segment. */
async function filled(t: Test) {
  const directory = newDirectory()
  const moved = movedPlatform()
  const settings = { ...smallSegments, storePathRootDir: directory }
  const client = new TableClient(t, '')
  const start = async (): Promise<Broker> => {
    const broker = await startBroker(t, settings, { platform: moved })
    await serving(broker)
    client.address = broker.address
    return broker
  }
  const remove = async (paths: string[]): Promise<void> => {
    for (const path of paths) await platform.disk.remove(`${directory}/${path}`)
  }
  const broker = await start()
  await client.create('Table')
  await client.put('Table', 'a=1 b=1')
  await client.put('T', 'popped=1')
  t.equal((await client.popped('T', { invisibleMs: HOUR_MS })).length, 1)
  await client.put('T', 'waiting=1')
  await client.put('T', 'timer=1', { TIMER_DELAY_MS: String(HOUR_MS) })
  const props = { TRAN_MSG: 'true', PGROUP: 'PG', UNIQ_KEY: 'half' }
  await client.send('T', 'half', { props, sysFlag: 4 })
  for (let i = 0; i < 3; i++) await client.send('Filler', Buffer.alloc(40_000))
  await client.put('Table', 'b=2')
  await client.put('T', 'kept=2')
  await halt(broker)
  return { directory, moved, client, start, remove }
}

t.test('segments that are deleted while it runs cost only their messages', async t => {
  const { directory, moved, client, start, remove } = await filled(t)
  const broker = await start()
  const { tables, raft } = broker.store
  const pending = () => [
    tables.timers.count,
    tables.transactions.size,
    [...tables.pops.all()].length
  ]
  await remove(OLD_SEGMENTS.slice(0, 1))
  await until(() => raft.log.lost.faults.length > 0)
  await client.put('T', 'later=3')
  t.strictSame(pending(), [1, 1, 1])
  t.match((await writeOff(broker, false)).text, 'T: 2 messages, 2 not consumed by G')
  t.equal(await client.table('Table'), '2:b=2')
  const bodies: string[] = []
  await eventually(async () => bodies.push(...(await client.drain('T'))) >= 2)
  t.strictSame(bodies, ['2', '3'])
  moved.advance(2 * HOUR_MS)
  await until(() => pending().every(count => count === 0))
  await halt(broker)
  const rebuild = rebuildStore({ platform, logger: silentLogger, directory, everything: true })
  await t.rejects(rebuild, /written-off entries/)
  await client.nextTick(await start())
  t.equal(await client.table('Table'), '2:b=2')
})

t.test('segments that are deleted with their index and queues are written off', async t => {
  const { client, start, remove } = await filled(t)
  await remove([...OLD_SEGMENTS, 'raft/index', 'consumequeue/T', 'pages'])
  const broker = await start()
  await client.put('T', 'later=3')
  t.match((await writeOff(broker, false)).text, /Filler: 2 messages.*T: an unknown number/s)
  const [first, second, third] = await Promise.all(
    (broker.store.raft as RaftNode)
      .segments()
      .map(({ firstIndex }) => broker.store.raft.log.readEntries(firstIndex, 1))
  )
  for (const entries of [first, second]) t.equal(entries![0]!.timeMs, third![0]!.timeMs)
  const read = () => eventually(() => client.table('T').catch(() => null))
  t.equal(await read(), '2:kept=2 3:later=3')
  await halt(broker)
  const again = await start()
  t.strictSame(again.store.raft.log.lost.faults, [])
  t.equal(await read(), '2:kept=2 3:later=3')
})
