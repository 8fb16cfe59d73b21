// tier: fast
/** What the applier and the catch-up of followers do when a read of the log fails or must wait. */
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import {
  DamagedEntryError,
  type Entry,
  type RaftLog,
  TrimmedError
} from '../../../src/raft/log/index.ts'
import { Applier } from '../../../src/raft/node/applier.ts'
import { CatchUp } from '../../../src/raft/node/catchUp.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { chain } from '../log/chain.ts'

const SHORTAGE = Object.assign(new Error('too many open files'), { code: 'EMFILE' })
const DAMAGE = new DamagedEntryError({
  index: 1,
  position: 0,
  sizeBytes: 64,
  term: 2,
  headerCrc: 1
})
const BROKEN = new Error('broken')

/** Returns a log of two entries on disk, whose first read has this outcome. */
function logWith(first: Error | Entry[] | null): RaftLog {
  let next = first
  const readEntries = async (): Promise<Entry[]> => {
    const outcome = next ?? chain(2, 1)
    next = null
    if (outcome instanceof Error) throw outcome
    return outcome
  }
  return { recentEntries: () => null, readEntries, release: () => {} } as unknown as RaftLog
}

async function passSecond(clock: FakeClock): Promise<void> {
  await setImmediate()
  clock.advance(1000)
  await setImmediate()
}

function applierOf(
  log: RaftLog,
  clock: FakeClock,
  calls: string[],
  mustWait = () => false
): Applier {
  return new Applier(log, clock, 0, {
    apply: entries => calls.push(`${entries.length} entries`),
    applied: () => {},
    mustWait,
    failed: error => calls.push(error.message)
  })
}

for (const [what, outcome, expected] of [
  ['retries after a shortage', SHORTAGE, '2 entries'],
  ['stops the member after another error', BROKEN, 'broken'],
  ['stops the member if a committed entry is missing', [], 'committed entry 1 is not in the log']
] as [string, Error | Entry[], string][])
  t.test(`the applier ${what}`, async t => {
    const [clock, calls] = [new FakeClock(), []]
    applierOf(logWith(outcome), clock, calls).commitTo(2)
    await passSecond(clock)
    t.strictSame(calls, [expected])
  })

t.test('the applier continues at a damaged entry once that is repaired', async t => {
  const [clock, calls] = [new FakeClock(), []]
  const applier = applierOf(logWith(DAMAGE), clock, calls)
  applier.commitTo(2)
  await passSecond(clock)
  t.strictSame(calls, [])
  applier.pump()
  await setImmediate()
  t.strictSame(calls, ['2 entries'])
})

t.test('the applier waits while the state machine is behind', async t => {
  const [clock, calls] = [new FakeClock(), []]
  let isBehind = true
  applierOf(logWith(null), clock, calls, () => isBehind).commitTo(2)
  await passSecond(clock)
  t.strictSame(calls, [])
  isBehind = false
  await passSecond(clock)
  t.strictSame(calls, ['2 entries'])
})

for (const [what, outcome, losesLeadership, expected] of [
  ['is retried after a shortage', SHORTAGE, false, ['2 entries']],
  ['returns nothing at a damaged entry', DAMAGE, false, ['0 entries']],
  ['returns nothing at a trimmed entry', new TrimmedError('entry 1', 5, 0), false, ['0 entries']],
  ['stops the member after another error', BROKEN, false, ['broken']],
  ['is dropped with the leadership', null, true, []],
  ['that fails is dropped with the leadership', BROKEN, true, []]
] as const)
  t.test(`a read for a follower ${what}`, async t => {
    const clock = new FakeClock()
    const calls: string[] = []
    const catchUp = new CatchUp(logWith(outcome), clock, {
      entriesRead: (_, entries) => calls.push(`${entries.length} entries`),
      readFailed: (_, error) => calls.push(error.message),
      commitsAreSlow: () => false
    })
    catchUp.request({ peer: 'n1', requestId: 1, firstIndex: 1, lastIndex: 2, maxBytes: 1000 })
    if (losesLeadership) catchUp.clear()
    await passSecond(clock)
    t.strictSame(calls, expected)
    t.equal(catchUp.entryAt('n1', 2)?.index, outcome === SHORTAGE ? 2 : undefined)
  })
