// tier: fast
import t from 'tap'
import type { AppendRejection } from '../../src/store/append/append.ts'
import type { CommandWaiter } from '../../src/store/append/batch.ts'
import { OffsetCommits, type OffsetCommitsHost } from '../../src/store/append/offsetCommits.ts'
import type { Command } from '../../src/store/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

const BACK = { mayGoBack: true }
const at = (offset: number, queueId = 0) => ({ group: 'G', topic: 'T', queueId, offset })
const turn = (): Promise<void> => new Promise(resolve => setImmediate(resolve))

/** A leader whose queues have the stored offset 5. Its commands end when the test says so. */
class Leader {
  readonly clock = new FakeClock()
  readonly offsets: OffsetCommits
  rejection: AppendRejection | null = null
  isReady = true
  readonly #pending: CommandWaiter[] = []
  readonly #events: string[] = []

  constructor() {
    const host = {
      clock: this.clock,
      tables: { consumerOffset: () => 5 },
      isReady: () => this.isReady,
      leaderId: () => null,
      propose: (command: Extract<Command, { type: 'setOffsets' }>, waiter: CommandWaiter) => {
        const offsets = command.offsets.map(({ queueId, offset }) => `${queueId}=${offset}`)
        this.#events.push([command.type, ...offsets].join(' '))
        if (this.rejection === null) this.#pending.push(waiter)
        return this.rejection
      }
    }
    this.offsets = new OffsetCommits(host as unknown as OffsetCommitsHost, 100)
  }

  watch(name: string, promise: Promise<void>): void {
    promise.then(
      () => this.#events.push(name),
      (error: Error) => this.#events.push(`${name}: ${error.name}`)
    )
  }

  /** Resolves to the commands and outcomes since the last call, after `ms` have passed. */
  async after(ms: number): Promise<string[]> {
    this.clock.advance(ms)
    await turn()
    return this.#events.splice(0)
  }

  /** Ends the oldest command, and resolves like `after`. */
  end(failure?: 'timeout' | 'notLeader'): Promise<string[]> {
    const waiter = this.#pending.shift()!
    if (failure === undefined) waiter.applied({ changed: true, granted: [] })
    else waiter.failed(failure)
    return this.after(0)
  }
}

t.test('the last offset of each queue is proposed 100 ms after the first commit', async t => {
  const leader = new Leader()
  const { offsets, clock } = leader
  for (const old of [4, 5]) t.ok(offsets.commit(at(old)))
  t.equal(clock.timers, 0, 'offsets that change nothing are dropped')
  offsets.commit(at(7))
  t.strictSame(await leader.after(99), [])
  for (const offset of [9, 8]) offsets.commit(at(offset))
  offsets.commit(at(6, 1))
  offsets.commit(at(2, 1), BACK)
  offsets.commit(at(3, 1))
  leader.watch('stored', offsets.commitAndWait(at(3, 1)))
  t.strictSame(await leader.after(1), ['setOffsets 1=3', 'commitOffsets 0=9'])
  t.strictSame(await leader.end(), [], 'a waiter needs both commands')
  t.strictSame(await leader.end(), ['stored'])
  offsets.commit(at(1), BACK)
  offsets.flush()
  t.equal(clock.timers, 0)
  t.strictSame(await leader.after(0), ['setOffsets 0=1'])
})

t.test('a commit of an offset that is in flight waits for it, and adds nothing', async t => {
  const leader = new Leader()
  const { offsets } = leader
  for (const offset of [7, 9]) {
    offsets.commit(at(offset))
    t.strictSame(await leader.after(100), [`commitOffsets 0=${offset}`])
  }
  leader.watch('same', offsets.commitAndWait(at(8)))
  leader.watch('other', offsets.commitAndWait(at(5, 1)))
  t.strictSame(await leader.after(100), ['commitOffsets', 'other'])
  for (const events of [[], [], ['same']]) t.strictSame(await leader.end(), events)
})

t.test('an offset that was held since before a reset is dropped for 10 s', async t => {
  const leader = new Leader()
  const { offsets } = leader
  offsets.commit(at(1), BACK)
  await leader.after(10_000)
  leader.watch('held', offsets.commitAndWait(at(9), { ageMs: 10_001 }))
  offsets.commit(at(2), { ageMs: 10_000 })
  offsets.commit(at(9), { ageMs: 10_001 })
  t.strictSame(await leader.after(100), ['commitOffsets 0=2', 'held'])
  offsets.commit(at(5, 1))
  offsets.commit(at(9), { ageMs: 20_000 })
  t.strictSame(await leader.after(100), ['commitOffsets 0=9'], 'the reset is forgotten')
})

t.test(
  'failed offsets are retried unless newer ones exist, and a query waits for that',
  async t => {
    const leader = new Leader()
    const { offsets } = leader
    for (const queueId of [0, 1, 2]) offsets.commit(at(7, queueId))
    leader.watch('commit', offsets.commitAndWait(at(7)))
    leader.watch('query', offsets.awaitApplied())
    offsets.commit(at(8, 1))
    t.strictSame(await leader.after(100), ['commitOffsets 0=7 1=7 2=7', 'commitOffsets 1=8'])
    offsets.commit(at(9, 2))
    t.strictSame(await leader.end('timeout'), ['commit: StoreError'])
    t.strictSame(await leader.end(), [])
    leader.rejection = 'busy'
    t.strictSame(await leader.after(100), ['commitOffsets 2=9 0=7'])
    leader.rejection = null
    t.strictSame(await leader.after(100), ['commitOffsets 2=9 0=7'])
    offsets.commit(at(10))
    leader.watch('later query', offsets.awaitApplied())
    t.strictSame(await leader.end(), ['commitOffsets 0=10', 'query'])
    t.strictSame(await leader.end(), ['later query'])
    leader.watch('idle query', offsets.awaitApplied())
    t.strictSame(await leader.after(1000), ['idle query'])
  }
)

t.test('a lost leadership ends all waits, and the next one inherits nothing', async t => {
  const leader = new Leader()
  const { offsets, clock } = leader
  offsets.commit(at(1), BACK)
  leader.watch('query', offsets.awaitApplied())
  leader.watch('commit', offsets.commitAndWait(at(7, 1)))
  leader.isReady = false
  offsets.clear('notLeader')
  t.strictSame(await leader.after(1), ['setOffsets 0=1', 'commit: NotLeaderError', 'query'])
  t.notOk(offsets.commit(at(8)))
  leader.watch('follower', offsets.commitAndWait(at(8)))
  t.strictSame(await leader.end('notLeader'), ['follower: NotLeaderError'])
  t.equal(clock.timers, 0)
  leader.isReady = true
  offsets.commit(at(6), { ageMs: 1000 })
  t.strictSame(await leader.after(100), ['commitOffsets 0=6'])
  t.strictSame(await leader.end(), [])
})
