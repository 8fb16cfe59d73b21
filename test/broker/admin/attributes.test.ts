// tier: fast
import t from 'tap'
import { alterAttributes, oneOf } from '../../../src/broker/admin/requests/attributes.ts'

t.test('an unchangeable attribute may be set again, but only to its value', async t => {
  const present = { 'queue.type': 'BatchCQ' }
  const rules = { 'queue.type': oneOf(['BatchCQ', 'SimpleCQ'], false) }
  const alter = (key: string, value: string) => alterAttributes(present, [[key, value]], rules)
  t.strictSame(alter('+queue.type', 'BatchCQ'), present)
  t.throws(() => alter('+queue.type', 'SimpleCQ'), /unchangeable/)
  t.throws(() => alter('-queue.type', 'BatchCQ'), /unchangeable/)
})
