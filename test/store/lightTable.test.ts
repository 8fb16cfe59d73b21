// tier: fast
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { LightTable } from '../../src/store/features/lite/lightTable.ts'
import type { KeyValueChange } from '../../src/store/index.ts'
import { MemoryState } from '../../src/testing/memoryState.ts'
import { thorough } from '../helpers/needs.ts'

/** Loads a table like a start. */
async function load(state: MemoryState): Promise<LightTable> {
  const table = new LightTable()
  for await (const block of state.entries(Buffer.from('U'), Buffer.from('[')))
    for (const [key, value] of block)
      if (key[0] === 'U'.charCodeAt(0)) table.load(key, value)
      else if (key[0] === 'Z'.charCodeAt(0)) table.checkpoint.loadJournal(key, value)
  table.checkpoint.loaded()
  return table
}

/** Returns the number of changes. */
async function checkpoint(table: LightTable, state: MemoryState): Promise<number> {
  const changes: KeyValueChange[] = []
  table.checkpoint.capture(changes)
  await state.write(changes, { sync: false })
  table.checkpoint.flushed()
  return changes.length
}

function countOf(state: MemoryState, kind: string): number {
  const start = Buffer.from(kind).toString('hex')
  return [...state.pairs.keys()].filter(key => key.startsWith(start)).length
}

/** Returns name, ends and units of all queues. */
function contentOf(table: LightTable): unknown[] {
  const span = { bytes: new Uint8Array(), at: 0, units: 0 }
  return Array.from(table.all(), queue => {
    table.spanInMemory(queue, queue.memoryFrom, span)
    const units = Buffer.from(span.bytes).toString('hex')
    return [queue.name, queue.minOffset, queue.maxOffset, queue.memoryFrom, queue.storedS, units]
  }).sort((a, b) => (a[0]! < b[0]! ? -1 : 1))
}

t.test('the table of light message queues', async t => {
  let position = 0
  const append = (table: LightTable, name: string): void => {
    const queue = table.obtain(name)
    position += 100
    const message = { physicalOffset: position, size: 100, storeTimestamp: position * 10 }
    table.append(queue, queue.maxOffset, message, position)
  }

  t.test('is the same after a start, and its journal stays short', thorough(), async t => {
    const state = new MemoryState()
    let table = new LightTable()
    const names = Array.from({ length: 30_000 }, (_, i) => `%LMQ%${i}`)
    for (const name of names) append(table, name)
    t.equal(await checkpoint(table, state), names.length)
    for (let round = 0; round < 40; round++) {
      for (const name of names) append(table, name)
      append(table, `%LMQ%new${round}`)
      table.drop({ name: names[round]!, maxOffset: null })
      append(table, names[round]!)
      const changes = await checkpoint(table, state)
      t.ok(changes < names.length / 2, `${changes} changes`)
      if (round % 10 !== 0) continue
      const loaded = await load(state)
      // tap would format both lists, which takes seconds.
      t.ok(isDeepStrictEqual(contentOf(loaded), contentOf(table)), `the same in round ${round}`)
      table = loaded
    }
    // Two rounds of 262 144 messages, 8 192 in a record, and one for each checkpoint.
    t.ok(countOf(state, 'Z') < 2 * 32 + 40, `${countOf(state, 'Z')} records of the journal`)
  })

  t.test('has nothing of a removed queue when the name is used again', async t => {
    const state = new MemoryState()
    const table = new LightTable()
    const name = '%LMQ%again'
    for (let message = 0; message < 3; message++) {
      append(table, name)
      await checkpoint(table, state)
    }
    // A message that was truncated from the log keeps the queue's slot in memory.
    table.obtain(name).nextOffset = 5
    table.drop({ name, maxOffset: null })
    await checkpoint(table, state)
    append(table, name)
    await checkpoint(table, state)
    t.strictSame(contentOf(await load(state)), contentOf(table))
  })

  t.test('keeps the first messages of a queue that was removed during a checkpoint', async t => {
    const state = new MemoryState()
    const table = new LightTable()
    const name = '%LMQ%long'
    for (let message = 0; message < 200; message++) append(table, name)
    const changes: KeyValueChange[] = []
    table.checkpoint.capture(changes)
    table.obtain(name).nextOffset = 500
    table.drop({ name, maxOffset: null })
    append(table, name)
    await state.write(changes, { sync: false })
    table.checkpoint.flushed()
    t.match(contentOf(table), [[name, 0, 1, 0]])
    await checkpoint(table, state)
    t.strictSame(contentOf(await load(state)), contentOf(table))
  })

  t.test('keeps where a queue begins whose first message is not its first one', async t => {
    const state = new MemoryState()
    const table = new LightTable()
    const name = '%LMQ%late'
    const client = { group: 'G', clientId: 'c', remove: [], exclusive: false, offsets: [] }
    table.subscribe({ ...client, add: [name] })
    // The first message in the journal makes a new record of some queue.
    for (let message = 0; message < 2; message++) {
      append(table, '%LMQ%other')
      await checkpoint(table, state)
    }
    const message = { physicalOffset: 100, size: 100, storeTimestamp: 1_000 }
    table.append(table.obtain(name), 10, message, 0)
    await checkpoint(table, state)
    t.strictSame(contentOf(await load(state)), contentOf(table))
  })

  t.test('writes a busy queue in blocks', async t => {
    const state = new MemoryState()
    const table = new LightTable()
    for (let i = 0; i < 10; i++) {
      for (let message = 0; message < 100; message++) append(table, '%LMQ%busy')
      await checkpoint(table, state)
      t.ok(table.find('%LMQ%busy')!.maxOffset - table.find('%LMQ%busy')!.memoryFrom < 228)
    }
    t.strictSame(contentOf(await load(state)), contentOf(table))
    t.equal(countOf(state, 'Y'), 14)
  })
})

t.test('records and the journal keep positions up to 2^53', async t => {
  const [state, table] = [new MemoryState(), new LightTable()]
  for (const physicalOffset of [2 ** 48, 2 ** 53 - 2 ** 25]) {
    const queue = table.obtain('%LMQ%far')
    table.append(queue, queue.maxOffset, { physicalOffset, size: 2 ** 24, storeTimestamp: 1 }, -1)
    await checkpoint(table, state)
  }
  t.equal(countOf(state, 'Z'), 1)
  t.strictSame(contentOf(await load(state)), contentOf(table))
})
