// tier: fast
import { readdirSync, readFileSync } from 'node:fs'
import { posix } from 'node:path'
import t from 'tap'
import { compareText } from '../../src/protocol/index.ts'

interface Layered {
  /** Files at the top of the module that every layer may import. They import no layer. */
  readonly shared: readonly string[]
  /** Each imports only from those before it; docs/internals/architecture.md lists them. */
  readonly layers: readonly string[]
  /** The optional features, and the files that put all together. core.test.ts has their rules. */
  readonly wiring: readonly string[]
}

const MODULES = {
  broker: {
    shared: [],
    layers: ['config', 'core', 'metadata', 'cluster', 'produce', 'consume'],
    wiring: [
      ...['requirements.ts', 'coreBroker.ts', 'openCore.ts'],
      ...['features', 'admin', 'features.ts', 'broker.ts', 'open.ts', 'index.ts']
    ]
  },
  store: {
    shared: [
      'counters.ts',
      'keyHash.ts',
      'messageInput.ts',
      'payer.ts',
      'retryingTask.ts',
      'storeClock.ts',
      'storedMessageView.ts',
      'tagsCode.ts'
    ],
    layers: [
      ...['database', 'migrations', 'storeOwner.ts', 'storeLock.ts', 'state'],
      ...['queues', 'keys', 'pages', 'sorted'],
      ...['values', 'metadata', 'epochs', 'locks', 'moved'],
      ...['tables', 'applied.ts', 'listeners.ts', 'featureLevel.ts'],
      ...['read', 'append', 'machine.ts', 'context.ts', 'checkpoint', 'repair'],
      ...['backfill', 'tieredService.ts'],
      ...['retention', 'runtime.ts'],
      ...['options.ts', 'storeParts.ts', 'openedStore.ts', 'store.ts', 'openStore.ts'],
      ...['offline', 'backup']
    ],
    wiring: ['features', 'features.ts', 'index.ts', 'parts.ts']
  },
  client: {
    shared: ['aborting.ts', 'errors.ts', 'loggers.ts', 'options.ts', 'sleeper.ts', 'ttlCache.ts'],
    layers: [
      'message',
      'cluster',
      'trace',
      'read',
      'send',
      'pop',
      'assignment',
      'consume',
      'admin',
      'transaction',
      'mq',
      'package'
    ],
    wiring: ['index.ts', 'parts.ts']
  }
} satisfies Record<string, Layered>
const WHOLE_BROKER_FILES_MAX = 30
const BROKER_LINES_MAX = 250

/** Returns the sources of a module, by their path within it. */
function sourcesOf(module: string): Map<string, string> {
  return new Map(
    readdirSync(`src/${module}`, { recursive: true, encoding: 'utf8' })
      .filter(path => path.endsWith('.ts'))
      .map(path => [path, readFileSync(`src/${module}/${path}`, 'utf8')])
  )
}

for (const [module, { shared, layers, wiring }] of Object.entries<Layered>(MODULES)) {
  const levelOf = (path: string): number =>
    wiring.includes(path.split('/')[0]!) ? layers.length : layers.indexOf(path.split('/')[0]!)

  t.test(`${module} consists of its layers`, async t => {
    t.strictSame(
      readdirSync(`src/${module}`).sort(),
      [...shared, ...layers, ...wiring].sort(compareText)
    )
  })

  t.test(`no import in ${module} points to a higher layer, not even that of a type`, async t => {
    const sources = sourcesOf(module)
    const upwards: string[] = []
    let imports = 0
    for (const [path, text] of sources)
      for (const [, name] of text.matchAll(/(?:from |import\()'(\.[^']+)'/g)) {
        const target = posix.join(posix.dirname(path), name!)
        if (target.startsWith('..')) continue
        imports += 1
        if (/^features\b/.test(target) && module === 'store') continue
        if (levelOf(target) > levelOf(path)) upwards.push(`${path} imports ${target}`)
      }
    t.ok(imports > sources.size, 'the imports were found')
    t.strictSame(upwards, [])
  })
}

const sources = sourcesOf('broker')

/** Returns the broker's files that match. */
function filesWith(pattern: RegExp): string[] {
  return [...sources].flatMap(([path, text]) => (pattern.test(text) ? path : [])).sort()
}

t.test('the tests of the broker mirror its layers', async t => {
  const folders = readdirSync('test/broker', { withFileTypes: true }).filter(entry =>
    entry.isDirectory()
  )
  t.strictSame(
    folders.map(({ name }) => name).sort(),
    [...MODULES.broker.layers, 'admin', 'features'].sort(compareText)
  )
})

t.test('few files name the whole broker', async t => {
  const files = filesWith(/\bAdminContext\b|import[^']*\bBroker\b/)
  t.ok(files.length <= WHOLE_BROKER_FILES_MAX, files.join(' '))
})

t.test('broker.ts only adds the shared services of features', async t => {
  const text = sources.get('broker.ts')!
  t.ok(text.trimEnd().split('\n').length <= BROKER_LINES_MAX)
  t.notMatch(text, /from '\.\/(?:produce|consume)\//, 'features belong in features.ts')
})

t.test('only the wiring and the leader term get a store that can write', async t => {
  t.strictSame(filesWith(/[^`]\bWritableStore\b/), [
    'cluster/member.ts',
    'core/leaderTerm.ts',
    'coreBroker.ts',
    'features/cluster/slaves/takeOver.ts',
    'openCore.ts'
  ])
  t.strictSame(filesWith(/store\.(?:execute|append(?:Batch|Atomic|Copies)?)\(/), [
    'core/leaderTerm.ts'
  ])
})

t.test('only the folder of offsets knows gaps and epochs', async t => {
  const files = filesWith(/\.(?:gaps|epochs)\b|[{,] epochs[, ]|QueueGaps|NO_GAPS|aliasOf|unalias/)
  t.ok(files.includes('metadata/offsets/pullOffsets.ts'), 'the pattern finds them')
  t.strictSame(
    files.filter(path => !path.startsWith('metadata/offsets/')),
    []
  )
  const translations = sources.get('consume/pull/pullPath.ts')!.match(/\.to(?:Store|Client)\(/g)
  t.strictSame(translations, ['.toStore(', '.toClient('], 'a pull is translated once each way')
})

t.test('barriers are written by the leader term', async t => {
  t.strictSame(filesWith(/type: '\w+', \w+: \[\] \}/), ['core/leaderTerm.ts'])
})

t.test('`term.isActive` is the only way to ask whether this member leads', async t => {
  t.strictSame(filesWith(/store\.ready\b/), ['core/leaderTerm.ts'])
  t.strictSame(filesWith(/\b(?:isLeader|isLeading|leads)\(/), [])
})

t.test('no feature tracks the leadership by itself', async t => {
  t.strictSame(filesWith(/\.onRole\(|new LeaderTerm\(/), [
    'cluster/member.ts',
    'core/leaderTerm.ts'
  ])
  t.strictSame(filesWith(/while another node leads/), [])
})
