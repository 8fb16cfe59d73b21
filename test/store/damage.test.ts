// tier: thorough (a long series of cases)
/** Files that were made from the log and are damaged: what a reader sees, and that they are built again. */
import { cp, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { createRealPlatform, type Logger, silentLogger } from '../../src/platform/index.ts'
import { ENTRY_HEADER_BYTES, EntryKind } from '../../src/raft/index.ts'
import { dumpState, loadState } from '../../src/store/checkpoint/stateDump.ts'
import { StateDamagedError } from '../../src/store/database/keyValueStore.ts'
import type { StoreOptions } from '../../src/store/index.ts'
import { UNIT_BYTES } from '../../src/store/queues/consumeQueue.ts'
import type { ScrubStatus } from '../../src/store/repair/scrubber.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import { FakeLog } from '../helpers/fakeRaft.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'
import {
  bodies,
  fingerprint,
  MemoryState,
  message,
  type Opened,
  openFake,
  openLeader,
  pull,
  send
} from './helpers.ts'

const { disk } = createRealPlatform()
const FILE_UNITS = 1200
const OPTIONS = { consumeQueueFileBytes: FILE_UNITS * UNIT_BYTES }
const COUNT = 1500
const DEADLINE_MS = 120_000
const PUT_TOPIC = {
  type: 'putTopic',
  topic: {
    topicName: 'T',
    readQueueNums: 4,
    writeQueueNums: 4,
    perm: 6,
    topicFilterType: 'SINGLE_TAG',
    topicSysFlag: 0,
    order: false
  }
} as const

/** Units are read from the files only after a restart: an active queue stays in memory. */
async function fill(opened: Opened, count: number, from = 0): Promise<void> {
  const { store } = opened
  let all: Promise<unknown>[] = []
  for (let i = from; i < from + count; i++) {
    if (i % 100 === 0) {
      await Promise.all(all)
      all = []
    }
    all.push(send(store, message('T', 0, `body ${i}`, { TAGS: `tag${i % 3}`, KEYS: `key${i}` })))
    if (i % 10 === 0) all.push(send(store, message('U', 1, `other ${i}`)))
  }
  await Promise.all(all)
}

interface Stopped {
  readonly directory: string
  readonly log: FakeLog
  readonly state: MemoryState
}

function copyOf(log: FakeLog): FakeLog {
  const copy = new FakeLog([...log.entries])
  copy.learn(log)
  copy.startPosition = log.startPosition
  return copy
}

async function copied({ directory, log, state }: Stopped, to: string): Promise<Stopped> {
  await cp(directory, to, { recursive: true })
  const pairs = new MemoryState()
  pairs.pairs = new Map(state.pairs)
  return { directory: to, log: copyOf(log), state: pairs }
}

function open(stopped: Stopped, logger: Logger = silentLogger): Promise<Opened> {
  return openFake(stopped.directory, { log: stopped.log, state: stopped.state, logger, ...OPTIONS })
}

function fileOf(directory: string, queue: string, firstUnit: number): string {
  const name = String(firstUnit * UNIT_BYTES).padStart(20, '0')
  return join(directory, 'consumequeue', queue, name)
}

async function change(path: string, how: (bytes: Buffer) => Buffer): Promise<void> {
  await disk.writeFileAtomic(path, how(Buffer.from(await disk.readFile(path))))
}

async function until(what: string, holds: () => boolean): Promise<void> {
  const end = Date.now() + DEADLINE_MS
  while (!holds()) {
    if (Date.now() > end) throw new Error(`in vain: ${what}`)
    await new Promise(resolve => setTimeout(resolve, 5))
  }
}

/** Pulls again until it works; how often it was rejected. */
async function pullAgain(
  opened: Opened,
  offset: number
): Promise<{ texts: string[]; refused: number }> {
  const end = Date.now() + DEADLINE_MS
  for (let rejected = 0; ; rejected++) {
    try {
      return {
        texts: bodies(await pull(opened.store, { offset, maxMessages: 4 })),
        refused: rejected
      }
    } catch (error) {
      if (Date.now() > end) throw error
      await new Promise(resolve => setTimeout(resolve, 5))
    }
  }
}

const DAMAGE: Record<string, (directory: string) => Promise<void>> = {
  'a flipped bit in a position': directory =>
    change(fileOf(directory, 'T/0', 0), bytes => {
      bytes[3 * UNIT_BYTES + 6]! ^= 1
      return bytes
    }),
  'a flipped bit in a tag': directory =>
    change(fileOf(directory, 'T/0', 0), bytes => {
      bytes[3 * UNIT_BYTES + 19]! ^= 1
      return bytes
    }),
  'a block of zeros': directory =>
    change(fileOf(directory, 'T/0', 0), bytes => bytes.fill(0, 0, 4096)),
  'a block of another queue': async directory => {
    const other = await disk.readFile(fileOf(directory, 'U/1', 0))
    await change(fileOf(directory, 'T/0', 0), bytes => {
      other.copy(bytes, 0, 0, 200)
      return bytes
    })
  },
  'a block of another place in the file': directory =>
    change(fileOf(directory, 'T/0', 0), bytes => {
      bytes.copy(bytes, 0, 1024 * UNIT_BYTES, 1100 * UNIT_BYTES)
      return bytes
    }),
  'a file that is too short': directory =>
    change(fileOf(directory, 'T/0', 0), bytes => bytes.subarray(0, 1000)),
  'an empty file': directory => change(fileOf(directory, 'T/0', 0), () => Buffer.alloc(0)),
  'a missing file': directory => disk.remove(fileOf(directory, 'T/0', 0)),
  'a missing queue': directory => disk.remove(join(directory, 'consumequeue/T/0')),
  'no queues at all': directory => disk.remove(join(directory, 'consumequeue'))
}

t.test('a damaged consume queue shows nothing wrong, and is built again', async t => {
  const root = t.testdir()
  const first = await openLeader(join(root, 'first'), OPTIONS)
  await fill(first, COUNT)
  const before = (await fingerprint(first.store)) as { queues: unknown }
  await first.store.stop()
  const { log, state } = first
  const stopped = { directory: join(root, 'first'), log, state }
  for (const [what, damage] of Object.entries(DAMAGE)) {
    const copy = await copied(stopped, join(root, what))
    await damage(copy.directory)
    const again = await open(copy)
    const got = await pullAgain(again, 0)
    t.strictSame(got.texts, ['body 0', 'body 1', 'body 2', 'body 3'], what)
    t.ok(got.refused > 0, `${what}: it was noticed`)
    for (const offset of [1022, FILE_UNITS - 2, COUNT - 2]) {
      t.equal((await pullAgain(again, offset)).texts[0], `body ${offset}`, what)
    }
    const tagged = await pull(again.store, { tagHashes: new Set([hashOf('tag0')]), maxMessages: 3 })
    t.strictSame(bodies(tagged), ['body 0', 'body 3', 'body 6'], what)
    again.node.lead()
    again.node.automatic = true
    await fill(again, 20, COUNT)
    await again.store.stop()
    const third = await open(copy)
    const end = await pullAgain(third, COUNT + 18)
    t.strictSame([end.texts[0], end.refused], [`body ${COUNT + 18}`, 0], `${what}: it stays whole`)
    if (what.startsWith('no queues')) {
      await third.store.lookups.units('U', 1, 0, 1).catch(() => {})
      await until('everything is whole', () => third.store.runtime().damage.queueBlocks === 0)
      const { queues } = (await fingerprint(third.store)) as { queues: unknown[][] }
      const units = (list: unknown): unknown =>
        JSON.parse(JSON.stringify(list))[0][4].slice(0, COUNT)
      t.strictSame(units(queues), units(before.queues), 'the same units as ever')
    }
    await third.store.stop()
  }
})

function hashOf(tag: string): number {
  let hash = 0
  for (const char of tag) hash = (Math.imul(hash, 31) + char.charCodeAt(0)) | 0
  return hash
}

t.test('a queue that was deleted and made again is built from its second life', async t => {
  const directory = t.testdir()
  const first = await openLeader(directory, OPTIONS)
  await fill(first, 500)
  await first.store.execute({ type: 'deleteTopic', topic: 'T' })
  await first.store.execute(PUT_TOPIC)
  await fill(first, 400, 5000)
  await first.store.stop()
  await DAMAGE['a missing queue']!(directory)
  const again = await open({ ...first, directory })
  t.equal((await pullAgain(again, 500)).texts[0], 'body 5000')
  t.equal((await pullAgain(again, 899)).texts[0], 'body 5399')
  await again.store.stop()
})

// Only the longer queue fills its first block.
for (const count of [400, 1300])
  t.test(`a damaged queue of ${count} units of a trimmed log is built from the rest`, async t => {
    const directory = t.testdir()
    const first = await openLeader(directory, OPTIONS)
    first.log.segmentEntries = 2
    await fill(first, count)
    const { log } = first
    const half = Math.floor(log.entries.length / 2)
    const index = half - (half % 2) + 1
    const { position } = log.entries[index - 1]!
    await first.store.execute({ type: 'trimPrefix', index, position })
    await until('the log is trimmed', () => log.startPosition === position)
    await until('the trim is done', () => first.store.queues.minOffset('T', 0) > 0)
    const min = first.store.queues.minOffset('T', 0)
    t.ok(min > 0 && min < 1024, `trimmed up to unit ${min}`)
    await first.store.stop()
    await DAMAGE['a missing queue']!(directory)
    const again = await open({ ...first, directory })
    t.equal((await pullAgain(again, min)).texts[0], `body ${min}`)
    t.equal((await pullAgain(again, count - 1)).texts[0], `body ${count - 1}`)
    await again.store.stop()
    const once = await open({ ...first, directory })
    const got = await pullAgain(once, min)
    t.equal(got.refused, 0, 'the zeros in front have a checksum too')
    await once.store.stop()
  })

/** As a snapshot leaves it: a log without its beginning, and queues that begin in the middle of their first block. */
async function installed(directory: string, count: number): Promise<Stopped> {
  const giver = await openLeader(join(directory, 'giver'), OPTIONS)
  await fill(giver, count)
  await giver.store.stop()
  const statePath = join(directory, 'dump')
  const { index } = await dumpState(disk, giver.state, statePath)
  const log = giver.log.fork()
  const { index: firstIndex, position } = log.entries.find(e => e.bytes.includes('body 100'))!
  const { endPosition } = log
  log.startPosition = position
  const state = new MemoryState()
  const install = {
    snapshotId: 's',
    index,
    endPosition,
    firstIndex,
    firstPosition: position,
    statePath
  }
  await loadState(disk, state, install, await createRealPlatform().host.bootId())
  const stopped = { directory: join(directory, 'taker'), log, state }
  await (await open(stopped)).store.stop()
  return stopped
}

async function goOn(stopped: Stopped, count: number, from: number): Promise<void> {
  const opened = await open(stopped)
  opened.node.lead()
  opened.node.automatic = true
  await fill(opened, count, from)
  await opened.store.stop()
}

t.test('a queue installed from a snapshot has checksums from its first unit on', async t => {
  const directory = t.testdir()
  for (const [what, count] of [
    ['a block that grows', 300],
    ['a block that is full', COUNT]
  ] as const) {
    const stopped = await installed(join(directory, what), count)
    for (const damage of ['a file that is too short', 'a flipped bit in a tag'] as const) {
      const copy = await copied(stopped, join(directory, what, damage))
      const once = await open(copy)
      const min = once.store.queues.minOffset('T', 0)
      t.ok(min > 20 && min < 1000, `it begins with unit ${min}`)
      t.same((await pullAgain(once, min)).refused, 0, `${what}: it is whole`)
      await once.store.stop()
      await change(fileOf(copy.directory, 'T/0', 0), bytes =>
        damage === 'a flipped bit in a tag'
          ? bytes.fill(
              bytes[min * UNIT_BYTES + 19]! ^ 1,
              min * UNIT_BYTES + 19,
              min * UNIT_BYTES + 20
            )
          : bytes.subarray(0, 1)
      )
      // Nobody reads it before it grows: then there are zeros where units were.
      await goOn(copy, 20, count)
      const again = await open(copy)
      const got = await pullAgain(again, min)
      t.equal(got.texts[0], `body ${min}`, `${what}, ${damage}: nothing is passed over`)
      t.ok(got.refused > 0, 'it was noticed')
      t.equal((await pullAgain(again, count + 19)).texts[0], `body ${count + 19}`)
      await again.store.stop()
      await goOn(copy, 20, count + 20)
      const third = await open(copy)
      const { texts, refused } = await pullAgain(third, min)
      t.strictSame([texts[0], refused], [`body ${min}`, 0], 'it stays whole')
      await third.store.stop()
    }
  }
})

t.test('a part of the log that cannot be read is waited for', async t => {
  const directory = t.testdir()
  const first = await openLeader(directory, OPTIONS)
  await fill(first, 300)
  await first.store.stop()
  await DAMAGE['a flipped bit in a tag']!(directory)
  const { log } = first
  log.damagedFrom = log.entries[2]!.position
  const again = await open({ ...first, directory })
  const { reads } = log
  await t.rejects(pull(again.store, {}), /rebuilt/)
  await until('it is tried again', () => log.reads > reads + 3)
  await t.rejects(pull(again.store, {}), /rebuilt/)
  log.damagedFrom = Number.MAX_SAFE_INTEGER
  t.equal((await pullAgain(again, 0)).texts[0], 'body 0')
  await again.store.stop()
})

t.test('a pull that waits gets the messages of a damaged queue', async t => {
  const directory = t.testdir()
  const first = await openLeader(directory, OPTIONS)
  await fill(first, 300)
  await first.store.stop()
  await DAMAGE['a flipped bit in a tag']!(directory)
  const { log } = first
  log.damagedFrom = log.entries[2]!.position
  const again = await open({ ...first, directory })
  await t.rejects(pull(again.store, { repairTimeoutMs: 20 }), /rebuilt/, 'not for ever')
  const longTimeout = pull(again.store, { repairTimeoutMs: 20_000 })
  log.damagedFrom = Number.MAX_SAFE_INTEGER
  t.equal(bodies(await longTimeout)[0], 'body 0')
  await again.store.stop()
})

/** Returns a leader whose only block of T, with ten units, is being rebuilt. Its read waits. */
async function rebuilding(directory: string, more: Partial<StoreOptions> = {}) {
  const first = await openLeader(directory, OPTIONS)
  await fill(first, 10)
  await first.store.stop()
  await DAMAGE['a flipped bit in a tag']!(directory)
  const { log, state } = first
  const logger = new RecordingLogger()
  const opened = await openLeader(directory, { log, state, logger, ...OPTIONS, ...more })
  const readEntries = log.readEntries.bind(log)
  const paused = new Promise<() => void>(resolvePaused => {
    log.readEntries = (...range) => {
      log.readEntries = readEntries
      return new Promise(resolve => resolvePaused(() => resolve(log.readEntries(...range))))
    }
  })
  await pull(opened.store, {}).catch(() => {})
  /** Returns the error of the first pass that has failed. */
  const failure = (): string =>
    String(logger.lines.find(line => line.message.startsWith('LMQ2027'))?.fields['error'] ?? 'none')
  return { ...opened, resume: await paused, failure }
}

t.test('a topic that is deleted during a rebuild does not get its files back', async t => {
  const directory = t.testdir()
  const { store, resume } = await rebuilding(directory)
  await store.execute({ type: 'deleteTopic', topic: 'T' })
  await store.checkpoint()
  resume()
  await until('it has ended', () => store.runtime().damage.queueBlocks === 0)
  t.equal(store.runtime().damage.rebuiltBlocks, 0)
  await store.stop()
  t.notOk(await disk.exists(fileOf(directory, 'T/0', 0)))
})

t.test('a rebuild that cannot read the log for long is reported, and tried again', async t => {
  const clock = new FakeClock()
  const platform = { ...createRealPlatform(), clock }
  const { store, log, resume, failure } = await rebuilding(t.testdir(), { platform })
  log.damagedFrom = 0
  resume()
  while (failure() === 'none') {
    clock.advance(100)
    await new Promise(resolve => setImmediate(resolve))
  }
  t.equal(store.runtime().damage.queueBlocks, 1)
  log.damagedFrom = Number.MAX_SAFE_INTEGER
  clock.advance(60_000)
  await until('it is whole', () => store.runtime().damage.queueBlocks === 0)
  t.equal(bodies(await pull(store, {})).length, 10)
  await store.stop()
})

t.test('with tiered storage, a missing message is taken for lost only in a gap', async t => {
  const { store, log, resume, failure } = await rebuilding(t.testdir())
  const change = { kind: 'begin', folder: 'a', after: null, logId: 'c', segmentBytes: 1e9 } as const
  await store.execute({ type: 'tiered', change })
  log.readEntries = async () => []
  resume()
  await until('the pass has failed', () => failure() !== 'none')
  t.match(failure(), /the log lacks the message of unit/)
  await store.stop()
})

/** Where the new units are when the rebuild ends, how the file changes, and the pass's error. */
const GROWTH: [string, ((bytes: Buffer) => Buffer) | null, RegExp | null][] = [
  ['in memory', null, null],
  ['in the file', bytes => bytes, null],
  ['damaged too', bytes => bytes.fill(1, 12 * UNIT_BYTES, 13 * UNIT_BYTES), /grew concurrently/],
  ['truncated', bytes => bytes.subarray(0, 12 * UNIT_BYTES), /from 10 on are unreadable/]
]
for (const [where, edit, error] of GROWTH)
  t.test(`a block that grows during its rebuild keeps new units that are ${where}`, async t => {
    const directory = t.testdir()
    const again = await rebuilding(directory)
    const { store, log, state } = again
    await fill(again, 80, 10)
    await store.checkpoint()
    if (edit !== null) {
      // A queue that is idle for a checkpoint keeps only its last units in memory.
      await send(store, message('U', 1, 'other'))
      await store.checkpoint()
      const path = fileOf(directory, 'T/0', 0)
      await writeFile(path, edit(await readFile(path)))
    }
    again.resume()
    await until('it is whole', () => store.runtime().damage.queueBlocks === 0)
    t.match(again.failure(), error ?? /^none$/)
    await store.stop()
    const third = await open({ directory, log, state })
    t.strictSame(
      bodies(await pull(third.store, { maxMessages: 20 })),
      Array.from({ length: 20 }, (_, i) => `body ${i}`)
    )
    await third.store.stop()
  })

t.test('data that cannot be rebuilt does not block the rest', async t => {
  const directory = t.testdir()
  const first = await openLeader(directory, OPTIONS)
  // In entries of its own.
  for (let i = 0; i < 5; i++) await send(first.store, message('A', 0, `alone ${i}`))
  await fill(first, 300)
  await first.store.stop()
  await DAMAGE['a flipped bit in a tag']!(directory)
  await change(fileOf(directory, 'A/0', 0), bytes => bytes.fill(1, 0, 20))
  const [run] = await disk.list(join(directory, 'index'))
  await change(join(directory, 'index', run!.name), bytes => bytes.fill(0, 0, 4096))
  const { log } = first
  const readEntries = log.readEntries.bind(log)
  const lost = log.entries.find(({ bytes }) => bytes.includes('body 100'))!
  log.readEntries = async (from, bytes) =>
    (await readEntries(from, bytes)).filter(({ index }) => index !== lost.index)
  const again = await open({ ...first, directory })
  const expected = { offset: 100, repairTimeoutMs: 1 }
  await t.rejects(pull(again.store, expected), /rebuilt/)
  await t.rejects(pull(again.store, { topic: 'A' }), /rebuilt/)
  const query = { topic: 'T', key: 'key7', maxMessages: 5, beginTimestamp: 0, endTimestamp: 1e15 }
  await t.rejects(again.store.lookups.query(query), /rebuilt/)
  const others = (): boolean => {
    const { queueBlocks, indexRuns, rebuiltBlocks } = again.store.runtime().damage
    return queueBlocks === 1 && indexRuns === 0 && rebuiltBlocks === 1
  }
  await until('the others are whole', others)
  t.equal(bodies(await pull(again.store, { topic: 'A' }))[0], 'alone 0')
  await t.rejects(pull(again.store, expected), /rebuilt/)
  log.readEntries = readEntries
  t.equal((await pullAgain(again, 100)).texts[0], 'body 100')
  await again.store.stop()
})

t.test('a read of data that could not be rebuilt does not wait for the next attempt', async t => {
  const directory = t.testdir()
  const first = await openLeader(directory, OPTIONS)
  await fill(first, 300)
  await first.store.stop()
  await DAMAGE['a flipped bit in a tag']!(directory)
  const { log, state } = first
  const readEntries = log.readEntries.bind(log)
  log.readEntries = async () => []
  const clock = new FakeClock()
  const logger = new RecordingLogger()
  const platform = { ...createRealPlatform(), clock }
  const again = await openFake(directory, { log, state, platform, logger, ...OPTIONS })
  const tries = (): number =>
    logger.messages('warn').filter(text => /Could not rebuild damaged files yet/.test(text)).length
  await t.rejects(pull(again.store, {}), /rebuilt/)
  await until('the pauses are long', () => {
    clock.advance(500)
    return tries() >= 6
  })
  log.readEntries = readEntries
  await t.rejects(pull(again.store, {}), /rebuilt/)
  clock.advance(1_000)
  t.equal(tries(), 6, 'it would come much later')
  await t.rejects(pull(again.store, {}), /rebuilt/)
  await until('it is whole', () => again.store.runtime().damage.queueBlocks === 0)
  const { texts } = await pullAgain(again, 0)
  t.equal(texts[0], 'body 0')
  await again.store.stop()
})

t.test(
  'a query by key in a damaged run is rejected, and succeeds once the run is rebuilt',
  async t => {
    const directory = t.testdir()
    const first = await openLeader(directory, OPTIONS)
    await fill(first, 300)
    await first.store.stop()
    const runs = await disk.list(join(directory, 'index'))
    t.equal(runs.length, 1)
    await change(join(directory, 'index', runs[0]!.name), bytes => bytes.fill(0, 0, 4096))
    const again = await open({ ...first, directory })
    const query = { topic: 'T', key: 'key7', maxMessages: 5, beginTimestamp: 0, endTimestamp: 1e15 }
    await t.rejects(again.store.lookups.query(query), /rebuilt/)
    await until('it is built again', () => again.store.runtime().damage.rebuiltRuns === 1)
    t.equal((await again.store.lookups.query(query)).messages.length, 1)
    await again.store.stop()
  }
)

t.test('the scrubber yields under heavy writes, on followers too', async t => {
  const clock = new FakeClock()
  const platform = { ...createRealPlatform(), clock }
  const scrub = { scrubBytesPerSecond: 100_000, scrubIntervalMs: 3_600_000 }
  const opened = await openLeader(t.testdir(), { platform, ...scrub })
  const { store, node, log } = opened
  const bytes = Buffer.alloc(ENTRY_HEADER_BYTES + 100_000)
  const seconds = async (count: number, isWritten: boolean): Promise<number> => {
    const before = store.runtime().scrub.bytes
    for (let i = 0; i < count * 10; i++) {
      if (isWritten && i % 5 === 0) {
        log.append(EntryKind.noop, 0, 0, bytes)
        node.commit()
      }
      clock.advance(100)
      for (let turn = 0; turn < 5; turn++) await new Promise(resolve => setImmediate(resolve))
    }
    return store.runtime().scrub.bytes - before
  }
  for (let i = 0; i < 100; i++) log.append(EntryKind.noop, 0, 0, bytes)
  node.commit()
  node.follow()
  // Not in the first minute, and nothing is known of the log's growth at first.
  await seconds(90, false)
  const atRest = await seconds(20, false)
  t.ok(atRest > 1_000_000, `${atRest} bytes at rest`)
  const busy = await seconds(20, true)
  t.ok(busy > 0 && busy < atRest / 4, `${busy} bytes beside others`)
  await store.stop()
})

for (const [step, scrubs] of [
  ['verify', 1],
  ['verifyCompacted', 0]
] as const)
  t.test(`an idle store finds damage of its state by ${step}`, async t => {
    const clock = new FakeClock()
    const state = new MemoryState()
    Object.assign(state, { [step]: () => Promise.reject(new StateDamagedError('a bad table')) })
    const platform = { ...createRealPlatform(), clock }
    const { store } = await openLeader(t.testdir(), {
      platform,
      state,
      scrubIntervalMs: 1_000,
      scrubBytesPerSecond: scrubs * 100_000
    })
    await until('the damage is found', () => {
      clock.advance(2_000)
      return store.integrity.damage !== null && store.runtime().scrub.lastRoundMs >= scrubs
    })
    t.equal(store.integrity.damage, 'a bad table')
    await store.stop()
  })

t.test('the scrubber finds what nobody reads, repairs it, and knows where it was', async t => {
  const directory = t.testdir()
  const first = await openLeader(directory, OPTIONS)
  await fill(first, COUNT)
  await first.store.stop()
  const { log, state } = first
  await DAMAGE['a flipped bit in a tag']!(directory)
  const runs = await disk.list(join(directory, 'index'))
  await change(join(directory, 'index', runs[0]!.name), bytes => bytes.fill(0, 0, 100))
  const open = async (clock: FakeClock): Promise<Opened> => {
    const platform = { ...createRealPlatform(), clock }
    const scrub = { scrubBytesPerSecond: 100_000, scrubIntervalMs: 3_600_000 }
    return openFake(directory, { log, state, platform, ...scrub, ...OPTIONS })
  }
  const clock = new FakeClock()
  const again = await open(clock)
  const scrub = (): ScrubStatus => again.store.runtime().scrub
  const pass = async (what: string, holds: () => boolean): Promise<void> => {
    await until(what, () => {
      clock.advance(500)
      return holds()
    })
  }
  t.equal(scrub().phase, 'waiting')
  await pass('it is in the queues', () => scrub().phase === 'queues')
  await again.store.stop()

  const later = new FakeClock()
  later.advance(clock.wallMs() - later.wallMs())
  const third = await open(later)
  const status = (): ScrubStatus => third.store.runtime().scrub
  t.equal(status().phase, 'queues', 'goes on where it was')
  await until('the round is done', () => {
    later.advance(500)
    return status().lastRoundMs > 0
  })
  t.equal(status().phase, 'waiting')
  // A block that was met before the stop counts once more if it was not built again by then.
  t.ok([2, 3].includes(status().damaged), `damaged: ${status().damaged}`)
  await until('all is built again', () => {
    later.advance(100)
    const { queueBlocks, indexRuns } = third.store.runtime().damage
    return queueBlocks + indexRuns === 0
  })
  t.match(third.store.runtime().damage, { rebuiltRuns: 1 })
  t.equal((await pullAgain(third, 0)).refused, 0)
  // The next round runs when it is due.
  later.advance(3_600_000)
  await until('a new round', () => {
    later.advance(500)
    return status().damaged === 0 && status().phase === 'waiting' && status().bytes > 0
  })
  await third.store.stop()
})

t.test('a queue that begins somewhere and has no message is not damaged', async t => {
  const clock = new FakeClock()
  const platform = { ...createRealPlatform(), clock }
  const scrub = { scrubBytesPerSecond: 1e9, scrubIntervalMs: 3_600_000 }
  const opened = await openLeader(t.testdir(), { ...OPTIONS, platform, ...scrub })
  const { store } = opened
  const queues = [{ topic: 'Imported', queueId: 1, offset: 70 }]
  const begun = store.execute({ type: 'beginQueues', queues })
  await until('it is applied', () => {
    clock.advance(10)
    return store.queues.maxOffset('Imported', 1) === 70
  })
  await begun
  await until('a round is done', () => {
    clock.advance(500)
    return store.runtime().scrub.lastRoundMs > 0
  })
  t.equal(store.runtime().scrub.damaged, 0)
  await store.stop()
})

// Found by seed 2025069093.
t.test('a queue is rebuilt without the damaged entries before a pending trim', async t => {
  const root = t.testdir()
  // The trim lies in the queue's first block, and in its second.
  for (const min of [300, 1100]) {
    const directory = join(root, String(min))
    const first = await openLeader(directory, OPTIONS)
    const { log } = first
    await fill(first, min)
    const [index, position] = [log.entries.length + 1, log.endPosition]
    await fill(first, COUNT - min, min)
    await first.store.stop()
    await DAMAGE['a missing queue']!(directory)
    const again = await openLeader(directory, { ...OPTIONS, log, state: first.state })
    const readEntries = log.readEntries.bind(log)
    log.readEntries = (from, maxBytes) =>
      from < index ? Promise.reject(new Error('no peer has it')) : readEntries(from, maxBytes)
    await again.store.execute({ type: 'trimPrefix', index, position })
    for (const offset of [min, FILE_UNITS, COUNT - 1])
      t.equal((await pullAgain(again, offset)).texts[0], `body ${offset}`)
    t.equal(again.store.queues.minOffset('T', 0), min)
    t.equal(await again.store.lookups.offsetByPosition('T', 0, position), min, 'the trim can go on')
    await again.store.stop()
  }
})
