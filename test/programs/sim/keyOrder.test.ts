// tier: thorough (a long run)
import t from 'tap'
import { runSeeds } from './keyOrder/run.ts'

/** Enough for every planted bug. keyOrder/main.ts runs more. */
const SEEDS = 40
const CASES = [
  'crashes',
  'leader changes',
  'failed commits',
  'void commands',
  'lost answers',
  'dead letters',
  'rewinds',
  'resets',
  'trims'
]

t.test('each key stays in order whatever happens to leaders and consumers', async t => {
  const { failure, reached } = await runSeeds(1, SEEDS)
  t.equal(failure, null, failure ?? 'all seeds held')
  for (const name of CASES) t.ok(reached.has(name), name)
})
