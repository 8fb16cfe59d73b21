import { readdirSync, readFileSync } from 'node:fs'
import { posix } from 'node:path'
import t from 'tap'

/** Each layer imports only from those before it; docs/internals/architecture.md draws them. */
const LAYERS = [
  'config',
  'core',
  'metadata',
  'security',
  'cluster',
  'produce',
  'schedule',
  'consume',
  'admin'
]
/** They put the layers together. */
const WIRING = ['broker.ts', 'features.ts', 'index.ts', 'open.ts', 'parts.ts']
const WHOLE_BROKER_FILES_MAX = 30
const BROKER_LINES_MAX = 250

/** By path below src/broker. */
const sources = new Map(
  readdirSync('src/broker', { recursive: true, encoding: 'utf8' })
    .filter(path => path.endsWith('.ts'))
    .map(path => [path, readFileSync(`src/broker/${path}`, 'utf8')])
)

function filesWith(pattern: RegExp): string[] {
  return [...sources].flatMap(([path, text]) => (pattern.test(text) ? path : [])).sort()
}

function levelOf(path: string): number {
  return WIRING.includes(path) ? LAYERS.length : LAYERS.indexOf(path.split('/')[0]!)
}

t.test('the broker consists of its layers, and its tests mirror them', async t => {
  t.strictSame(readdirSync('src/broker').sort(), [...LAYERS, ...WIRING].sort())
  const folders = readdirSync('test/broker', { withFileTypes: true }).filter(entry =>
    entry.isDirectory()
  )
  t.strictSame(folders.map(({ name }) => name).sort(), [...LAYERS].sort())
})

t.test('no import points to a higher layer, not even that of a type', async t => {
  const upwards: string[] = []
  let imports = 0
  for (const [path, text] of sources)
    for (const [, name] of text.matchAll(/(?:from |import\()'(\.[^']+)'/g)) {
      const target = posix.join(posix.dirname(path), name!)
      if (target.startsWith('..')) continue
      imports += 1
      if (levelOf(target) > levelOf(path)) upwards.push(`${path} imports ${target}`)
    }
  t.ok(imports > sources.size, 'the imports were found')
  t.strictSame(upwards, [])
})

t.test('few files name the whole broker', async t => {
  const files = filesWith(/\bAdminContext\b|import[^']*\bBroker\b/)
  t.ok(files.length <= WHOLE_BROKER_FILES_MAX, files.join(' '))
})

t.test('broker.ts only wires the layers', async t => {
  const text = sources.get('broker.ts')!
  t.ok(text.trimEnd().split('\n').length <= BROKER_LINES_MAX)
  t.notMatch(text, /from '\.\/(?:produce|schedule)\//, 'features belong in features.ts')
})

t.test('messages are appended by the leader term, and by sends', async t => {
  t.strictSame(filesWith(/store\.append(?:Batch|Atomic|Copies)?\(/), [
    'core/leaderTerm.ts',
    'produce/send/batch.ts',
    'produce/send/sendPath.ts'
  ])
})

t.test('no feature tracks the leadership by itself', async t => {
  t.strictSame(filesWith(/\.onRole\(|new LeaderTerm\(/), [
    'cluster/member.ts',
    'core/leaderTerm.ts'
  ])
  t.strictSame(filesWith(/while another node leads/), [])
})
