import t from 'tap'
import { sized, thorough } from '../helpers/needs.ts'
import { HABITS } from './chains.ts'
import { FOUND } from './found.ts'
import { run, type Step, scenarioOf } from './run.ts'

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

t.test('a chain neither loses nor doubles a step, whatever dies', thorough, async t => {
  const steps = (['killConsumers', 'kill', 'replay'] as const).flatMap(fault =>
    [1, 7].map((afterMs): Step => ['chain', { habits: [...HABITS], fault, afterMs }])
  )
  const { violation, counts } = await run({ timing: 1, members: 3, kinds: ['ordinary'], steps })
  t.equal(violation, null)
  t.ok(counts.has('steps completed again'), 'a step was handled twice')
})
