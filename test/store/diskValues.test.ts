// tier: fast
import { deepStrictEqual } from 'node:assert'
import t from 'tap'
import { filterSeek } from '../../src/broker/features/consuming/gateways/filterSeek.ts'
import { matches } from '../../src/protocol/bodies/extensions/mqttTopics.ts'
import { retainedSpace } from '../../src/protocol/index.ts'
import type { KeyValueChange } from '../../src/store/index.ts'
import { createTables } from '../../src/store/tables/tables.ts'
import { DiskValues } from '../../src/store/values/diskValues.ts'
import { MemoryState } from '../../src/testing/memoryState.ts'
import { SeededRandom } from '../helpers/seededRandom.ts'

const space = retainedSpace('T')

/** Returns one record at a time, so that scans depend on their seeks. */
class SingleRecords extends MemoryState {
  reads = 0

  override async *entries(from: Buffer, to: Buffer): AsyncGenerator<[Buffer, Buffer][]> {
    for await (const block of super.entries(from, to))
      for (const pair of block) {
        this.reads += 1
        yield [pair]
      }
  }
}

function opened() {
  const state = new SingleRecords()
  const values = new DiskValues()
  values.attach(state, 1e6)
  const checkpoint = async (meanwhile = (): void => {}): Promise<void> => {
    const changes: KeyValueChange[] = []
    values.save(changes)
    await values.settle()
    meanwhile()
    await state.write(changes, { sync: false })
    values.saved()
  }
  const find = async (filter: string): Promise<string[][]> => {
    const found: string[][] = []
    let after: string | undefined
    do {
      const page = await values.scan(space, { after, bytes: 40, seek: filterSeek(filter) })
      found.push(...page.values.map(({ key, value }) => [key, value]))
      after = page.last
    } while (after !== undefined)
    return found
  }
  return { state, values, checkpoint, find }
}

t.test('reads, filters and usage agree with a map, across checkpoints and a restart', async t => {
  const { state, values, checkpoint, find } = opened()
  const random = new SeededRandom(1)
  const nameOf = (...more: string[]): string => {
    const levels = ['', 'a', 'a-', 'a0', '～', '😀', ...more]
    const length = 1 + random.below(3)
    return Array.from({ length }, () => levels[random.below(levels.length)]).join('/')
  }
  const model = new Map<string, string>()
  const change = (): void => {
    const key = nameOf()
    const value = random.below(4) === 0 ? null : 'ä'.repeat(1 + random.below(9))
    values.put(space, key, value)
    if (value === null) model.delete(key)
    else model.set(key, value)
  }
  for (let step = 1; step <= 600; step++) {
    change()
    if (step % 20 === 0) await checkpoint(change)
    const filter = nameOf('+', '+', '+') + (step % 3 === 0 ? '/#' : '')
    const expected = [...model].filter(([key]) => matches(filter, key))
    expected.sort(([a], [b]) => Buffer.from(a).compare(Buffer.from(b)))
    deepStrictEqual(await find(filter), expected, filter)
    const key = nameOf()
    deepStrictEqual((await values.get([{ space, key }], 1))[0]?.toString(), model.get(key))
  }
  await checkpoint()
  t.equal(values.unwrittenBytes, 0)
  const restarted = createTables()
  for (const [key, value] of state.pairs) restarted.load(Buffer.from(key, 'hex'), value)
  t.equal(restarted.values(space).size, 0, 'none is in memory')
  for (const each of [values, restarted.diskValues]) {
    t.equal(each.retainedUsage.of('T'), Buffer.byteLength([...model].flat().join('')))
    t.equal(each.summaryOf(space)?.count, model.size)
  }
})

t.test('a filter skips the values of other devices', async t => {
  const { state, values, checkpoint, find } = opened()
  for (let i = 0; i < 200; i++) values.put(space, `T/${i % 2}/${i}`, 'x')
  await checkpoint()
  t.strictSame(await find('T/+/57'), [['T/1/57', 'x']])
  t.ok(state.reads < 10, `${state.reads} reads`)
})

t.test('a page matches few unwritten changes beyond it, and needs one iterator', async t => {
  const { state, values, checkpoint } = opened()
  for (let i = 1_000; i < 2_000; i++) values.put(space, `T/${i}`, 'xxxx')
  let seeks = 0
  const seek = (key: string): string => {
    seeks += 1
    return key
  }
  t.equal((await values.scan(space, { bytes: 100, seek })).last, 'T/1009')
  t.ok(seeks < 50, `${seeks} seeks`)
  await checkpoint()
  const iterators = t.capture(state, 'entries', state.entries)
  t.equal((await values.scan(space, { bytes: 100, seek })).last, 'T/1009')
  t.equal(iterators().length, 1)
})

t.test('large values are not read all at once', async t => {
  const { state, values, checkpoint } = opened()
  const keys = ['a', 'b', 'c'].map(key => ({ space, key }))
  for (const { key } of keys) values.put(space, key, 'x'.repeat(1_500_000))
  await checkpoint()
  const reads = t.capture(state, 'getMany', state.getMany)
  t.equal((await values.get(keys, 1e6)).length, 1)
  for (const { key } of keys) values.put(space, key, null)
  await checkpoint()
  t.strictSame(
    reads().map(({ args }) => args[0].length),
    [1, 1, 1, 1]
  )
})
