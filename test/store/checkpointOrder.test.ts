// tier: fast
/**
 * The order of the writes and syncs of checkpoints and trims, as recorded in `testdata`. After an
 * intended change, run this file with `REWRITE=1`, and review the difference.
 */
import t from 'tap'
import { newGroup } from '../../src/broker/metadata/groups/unusedGroups.ts'
import { newTopic } from '../../src/broker/metadata/topics/index.ts'
import { createRealPlatform } from '../../src/platform/index.ts'
import { SystemTopic } from '../../src/protocol/index.ts'
import { placeholderFor } from '../../src/raft/log/index.ts'
import type { MetaRecord } from '../../src/store/checkpoint/metaRecord.ts'
import { decodeQueue, RecordKind } from '../../src/store/database/tablesCodec.ts'
import type { Command, KeyValueChange } from '../../src/store/index.ts'
import { DiskTrace, idle } from '../helpers/diskTrace.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import { FakeLog } from '../helpers/fakeRaft.ts'
import { MemoryDisk } from '../helpers/memoryDisk.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'
import { MemoryState, message, type Opened, openFake, Waiter } from './helpers.ts'

function describe({ key, value }: KeyValueChange): string {
  const kind = String.fromCharCode(key[0]!)
  if (value === null) return `-${kind}`
  if (kind === RecordKind.queue) {
    const { topic, minOffset, maxOffset, syncedOffset } = decodeQueue(key, value)
    return `${topic} ${minOffset}..${maxOffset} synced ${syncedOffset}`
  }
  if (kind !== RecordKind.meta) return kind
  const meta = JSON.parse(String(value)) as MetaRecord
  const { appliedIndex, appliedPosition, syncedIndex, indexedIndex, clean } = meta
  const indexes = `${appliedIndex} at ${appliedPosition} synced ${syncedIndex} keys ${indexedIndex}`
  return `entry ${indexes}${clean ? ' clean' : ''}`
}

class Script {
  readonly trace = new DiskTrace('/store')
  readonly disk = new MemoryDisk()
  readonly log = new FakeLog()
  readonly state = new MemoryState()
  readonly #logger = new RecordingLogger()
  clock = new FakeClock()
  opened!: Opened

  constructor() {
    const write = this.state.write.bind(this.state)
    this.state.write = (changes, options) => {
      const all = [...changes]
      if (all.length > 0)
        this.trace.note(`state${options.sync ? ', synced' : ''}: ${all.map(describe).join(', ')}`)
      return write(all, options)
    }
  }

  /** Starts a process. One that still runs is killed. */
  start(title: string, bootId: string): Promise<void> {
    const real = createRealPlatform()
    this.disk.kill()
    this.trace.openFiles.clear()
    this.clock = new FakeClock()
    const disk = this.trace.wrap(this.disk.mount())
    const host = { ...real.host, bootId: async () => bootId }
    return this.step(title, async () => {
      this.opened = await openFake('/store', {
        platform: { ...real, disk, clock: this.clock, host },
        logger: this.#logger,
        log: this.log,
        state: this.state,
        checkpointIntervalMs: 1000,
        consumeQueueFileBytes: 40,
        scrubBytesPerSecond: 0
      })
      const { node, store } = this.opened
      this.trace.note(`= ${store.counters.appliedEntries} entries applied again`)
      const trimPrefix = node.trimPrefix.bind(node)
      node.trimPrefix = (index, position) => {
        this.trace.note(`→ trimPrefix ${index}`)
        return trimPrefix(index, position)
      }
    })
  }

