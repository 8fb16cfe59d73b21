// tier: default
import t from 'tap'
import { BoundedMap } from '../../src/platform/index.ts'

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
