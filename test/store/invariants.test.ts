// tier: fast
/** Trips each assertion of the store (docs/internals/coverage.md). */
import t, { type Test } from 'tap'
import { ENTRY_HEADER_BYTES, EntryKind } from '../../src/raft/index.ts'
import { CommandBatch } from '../../src/store/append/batch.ts'
import { PendingBatches } from '../../src/store/append/pendingBatches.ts'
import { ConsumeQueue } from '../../src/store/queues/consumeQueue.ts'
import { FakeLog } from '../helpers/fakeRaft.ts'
import { message, type Opened, openFake, openLeader, pull, send, Waiter } from './helpers.ts'

/** Returns a leader that has stored one message, and a copy of that entry's bytes. */
async function withMessage(t: Test): Promise<Opened & { bytes: Buffer }> {
  const opened = await openLeader(t.testdir())
  t.teardown(() => opened.store.stop({ graceMs: 0 }))
  await send(opened.store, message('T', 0, 'body'))
  opened.node.automatic = false
  return { ...opened, bytes: Buffer.from(opened.log.entries.at(-1)!.bytes) }
}

const MALFORMED: [string, (bytes: Buffer) => Buffer, RegExp][] = [
  ['a truncated message', bytes => bytes.subarray(0, -1), /contains only valid messages/],
  ['surplus bytes', bytes => Buffer.concat([bytes, Buffer.alloc(1)]), /fill its entry/]
]
for (const [what, change, error] of MALFORMED)
  t.test(`a batch with ${what} does not enter the log`, async t => {
    const { store, node, log, bytes } = await withMessage(t)
    const entries = log.entries.length
    const command = { type: 'deleteOffsets', group: 'G' } as const
    t.equal(store.appendCopies({ bytes: change(bytes), count: 1 }, command, new Waiter()), null)
    t.throws(() => node.propose(true), error)
    t.equal(log.entries.length, entries)
  })

const CONTRADICTIONS: [string, (bytes: Buffer, position: number) => Buffer, RegExp][] = [
  ['is no message', bytes => bytes.fill(0), /no message: unknown magic/],
  ['names another position', bytes => bytes, /has the physical offset/],
  ['repeats a queue offset', at, /has 1 messages, but the next has offset 0/]
]
for (const [what, change, error] of CONTRADICTIONS)
  t.test(`a committed record that ${what} stops the member`, async t => {
    const { node, log, bytes } = await withMessage(t)
    log.append(EntryKind.messages, 0, 1, change(bytes, log.endPosition))
    t.throws(() => node.commit(), error)
  })

/** Moves the entry's message to an entry at `position`. */
function at(bytes: Buffer, position: number): Buffer {
  bytes.writeBigInt64BE(BigInt(position + ENTRY_HEADER_BYTES), ENTRY_HEADER_BYTES + 28)
  return bytes
}

t.test('an entry with more than its messages stops the member', async t => {
  const { node, log, bytes } = await withMessage(t)
  log.append(EntryKind.messages, 0, 0, bytes)
  t.throws(() => node.commit(), /bytes after its messages/)
})

for (const [what, step] of [
  ['skipped', 1],
  ['repeated', -1]
] as const)
  t.test(`an entry that is ${what} stops the member`, async t => {
    const { node, log } = await withMessage(t)
    for (let i = 0; i < 2; i++) log.append(EntryKind.noop, 0, 0, Buffer.alloc(ENTRY_HEADER_BYTES))
    node.appliedIndex += step
    t.throws(() => node.commit(), /each entry is applied once and in order/)
  })

t.test('a checkpoint whose queues are ahead of its tables stops the member', async t => {
  const directory = t.testdir()
  const first = await openLeader(directory)
  await send(first.store, message('T', 0, 'body'))
  await first.store.stop()
  const { state, log } = first
  const key = Buffer.from('M')
  let meta = { appliedIndex: 0 }
  for await (const [record] of state.entries(key, Buffer.from('N')))
    meta = JSON.parse(record![1].toString())
  const changed = { ...meta, appliedIndex: 0, queuesIndex: meta.appliedIndex }
  await state.write([{ key, value: Buffer.from(JSON.stringify(changed)) }], { sync: true })
  const uncommitted = new FakeLog(log.entries)
  const { store, node } = await openFake(directory, { state, log: uncommitted })
  t.teardown(() => store.stop())
  t.throws(() => node.commit(), /the tables never lag behind the queues/)
})

t.test('a leader that misses the apply of its own batch stops', async t => {
  const pending = new PendingBatches()
  pending.close(new CommandBatch())
  t.equal(pending.applied(4, 2), null, 'it is not taken yet')
  const batch = pending.take()!
  t.equal(pending.applied(4, 2), null, 'it has no index yet')
  batch.appended(5, 2)
  t.equal(pending.applied(4, 2), null, 'an entry of the core precedes it')
  t.equal(pending.applied(6, 3), null, 'another leader has replaced it')
  t.throws(() => pending.applied(6, 2), /a leader applies each of its batches/)
})

t.test('a queue with messages cannot begin at another offset', async t => {
  const queue = new ConsumeQueue('T', 0, 0, 0)
  queue.beginAt(5)
  queue.append(64, 100, 0)
  t.throws(() => queue.beginAt(9), /a queue begins before its first message/)
})

t.test('a pull fails rather than deliver the bytes of another position', async t => {
  const { store, log, bytes } = await withMessage(t)
  const stored = log.entries.at(-1)!.bytes
  at(stored, 4096)
  await t.rejects(pull(store, {}), /a unit points to a message/)
  bytes.copy(stored)
  t.equal((await pull(store, {})).messageCount, 1, 'the member keeps running')
})
