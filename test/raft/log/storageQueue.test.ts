// tier: fast
/** Interleaves writes, syncs and truncations at random, and checks each report against the disk. */
import { deepStrictEqual } from 'node:assert'
import t from 'tap'
import { compareText } from '../../../src/protocol/index.ts'
import { type Entry, EntryKind, type FlushMode } from '../../../src/raft/log/index.ts'
import { type QueueOptions, StorageQueue } from '../../../src/raft/log/storageQueue.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { sized } from '../../helpers/needs.ts'
import { seededRandom } from './harness.ts'

const MIB = 1024 * 1024
const turn = (): Promise<void> => new Promise(resolve => setImmediate(resolve))

interface Operation {
  readonly kind: 'write' | 'sync' | 'cut'
  end(code?: string): void
}

/** A queue whose disk operations end when the test says so. */
class Rig {
  readonly clock = new FakeClock()
  readonly queue: StorageQueue
  readonly running: Operation[] = []
  /** The log in memory, in the page cache, and on disk. */
  readonly entries: Entry[] = []
  readonly cached: Entry[] = []
  durable: Entry[] = []
  /** Entries in each write. */
  readonly writes: number[] = []
  readonly failures: string[] = []
  readonly violations: string[] = []
  written = 0
  synced = 0
  isShort = false
  #mark = 0
  #writeSeq = 0
  #reportedSeq = 0

