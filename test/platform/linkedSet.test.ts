// tier: default
import t from 'tap'
import { Link, LinkedSet } from '../../src/platform/index.ts'

t.test('a linked set keeps its order, and may change while it is iterated', async t => {
  const set = new LinkedSet<Link & { name: string }>()
  const items = [...'abcd'].map(name => Object.assign(new Link(), { name }))
  for (const item of [...items, items[0]!]) set.add(item)
  t.equal(set.size, 4)
  let seen = ''
  for (const item of set) {
    seen += item.name
    set.delete(item)
    set.delete(items[1]!)
  }
  t.equal(seen, 'acd')
  t.equal(set.size, 0)
  t.equal(set.delete(items[0]!), false)
  set.add(items[2]!)
  t.strictSame(
    [...set].map(({ name }) => name),
    ['c']
  )
})
