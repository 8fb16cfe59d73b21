// tier: thorough (takes seconds)
import { statSync } from 'node:fs'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { newTopic } from '../../../src/broker/metadata/topics/index.ts'
import { createRealPlatform, silentLogger } from '../../../src/platform/index.ts'
import { rebuildStore, type WritableStore } from '../../../src/store/index.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'
import { fingerprint, message, pull, send } from '../helpers.ts'
import { open, openFromSnapshot, readAll, sendPayments } from './derived.ts'
import { keep, moveAll, until } from './helpers.ts'
import { movedPaths } from './stores.ts'

const ALL = { '*': 0 }

async function queuesOf(store: WritableStore): Promise<unknown> {
  return ((await fingerprint(store)) as { queues: unknown }).queues
}

t.test('queues that are built from a snapshot have the kept messages, and no others', async t => {
  const directory = t.testdir()
  let store = await open(directory)
  t.teardown(() => store.stop())
  await send(store, message('Quiet', 0, 'of a deleted topic'))
  await store.execute({ type: 'deleteTopic', topic: 'Quiet', endOffset: 1 })
  await store.execute({ type: 'putTopic', topic: newTopic('Quiet', 1) })
  await send(store, message('Quiet', 0, 'only moved'))
  await sendPayments(store, 0, 250)
  const tenth = (await readAll(store, 'Payments', 0))[10]!.physicalOffset
  await moveAll(store, { Payments: ALL, Quiet: ALL })
  await keep(store, { Payments: { 0: tenth, 1: 0 } })
  await until(() => store.queues.minOffset('Payments', 0) === 10)
  const before = await queuesOf(store)
  await store.stop()
  store = await openFromSnapshot(directory)
  await until(() => !store.isIndexing && store.queues.minOffset('Payments', 0) === 10)
  t.strictSame(await queuesOf(store), before)
  await store.stop()
  store = await open(directory)
  t.notOk(store.isIndexing)
  t.strictSame(await queuesOf(store), before, 'the checksums cover the older units')
  t.equal(store.runtime().damage.rebuiltBlocks, 0)
})

t.test('a missing file delays its readers, also over a restart, and loses nothing', async t => {
  const directory = t.testdir()
  const logger = new RecordingLogger()
  let store = await open(directory)
  t.teardown(() => store.stop())
  await sendPayments(store, 0, 120)
  const payments = await readAll(store, 'Payments', 0)
  await moveAll(store, { Payments: ALL })
  await store.stop()
  const path = (await movedPaths(directory))[1]!
  const bytes = await readFile(path)
  await rm(path)
  store = await openFromSnapshot(directory, { logger })
  await until(() => logger.lines.some(line => JSON.stringify(line).includes('LMQ2004')))
  t.ok(store.isIndexing)
  t.equal(store.queues.minOffset('Payments', 0), 0)
  await t.rejects(pull(store, { topic: 'Payments' }), /still indexing/)
  await t.rejects(store.lookups.offsetByTime('Payments', 0, 0), /still indexing/)
  await t.rejects(store.lookups.offsetByPosition('Payments', 0, 1), /still indexing/)
  t.match(await pull(store, { topic: 'Payments', offset: 40 }), { nextBeginOffset: 60 })
  await store.stop()
  await writeFile(path, bytes)
  store = await open(directory)
  await until(() => !store.isIndexing)
  t.strictSame(await readAll(store, 'Payments', 0), payments)
})

t.test('consumed messages are not owed while the older units are being built', async t => {
  const directory = t.testdir()
  let store = await open(directory)
  t.teardown(() => store.stop())
  await sendPayments(store, 0, 120)
  const [first] = await readAll(store, 'Payments', 0)
  const offsets = [
    { group: 'counter', topic: 'Clicks', queueId: 0, offset: 120 },
    { group: 'ledger', topic: 'Payments', queueId: 0, offset: 0 },
    { group: 'ledger', topic: 'Payments', queueId: 1, offset: 60 }
  ]
  await store.execute({ type: 'setOffsets', offsets })
  await moveAll(store, { Payments: ALL, Clicks: ALL })
  await store.stop()
  // The missing file stops the indexing.
  await rm((await movedPaths(directory)).at(-1)!)
  store = await openFromSnapshot(directory)
  const topics = new Map((await store.retention.topics()).map(facts => [facts.topic, facts]))
  t.ok(store.isIndexing)
  t.equal(topics.get('Clicks')!.owed, 0)
  t.ok(topics.get('Clicks')!.idle > 0)
  const [unread, consumed] = topics.get('Payments')!.queues
  t.ok(unread!.owedFrom <= first!.physicalOffset)
  t.equal(consumed!.owedFrom, Number.POSITIVE_INFINITY)
})

t.test('a queue begins after the messages that a later start has removed from a file', async t => {
  const directory = t.testdir()
  let store = await open(directory)
  t.teardown(() => store.stop())
  await sendPayments(store, 0, 120)
  const payments = await readAll(store, 'Payments', 0)
  await moveAll(store, { Payments: { 0: 0 } })
  const [oldest, second] = (await movedPaths(directory)) as [string, string]
  const [oldestBytes, secondBytes] = [await readFile(oldest), await readFile(second)]
  await keep(store, { Payments: { 0: payments[30]!.physicalOffset } })
  await until(() => statSync(second).size < secondBytes.length)
  // This stands for a state that is older than the files.
  await keep(store, { Payments: { 0: 0 } })
  await sendPayments(store, 120, 160)
  await moveAll(store, {})
  await store.stop()
  await writeFile(oldest, oldestBytes)
  store = await openFromSnapshot(directory)
  await until(() => !store.isIndexing)
  t.strictSame((await readAll(store, 'Payments', 0)).slice(0, 30), payments.slice(30))
})

t.test('lost files of a queue are rebuilt from the moved messages', async t => {
  const directory = t.testdir()
  let store = await open(directory)
  t.teardown(() => store.stop())
  await sendPayments(store, 0, 250)
  const payments = await readAll(store, 'Payments', 0)
  await moveAll(store, { Payments: ALL })
  await store.stop()
  await rm(join(directory, 'consumequeue', 'Payments'), { recursive: true })
  store = await open(directory)
  await pull(store, { topic: 'Payments', repairTimeoutMs: 60_000 })
  await pull(store, { topic: 'Payments', offset: 100, repairTimeoutMs: 60_000 })
  t.strictSame(await readAll(store, 'Payments', 0), payments)
})

t.test('an offline rebuild from the local snapshot includes the moved messages', async t => {
  const directory = t.testdir()
  const store = await open(directory)
  await sendPayments(store, 0, 120)
  await moveAll(store, { Payments: ALL })
  await store.stop()
  await rm(join(directory, 'state'), { recursive: true })
  const options = { platform: createRealPlatform(), logger: silentLogger, directory }
  t.plan(1)
  await rebuildStore({
    ...options,
    everything: false,
    async inspect({ reader }) {
      const request = { topic: 'Payments', queueId: 1, offset: 0, maxMessages: 5, tagHashes: null }
      t.match(await reader.pull(request), { nextBeginOffset: 5 })
    }
  })
})
