import process from 'node:process'
import fc from 'fast-check'
import { SeededRandom } from '../../helpers/seededRandom.ts'
import { WRAPS } from '../sim/availability/applications.ts'
import { describe } from '../sim/cluster.ts'
import { guardGlobals } from '../sim/guard.ts'
import { type Layout, ModelCluster } from './cluster.ts'
import type { Command } from './command.ts'
import { Environment } from './environment.ts'
import { changeMode } from './modeChanges.ts'
import type { Kind } from './model.ts'
import * as operating from './operating.ts'
import * as producing from './producing.ts'
import { rollout } from './rollouts.ts'

const { resendDeadLetters, ...OPERATIONS } = operating
const { LONG_DELAY_MS, ...SENDS } = producing
const COMMANDS = { ...SENDS, ...OPERATIONS, rollout, changeMode }
const KINDS: Kind[] = ['ordinary', 'byKey', 'lite', 'priority', 'compacted']
const STEPS_MAX = 36
/** The end of a run waits so long for deliveries that must not happen, ms. */
const LAST_WAIT_MS = 1_500
/** A command that takes longer hangs, ms. */
const RUN_MS_MAX = 3_600_000

type Commands = typeof COMMANDS
export type Step = {
  [Name in keyof Commands]: Commands[Name] extends Command<infer Args> ? [Name, Args] : never
}[keyof Commands]

/** A run, as plain data. The same scenario always takes the same course. */
export interface Scenario extends Layout {
  /** Seeds the timing of disks and network. */
  readonly timing: number
  readonly kinds: readonly Kind[]
  readonly steps: readonly Step[]
}

export interface Outcome {
  /** The first violation of the model, or null. */
  readonly violation: string | null
  readonly counts: ReadonlyMap<string, number>
  /** The last lines of the steps, the deliveries and the logs. */
  readonly lines: readonly string[]
}

const steps = Object.entries(COMMANDS).map(([name, { weight, args }]) => ({
  weight,
  arbitrary: fc.tuple(fc.constant(name), args as fc.Arbitrary<unknown>) as fc.Arbitrary<Step>
}))

const scenarios: fc.Arbitrary<Scenario> = fc
  .record({
    steps: fc.array(fc.oneof(...steps), { maxLength: STEPS_MAX, size: 'max' }),
    kinds: fc.shuffledSubarray(KINDS, { minLength: 1, maxLength: 2 }),
    // A group of three costs several times as much.
    members: fc.constantFrom(1, 1, 1, 1, 1, 3),
    hasTwoGroups: fc.constantFrom(false, false, false, true),
    hasQuota: fc.constantFrom(false, false, false, false, true),
    timing: fc.noShrink(fc.nat(9_999)),
    hasDefaults: fc.constantFrom(false, true, true, true, true),
    hasBacklogs: fc.constantFrom(false, true)
  })
  .map(each => ({ ...each, hasDefaults: each.hasDefaults && !each.hasQuota }))
  .map(each => ({
    ...each,
    hasBacklogs: each.hasBacklogs && each.hasDefaults && !each.hasTwoGroups
  }))

export function scenarioOf(seed: number): Scenario {
  return fc.sample(scenarios, { seed, numRuns: 1, unbiased: true })[0]!
}

/** Resolves to the smallest scenario that fast-check derives from a failing seed. */
export async function shrink(seed: number): Promise<Scenario> {
  const holds = fc.asyncProperty(scenarios, async each => (await run(each)).violation === null)
  const { counterexample } = await fc.check(holds, { seed, numRuns: 1, unbiased: true })
  return counterexample?.[0] ?? scenarioOf(seed)
}

/** Runs a scenario against the cluster and the model. `script` runs after its steps. */
export async function run(
  scenario: Scenario,
  script?: (environment: Environment) => Promise<void>
): Promise<Outcome> {
  let violation: string | null = null
  let environment: Environment | undefined
  const fail = (error: unknown): void => {
    violation ??= error instanceof Error ? error.message : String(error)
    cluster.log.add('VIOLATION', 'model', describe(error))
    cluster.scheduler.stop()
  }
  const cluster = new ModelCluster(scenario, new SeededRandom(scenario.timing), fail)
  const { scheduler, log, availability } = cluster
  // A script injects faults without declaring them.
  if (script === undefined) availability.watchLog(log)
  // The model's own groups stop and fail messages in many steps.
  availability.begin(scenario.hasDefaults ? 'backlog' : 'shortRetention', 'model')
  const execute = async (): Promise<void> => {
    environment = await Environment.start(cluster, scenario.kinds, fail)
    // From here on, each new segment replaces an old one.
    if (scenario.hasDefaults) await environment.wrapDisks(1)
    for (const [name, args] of scenario.steps) {
      log.add('STEP', name, JSON.stringify(args))
      await (COMMANDS[name] as Command<unknown>).run(environment, args)
    }
    await script?.(environment)
    log.add('STEP', 'end', '')
    await drain(environment)
    if (scenario.hasBacklogs) await (await environment.backlogs()).finish()
    else if (scenario.hasDefaults) await environment.wrapDisks(WRAPS)
    scheduler.stop()
  }
  scheduler.onThrow = fail
  scheduler.after(0, null, 'sim', () => void execute().catch(fail))
  const release = guardGlobals(fail)
  process.on('unhandledRejection', fail)
  try {
    if ((await scheduler.run(RUN_MS_MAX)) !== 'stopped') fail('a command does not end')
  } finally {
    process.off('unhandledRejection', fail)
    release()
  }
  const counts = new Map([
    ...(environment?.counts ?? []),
    ...availability.counts,
    ...cluster.moveCounts
  ])
  return { violation, counts, lines: log.lines }
}

/** Makes everything due, and checks that each group receives exactly what it must. */
async function drain(environment: Environment): Promise<void> {
  await environment.settle()
  for (const group of environment.groups) await environment.startConsumer(group)
  await environment.skipTime(2 * LONG_DELAY_MS)
  for (const group of environment.groups) await resendDeadLetters(environment, group)
  await environment.pause(LAST_WAIT_MS)
  await environment.settle()
}
