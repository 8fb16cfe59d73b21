// tier: default; needs: own-process
import t from 'tap'
import { thorough } from '../../helpers/needs.ts'
import { missedMarks, readRegressions } from './regressions.ts'
import { targetOf } from './targets.ts'

/** A busy machine leaves this test little CPU. */
t.setTimeout(1_200_000)

for (const regression of readRegressions()) {
  const { seed, title, reaches } = regression
  const { name, run, command } = targetOf(regression.target)
  // Only a seed of bare cores takes less than a second.
  t.test(`${title} (${name} ${seed})`, name === 'core' ? {} : thorough(), async t => {
    const outcome = await run(seed, regression)
    t.equal(outcome.violation, null, command(seed))
    t.ok(reaches.length > 0, 'it has a mark')
    const remedy = `scripts/suite.sh search --renew ${name}:${seed}`
    t.strictSame(missedMarks(reaches, outcome), [], `it reaches its marks, or else: ${remedy}`)
  })
}
