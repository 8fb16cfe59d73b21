// tier: fast
import t from 'tap'
import type { LightQueue } from '../../src/store/features/lite/lightQueue.ts'
import { LightTable } from '../../src/store/features/lite/lightTable.ts'

/** Chance that is the same in each run. */
function* numbers(): Generator<number, never> {
  for (let state = 12_345; ; ) {
    state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0
    yield state >>> 8
  }
}

t.test('light message queues in memory', async t => {
  t.test('are found by name after any additions and removals', async t => {
    const table = new LightTable('a secret')
    const maxOffsets = new Map<string, number>()
    const chance = numbers()
    const append = (name: string): void => {
      const queue = table.obtain(name)
      const message = { physicalOffset: 100, size: 100, storeTimestamp: 5_000 }
      table.append(queue, queue.maxOffset, message, 0)
      maxOffsets.set(name, queue.maxOffset)
    }
    for (let i = 0; i < 60_000; i++) {
      const number = chance.next().value % 20_000
      // Lengths differ, also beyond one byte.
      const name = `%LMQ%$P${number % 3}$${'é'.repeat(number % 150)}${number}`
      if (chance.next().value % 4 > 0) append(name)
      else if (table.drop({ name, maxOffset: null }) !== maxOffsets.delete(name)) t.fail(name)
    }
    t.equal(table.count, maxOffsets.size)
    const found = Array.from(table.all(), ({ name, maxOffset }) => [name, maxOffset] as const)
    t.strictSame(new Map(found), maxOffsets)
    for (const [name, maxOffset] of maxOffsets)
      if (table.find(name)?.maxOffset !== maxOffset) t.fail(name)
    const below = Array.from(table.all('%LMQ%$P1$'), ({ name }) => name)
    const expected = [...maxOffsets.keys()].filter(name => name.startsWith('%LMQ%$P1$'))
    t.strictSame(new Set(below), new Set(expected))
  })

  t.test('appear empty through a reference to a removed one', async t => {
    const table = new LightTable()
    const client = { group: 'G', clientId: 'c', remove: [], exclusive: false, offsets: [] }
    const message = { physicalOffset: 100, size: 100, storeTimestamp: 5_000 }
    table.append(table.obtain('%LMQ%old'), 0, message, 0)
    table.subscribe({ ...client, add: ['%LMQ%old'] })
    const held = table.find('%LMQ%old')!
    const subscribed = table.client('G', 'c')!.queues[Symbol.iterator]()
    table.drop({ name: '%LMQ%old', maxOffset: null })
    table.append(table.obtain('%LMQ%new'), 0, message, 0)
    table.subscribe({ ...client, add: ['%LMQ%new'] })
    t.equal(held.record, table.find('%LMQ%new')!.record, 'its place is used again')
    const { isRemoved, maxOffset, minOffset, storedS, readers } = held
    t.strictSame(
      { isRemoved: isRemoved, maxOffset, minOffset, storedS, readers },
      { isRemoved: true, maxOffset: 0, minOffset: 0, storedS: 0, readers: null }
    )
    const rest: LightQueue[] = [...subscribed]
    t.notOk(rest.some(({ name }) => name === '%LMQ%old'))
    t.strictSame(
      Array.from(table.client('G', 'c')!.queues, ({ name }) => name),
      ['%LMQ%new']
    )
  })
})
