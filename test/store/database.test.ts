// tier: fast
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import type { KeyValueChange, KeyValueStore } from '../../src/store/database/keyValueStore.ts'
import { openLevelStore } from '../../src/store/database/levelStore.ts'
import { PackedChanges } from '../../src/store/database/packedChanges.ts'
import { SeededRandom } from '../helpers/seededRandom.ts'

const MAPS = '/proc/self/maps'

async function opened(t: Test): Promise<{ state: KeyValueStore; directory: string }> {
  const directory = join(t.testdir(), 'state')
  return { directory, state: await openLevelStore(directory, createRealPlatform(), silentLogger) }
}

t.test(
  'packed changes are sorted by key over several event loop ticks, and keep their order within one',
  async t => {
    const random = new SeededRandom(1)
    const changes = Array.from({ length: 5_000 }, (_, i) => ({
      key: Buffer.from(Array.from({ length: random.below(5) }, () => 85 * random.below(4))),
      value: i % 7 === 0 ? null : Buffer.alloc(random.below(255), String(i))
    }))
    const packed = new PackedChanges()
    for (const { key, value } of changes) packed.push(key, value)
    const textOf = (list: Iterable<KeyValueChange>): string =>
      Array.from(list, ({ key, value }) => `${key.toString('hex')}=${value}`).join()
    t.ok(textOf(packed) === textOf(changes), 'as they were pushed')
    let turns = 0
    await packed.sort(async () => {
      turns += 1
    })
    t.ok(textOf(packed) === textOf(changes.toSorted((a, b) => a.key.compare(b.key))), 'sorted')
    t.ok(turns > 1)
    t.throws(() => packed.push(Buffer.alloc(1), Buffer.alloc(255)), /too long/)
  }
)

t.test(
  'a write takes nothing over from one that failed, and is rejected after the close',
  async t => {
    const { state } = await opened(t)
    const [a, b] = [Buffer.from('a'), Buffer.from('b')]
    function* failing(): Generator<KeyValueChange> {
      yield { key: a, value: a }
      throw new Error('no more')
    }
    await t.rejects(state.write(failing(), { sync: false }), /no more/)
    await state.write([{ key: b, value: b }], { sync: false })
    t.strictSame(await state.getMany([a, b]), [undefined, b])
    await state.close()
    await t.rejects(state.write([{ key: a, value: a }], { sync: false }), /is closed/)
  }
)

t.test('few tables are mapped into memory', { skip: !existsSync(MAPS) }, async t => {
  const { state, directory } = await opened(t)
  const keys = Array.from({ length: 80 }, (_, i) => Buffer.from([i]))
  for (const key of keys) {
    await state.write([{ key, value: key }], { sync: false })
    // Makes a table of it.
    await state.compact(key, key)
  }
  t.strictSame(await state.getMany(keys), keys)
  const mapped = readFileSync(MAPS, 'utf8').split(directory).length - 1
  await state.close()
  t.ok(mapped > 0 && mapped <= 64, `${mapped} tables`)
})
