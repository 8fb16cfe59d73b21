// tier: default
import t from 'tap'
import { batchVerdict, testVerdict } from './verdict.ts'

const END = '\n9 seeds, 1 failed\nfaults: kill 3\n'
const failed = (seed: number, report: string): string =>
  `seed ${seed} FAILED; npm run sim\n  at 1.500 ms: ${report}\n`

t.test('a batch finds a bug only if a checker reports it', async t => {
  t.strictSame(batchVerdict(failed(9, 'later') + failed(7, 'two leaders') + END), {
    kind: 'found',
    seed: 7,
    report: 'two leaders'
  })
  t.equal(batchVerdict(END).kind, 'missed')
  t.equal(batchVerdict(`seed 1: its process ended with 1; npm run sim${END}`).kind, 'broken')
  t.equal(batchVerdict(failed(1, 'n0 threw: x is not defined') + END).kind, 'broken')
  t.equal(batchVerdict('SyntaxError: Unexpected token').kind, 'broken')
})

t.test('a test file finds a bug only if an assertion fails', async t => {
  t.match(testVerdict('    not ok 2 - in order\nnot ok 1 - keys\n'), {
    kind: 'found',
    report: 'in order'
  })
  t.equal(testVerdict('ok 1 - keys\n1..1\n').kind, 'missed')
  t.equal(testVerdict('not ok 1 - timeout!\n1..1\n').kind, 'broken')
  t.equal(testVerdict('not ok 1 - log.cut is not a function\n1..1\n').kind, 'broken')
  t.equal(testVerdict('Error: Cannot find module').kind, 'broken')
})
