// tier: default
import t from 'tap'
import { parseSentMessage } from '../../src/amqp/message.ts'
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

t.test('a chain of descriptors is rejected before it exhausts the stack', async t => {
  t.throws(() => endOf(Buffer.alloc(100_000), 0), /malformed/)
})

t.test('a message with too many sections or decoded values is rejected', async t => {
  const sent = (hex: string) => () => parseSentMessage(bytesOf(hex), 0)
  const nulls = (section: string, count: number): string => {
    const uint = (value: number): string => value.toString(16).padStart(8, '0')
    return `0053${section} d1 ${uint(count + 4)} ${uint(count)} ${'40'.repeat(count)}`
  }
  t.doesNotThrow(sent('005375a00161'.repeat(16_384)))
  t.throws(sent('005375a00161'.repeat(16_385)), /more than 16384 sections/)
  t.throws(sent('005374c10100'.repeat(2)), /repeats a section/)
  t.throws(sent(nulls('74', 16_386)), /more than 16384 values/)
  t.doesNotThrow(sent(nulls('77', 100_000)), 'a body is not decoded')
  t.throws(sent(nulls('76', 600_000).repeat(2)), /more than 1048576 values/)
  t.equal(simpleFieldsAt(bytesOf(`c065 64 ${'40'.repeat(100)}`), 0).length, 13)
})
