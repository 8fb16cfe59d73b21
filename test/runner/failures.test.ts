// tier: thorough (starts many processes); needs: disk
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import process from 'node:process'
import t from 'tap'
import { failuresOf, linesOf } from './failures.ts'

const THIS = 'test/runner/failures.test.ts'
const PROGRAM = `import t from 'tap'
t.comment('file:///clone/build/test/runner/failures.test.js')
t.test('a good one', async t => t.pass())
t.test("a queue's (first) #1", async t => {
  await t.test('inner', async t => { t.equal(1, 2); t.fail('a consequence') })
})
t.test('another', async () => { throw new Error('it broke') })`

function run(env: object): string {
  const options = { encoding: 'utf8', env: { PATH: process.env['PATH'], ...env } } as const
  return spawnSync(process.execPath, ['--input-type=module', '-e', PROGRAM], options).stdout
}

t.test('the last lines show which test failed, why, and how to rerun only it', async t => {
  const report = `${t.testdir()}/shared-0-1.tap`
  writeFileSync(report, run({}))
  const { stdout, status } = spawnSync(process.execPath, [
    'build/test/runner/countTests.js',
    report
  ])
  t.equal(status, 1)
  const grep = '^a queue.s .first. .1$'
  t.match(String(stdout).trimEnd().split('\n').slice(-8), [
    `FAILED ${THIS} > a queue's (first) #1 > inner`,
    '  why:   should be equal; expected 2; found 1',
    `  alone: TAP_GREP='${grep}' scripts/test-one.sh ${THIS}`,
    `FAILED ${THIS} > another`,
    '  why:   it broke',
    `  alone: TAP_GREP='^another$' scripts/test-one.sh ${THIS}`,
    /^# tests/,
    /^1 passed, \d failed$/
  ])
  t.match(failuresOf(report, run({ TAP_GREP: grep })), { length: 1, 0: { titles: [/first/] } })
})

t.test('failures outside of tests are reported too', async t => {
  const reported = (name: string, report: string): string[] =>
    failuresOf(`/reports/${name}.tap`, report).flatMap(linesOf)
  t.strictSame(reported('processes', 'not ok - shared-0-1 ended with runner/failures.test.js\n'), [
    `FAILED ${THIS}`,
    '  why:   shared-0-1 ended with runner/failures.test.js',
    `  alone: scripts/test-one.sh ${THIS}`
  ])
  t.match(reported('runner-failures', 'not ok 1 - timeout!\n'), [
    `FAILED ${THIS}`,
    'timeout!',
    THIS
  ])
  t.match(reported('lint', 'not ok 1 - format and lint\n'), ['lint', 'format', 'npm run check'])
  t.strictSame(reported('lint', 'ok 1 - format and lint\nnot ok 2 - later # TODO\n'), [])
})
