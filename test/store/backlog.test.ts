// tier: thorough (waits for the backfill and for repairs)
/** Reads of old messages through the page index, on the real log and a disk in memory. */
import { setTimeout } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { createRealPlatform } from '../../src/platform/index.ts'
import { decodeStoredMessage } from '../../src/protocol/index.ts'
import type { WritableStore } from '../../src/store/index.ts'
import { PageIndex } from '../../src/store/pages/pageIndex.ts'
import { MemoryDisk } from '../helpers/memoryDisk.ts'
import {
  bodies,
  MemoryState,
  message,
  openReal,
  pull,
  raftOptions,
  send,
  type Waiter
} from './helpers.ts'

const MIB = 1024 * 1024
/** No multiple of a page, so the last page and block of each segment are short. */
const SEGMENT_BYTES = 2 * MIB + 300_001
const TOPICS = 50
const FIRST_SEGMENT = `/s/raft/data/${'0'.repeat(20)}`
const FIRST_PAGES = `/s/pages/${'0'.repeat(20)}`
/** The size of a stored message, and 8 KiB. */
const READ_BYTES_MAX = 1_200 + 8_192
const ANY = { work: 0, matches: () => true }

const bodyOf = (n: number): string => `${n} `.padEnd(1_000, 'x')

/** Topic `T0` has every 50th message. */
class Backlog {
  readonly disk = new MemoryDisk()
  readonly sent: Waiter[] = []
  store!: WritableStore
  readonly #state = new MemoryState()
  #skippedMs = 0

  static async create(t: Test): Promise<Backlog> {
    const backlog = new Backlog()
    await backlog.#open()
    t.teardown(() => backlog.store.stop())
    await backlog.fill(3_000)
    await backlog.restart()
    return backlog
  }

  /** Appends entries of 75 messages. */
  async fill(count: number): Promise<void> {
    for (const end = this.sent.length + count; this.sent.length < end; this.#skippedMs += 3) {
      const sends = Array.from({ length: 75 }, (_, i) => this.sent.length + i).map(n =>
        send(this.store, message(`T${n % TOPICS}`, 0, bodyOf(n), { KEYS: `k${n}`, TAGS: 'a' }))
      )
      this.sent.push(...(await Promise.all(sends)))
    }
  }

  /** Empties all caches. */
  async restart(whileStopped: () => unknown = () => {}): Promise<void> {
    await this.store.stop()
    await whileStopped()
    await this.#open()
  }

  /** Resolves to the result of `read`, and the bytes that it read from the log. */
  async counted<T>(read: () => Promise<T>): Promise<[result: T, bytes: number]> {
    let sum = 0
    this.disk.hook = ({ kind, path, bytes }) => {
      if (kind === 'read' && path.includes('/raft/data/')) sum += bytes
      return undefined
    }
    return [await read(), sum]
  }

  /** Resolves when the first segment has this page index. */
  async indexed(pages: Buffer): Promise<void> {
    const { disk } = this
    while (!disk.exists(FIRST_PAGES) || !disk.contents(FIRST_PAGES).equals(pages))
      await setTimeout(5)
  }

  async #open(): Promise<void> {
    const platform = createRealPlatform()
    const clock = { ...platform.clock, wallMs: () => Date.now() + this.#skippedMs }
    this.store = await openReal('/s', {
      platform: { ...platform, clock, disk: this.disk.mount() },
      raft: { ...raftOptions(0), segmentBytes: SEGMENT_BYTES, tailCacheBytes: 100_000 },
      openState: async () => this.#state,
      checkpointIntervalMs: 3_600_000,
      scrubBytesPerSecond: 0
    })
  }
}

const textOf = (stored: Buffer): string => decodeStoredMessage(stored).body.toString()
const numbersOfT0 = (count: number): number[] => Array.from({ length: count }, (_, i) => i * TOPICS)

