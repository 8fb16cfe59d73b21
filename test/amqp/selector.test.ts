// tier: default
import process from 'node:process'
import rhea from 'rhea'
import t from 'tap'
import { lookupOf, parseSentMessage } from '../../src/amqp/message.ts'
import { parseSelector, type Value } from '../../src/amqp/selector.ts'
import type { ReceivedMessage } from '../../src/client/index.ts'
import { SeededRandom } from '../helpers/seededRandom.ts'

const values: Record<string, Value> = {
  colour: 'red',
  size: 7,
  weight: 1.5,
  isNew: true,
  note: "it's 5% off_",
  JMSPriority: 4
}
const matches = (text: string): boolean => parseSelector(text)(name => values[name] ?? null)

t.test('expressions that match', async t => {
  for (const text of [
    '',
    "colour = 'red'",
    "colour <> 'blue' AND size > 6",
    'size BETWEEN 7 AND 8 and NOT size NOT BETWEEN 1 AND 9',
    "colour IN ('blue', 'red') AND colour NOT IN ('green')",
    "note LIKE 'it''s%' AND note LIKE '%5!% off!_' ESCAPE '!' AND colour LIKE 'r_d'",
    'missing IS NULL AND colour IS NOT NULL',
    'isNew AND isNew = TRUE AND NOT isNew = false',
    '(size - 1) * 2 / 4 = 3 AND -size < +1 AND weight = 15e-1',
    "size > 100 OR colour = 'red'",
    'size = 0x7 AND size + 1 = 010L',
    'JMSPriority >= 4'
  ])
    t.ok(matches(text), text)
})

t.test('expressions that do not', async t => {
  for (const text of [
    "colour = 'RED'",
    // SQL's unknown is not true, and neither is its negation.
    'missing = 1',
    'NOT missing = 1',
    'missing > 1 OR missing <= 1',
    "missing NOT IN ('a')",
    "colour > 'a'",
    "size = '7'",
    "colour LIKE '_ed_'",
    "note LIKE '%off'"
  ])
    t.notOk(matches(text), text)
})

t.test('malformed expressions get a descriptive error', async t => {
  for (const [text, message] of [
    ["colour = 'red", /unexpected text at 8/],
    ['colour =', /unexpected "end"/],
    ['(size = 1', /"\)" is missing/],
    ['size = 1 size', /unexpected "size"/],
    ['size NOT 1', /after NOT/],
    ["colour IN 'red'", /"\(" is missing/],
    ["colour LIKE 'x' ESCAPE 'ab'", /single character/],
    [`${'('.repeat(300)}isNew${')'.repeat(300)}`, /nested too deeply/],
    [`isNew OR ${'isNew OR '.repeat(1_000)}isNew`, /too long/]
  ] as const) {
    t.throws(() => parseSelector(text), { message })
  }
})

t.test('the time of a message is that of its client', async t => {
  const encoded = rhea.message.encode({ creation_time: new Date(5), body: 'x' })
  const { properties, body } = parseSentMessage(encoded, 7)
  const message = { properties: new Map(properties), body, bornTimestamp: 7 }
  t.equal(lookupOf(message as unknown as ReceivedMessage)('JMSTimestamp'), 5)
})

t.test('a message caches only the values that selectors refer to', async t => {
  const properties = new Map(Object.entries({ a: 'cached', b: 'cached' }))
  const message = { properties } as unknown as ReceivedMessage
  t.strictSame(['a', 'absent'].map(lookupOf(message)), ['cached', null])
  for (const name of ['a', 'absent', 'b']) properties.set(name, 'decoded')
  t.strictSame(['a', 'absent', 'b'].map(lookupOf(message)), ['cached', null, 'decoded'])
})

t.test('a message without a header is not persistent', async t => {
  const body = Buffer.from('005377a100', 'hex')
  const modeOf = (header: string): unknown => {
    const { properties } = parseSentMessage(Buffer.concat([Buffer.from(header, 'hex'), body]), 0)
    return lookupOf({ properties: new Map(properties) } as never)('JMSDeliveryMode')
  }
  t.strictSame(['', '005370c0020141'].map(modeOf), ['NON_PERSISTENT', 'PERSISTENT'])
})

t.test('LIKE agrees with a regular expression', async t => {
  const random = new SeededRandom(1)
  const differing: string[] = []
  for (let n = 0; n < 1_000; n++) {
    const characters = random.list(0, random.pick([4, 90]), () => random.pick([...'aaab😀']))
    const text = characters.join('')
    const changes = random.pick([1 / 2, 1 / 30])
    const pattern = characters
      .map(own => (random.chance(changes) ? random.pick(['_', '_', '', 'b']) : own))
      .toSpliced(random.pick([0, 0, 1]), random.below(3), random.pick(['%', '%', '']))
      .toSpliced(random.below(100), random.below(3), random.pick(['%', '%', '']))
      .join('')
    const expected = new RegExp(`^${pattern.replaceAll('_', '.').replaceAll('%', '.*')}$`, 'u')
    if (parseSelector(`a LIKE '${pattern}'`)(() => text) !== expected.test(text))
      differing.push(`${text} LIKE ${pattern}`)
  }
  t.strictSame(differing, [])
})

t.test('LIKE does not backtrack through a long text', async t => {
  const text = 'x'.repeat(100_000)
  const before = process.cpuUsage()
  for (const end of ['y', 'y%'])
    t.notOk(parseSelector(`a LIKE '%${'x_'.repeat(4_000)}${end}'`)(() => text))
  t.ok(process.cpuUsage(before).user < 2_000_000, 'backtracking takes many seconds')
})

t.test("a message with malformed sections is selected like a RocketMQ producer's", async t => {
  // The message id is a map that cannot be converted to text.
  const unprintable = '005373c00f01c10c02a108746f537472696e6741'
  for (const hex of ['ff', '00537440', unprintable]) {
    const sections = Buffer.from(hex, 'hex').toString('base64')
    const properties = new Map(Object.entries({ amqpSections: sections, colour: 'red' }))
    const lookup = lookupOf({ properties, messageId: 'id' } as unknown as ReceivedMessage)
    t.strictSame([lookup('JMSMessageID'), lookup('colour')], ['id', 'red'], hex)
  }
})
