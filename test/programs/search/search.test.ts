// tier: thorough (starts many processes)
import { spawnSync } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { MUTANTS } from '../sim/mutantList.ts'
import { plant } from '../sim/plant.ts'
import { search } from './search.ts'
import { targetOf } from './targets.ts'

t.setTimeout(600_000)

const MAIN = 'test/programs/search/main.js'
const REPLAY = 'test/programs/search/regressions.test.js'
/** Inside the repository, where its imports of packages resolve. */
const PLANTED = `build-search-${process.pid}`
const FOLDERS = [
  'src',
  'test/helpers',
  'test/raft/core',
  'test/programs/sim',
  'test/programs/search'
]

function node(argv: string[], env: Record<string, string>): { status: number | null; out: string } {
  const options = { encoding: 'utf8', env: { PATH: process.env['PATH'], ...env } } as const
  const { status, stdout, stderr } = spawnSync(process.execPath, argv, options)
  return { status, out: stdout + stderr }
}

function linesOf(path: string): Record<string, unknown>[] {
  return readFileSync(path, 'utf8')
    .trim()
    .split('\n')
    .map(line => JSON.parse(line))
}

t.test(
  'a planted bug is recorded, and its seed becomes a test that fails until the fix',
  async t => {
    const folder = t.testdir({ 'list.jsonl': '' })
    const out = join(folder, 'out.jsonl')
    const env = { REGRESSION_SEEDS: join(folder, 'list.jsonl') }
    t.teardown(() => rmSync(PLANTED, { recursive: true, force: true }))
    t.equal(plant(MUTANTS.find(({ id }) => id === 'M1')!, PLANTED, FOLDERS), null)

    const searched = node([`${PLANTED}/${MAIN}`, '--only', 'core', '--out', out], env)
    t.equal(searched.status, 1)
    const lines = linesOf(out)
    const seed = lines[0]!['seed'] as number
    t.match(lines[0], { target: 'core', violation: /unsaved/, replay: `--seed ${seed}` })
    t.equal(lines[0]!['commit'], lines.at(-1)!['commit'])
    t.strictSame(
      lines.at(-1)!['failed'],
      lines.slice(0, -1).map(line => line['seed'])
    )
    t.match(searched.out, `scripts/suite.sh search --keep core:${seed}\n`)

    const unmarked = ['--keep', `core:${seed}`]
    for (const argv of [unmarked, [...unmarked, '--mark', 'never']])
      t.match(node([`${PLANTED}/${MAIN}`, ...argv], env), {
        status: 1,
        out: /with --mark.* reaches: .*role candidate/
      })
    const keep = [...unmarked, '--mark', 'role candidate']
    t.match(node([`build/${MAIN}`, ...keep], env), { status: 1, out: /passes on this commit/ })
    t.equal(node([`${PLANTED}/${MAIN}`, ...keep], env).status, 0)
    t.match(node([`${PLANTED}/${MAIN}`, ...keep], env), { status: 1, out: /already has/ })
    t.match(node([`${PLANTED}/${REPLAY}`], env), { status: 1, out: /^not ok 1 - .*unsaved/m })
    t.match(node([`build/${REPLAY}`], env), { status: 0, out: /^ok 1 - .*unsaved/m })
  }
)

t.test('a seed that misses its mark fails, and one command replaces it', async t => {
  const mark = 'first start'
  let seed = 1
  while ((await targetOf('core').run(seed)).reached.includes(mark)) seed++
  const line = JSON.stringify({ target: 'core', seed, title: 'kept', reaches: [mark] })
  const env = { REGRESSION_SEEDS: join(t.testdir({ 'list.jsonl': line }), 'list.jsonl') }
  t.match(node([`build/${REPLAY}`], env), { status: 1, out: /not ok .* search --renew core:/ })
  t.equal(node([`build/${MAIN}`, '--renew', `core:${seed}`], env).status, 0)
  t.match(node([`build/${REPLAY}`], env), { status: 0, out: /^ok 1 - kept/m })
})

t.test('without Java, the differential test is skipped, and the record says so', async t => {
  const out = join(t.testdir(), 'out.jsonl')
  const result = node([`build/${MAIN}`, '--only', 'differential-5.5.1', '--out', out], { PATH: '' })
  t.match(result, { status: 0, out: 'ok 1 - differential-5.5.1 # SKIP no java on the PATH' })
  t.match(linesOf(out)[0], { seeds: 0, skipped: 'no java on the PATH' })
})

t.test('a seed that ends its process fails, and the search goes on', async t => {
  const folder = t.testdir({
    'worker.mjs':
      "process.on('message', seed => seed % 2 ? process.send({ violation: null }) : process.exit(3))"
  })
  const stop = new AbortController()
  const failures: string[] = []
  const result = await search(targetOf('core'), {
    firstSeed: 1,
    durationMs: 600_000,
    workers: 1,
    signal: stop.signal,
    worker: pathToFileURL(join(folder, 'worker.mjs')),
    onFailure: (_, violation) => failures.push(violation) === 2 && stop.abort()
  })
  t.strictSame(result, { seeds: 4, lastSeed: 4, failed: [2, 4] })
  t.equal(failures[0], 'its process ended with 3')
})

t.test('a seed that is interrupted with its search neither counts nor fails', async t => {
  const folder = t.testdir({
    'worker.mjs':
      "process.on('message', seed => seed < 3 ? process.send({ violation: seed > 1 ? 'bug' : null }) : process.kill(process.pid, 'SIGINT'))"
  })
  const stop = new AbortController()
  const result = await search(targetOf('core'), {
    firstSeed: 1,
    durationMs: 600_000,
    workers: 1,
    signal: stop.signal,
    worker: pathToFileURL(join(folder, 'worker.mjs')),
    // The next seed has begun by then.
    onFailure: () => setImmediate(() => stop.abort())
  })
  t.strictSame(result, { seeds: 2, lastSeed: 2, failed: [2] })
})
