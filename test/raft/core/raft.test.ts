// tier: fast
import t from 'tap'
import { Coverage, Simulation } from './simulate.ts'

t.test('the same events produce the same effects', async t => {
  const run = (): string => {
    const simulation = new Simulation({ seed: 4711, steps: 3000, traced: true }, new Coverage())
    simulation.run()
    return simulation.trace.join('\n')
  }
  const first = run()
  t.ok(first.length > 10_000)
  t.equal(run(), first)
})
