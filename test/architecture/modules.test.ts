// tier: fast
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join, normalize, relative, sep } from 'node:path'
import t from 'tap'

/** Modules that each module may import, besides itself; docs/internals/architecture.md draws them. */
const MAY_IMPORT: Record<string, readonly string[]> = {
  platform: [],
  protocol: [],
  access: ['platform', 'protocol'],
  raft: ['platform'],
  remoting: ['platform', 'protocol'],
  store: ['platform', 'protocol', 'raft'],
  broker: ['platform', 'protocol', 'access', 'raft', 'remoting', 'store'],
  migration: ['platform', 'protocol', 'raft', 'remoting', 'store', 'broker'],
  tiered: ['platform', 'protocol', 'raft', 'store', 'broker'],
  namesrv: ['platform', 'protocol', 'access', 'remoting'],
  client: ['platform', 'protocol', 'access', 'remoting'],
  admin: ['platform', 'protocol', 'remoting', 'client'],
  gateway: ['platform', 'protocol', 'access', 'client'],
  proxy: ['platform', 'protocol', 'access', 'remoting', 'client', 'gateway'],
  mqtt: ['platform', 'protocol', 'access', 'remoting', 'client', 'gateway'],
  amqp: ['platform', 'protocol', 'access', 'remoting', 'client', 'gateway'],
  dashboard: ['platform', 'protocol', 'access', 'remoting', 'client', 'admin'],
  // The name server and the broker that an application's tests start in their own process.
  testing: ['platform', 'protocol', 'raft', 'store', 'broker', 'namesrv'],
  // Tools on a stopped broker's files read them without a broker.
  launch: [
    'platform',
    'protocol',
    'access',
    'raft',
    'remoting',
    'store',
    'broker',
    'migration',
    'tiered',
    'namesrv',
    'client',
    'admin',
    'proxy',
    'mqtt',
    'amqp',
    'dashboard'
  ]
}

/** `index.ts` has the clients; servers on top of them also need what they are built from. */
const SECOND_ENTRY_POINTS: Record<string, string | undefined> = {
  migration: join('src', 'store', 'parts.ts'),
  tiered: join('src', 'store', 'parts.ts'),
  admin: join('src', 'client', 'parts.ts'),
  gateway: join('src', 'client', 'parts.ts'),
  proxy: join('src', 'client', 'parts.ts'),
  mqtt: join('src', 'client', 'parts.ts'),
  amqp: join('src', 'client', 'parts.ts'),
  dashboard: join('src', 'client', 'parts.ts')
}

/** Node.js' modules that only compute; everything else of Node.js is the platform's business. */
const PURE_MODULES = new Set([
  'node:buffer',
  'node:path',
  'node:zlib',
  'node:util',
  'node:crypto',
  'node:diagnostics_channel',
  'node:events'
])
/** The programs' own outer rim: arguments, exit codes, signals and child processes. */
const LAUNCH_MODULES = new Set(['node:child_process', 'node:process', 'node:fs', 'node:os'])
/** A broker's parent process has a rim of its own, and imports single files to stay small. */
const SUPERVISOR = join('src', 'launch', 'supervisor')
/** A read thread has a heap of its own, and imports a single file to stay small too. */
const READ_THREAD = join('src', 'launch', 'readThread.ts')

interface SourceFile {
  path: string
  module: string
  text: string
}

const sources: SourceFile[] = readdirSync('src', { recursive: true, encoding: 'utf8' })
  .filter(name => name.endsWith('.ts'))
  .map(name => {
    const path = join('src', name)
    return { path, module: name.split(sep)[0]!, text: readFileSync(path, 'utf8') }
  })

function importsOf(file: SourceFile): string[] {
  const found: string[] = []
  for (const match of file.text.matchAll(/(?:from|import)\s+'([^']+)'|import\('([^']+)'\)/g)) {
    found.push((match[1] ?? match[2])!)
  }
  return found
}

t.test('every folder of src is a listed module', async t => {
  t.ok(sources.length > 0, 'there is something to look at')
  for (const module of new Set(sources.map(file => file.module))) t.ok(module in MAY_IMPORT, module)
})

