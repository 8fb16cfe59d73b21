// tier: default
import t from 'tap'
import { endOf, simpleFieldsAt } from '../../src/amqp/values.ts'

const bytesOf = (hex: string): Buffer => Buffer.from(hex.replaceAll(' ', ''), 'hex')

t.test('malformed values are rejected', async t => {
  const malformed = {
    'a text that is cut': 'a10578',
    'a list with less than it says': 'c00402 404040',
    'a list that is longer than the message': 'd0ffffffff00000001 40',
    'a list with too many values': 'c002ff40',
    'values without bytes': 'f0000000080000000440000000',
    'an unknown type': '99',
    nothing: '',
    'a deep list': 'c0ff01'.repeat(100)
  }
  for (const [name, hex] of Object.entries(malformed))
    t.throws(() => endOf(bytesOf(hex), 0), /malformed/, name)
  const list = bytesOf('c00d06 41 5207 a1026162 40 a00178 43')
  t.equal(endOf(list, 0), list.length)
  t.strictSame(simpleFieldsAt(list, 0), [true, 7, 'ab', null, undefined, 0])
})
