// tier: default
import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { BoundedMap } from '../../src/platform/index.ts'
import { SeededRandom } from '../helpers/seededRandom.ts'

t.test('the entry that was set longest ago is evicted', async t => {
  const map = new BoundedMap<string, number>(2)
  map.set('a', 1).set('b', 2).set('a', 3)
  map.get('b')
  map.set('c', 4)
  t.strictSame(Object.fromEntries(map), { a: 3, c: 4 })
  map.capacity = 1
  map.set('d', 5)
  t.strictSame([...map.keys()], ['d'])
})

t.test('expired entries are evicted, up to the first one that is not', async t => {
  const map = new BoundedMap<string, number>(9)
  map.set('a', 1).set('b', 2).set('c', 5).set('d', 1)
  map.evictWhile(value => value < 3)
  t.strictSame([...map.keys()], ['c', 'd'])
})

t.test('any sequence of calls keeps the entries that a list would keep', async t => {
  const random = new SeededRandom(1)
  const map = new BoundedMap<number, number>(8)
  let list: [key: number, value: number][] = []
  for (let step = 0; step < 20_000 && String([...map]) === String(list); step++) {
    const [call, key] = [random.below(100), random.below(16)]
    const others = list.filter(([each]) => each !== key)
    if (call < 70) {
      map.set(key, step)
      list = [...others, [key, step] as [number, number]].slice(-map.capacity)
    } else if (call < 85) {
      map.delete(key)
      list = others
    } else if (call < 99) {
      map.evictWhile(value => value < step - key)
      list = list.filter(([, value]) => value >= step - key)
    } else {
      map.clear()
      list = []
    }
  }
  t.strictSame([...map], list)
})

t.test('a full map does not search for its oldest entry at each eviction', async t => {
  const map = new BoundedMap<number, number>(1_000)
  const searches = t.capture(map, 'keys', map.keys)
  for (let key = 0; key < 10_000; key++) map.set(key, key).evictWhile(() => false)
  const { length } = searches()
  t.ok(length > 0 && length < 30, `${length} iterators`)
})

t.test('deleted values can be garbage collected', async t => {
  setFlagsFromString('--expose-gc')
  const map = new BoundedMap<number, object>(100)
  for (let key = 0; key <= 100; key++) map.set(key, {})
  map.evictWhile(() => false)
  const last = new WeakRef(map.get(100)!)
  for (let key = 0; key <= 100; key++) map.delete(key)
  // A WeakRef keeps its value until the current task ends.
  await setImmediate()
  runInNewContext('gc')()
  t.strictSame([map.size, last.deref()], [0, undefined])
})
