// tier: default; needs: disk
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import t, { type Test } from 'tap'
import { parse } from 'yaml'
import { countCases } from './cases.ts'
import { fakeSuite } from './fakeSuite.ts'
import { runReported } from './runSuite.ts'
import { minutesOf, partsOf } from './stepQueue.ts'
import { needsOf, SCHEDULES, type Suite, stepsOf } from './steps.ts'
import { allSuites } from './suites.ts'

const suites = allSuites()
const names = suites.map(({ name }) => name)

/** Runs a suite that is this shell script. Resolves to whether it passed, and its report. */
async function reported(t: Test, script: string, more: Partial<Suite>): Promise<[boolean, string]> {
  const folder = t.testdir({ 'suite.sh': script })
  const suite = fakeSuite('x', { command: `sh '${folder}/suite.sh'`, ...more })
  const report = join(folder, 'x.tap')
  // The suite's output is not this test's TAP.
  const { restore } = t.capture(process.stdout, 'write', () => true)
  const hasPassed = await runReported(suite, ['a b'], report).finally(restore)
  return [hasPassed, readFileSync(report, 'utf8')]
}

const output = { results: 'output' } as const
const folder = { results: 'folder' } as const
const CASES: [string, string, Partial<Suite>, boolean, string][] = [
  ['exits with 0', '[ "$1" = "a b" ]', {}, true, 'ok - x a b\n'],
  ['exits with 3', 'exit 3', {}, false, 'not ok - x a b\n'],
  ['lacks a need', '', { needs: ['no-such'] }, false, 'not ok - x a b needs no-such\n'],
  ['prints a result', 'echo ok 1', output, true, 'ok 1\n'],
  ['prints a failure', 'echo not ok 1', output, false, 'not ok 1\n'],
  ['prints nothing', '', output, false, 'not ok - x a b ran no case\n'],
  ['is killed', 'kill -9 $$', output, false, 'not ok - x a b ended with 137\n'],
  ['ends early', 'echo ok 1; exit 2', output, false, 'not ok - x a b ended with 2\nok 1\n'],
  [
    'skips a case',
    'echo ok 1; echo "ok 2 # SKIP"',
    output,
    false,
    'not ok - x a b skipped 1 of its cases\nok 1\nok 2 # SKIP\n'
  ],
  ['writes a result', '[ "$2" = --tap ] && echo ok 1 >"$3"', { results: 'file' }, true, 'ok 1\n'],
  ['writes no file', '', { results: 'file' }, false, 'not ok - x a b ran no case\n'],
  ['writes reports', 'echo ok 1 >"$TAP_REPORTS/a.tap"', folder, true, ''],
  ['writes no report', 'exit 1', folder, false, 'not ok - x a b ended with 1\n'],
  [
    'writes reports but lacks a need',
    'echo ok 1 >"$TAP_REPORTS/a.tap"',
    { ...folder, needs: ['no-such'] },
    false,
    'not ok - x a b needs no-such\n'
  ]
]
for (const [what, script, more, hasPassed, report] of CASES)
  t.test(`a suite that ${what} ${hasPassed ? 'passes' : 'fails'}`, async t => {
    t.strictSame(await reported(t, script, more), [hasPassed, report])
  })

t.test('each suite has a unique name, and its programs exist', async t => {
  t.strictSame(names, [...new Set(names)])
  const paths = suites.flatMap(({ command }) => command.match(/\S+\.(?:js|sh)\b/g) ?? [command])
  const sources = paths.map(path => path.replace(/^build\/(.*)js$/, '$1ts'))
  t.strictSame(
    sources.filter(path => !existsSync(path)),
    []
  )
})

t.test('package.json and the documents name only suites that exist', async t => {
  const named = ['package.json', 'CONTRIBUTING.md', 'docs/internals/testing.md']
    .flatMap(path => [...readFileSync(path, 'utf8').matchAll(/suite\.sh ([a-z][\w-]*)/g)])
    .map(([, name]) => name!)
  t.ok(named.includes('sim') && named.includes('search'), 'names were found')
  t.strictSame(
    named.filter(name => !names.includes(name)),
    []
  )
})

t.test("each commit runs the README's test command with --all", async t => {
  t.ok(
    stepsOf(suites, 'commit').some(
      ({ suite, argv }) => suite.command === 'scripts/test.sh --all' && argv.length === 0
    )
  )
})

t.test('no schedule has the same step twice', async t => {
  for (const schedule of SCHEDULES) {
    const steps = stepsOf(suites, schedule).map(({ title, env }) => JSON.stringify([title, env]))
    t.strictSame(steps, [...new Set(steps)])
  }
})

t.test('CI knows the package of each need', async t => {
  const script = readFileSync('scripts/test/needs.sh', 'utf8')
  const known = [...script.matchAll(/^ +([\w |-]+)\) /gm)].flatMap(([, list]) => list!.split(' | '))
  t.strictSame(
    suites.flatMap(suite => needsOf(suite)).filter(need => !known.includes(need)),
    []
  )
})

t.test("each part of a long schedule leaves a third of its job's time limit free", async t => {
  const job = parse(readFileSync('.github/workflows/schedule.yml', 'utf8')).jobs.steps
  for (const schedule of ['night', 'release'] as const)
    for (const part of partsOf(stepsOf(suites, schedule), job.strategy.matrix.part.length))
      t.ok(minutesOf(part) <= (job['timeout-minutes'] * 2) / 3, `${schedule}: ${minutesOf(part)}`)
})

t.test('the workflows pin each action by commit, because a tag can be moved', async t => {
  for (const name of readdirSync('.github/workflows')) {
    const text = readFileSync(`.github/workflows/${name}`, 'utf8')
    t.equal(text.match(/uses: (?!\.\/|\S+@[0-9a-f]{40} ).*/g), null, name)
  }
})

t.test('a case is an innermost test, or a test that fails by itself', async t => {
  const counts = (...lines: string[]): number[] => Object.values(countCases(lines.join('\n')))
  const passes = ['    # Subtest: b', '        ok 1', '        ok 2', '    ok 1 - b']
  const fails = ['    # Subtest: c', '        not ok 1', '        not ok 2', '    not ok 2 - c']
  t.strictSame(counts('# Subtest: a', ...passes, ...passes, '    ok 3', 'ok 1 - a'), [2, 0, 0])
  t.strictSame(counts('# Subtest: a', ...passes, ...fails, 'not ok 1 - a'), [1, 1, 0])
  t.strictSame(counts('# Subtest: a', ...passes, '    not ok 2', 'not ok 1 - a'), [1, 1, 0])
  t.strictSame(counts('# Subtest: a', ...passes), [1, 1, 0], 'the process ended in a')
  t.strictSame(counts('ok 1 - a # SKIP', 'not ok 2 - about \\# SKIP'), [0, 1, 1])
  const details = ['  ---', '  source: |', '    # Subtest: b', '    not ok 1', '  ...']
  t.strictSame(counts('not ok 1 - a', ...details, 'ok 2 - b'), [1, 1, 0])
})
