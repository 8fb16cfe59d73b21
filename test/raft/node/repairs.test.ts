// tier: default
import t from 'tap'
import { RepairResult } from '../../../src/raft/core/index.ts'
import type { Entry } from '../../../src/raft/log/index.ts'
import { serveRepair } from '../../../src/raft/node/repairs.ts'
import { chain } from '../log/chain.ts'

t.test('a leader supplies its entry for a damaged one only while it leads', async t => {
  const [entry] = chain(1) as [Entry]
  const headerCrc = entry.bytes.readUInt32BE(60)
  const invoke = async (crc: number, asLeader: boolean, leads: boolean): Promise<unknown[]> => {
    let leadsStill = true
    let read: (entries: Entry[]) => void = () => {}
    const log = { readEntries: () => new Promise<Entry[]>(resolve => (read = resolve)) }
    const query = { to: 'n1', index: 5, headerCrc: crc, asLeader, term: 3, prevTerm: 2 }
    const sent: unknown[] = []
    const responded = serveRepair(
      log,
      query,
      () => leadsStill,
      (_to, { answer }, entries) => sent.push(answer, entries.length)
    )
    leadsStill = leads
    read([entry])
    await responded
    return sent
  }
  t.strictSame(await invoke(-1, true, true), [RepairResult.leaders, 1])
  t.strictSame(await invoke(-1, true, false), [RepairResult.none, 0], 'it may be another one now')
  t.strictSame(
    await invoke(headerCrc, true, false),
    [RepairResult.have, 1],
    'exactly what is missing'
  )
  t.strictSame(await invoke(-1, false, true), [RepairResult.none, 0])
})
