// tier: thorough (a long run); needs: own-process
import t from 'tap'
import { FORKS } from './forks/plan.ts'
import { runForks } from './forks/run.ts'

t.setTimeout(1_200_000)

/** A short run with one fork, in which readers skip messages if offsets are used again. CI runs more. */
const SEED = 1

for (const kind of FORKS) {
  t.test(`no reader skips a message after a fork: ${kind}`, async t => {
    const { violation, counts, traceHash } = await runForks(SEED, [kind])
    t.equal(violation, null)
    t.equal(counts.get('checks'), 1)
    t.equal((await runForks(SEED, [kind])).traceHash, traceHash, 'the seed decides the whole run')
  })
}
