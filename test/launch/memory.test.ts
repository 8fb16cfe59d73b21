// tier: default; needs: disk
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { MEMORY_VARIABLE, withMemoryPart } from '../../src/launch/startup/memory.ts'
import {
  createRealPlatform,
  heapLimitBytes,
  type ServerKind,
  withMemoryBudget
} from '../../src/platform/index.ts'
import { cgroupMemoryBytes } from '../../src/platform/real/cgroupMemory.ts'

const MIB = 2 ** 20

/** Returns the budgets of the servers of one process, MiB. */
function budgets(
  t: Test,
  hostMib: number,
  setting: string,
  servers: ServerKind[] = ['broker']
): number[] {
  t.teardown(() => void delete process.env[MEMORY_VARIABLE])
  process.env[MEMORY_VARIABLE] = setting
  const real = createRealPlatform()
  const machine = { ...real, host: { ...real.host, memoryBytes: () => hostMib * MIB } }
  return servers.map(
    kind => withMemoryBudget(withMemoryPart(machine, kind, servers), kind).memory.totalBytes / MIB
  )
}

t.test('the budget is the least that the container, the setting and the heap allow', async t => {
  t.strictSame(budgets(t, 512, ''), [512])
  t.strictSame(budgets(t, 512, '300'), [300])
  t.strictSame(budgets(t, 512, '4096'), [512])
  t.strictSame(budgets(t, 2 ** 20, ''), [(2 * heapLimitBytes()) / MIB])
  for (const text of ['1g', '64']) t.throws(() => budgets(t, 512, text), /MiB, at least 128/)
})

t.test('a broker and its proxy divide one budget', async t => {
  t.strictSame(budgets(t, 768, '', ['broker', 'proxy']), [512, 256])
})

t.test("the launcher sizes V8's heap by the budget, unless the operator has", async t => {
  const options = (env: NodeJS.ProcessEnv): string =>
    String(
      execFileSync('/bin/sh', ['-euc', '. bin/heap-options.sh; echo $heap_options'], { env })
    ).trim()
  t.equal(options({ [MEMORY_VARIABLE]: '400' }), '--max-semi-space-size=8 --max-old-space-size=300')
  t.equal(
    options({ [MEMORY_VARIABLE]: '512', NODE_OPTIONS: '--max-old-space-size=99' }),
    '--max-semi-space-size=16'
  )
  t.match(options({ [MEMORY_VARIABLE]: '512', name: 'mqbroker' }), '--max-semi-space-size=32 ')
  t.equal(options({ [MEMORY_VARIABLE]: '1g' }), options({}))
})

t.test('the launcher and the server obey the lowest limit of a cgroup and its parents', async t => {
  const NO_LIMIT = '9223372036854771712'
  const layouts: Record<string, [string, Record<string, string | number>]> = {
    'a slice': [
      '0::/mq.slice/a:b/mq.service',
      {
        'mq.slice/memory.max': 400 * MIB,
        'mq.slice/a:b/memory.max': 800 * MIB,
        'mq.slice/a:b/mq.service/memory.max': 'max'
      }
    ],
    'its own': ['0::/a/b', { 'a/memory.max': 800 * MIB, 'a/b/memory.max': 400 * MIB }],
    'a cgroup namespace': ['0::/', { 'memory.max': 400 * MIB }],
    'version 1': [
      '5:cpu:/other\n4:memory:/pod/app\n0::/',
      {
        'memory/other/memory.limit_in_bytes': 200 * MIB,
        'memory/pod/memory.limit_in_bytes': 400 * MIB,
        'memory/pod/app/memory.limit_in_bytes': NO_LIMIT
      }
    ],
    'version 1 in a container': [
      '4:memory:/docker/id',
      { 'memory/memory.limit_in_bytes': 400 * MIB }
    ]
  }
  const launcher = readFileSync('bin/heap-options.sh', 'utf8').replace(/\/(proc|sys)\//g, '.$&')
  const directory = t.testdir()
  for (const [name, [own, limits]] of Object.entries(layouts)) {
    const cwd = join(directory, name)
    const write = (path: string, text: string | number): void => {
      mkdirSync(dirname(join(cwd, path)), { recursive: true })
      writeFileSync(join(cwd, path), `${text}\n`)
    }
    write('proc/self/cgroup', own)
    for (const [path, limit] of Object.entries(limits)) write(`sys/fs/cgroup/${path}`, limit)
    t.equal(cgroupMemoryBytes(cwd), 400 * MIB, name)
    const script = `${launcher}\necho $heap_options`
    const options = execFileSync('/bin/sh', ['-euc', script], { cwd, env: {}, encoding: 'utf8' })
    t.match(options, '--max-old-space-size=300\n', name)
  }
  t.equal(cgroupMemoryBytes(directory), Number.POSITIVE_INFINITY, 'no cgroups')
})
