// tier: thorough (starts many processes)
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import t, { type Test } from 'tap'
import { type Ended, root, runProgram } from '../launch/programs.ts'

/** Runs the script that makes the last lines of scripts/test.sh and .ci/run. */
function count(t: Test, ...reports: string[]): Promise<Ended> {
  const folder = t.testdir()
  const files = reports.map((report, i) => {
    const file = join(folder, `${i}.tap`)
    writeFileSync(file, report)
    return file
  })
  return runProgram(t, process.execPath, [join(root, 'build/test/runner/countTests.js'), ...files])
}

t.test('a test counts once, also if it ended early', async t => {
  const report = `TAP version 14
1..2
# Subtest: a.test.js
    ok 1 - one
    not ok 2 - two
    1..2
not ok 1 - a.test.js
# Subtest: b.test.js
    1..0 # no tests found
not ok 2 - b.test.js
# { total: 3, pass: 1, fail: 2 }
`
  const { status, stdout } = await count(t, report)
  t.match(stdout, /^ {4}not ok 2 - two\nnot ok 1 - a.test.js\nnot ok 2 - b.test.js\n/)
  t.match(stdout, /\n# tests 2, pass 0, fail 2\n0 passed, 2 failed\n$/)
  t.equal(status, 1)
})

t.test('a failed test is reported with its diagnostics', async t => {
  const report = `    not ok 1 - one is two
      ---
      diff: |
        -2
        +1
      ...
    1..1
not ok 1 - a.test.js
# { total: 1, pass: 0, fail: 1 }
`
  const { stdout } = await count(t, report)
  t.match(
    stdout,
    /^ {4}not ok 1 - one is two\n {6}---\n[\s\S]*\+1\n {6}\.\.\.\nnot ok 1 - a\.test\.js\n/
  )
})

t.test('several reports are summed; skipped tests do not count', async t => {
  const { status, stdout } = await count(
    t,
    'ok 1 - format and lint\n',
    'ok 1 - a # 0.9s\nok 2 - b # SKIP for later\n# not ok is only said here\nok 3\n',
    '# Subtest: c\n    ok 1\n    ok 2\n    1..2\nok 1 - c\n# { total: 2, pass: 2 }\n'
  )
  t.equal(stdout, '# tests 4, pass 4, fail 0\n4 passed, 0 failed\n')
  t.equal(status, 0)
})

t.test('a failure of any report, and no test at all, is a failure', async t => {
  const failing = await count(t, 'ok 1 - a\nnot ok 2 - b\n', 'ok 1 - c\n')
  t.match(failing.stdout, /^not ok 2 - b\n.*\n# tests 3, pass 2, fail 1\n2 passed, 1 failed\n$/s)
  t.equal(failing.status, 1)
  const none = await count(t, 'TAP version 14\n')
  t.equal(none.stdout, '# tests 0, pass 0, fail 0\n0 passed, 0 failed\n')
  t.equal(none.status, 1)
})