  /** Records an action, and the work of the following seconds. */
  async step(title: string, action: () => unknown, seconds = 0): Promise<void> {
    this.trace.step(title)
    await action()
    await idle(this.disk)
    for (let second = 1; second <= seconds; second++) {
      const before = this.trace.lines.length
      this.clock.advance(1000)
      await idle(this.disk)
      if (this.trace.lines.length > before) this.trace.note(`= after ${second} s`)
    }
    for (const { level, message } of this.#logger.lines.splice(0))
      this.trace.note(`${level}: ${message}`)
  }

  /** Commits an entry for each message, given by its topic, and each command. */
  commit(...requests: (string | Command)[]): void {
    const { store, node } = this.opened
    if (!node.ready) node.lead()
    for (const request of requests) {
      if (typeof request === 'string') store.append(message(request, 0, 'body'), new Waiter())
      else void store.execute(request)
      node.commit()
    }
  }

  trimTo(index: number): void {
    this.commit({ type: 'trimPrefix', index, position: this.log.entries[index - 1]!.position })
  }
}

t.test('checkpoints and trims write and sync in the recorded order', async t => {
  const script = new Script()
  const { state, trace } = script
  await script.start('create', 'boot-1')
  await script.step('messages; files are synced after 10 s', () => script.commit('A', 'A', 'B'), 12)
  await script.step('the next sync is 10 s later', () => script.commit('A'), 9)
  await script.step(
    'a topic is deleted: synced at once',
    () => script.commit('B', { type: 'deleteTopic', topic: 'B' }),
    1
  )
  await script.step(
    'the log is not durable yet',
    () => {
      script.opened.node.durableLimit = script.log.commitIndex
      script.commit('A')
    },
    1
  )
  await script.step('the log is durable, and has another message', () => {
    script.opened.node.durableLimit = null
    script.commit('A')
    script.clock.advance(10)
  })
  await script.step('the database fails', () => (state.failing = true), 1)
  await script.step('a message arrives meanwhile', () => script.commit('C'))
  await script.step('the database fails again, which is not logged', () => {}, 2)
  await script.step('the database works', () => (state.failing = false), 2)
  await script.step('a message that is not synced', () => script.commit('A'), 1)
  await script.start('start after a kill', 'boot-1')
  await script.step('a request syncs what the killed process wrote', () =>
    script.opened.store.checkpoint()
  )
  await script.step('a second one has nothing to do', () => script.opened.store.checkpoint())
  await script.step('a message that is not synced', () => script.commit('A'), 1)
  await script.start('start after a power loss', 'boot-2')
  await script.step(
    'a snapshot transfer holds a trim back',
    () => {
      script.opened.node.snapshotFloor = script.log.entries[4]!.position - 1
      script.trimTo(5)
    },
    1
  )
  await script.step('the transfer no longer needs those entries', () => {
    script.opened.node.snapshotFloor += 1
    script.opened.node.reportRole()
  })
  await script.step('a trim fails', () => {
    script.opened.node.snapshotFloor = Number.POSITIVE_INFINITY
    state.failing = true
    script.trimTo(9)
  })
  await script.step('retention retries it', () => (state.failing = false), 10)
  await script.step('a trim is decided during another', async () => {
    script.trimTo(10)
    await new Promise(resolve => setImmediate(resolve))
    script.trimTo(12)
  })
  await script.step('stop', () => {
    script.commit('A')
    return script.opened.store.stop()
  })
  t.strictSame([trace.openFiles.size, script.clock.timers], [0, 0])
  await script.start('start in another boot after a clean stop', 'boot-3')
  const deletion = { type: 'deleteTopic', topic: 'A' } as const
  await script.step('a deleted topic loses its checksums', () => script.commit(deletion), 1)
  await script.step('stop', () => script.opened.store.stop())
  trace.check(t, 'test/store/testdata/checkpoints.txt')
})

t.test('versions, times and the start of the log are restored without a replay', async t => {
  const script = new Script()
  const facts = () => {
    const { topicsVersion, groupsVersion, timeMs, stored, trim } = script.opened.store.tables
    return structuredClone({
      topicsVersion,
      groupsVersion,
      timeMs,
      stored,
      trim
    })
  }
  await script.start('create', 'boot-1')
  script.opened.node.wallAheadMs = 5
  script.commit(
    { type: 'putTopic', topic: newTopic('A', 1) },
    { type: 'putGroup', group: newGroup('G') },
    { type: 'putGroup', group: newGroup('H') },
    'A'
  )
  script.log.timeMs += 1
  await script.step('trim', () => script.trimTo(3))
  const before = facts()
  await script.opened.store.stop()
  await script.start('start', 'boot-2')
  t.strictSame([facts(), script.opened.store.counters.appliedEntries], [before, 0])
})

t.test('a replay after a power loss does not repeat what the tables already have', async t => {
  const script = new Script()
  await script.start('create', 'boot-1')
  script.commit('A')
  const later = message(SystemTopic.TIMER, 0, 'later', { TIMER_DELIVER_MS: '9000000000000' })
  script.opened.store.append(later, new Waiter())
  await script.step('a checkpoint without a sync', () => script.opened.node.commit(), 1)
  await script.start('start', 'boot-2')
  const { store } = script.opened
  t.strictSame([store.counters.appliedEntries, store.tables.timers.count], [3, 1])
})

t.test('a queue keeps its end after a power loss, although its last entry is lost', async t => {
  const script = new Script()
  await script.start('create', 'boot-1')
  await script.step('a checkpoint without a sync', () => script.commit('A', 'A', 'B'), 1)
  const { entries } = script.log
  const lost = entries.at(-2)!
  const location = { ...lost, sizeBytes: lost.bytes.length, headerCrc: 0 }
  entries.splice(-2, 1, placeholderFor(location, 0, lost.timeMs))
  await script.start('start', 'boot-2')
  t.equal(script.opened.store.queues.maxOffset('A', 0), 2, 'its offset is not used again')
})

t.test('a checkpoint of many queues pauses between files, until another one waits', async t => {
  const script = new Script()
  const topics = Array.from({ length: 64 }, (_, i) => `T${i}`)
  const writes = (): number =>
    script.trace.lines.filter(line => line.includes('write consumequeue')).length
  await script.start('create', 'boot-1')
  script.commit(...topics)
  while (writes() === 0) await script.step('wait for the checkpoint', () => {}, 1)
  t.equal(writes(), 1)
  const waiting = script.opened.store.checkpoint()
  await script.step('the pause ends', () => script.clock.advance(4))
  await waiting
  t.equal(writes(), topics.length)
})
