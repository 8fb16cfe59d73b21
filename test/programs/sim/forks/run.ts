import process from 'node:process'
import { describe } from '../cluster.ts'
import { guardGlobals } from '../guard.ts'
import { Dice } from '../seededRandom.ts'
import { drawForkPlan, FORKS, type ForkKind, type ForkPlan } from './plan.ts'
import { Scenario } from './scenario.ts'
import { World } from './world.ts'

/** Ends a run in which a call never returns, virtual ms. */
const RUN_MS_MAX = 1_800_000

export interface ForkRun {
  readonly plan: ForkPlan
  /** null: all rules held. */
  readonly violation: string | null
  readonly counts: ReadonlyMap<string, number>
  readonly traceHash: string
  /** The last lines of all logs. */
  readonly lines: readonly string[]
}

/** Executes the run for a seed, with forks of the specified kinds. */
export async function playForks(
  seed: number,
  kinds: readonly ForkKind[] = FORKS
): Promise<ForkRun> {
  const dice = new Dice(seed)
  const plan = drawForkPlan(dice.fork('plan'), kinds)
  const world = new World(plan, dice.fork('world'))
  const { scheduler } = world
  const rejected = (error: unknown): void => world.violation(`unhandled: ${describe(error)}`)
  const release = guardGlobals(what => world.violation(what))
  process.on('unhandledRejection', rejected)
  scheduler.after(0, null, 'sim', () => {
    world.background(new Scenario(world, dice).play().then(() => scheduler.stop()))
  })
  try {
    if ((await scheduler.run(RUN_MS_MAX)) !== 'stopped') world.violation('the run does not end')
  } finally {
    process.off('unhandledRejection', rejected)
    release()
  }
  const { violations, counts, log } = world
  const { traceHash } = scheduler
  return { plan, violation: violations[0] ?? null, counts, traceHash, lines: log.lines }
}
