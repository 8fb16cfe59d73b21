/** The programs that a seed decides. Each is loaded when it first runs. */
import { type FaultKind, HEALTHY_SEEDS_FROM, SURROUNDING_SEEDS_FROM } from '../sim/plan.ts'
import { runDifferential } from './differential.ts'

/** What a regression seed leaves out of a cluster's run, as `npm run sim -- --minimize` prints it. */
export interface Cut {
  readonly untilMs?: number
  readonly senders?: readonly string[]
}

export interface Outcome {
  /** null if all checks passed. */
  readonly violation: string | null
  /** The run's marks: the faults, cases and log codes that its simulation has counted. */
  readonly reached: readonly string[]
}

export interface Target {
  readonly name: string
  /** Its part of the time of a search, relative to the others. */
  readonly share: number
  /** Is added to a random first seed. */
  readonly seedsFrom?: number
  /** The RocketMQ release to compare with. Such a target needs Java, and is not deterministic. */
  readonly release?: string
  /** Returns the command that runs a seed with its log. */
  readonly command: (seed: number) => string
  readonly run: (seed: number, cut?: Cut) => Promise<Outcome>
}

function marksOf(counts: Iterable<readonly [string, number]>): string[] {
  return [...counts].filter(([, count]) => count > 0).map(([name]) => name)
}

function cluster(name: string, share: number, faults: readonly FaultKind[]): Target {
  return {
    name,
    share,
    command: seed => `npm run sim -- --seed ${seed}${faults.map(f => ` --with ${f}`).join('')}`,
    async run(seed, { untilMs = null, senders } = {}) {
      const { runSeed } = await import('../sim/run.ts')
      const cut = { untilMs, faults: null, senders: senders ? new Set(senders) : null }
      const result = await runSeed(seed, undefined, cut, { faults, flush: null })
      const reached = [...marksOf(Object.entries(result.faults)), ...result.warnings]
      return { violation: result.violations[0] ?? null, reached }
    }
  }
}

function differential(release: string): Target {
  return {
    name: `differential-${release}`,
    share: 1,
    release,
    command: seed => `scripts/suite.sh differential --release ${release} --seeds ${seed}`,
    async run(seed) {
      let violation: string | null = null
      const skipped = await runDifferential(release, ['--seeds', `${seed}`], (_, found) => {
        violation = found
      })
      if (skipped !== null) throw new Error(`RocketMQ ${release} cannot run: ${skipped}`)
      return { violation, reached: [] }
    }
  }
}

export const TARGETS: readonly [Target, ...Target[]] = [
  {
    name: 'core',
    share: 4,
    command: seed => `npm run sim -- --depth core --seed ${seed}`,
    async run(seed) {
      const { runCore, usualCore } = await import('../sim/coreRun.ts')
      const { Coverage } = await import('../../raft/core/simulate.ts')
      const coverage = new Coverage()
      return { violation: runCore(seed, coverage, usualCore), reached: marksOf(coverage.counts) }
    }
  },
  cluster('cluster', 4, []),
  // The random seeds begin at 2 000 000 000, so most of these are healthy runs.
  { ...cluster('healthy', 6, []), seedsFrom: HEALTHY_SEEDS_FROM - SURROUNDING_SEEDS_FROM },
  cluster('bucket', 1, ['bucket']),
  cluster('scaling', 2, ['scaling']),
  cluster('backlogs', 2, ['backlogs']),
  {
    name: 'forks',
    share: 1,
    command: seed => `scripts/suite.sh sim-forks ${seed}`,
    async run(seed) {
      const { runForks } = await import('../sim/forks/run.ts')
      const { violation, counts } = await runForks(seed)
      return { violation, reached: marksOf(counts) }
    }
  },
  {
    name: 'keys',
    share: 1,
    command: seed => `scripts/suite.sh sim-keys ${seed}`,
    async run(seed) {
      const { runSeeds } = await import('../sim/keyOrder/run.ts')
      const { failure, reached } = await runSeeds(seed, seed)
      return { violation: failure, reached: marksOf(reached) }
    }
  },
  {
    name: 'model',
    share: 2,
    command: seed => `scripts/suite.sh model --seed ${seed}`,
    async run(seed) {
      const { run, scenarioOf } = await import('../model/run.ts')
      const { violation, counts } = await run(scenarioOf(seed))
      return { violation, reached: marksOf(counts) }
    }
  },
  differential('5.5.1'),
  differential('4.9.7')
]

/** Throws if there is no such target. */
export function targetOf(name: string): Target {
  const target = TARGETS.find(each => each.name === name)
  if (target !== undefined) return target
  throw new Error(`There is no target ${name}, only ${TARGETS.map(t => t.name).join(', ')}.`)
}