t.test('imports between modules point downwards and use the entry point', async t => {
  for (const file of sources) {
    for (const name of importsOf(file)) {
      if (!name.startsWith('.')) continue
      const target = normalize(join(dirname(file.path), name))
      const module = relative('src', target).split(sep)[0]!
      if (module === file.module) continue
      t.ok(MAY_IMPORT[file.module]?.includes(module), `${file.path} may not import ${module}`)
      if (target === SECOND_ENTRY_POINTS[file.module] || file.path.startsWith(SUPERVISOR)) continue
      if (file.path === READ_THREAD) continue
      t.equal(
        target,
        join('src', module, 'index.ts'),
        `${file.path} goes past the entry point of ${module}`
      )
    }
  }
})

t.test('only the platform uses what Node.js has of files, sockets and processes', async t => {
  for (const file of sources) {
    if (file.module === 'platform' || file.path.startsWith(SUPERVISOR)) continue
    for (const name of importsOf(file)) {
      if (!name.startsWith('node:')) continue
      const allowed =
        PURE_MODULES.has(name) || (file.module === 'launch' && LAUNCH_MODULES.has(name))
      t.ok(allowed, `${file.path} imports ${name}`)
    }
  }
})

t.test('nothing but the platform asks for the time, for chance or for a timer', async t => {
  const banned =
    /\bDate\.now\(|\bnew Date\(\)|\bMath\.random\(|\brandom(?:Bytes|UUID|Int|Fill)\w*\(|\bset(?:Timeout|Interval|Immediate)\(|\bperformance\.now\(|\bprocess\.nextTick\(|\bqueueMicrotask\(/
  for (const file of sources) {
    if (file.module === 'platform' || file.path.startsWith(SUPERVISOR)) continue
    const line = file.text.split('\n').findIndex(text => banned.test(text))
    t.equal(line, -1, `${file.path}:${line + 1} must take it from the platform`)
  }
})

t.test('the Raft core does no input or output', async t => {
  const core = sources.filter(file => file.path.startsWith(join('src', 'raft', 'core')))
  t.ok(core.length > 0)
  for (const file of core) {
    for (const name of importsOf(file)) {
      t.ok(name.startsWith('./'), `${file.path} imports ${name}`)
    }
  }
})

t.test('no file imports itself in a circle, not even by its types', async t => {
  const paths = new Set(sources.map(file => file.path))
  const left = new Map(
    sources.map(file => {
      const targets = importsOf(file).map(name => normalize(join(dirname(file.path), name)))
      return [file.path, targets.filter(target => paths.has(target))]
    })
  )
  // Takes away files that import nothing of what is left, until only circles are.
  for (let size = -1; size !== left.size; ) {
    size = left.size
    for (const [path, targets] of left) {
      if (!targets.some(target => left.has(target))) left.delete(path)
    }
  }
  t.strictSame([...left.keys()], [])
})

t.test('a folder has at most 25 files, besides its folders', async t => {
  const crowded = [...new Set(sources.map(file => dirname(file.path)))].filter(
    folder => sources.filter(file => dirname(file.path) === folder).length > 25
  )
  // The core is one state machine, and each of its files is a group of rules.
  t.strictSame(crowded, [join('src', 'raft', 'core')])
})

t.test('comments are wrapped at 100 columns', async t => {
  const long = sources.flatMap(({ path, text }) =>
    text
      .split('\n')
      .flatMap((line, at) =>
        line.length > 100 && /^\s*\/?\*|(?:^| )\/\/ /.test(line) ? `${path}:${at + 1}` : []
      )
  )
  t.strictSame(long, [])
})

t.test('no file of src is left over', async t => {
  const imported = new Set<string>()
  for (const file of sources) {
    for (const name of importsOf(file)) {
      if (name.startsWith('.')) imported.add(normalize(join(dirname(file.path), name)))
    }
  }
  for (const file of sources) {
    // The programs that bin/ starts, and what applications import.
    if (dirname(file.path) === join('src', 'launch')) continue
    if (file.path === join('src', 'testing', 'index.ts')) continue
    // Declarations for the console's browser scripts, which are not TypeScript.
    if (file.path.endsWith('.d.ts')) continue
    t.ok(imported.has(file.path), `${file.path} is imported nowhere`)
  }
})
