// tier: thorough (takes seconds)
import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import type { WritableStore } from '../../../src/store/index.ts'
import { message, raftOptions, send } from '../helpers.ts'
import { open, openFromSnapshot, sendPayments } from './derived.ts'
import { keep, moveAll, unlistEmpty, until } from './helpers.ts'
import { movedPaths } from './stores.ts'

const ALL = { '*': 0 }

async function countOf({ lookups }: WritableStore, topic: string, key: string): Promise<number> {
  return (await lookups.query({ topic, key, maxMessages: 1000 })).messages.length
}

t.test('moved messages are found by key after a restart, a snapshot and damage', async t => {
  const directory = t.testdir()
  let store = await open(directory)
  t.teardown(() => store.stop())
  await sendPayments(store, 0, 200)
  await moveAll(store, { Payments: ALL })
  const check = async (when: string): Promise<void> => {
    t.equal(await countOf(store, 'Payments', 'all'), 200, when)
    t.equal(await countOf(store, 'Payments', 'p3'), 1)
    t.equal(await countOf(store, 'Clicks', 'c3'), 0)
    t.ok(store.lookups.mayHaveKey({ topic: 'Payments', key: 'p3' }))
    t.equal((await store.lookups.positionsOfKey('Payments', 'all', 1000)).length, 200)
  }
  await check('at once')
  await store.stop()
  store = await open(directory)
  await check('restarted')
  await store.stop()
  store = await openFromSnapshot(directory)
  await until(() => !store.isIndexing)
  await check('from a snapshot')
  await store.stop()
  const runs = await readdir(join(directory, 'index'))
  for (const name of runs) await rm(join(directory, 'index', name))
  store = await open(directory)
  await until(() => store.runtime().damage.indexRuns === 0)
  t.equal(store.runtime().damage.rebuiltRuns, runs.length)
  await check('repaired')
})

t.test('the runs of many files are merged, and go with their messages', async t => {
  const directory = t.testdir()
  const store = await open(directory, { raft: { ...raftOptions(0), segmentBytes: 65_536 } })
  t.teardown(() => store.stop())
  const positions: number[] = []
  for (let n = 0; n < 70; n++) {
    const payment = message('Payments', 0, 'p'.repeat(40_000), { KEYS: `p${n} all` })
    positions.push((await send(store, payment)).physicalOffset)
  }
  await moveAll(store, { Payments: ALL })
  t.equal((await movedPaths(directory)).length, 69)
  await until(() => store.runtime().indexRuns <= 4)
  t.equal(await countOf(store, 'Payments', 'all'), 70)
  await keep(store, { Payments: { 0: positions[60]! } })
  t.equal(await countOf(store, 'Payments', 'all'), 10)
  await keep(store, { Payments: null })
  await until(() => store.moved.emptySegments().length === store.tables.kept.segments.length)
  await unlistEmpty(store)
  await until(() => store.runtime().indexRuns === 0)
})

t.test('a query reports that the keys of a missing file are not indexed yet', async t => {
  const directory = t.testdir()
  let store = await open(directory)
  t.teardown(() => store.stop())
  await sendPayments(store, 0, 120)
  await moveAll(store, { Payments: ALL })
  await store.stop()
  const [path] = await movedPaths(directory)
  const bytes = await readFile(path!)
  await rm(path!)
  store = await openFromSnapshot(directory)
  const query = { topic: 'Payments', key: 'p3', maxMessages: 1 }
  t.ok(store.lookups.mayHaveKey(query))
  t.match(await store.lookups.query(query), { incomplete: /still indexing/ })
  t.notOk((await store.lookups.query({ ...query, topic: 'Clicks' })).incomplete)
  await store.stop()
  await writeFile(path!, bytes)
  store = await open(directory)
  await until(() => !store.isIndexing)
  t.equal(await countOf(store, 'Payments', 'p3'), 1)
})
