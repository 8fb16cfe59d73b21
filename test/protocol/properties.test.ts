// tier: fast
import t from 'tap'
import {
  ByteRange,
  decodeProperties,
  encodeProperties,
  findProperty,
  javaHash,
  javaHashOfBytes,
  PropertyFinder,
  propertiesText
} from '../../src/protocol/index.ts'

t.test('properties read with and without the last separator, and odd pieces vanish', async t => {
  const read = (text: string): [string, string][] => [...decodeProperties(Buffer.from(text))]
  t.strictSame(read('a\u00011\u0002b\u00012'), [
    ['a', '1'],
    ['b', '2']
  ])
  t.strictSame(read('a\u00011\u0002b\u00012\u0002'), [
    ['a', '1'],
    ['b', '2']
  ])
  t.strictSame(read('\u0001x\u0002novalue\u0001\u0002noname\u0002a\u00011\u00012\u0002ü\u0001é'), [
    ['a', '1\u00012'],
    ['ü', 'é']
  ])
  t.strictSame(read(''), [])
  t.strictSame(read('a\u00011\u0002a\u00012'), [['a', '2']])
  const pairs: [string, string][] = [
    ['KEYS', 'k 1'],
    ['empty', ''],
    ['TAGS', 'ü']
  ]
  t.equal(propertiesText(pairs), 'KEYS\u0001k 1\u0002TAGS\u0001ü\u0002')
  t.equal(encodeProperties(pairs).toString(), propertiesText(pairs))
})

t.test('finding a property in bytes agrees with decoding', async t => {
  const bytes = Buffer.from(
    'xTAGS\u0001no\u0002TAGSx\u0001no\u0002TAGS\u0001\u0002TAGS\u0001one\u0002K\u0001TAGS\u0002TAGS\u0001two'
  )
  const found = new ByteRange()
  const range = (name: string): string | null =>
    findProperty(bytes, 0, bytes.length, Buffer.from(name), found)
      ? bytes.toString('utf8', found.start, found.end)
      : null
  t.equal(range('TAGS'), 'two')
  t.equal(range('K'), 'TAGS')
  t.equal(range('TAG'), null)
  t.equal(range('xTAGS'), 'no')
  t.notOk(findProperty(bytes, 0, 0, Buffer.from('K'), found))
})

t.test('a search finds what decoding finds, wherever the pair is', async t => {
  const parts = ['KEY', 'K', 'Y', 'zzzz', '\u0001', '\u0002', 'KEY\u0001']
  const found = new ByteRange()
  const differing: string[] = []
  for (let number = 0; number < parts.length ** 5; number++) {
    const text = Array.from(number.toString(parts.length), digit => parts[Number(digit)]).join('')
    const bytes = Buffer.from(text)
    const isFound = findProperty(bytes, 0, bytes.length, Buffer.from('KEY'), found)
    const value = isFound ? text.slice(found.start, found.end) : undefined
    if (value !== decodeProperties(bytes).get('KEY')) differing.push(text)
  }
  t.strictSame(differing, [])
})

t.test('tag hashes are Java’s', async t => {
  for (const [tag, hash] of [
    ['tagA', 3_552_231],
    ['TagB', 2_598_920],
    ['', 0],
    ['a long tag that wraps around', javaHash('a long tag that wraps around')],
    ['ü😀', 2_015_071]
  ] as const) {
    const bytes = Buffer.from(`<${tag}>`)
    t.equal(javaHashOfBytes(bytes, 1, bytes.length - 1), hash, tag)
    t.equal(javaHash(tag), hash, tag)
  }
  t.equal(javaHash('polygenelubricants'), -2_147_483_648)
})

t.test('a finder agrees with the decoder on every short text', async t => {
  const names = ['a', 'aa', 'ä']
  const finder = new PropertyFinder(names)
  const differing: string[] = []
  const check = (text: string): void => {
    const bytes = Buffer.from(`a${text}a`)
    finder.scan(bytes, 1, bytes.length - 1)
    const decoded = decodeProperties(Buffer.from(text))
    if (names.some(name => finder.get(name) !== decoded.get(name))) differing.push(text)
    if (text.length < 7) for (const next of 'aä\u0001\u0002') check(text + next)
  }
  check('')
  t.strictSame(differing, [])
  t.throws(() => finder.get('b'), RangeError)
})
