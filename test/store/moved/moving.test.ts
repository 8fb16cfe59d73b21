// tier: thorough (takes seconds)
import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { MOVED_DIRECTORY } from '../../../src/store/moved/movedFiles.ts'
import type { WritableStore } from '../../../src/store/store.ts'
import { MARKERS_TOPIC } from '../../../src/store/storedMessageView.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'
import { message, messagesOf, openReal, pull, raftOptions, send, Waiter } from '../helpers.ts'
import { keep, moveAll, unlistEmpty, until } from './helpers.ts'

const SEGMENT_BYTES = 1024 * 1024
const PREPARED = 4

function open(directory: string, more = {}) {
  return openReal(directory, { raft: { ...raftOptions(0), segmentBytes: SEGMENT_BYTES }, ...more })
}

/** Sends 120 payments to two queues, among 4 MB of clicks. Resolves to their positions. */
async function fill(store: WritableStore): Promise<number[]> {
  for (let n = 0; n < 120; n++)
    await Promise.all([
      send(store, message('Payments', n % 2, `${n} ${'p'.repeat(n * 50)}`)),
      send(store, message('Clicks', 0, 'c'.repeat(30_000)))
    ])
  await send(store, message('Clicks', 0, 'c'.repeat(300_000)))
  const all = [...(await readAll(store, 'Payments', 0)), ...(await readAll(store, 'Payments', 1))]
  return all.map(({ physicalOffset }) => physicalOffset).sort((a, b) => a - b)
}

async function readAll(store: WritableStore, topic: string, queueId: number) {
  const all = []
  for (let offset = store.queues.minOffset(topic, queueId); ; ) {
    const result = await pull(store, { topic, queueId, offset })
    if (result.nextBeginOffset === offset) return all
    all.push(...messagesOf(result))
    offset = result.nextBeginOffset
  }
}

const filesIn = (directory: string) => readdir(join(directory, MOVED_DIRECTORY))

t.test('kept messages outlive their segments unchanged, also over a restart', async t => {
  const directory = t.testdir()
  let store = await open(directory)
  t.teardown(() => store.stop())
  const positions = await fill(store)
  const before = await readAll(store, 'Payments', 0)
  const click = (await readAll(store, 'Clicks', 0))[1]!.physicalOffset
  const start = await moveAll(store, { Payments: { '*': 0 } })
  t.ok(start >= 3 * SEGMENT_BYTES)
  t.ok(store.moved.fileBytes < 400_000, 'the clicks are gone')
  t.ok(store.queues.minOffset('Clicks', 0) > 80)
  for (const round of ['moved', 'restarted']) {
    t.strictSame(await readAll(store, 'Payments', 0), before, round)
    t.match(String(await store.lookups.messageAt(positions[3]!)), / p{150}/)
    t.equal(await store.lookups.messageAt(positions[3]! + 1), null)
    t.equal(await store.lookups.messageAt(click), null)
    t.ok(store.lookups.isDeleted(click))
    t.notOk(store.lookups.isDeleted(positions[3]!))
    const { storeTimestamp } = before[20]!
    const first = before.findIndex(each => each.storeTimestamp === storeTimestamp)
    t.equal(await store.lookups.offsetByTime('Payments', 0, storeTimestamp), first)
    t.equal(await store.lookups.earliestLogTime(), before[0]!.storeTimestamp)
    await store.stop()
    store = await open(directory)
  }
})

t.test('each queue has its own start, and obsolete messages free their space', async t => {
  const directory = t.testdir()
  const store = await open(directory)
  t.teardown(() => store.stop())
  const positions = await fill(store)
  await moveAll(store, { Payments: { 0: positions[10]!, 1: 0 }, Clicks: { 0: 0 } })
  t.equal((await readAll(store, 'Payments', 0)).length, 55)
  t.equal((await readAll(store, 'Clicks', 0)).length, 121)
  await keep(store, { Clicks: null })
  await until(() => store.moved.fileBytes < 400_000)
  t.equal((await readAll(store, 'Payments', 0)).length, 55)
  t.equal((await readAll(store, 'Payments', 1)).length, 60)
  t.strictSame(store.moved.emptySegments(), [])
  const files = (await filesIn(directory)).length
  await keep(store, { Payments: null })
  await until(() => store.moved.emptySegments().length === files)
  await unlistEmpty(store)
  await until(() => store.moved.fileBytes === 0)
  t.strictSame(await filesIn(directory), [])
  t.ok(store.lookups.isDeleted(positions[11]!))
})

t.test('a kept marker keeps the message after it', async t => {
  const store = await open(t.testdir())
  t.teardown(() => store.stop())
  await send(store, message('Clicks', 0, 'before'))
  const marker = { ...message(MARKERS_TOPIC, 0, '-'), sysFlag: PREPARED }
  const waiter = new Waiter()
  store.appendAtomic([marker, message('Clicks', 0, 'first')], [], waiter)
  await waiter.ended
  await fill(store)
  const [before, first, after] = await readAll(store, 'Clicks', 0)
  await moveAll(store, { [MARKERS_TOPIC]: { '*': 0 } })
  t.match(String(await store.lookups.messageAt(first!.physicalOffset)), 'first')
  t.equal(await store.lookups.messageAt(before!.physicalOffset), null)
  t.equal(await store.lookups.messageAt(after!.physicalOffset), null)
})

t.test('a kept message keeps the marker before it, and bare markers keep nothing else', async t => {
  const store = await open(t.testdir())
  t.teardown(() => store.stop())
  const marker = { ...message(MARKERS_TOPIC, 0, '-'), sysFlag: PREPARED }
  const positions: number[] = []
  for (const topic of ['Payments', 'Clicks', 'Clicks']) {
    const waiter = new Waiter()
    store.appendAtomic([marker, message(topic, 3, 'job')], [], waiter)
    await waiter.ended
    positions.push(...waiter.physicalOffsets)
  }
  await fill(store)
  await moveAll(store, { Payments: { 3: positions[1]! }, [MARKERS_TOPIC]: { 1: positions[4]! } })
  const found = await Promise.all(positions.map(at => store.lookups.messageAt(at)))
  t.strictSame(found.map(Boolean), [true, true, false, false, true, false])
})

t.test('a consumer never skips the messages of a damaged or missing file', async t => {
  const directory = t.testdir()
  const logger = new RecordingLogger()
  let store = await open(directory)
  t.teardown(() => store.stop())
  const [position] = await fill(store)
  await moveAll(store, { Payments: { 0: 0 } })
  await store.stop()
  const path = join(directory, MOVED_DIRECTORY, (await filesIn(directory))[0]!)
  const bytes = await readFile(path)
  bytes[100]! ^= 1
  for (const damage of [() => writeFile(path, bytes), () => rm(path)]) {
    await damage()
    store = await open(directory, { logger })
    await t.rejects(pull(store, { topic: 'Payments' }), /the file of moved messages/)
    t.equal(await store.lookups.messageAt(position!), null)
    t.notOk(store.lookups.isDeleted(position!))
    await store.stop()
  }
})