  constructor(flushMode: FlushMode) {
    const writer = {
      append: async (entries: readonly Entry[]) => {
        this.writes.push(entries.length)
        await this.#begin('write')
        this.#expect(entries[0]!.index === this.cached.length + 1, 'a write continues the log')
        this.cached.push(...entries)
        if (flushMode === 'sync') this.durable = [...this.cached]
      },
      sync: async () => {
        const covered = [...this.cached]
        await this.#begin('sync')
        this.durable = covered
      },
      zeroFrom: async (end: number) => {
        this.#expect(this.#mark <= end, 'the mark is lowered first')
        await this.#begin('cut')
        this.cached.splice(end)
      },
      // journal.test.ts has writes that overlap.
      writes: { sustainedMs: 0 },
      takeRolled: () => false,
      endsAt() {}
    }
    const acknowledged = {
      raise: (index: number) => (this.#mark = Math.max(this.#mark, index)),
      lower: async (index: number) => (this.#mark = Math.min(this.#mark, index))
    }
    const journal = { release() {}, clear: async () => {} }
    const { clock } = this
    const options = { clock, writer, journal, acknowledged, flushMode, flushIntervalMs: 50 }
    this.queue = new StorageQueue(options as unknown as QueueOptions, {
      written: ({ writeSeq, lastIndex, term }) => {
        const last = this.entries[lastIndex - 1]
        this.#expect(this.#has(this.cached, lastIndex), 'a reported entry is written')
        this.#expect(term === (last?.term ?? 0) && lastIndex <= this.#mark, 'term and mark match')
        const noop = this.entries.slice(0, lastIndex).findLast(e => e.kind === EntryKind.noop)
        this.#expect(this.#has(this.durable, noop?.index ?? 0), 'a no-op is synced (R-D12)')
        this.#expect(writeSeq > this.#reportedSeq, 'reports are in order')
        this.#reportedSeq = writeSeq
        this.written = lastIndex
      },
      synced: index => {
        this.#expect(this.#has(this.durable, index), 'a synced entry is on disk')
        this.synced = index
      },
      short: shortage => {
        this.#expect(this.isShort === (shortage === null), 'only changes are reported')
        this.isShort = shortage !== null
      },
      failed: operation => void this.failures.push(operation),
      journaled() {},
      progressed() {},
      beforeWrite: () => null,
      beforeTruncate: async () => {}
    })
  }

  append(term: number, kind: EntryKind = EntryKind.messages, length = 10): void {
    const entry = { index: this.entries.length + 1, term, kind, bytes: { length } } as Entry
    this.entries.push(entry)
    this.queue.write([entry], ++this.#writeSeq)
  }

  /** Truncates. Positions are counted in entries. */
  truncate(fromIndex: number): void {
    const end = fromIndex - 1
    this.entries.length = end
    this.written = Math.min(this.written, end)
    this.synced = Math.min(this.synced, end)
    const lastTerm = this.entries.at(-1)?.term ?? 0
    const cut = { kind: 'cut', fromIndex, lastTerm, end, positions: [], forgets: false } as const
    this.queue.truncate({ ...cut, writeSeq: ++this.#writeSeq })
  }

  /** Ends all operations, and those that follow them. */
  async finish(): Promise<void> {
    for (await turn(); this.running.length > 0; await turn()) this.running[0]!.end()
  }

  #has(disk: readonly Entry[], lastIndex: number): boolean {
    const isInLog = lastIndex <= this.entries.length
    return isInLog && this.entries.slice(0, lastIndex).every((entry, at) => disk[at] === entry)
  }

  /** The queue would report an exception as a failure of the disk. */
  #expect(condition: boolean, rule: string): void {
    if (!condition) this.violations.push(rule)
  }

  #begin(kind: Operation['kind']): Promise<void> {
    const kinds = [kind, ...this.running.map(other => other.kind)].sort(compareText).join()
    this.#expect(kinds === kind || kinds === 'sync,write', `no overlap of ${kinds} (R-D4)`)
    return new Promise((resolve, reject) => {
      const operation: Operation = {
        kind,
        end: code => {
          this.running.splice(this.running.indexOf(operation), 1)
          if (code === undefined) resolve()
          else reject(Object.assign(new Error(code), { code }))
        }
      }
      this.running.push(operation)
    })
  }
}

async function shuffled(seed: number, flushMode: FlushMode): Promise<Rig> {
  const { below } = seededRandom(seed)
  const rig = new Rig(flushMode)
  for (let step = 0, term = 1; step < 30; step++) {
    const choice = below(12)
    const operation = rig.running[below(rig.running.length)]
    if (choice < 3) rig.append(term)
    else if (choice < 4) rig.append(++term, EntryKind.noop)
    else if (choice < 5 && rig.entries.length > 0)
      rig.truncate(Math.max(1, rig.entries.length - below(3)))
    else if (choice < 7) rig.clock.advance(choice === 5 ? 50 : 250)
    else operation?.end(choice === 7 && operation.kind !== 'sync' ? 'ENOSPC' : undefined)
    await turn()
  }
  return rig
}

for (const flushMode of ['sync', 'async'] as const) {
  t.test(`a queue reports only what the disk has, and in the end all (${flushMode})`, async t => {
    for (let seed = 1; seed <= sized(40, 400); seed++) {
      const rig = await shuffled(seed, flushMode)
      const { queue, clock, entries } = rig
      if (seed % 2 === 0 && !rig.isShort) {
        const drained = queue.drain().then(() => [rig.running.length, rig.written])
        await rig.finish()
        deepStrictEqual(await drained, [0, entries.length], `seed ${seed} is drained`)
        void queue.syncNow()
      } else for (await rig.finish(); clock.timers > 0; await rig.finish()) clock.advance(250)
      await rig.finish()
      const { violations, failures, written, synced, durable, isShort } = rig
      deepStrictEqual(
        { seed, violations, failures, written, synced, durable, isShort, left: queue.queuedBytes },
        {
          ...{ seed, violations: [], failures: [], isShort: false, left: 0 },
          ...{ written: entries.length, synced: entries.length, durable: entries }
        }
      )
    }
    t.pass('all seeds')
  })

  t.test(`a queue that has stopped or failed begins no more writes (${flushMode})`, async t => {
    for (let seed = 1; seed <= sized(40, 400); seed++) {
      const rig = await shuffled(seed, flushMode)
      const { queue, running } = rig
      const drained = queue.drain()
      const isFailing = seed % 2 === 0 && running.length > 0
      if (isFailing) running[0]!.end('EIO')
      else queue.stop()
      await drained
      await turn()
      const writes = rig.writes.length
      const left = queue.idle().then(() => running.length)
      await rig.finish()
      deepStrictEqual(
        [
          seed,
          await left,
          rig.writes.length,
          rig.failures.length,
          rig.clock.timers,
          rig.violations
        ],
        [seed, 0, writes, isFailing ? 1 : 0, 0, []]
      )
    }
    t.pass('all seeds')
  })
}

t.test('waiting entries are written together until they reach 8 MiB', async t => {
  const rig = new Rig('sync')
  for (const mib of [1, 4, 4, 9, 7, 2, 1]) rig.append(1, EntryKind.messages, mib * MIB)
  t.equal(rig.queue.queuedBytes, 28 * MIB)
  await rig.finish()
  t.strictSame(rig.writes, [1, 2, 1, 2, 1])
})
