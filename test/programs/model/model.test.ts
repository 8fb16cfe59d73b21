// tier: thorough (a long run); needs: own-process
import t from 'tap'
import { sized, thorough } from '../../helpers/needs.ts'
import { HABITS } from './chains.ts'
import { FOUND } from './regressions.ts'
import { run, type Step, scenarioOf } from './run.ts'

/** A busy machine leaves this test little CPU. */
t.setTimeout(1_200_000)

t.test('random scenarios of all features agree with the reference model', async t => {
  for (let seed = 1; seed <= sized(2, 5); seed++) {
    const { violation } = await run(scenarioOf(seed))
    t.equal(violation, null, `scripts/suite.sh model --seed ${seed}`)
  }
})

for (const [title, scenario] of Object.entries(FOUND))
  t.test(title, async t => {
    t.equal((await run(scenario)).violation, null)
  })

for (const topic of ['drafts-orderly', 'drafts-byKey'] as const)
  for (const [where, gapsMs] of [
    ['alone', [150]],
    ['before a queued one', [150, 150]],
    ['before a delayed one', [150, 0]]
  ] as const)
    t.test(`${topic}: a failed value ${where} is not retried after its key has moved`, async t => {
      const layout = { timing: 1, members: 1, hasTwoGroups: true }
      const { violation } = await run({ ...layout, kinds: [], steps: [] }, async environment => {
        const { drafts } = environment
        await drafts.prepare(topic)
        await environment.pause(2_000)
        for (const [at, gapMs] of gapsMs.entries()) {
          drafts.call(topic, 'k2', at === 0, gapMs === 0 ? 2_000 : undefined)
          await environment.pause(gapMs)
        }
        // With three queues in each broker group, k2 selects the other group.
        await drafts.addQueue(topic)
        drafts.call(topic, 'k2', false, 0)
      })
      t.equal(violation, null)
    })

t.test('each acknowledged call is stored, although it looks like a retry', thorough(), async t => {
  const steps = (['kill', 'stop'] as const).flatMap(fault =>
    [50, 100, 150].map((afterMs): Step => ['sendAgain', { seed: afterMs, fault, afterMs }])
  )
  const { violation, counts } = await run({ timing: 1, members: 3, kinds: [], steps })
  t.equal(violation, null)
  t.ok(counts.has('resends failed'), 'an application had to retry')
})

t.test('a chain neither loses nor doubles a step, whatever dies', thorough(), async t => {
  const steps = (['killConsumers', 'kill', 'replay'] as const).flatMap(fault =>
    [1, 7].map((afterMs): Step => ['chain', { habits: [...HABITS], fault, afterMs }])
  )
  const { violation, counts } = await run({ timing: 1, members: 3, kinds: ['ordinary'], steps })
  t.equal(violation, null)
  t.ok(counts.has('steps completed again'), 'a step was handled twice')
})
