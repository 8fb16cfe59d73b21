// tier: default; needs: own-process, java
import process from 'node:process'
import t from 'tap'
import { needs, thorough } from '../../helpers/needs.ts'
import { readRegressions } from './regressions.ts'
import { targetOf } from './targets.ts'

/** A busy machine leaves this test little CPU. */
t.setTimeout(1_200_000)

// Together, the seeds of whole clusters take longer than a test file may.
const wantsClusters = process.env['CLUSTER_SEEDS'] === 'true'
const chosen = readRegressions().filter(
  ({ target }) => ['cluster', 'bucket'].includes(target) === wantsClusters
)

for (const regression of chosen) {
  const { seed, title, reaches = [] } = regression
  const { name, release, run, command } = targetOf(regression.target)
  // Only a seed of bare cores takes less than a second.
  const options = release !== undefined ? needs('java') : name === 'core' ? {} : thorough()
  t.test(`${title} (${name} ${seed})`, options, async t => {
    const { violation, reached = [] } = await run(seed, regression)
    t.equal(violation, null, command(seed))
    for (const fault of reaches) t.ok(reached.includes(fault), `the run still has: ${fault}`)
  })
}
