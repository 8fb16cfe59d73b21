// tier: fast
import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'

/** Files of the broker, outside its folder, that may know order by key. */
const KEYED_FILES_MAX = 7

/** By path below src/broker. */
const sources = new Map(
  readdirSync('src/broker', { recursive: true, encoding: 'utf8' })
    .filter(path => path.endsWith('.ts'))
    .map(path => [path, readFileSync(`src/broker/${path}`, 'utf8')])
)

function filesWith(pattern: RegExp, within = /^/): string[] {
  return [...sources]
    .flatMap(([path, text]) => (within.test(path) && pattern.test(text) ? path : []))
    .sort()
}

t.test('requests reach a delivery mode only through its interface', async t => {
  const fronts =
    /^(?:features\/(?:delivery|retry|gateways)\/|admin\/(?:tracking\/\w+|metrics\/lag|requests\/(?:offsets|consumption))\.ts)/
  t.ok(filesWith(/\bmodes\b/, fronts).length >= 10, 'the fronts were found')
  const mode =
    /from '[^']*\/(?:pop|keyed|lite)\/|tables\.keyed|ByKey\b|isLightQueue|lightQueueOf|\w(?<!Delivery)Mode\(/
  t.strictSame(filesWith(mode, fronts), [])
})

t.test('ordering by key has a single integration point', async t => {
  t.strictSame(filesWith(/from '[^']*\/keyed\//), ['features.ts'])
  t.strictSame(filesWith(/from '[^']*\/(?:pop|lite)\//, /^features\/keyed\//), [])
  const outside = filesWith(
    /\.keyed\b|Keyed(?:Mode|Progress|Change)|OrderedByKey|ORDER_BY|[Oo]rder by key/,
    /^(?!features\/keyed\/)/
  )
  t.ok(outside.length <= KEYED_FILES_MAX, outside.join(' '))
})

t.test('the interfaces of modes and capabilities have no optional methods', async t => {
  const interfaces = /^features\/delivery\/mode\.ts/
  t.equal(filesWith(/interface/, interfaces).length, 1)
  t.strictSame(filesWith(/\w\?\(/, interfaces), [])
})

t.test('one file builds the responses of pops', async t => {
  t.strictSame(filesWith(/\b(?:reviveQid|orderCountInfo|hasMsg):/), [
    'features/delivery/responses.ts'
  ])
})
