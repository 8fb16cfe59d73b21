// tier: fast
import t from 'tap'
import type { AppendMessage } from '../../../src/raft/core/index.ts'
import type { Entry } from '../../../src/raft/log/index.ts'
import type { CatchUp } from '../../../src/raft/node/catchUp.ts'
import { Outgoing } from '../../../src/raft/node/outgoing.ts'
import type { Transport } from '../../../src/raft/node/transport/transport.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { flip, Process, SEGMENT_BYTES } from '../log/harness.ts'

/** Sends the entries 2 and 3 of a log of four that are on the disk only. Resolves to those sent. */
async function sendEvicted(
  meanwhile: (fixture: { disk: MemoryDisk; made: Entry[]; state: { term: number } }) => void,
  bodyBytes = 100
): Promise<{ made: Buffer[]; sent: Buffer[][] }> {
  const disk = new MemoryDisk()
  const writer = await Process.start(disk)
  const made = Array.from({ length: 4 }, () => writer.append(bodyBytes))
  await writer.written()
  await writer.stop()
  const leader = await Process.start(disk, { tailCacheBytes: 0 })
  const state = { term: 1 }
  const buffered: Buffer[][] = []
  const sent: Buffer[][] = []
  const transport: Pick<Transport, 'send' | 'flush'> = {
    send: (_to, _message, entries) => buffered.push(entries.map(({ bytes }) => bytes)),
    flush: () => sent.push(...buffered.splice(0))
  }
  const outgoing = new Outgoing(
    leader.clock,
    leader.log,
    transport as Transport,
    { entryAt: () => null } as unknown as CatchUp,
    () => state.term,
    () => null
  )
  const payloadBytes = 2 * made[0]!.bytes.length
  const message = { type: 'append', term: 1, prevIndex: 1, count: 2, payloadBytes } as AppendMessage
  outgoing.send({ kind: 'send', to: 'n1', message, mayWait: false })
  meanwhile({ disk, made, state })
  await leader.rest(50)
  return { made: made.map(({ bytes }) => bytes), sent }
}

t.test('entries that have left the cache are read, and then sent', async t => {
  const { made, sent } = await sendEvicted(() => {})
  t.strictSame(sent, [made.slice(1, 3)])
})

t.test('also if they are in different segments', async t => {
  const { made, sent } = await sendEvicted(() => {}, 0.4 * SEGMENT_BYTES)
  t.strictSame(sent, [made.slice(1, 3)])
})

t.test('they are not sent if the term ends during the read', async t => {
  t.strictSame((await sendEvicted(({ state }) => state.term++)).sent, [])
})

t.test('an append is not sent with fewer entries than it announces', async t => {
  for (const damaged of [1, 2])
    t.strictSame((await sendEvicted(({ disk, made }) => flip(disk, made[damaged]!, 90))).sent, [])
})