/** Each resolves to the bodies that it gets of the first `count` messages of `T0`. */
const READERS: Record<string, (backlog: Backlog, count: number) => Promise<string[]>> = {
  'a pull': async ({ store }, maxMessages) =>
    bodies(await pull(store, { topic: 'T0', maxMessages })),
  'a filter': async ({ store }, maxMessages) =>
    bodies(await pull(store, { topic: 'T0', maxMessages, filter: ANY })),
  'a lookup by position': async ({ store, sent }, count) => {
    const reads = numbersOfT0(count).map(n => store.lookups.messageAt(sent[n]!.physicalOffset))
    return (await Promise.all(reads)).flatMap(stored => (stored === null ? [] : textOf(stored)))
  },
  'a query by key': async ({ store }, count) => {
    const all = { topic: 'T0', maxMessages: 1, beginTimestamp: 0, endTimestamp: 2 ** 47 }
    const reads = numbersOfT0(count).map(n => store.lookups.query({ ...all, key: `k${n}` }))
    return (await Promise.all(reads)).flatMap(({ messages }) => messages.map(textOf))
  }
}

t.test('each reader reads at most the size of a message and 8 KiB', async t => {
  const backlog = await Backlog.create(t)
  for (const [name, read] of Object.entries(READERS)) {
    await backlog.restart()
    const [found, bytes] = await backlog.counted(() => read(backlog, 32))
    t.strictSame(found, numbersOfT0(32).map(bodyOf), name)
    t.ok(bytes > 32_000 && bytes <= 32 * READ_BYTES_MAX, `${name} has read ${bytes} bytes`)
  }
})

t.test('each reader finds a flipped bit in a header, a body and the properties', async t => {
  // Lookups wait 3 s for a repair, so the cases run side by side.
  const cases = Object.entries(READERS).flatMap(([name, read]) =>
    Object.entries({ header: 44, body: 500, properties: 1_105 }).map(async ([part, at]) => {
      const backlog = await Backlog.create(t)
      backlog.disk.corrupt(FIRST_SEGMENT, backlog.sent[2 * TOPICS]!.physicalOffset + at, 1)
      t.strictSame(await read(backlog, 3), numbersOfT0(2).map(bodyOf), `${name}, ${part}`)
      await t.rejects(pull(backlog.store, { topic: 'T0', offset: 2 }), /damaged/)
    })
  )
  await Promise.all(cases)
})

t.test('messages of any size are read across pages, blocks and segments', async t => {
  // A restart leaves one block to the backfill, whose reads would be counted on a slow machine.
  t.capture(PageIndex.prototype, 'start', async () => {})
  const backlog = await Backlog.create(t)
  const sizes = [1, 3_900, 4_096, 70_000, 1.5 * MIB, 5, 2 * MIB, MIB, 200]
  const texts = sizes.map((size, i) => ''.padEnd(size, `${i}abcdef`))
  const positions: number[] = []
  await backlog.fill(1_500)
  for (const text of texts)
    positions.push((await send(backlog.store, message('T', 0, text))).physicalOffset)
  await backlog.fill(2_400)
  await backlog.restart()
  const { store } = backlog
  for (const [offset, text] of texts.entries()) {
    const pulled = await backlog.counted(
      async () => (await pull(store, { offset, maxMessages: 1 })).chunks[0]!
    )
    const lookedUp = await backlog.counted(() => store.lookups.messageAt(positions[offset]!))
    for (const [stored, bytes] of [pulled, lookedUp]) {
      t.ok(textOf(stored!) === text)
      t.ok(bytes <= stored!.length + 8_192, `${bytes} bytes for ${stored!.length}`)
    }
  }
})

t.test('times are exact, and come from the index unless a page has several', async t => {
  const backlog = await Backlog.create(t)
  const { store, sent } = backlog
  const times = numbersOfT0(60).map(n => sent[n]!.storeTimestamp)
  for (const [offset, timeMs] of times.entries()) {
    t.equal(await store.lookups.storeTimeAt('T0', 0, offset), timeMs)
    for (const atMs of [timeMs, timeMs + 1]) {
      t.equal(await store.lookups.offsetByTime('T0', 0, atMs), times.filter(ms => ms < atMs).length)
      t.equal(
        await store.lookups.offsetByTime('T0', 0, atMs, 'upper'),
        times.findLastIndex(ms => ms <= atMs)
      )
    }
  }
  await backlog.restart()
  // The messages of T10 are in the middle of their entries.
  const { lookups } = backlog.store
  const timeMs = sent[310]!.storeTimestamp
  t.strictSame(await backlog.counted(() => lookups.storeTimeAt('T10', 0, 6)), [timeMs, 0])
  t.strictSame(await backlog.counted(() => lookups.offsetByTime('T10', 0, timeMs)), [6, 0])
})

