import t from 'tap'
import { sized } from '../helpers/needs.ts'
import { FOUND } from './found.ts'
import { run, scenarioOf } from './run.ts'

/** A busy machine leaves this test little CPU. */
t.setTimeout(600_000)

t.test('random scenarios of all features agree with the reference model', async t => {
  for (let seed = 1; seed <= sized(2, 25); seed++) {
    const { violation } = await run(scenarioOf(seed))
    t.equal(violation, null, `npm run test:model -- --seed ${seed}`)
  }
})

for (const [title, scenario] of Object.entries(FOUND))
  t.test(title, async t => {
    t.equal((await run(scenario)).violation, null)
  })
