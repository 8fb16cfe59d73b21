// tier: default
import { execFileSync } from 'node:child_process'
import t, { type Test } from 'tap'
import { MEMORY_VARIABLE, withMemoryPart } from '../../src/launch/startup/memory.ts'
import {
  createRealPlatform,
  heapLimitBytes,
  type ServerKind,
  withMemoryBudget
} from '../../src/platform/index.ts'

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