t.test('a page index that is missing, damaged or of another log is built again', async t => {
  const other = await Backlog.create(t)
  const backlog = await Backlog.create(t)
  const { disk, sent } = backlog
  const intact = Buffer.from(disk.contents(FIRST_PAGES))
  const faults = {
    missing: () => disk.delete(FIRST_PAGES),
    damaged: () => disk.corrupt(FIRST_PAGES, 32 + 2 * 12 + 9),
    'of another log': () => disk.overwrite(FIRST_PAGES, 0, other.disk.contents(FIRST_PAGES))
  }
  for (const [name, inject] of Object.entries(faults)) {
    await backlog.restart(inject)
    const { store } = backlog
    t.equal(await store.lookups.storeTimeAt('T10', 0, 0), sent[10]!.storeTimestamp, name)
    const result = await pull(store, { topic: 'T0', maxMessages: 60, isBulk: true })
    t.strictSame(bodies(result), numbersOfT0(60).map(bodyOf), name)
    await backlog.indexed(intact)
  }
})

t.test('the store of an older version gets its page index without any reader', async t => {
  const backlog = await Backlog.create(t)
  const { disk } = backlog
  const intact = Buffer.from(disk.contents(FIRST_PAGES))
  await backlog.restart(() => disk.mount().remove('/s/pages'))
  await backlog.indexed(intact)
  const [, bytes] = await backlog.counted(() => pull(backlog.store, { topic: 'T0' }))
  t.ok(bytes <= 32 * READ_BYTES_MAX)
})

t.test("a backfill continues after a restart if a reader has needed a segment's end", async t => {
  const backlog = await Backlog.create(t)
  await backlog.fill(450)
  const { disk, sent } = backlog
  const intact = Buffer.from(disk.contents(FIRST_PAGES))
  await backlog.restart(() => disk.mount().remove('/s/pages'))
  const last = sent.findLast(({ physicalOffset }) => physicalOffset < SEGMENT_BYTES)!
  await backlog.store.lookups.messageAt(last.physicalOffset)
  // The newest segment follows the reader's block.
  const secondPages = `/s/pages/${String(SEGMENT_BYTES).padStart(20, '0')}`
  while (!disk.exists(secondPages)) await setTimeout(1)
  await backlog.restart(() => disk.mount().remove(secondPages))
  // A missed block starts the backfill without its delay.
  await backlog.store.lookups.messageAt(sent[sent.indexOf(last) + 1]!.physicalOffset)
  while (disk.contents(FIRST_PAGES).length < intact.length) await setTimeout(5)
  t.ok(disk.contents(FIRST_PAGES).equals(intact))
})

t.test("one account's many pulls do not delay the pull of another", async t => {
  const { store } = await Backlog.create(t)
  await pull(store, { topic: 'T0' })
  const served: string[] = []
  const read = (account: string): Promise<number> =>
    pull(store, { topic: 'T0', account, group: 'G' }).then(() => served.push(account))
  const flood = Array.from({ length: 50 }, () => read('flood'))
  await Promise.all([...flood, read('other')])
  t.ok(served.indexOf('other') < 6, `it came after ${served.indexOf('other')} others`)
})

t.test('a body that imitates a message does not extend into the next entry', async t => {
  const backlog = await Backlog.create(t)
  await backlog.fill(1_500)
  const { store } = backlog
  const model = await send(store, message('T', 0, 'model'))
  const stored = (await store.lookups.messageAt(model.physicalOffset))!
  // After the next entry's header, and the fields before the body.
  const position = model.physicalOffset + stored.length + 64 + stored.indexOf('model')
  const body = Buffer.from(stored)
  body.writeUInt32BE(5_000, 0)
  body.writeBigUInt64BE(BigInt(position), 28)
  const carrier = await send(store, { ...message('T', 0, ''), body })
  t.equal(carrier.physicalOffset + stored.indexOf('model'), position)
  await backlog.fill(1_500)
  await backlog.restart()
  t.equal(await backlog.store.lookups.messageAt(position), null)
})
