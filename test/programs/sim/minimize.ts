import { kindOf } from './coreRun.ts'
import type { RunOptions } from './plan.ts'
import { type RunCut, type RunResult, runSeed, WHOLE_RUN } from './run.ts'
import { shrinkCount, shrinkList } from './shrink.ts'

/** A seed of the whole cluster again, whole or in part, and as short as it still fails. */

export function clusterCommand(
  seed: number,
  { untilMs, faults, senders }: RunCut,
  expected: RunOptions
): string {
  const until = untilMs === null ? '' : ` --until ${untilMs}`
  const kept = faults === null ? '' : ` --only-faults '${[...faults].join()}'`
  const working = senders === null ? '' : ` --only-senders '${[...senders].join()}'`
  const asked = expected.faults.length === 0 ? '' : ` --with ${expected.faults.join()}`
  const flush = expected.flush === null ? '' : ` --flush ${expected.flush}`
  const groups = expected.groups === undefined ? '' : ` --groups ${expected.groups}`
  return `npm run sim -- --seed ${seed}${asked}${flush}${groups}${until}${kept}${working}`
}

/**
 * Finds the shortest fault period, then the fewest faults, then the fewest clients that still cause
 * the same failure.
 */
export async function minimizeCluster(
  seed: number,
  failed: RunResult,
  expected: RunOptions,
  print: (text: string) => void
): Promise<RunCut> {
  const broken = kindOf(failed.violations[0]!)
  let attempts = 0
  const fails = async (cut: RunCut): Promise<boolean> => {
    attempts += 1
    const { violations } = await runSeed(seed, undefined, cut, expected)
    return violations[0] !== undefined && kindOf(violations[0]) === broken
  }
  const untilMs = await shrinkCount(Math.ceil(failed.faultyMs), ms =>
    fails({ ...WHOLE_RUN, untilMs: ms })
  )
  const short = { ...WHOLE_RUN, untilMs }
  const { happened, senders } = await runSeed(seed, undefined, short, expected)
  const keptFaults = await shrinkList([...new Set(happened)], kept =>
    fails({ ...short, faults: new Set(kept) })
  )
  const few = { ...short, faults: new Set(keptFaults) }
  const keptSenders = await shrinkList(senders, kept => fails({ ...few, senders: new Set(kept) }))
  print(
    `${attempts} runs: ${keptFaults.length} of ${happened.length} faults and ${keptSenders.length} of ${senders.length} clients are left`
  )
  return { ...few, senders: new Set(keptSenders) }
}

/** Prints the run's plan, the end of its log and its result. Returns true if it passed. */
export async function replayCluster(
  seed: number,
  cut: RunCut,
  expected: RunOptions,
  minimize: boolean,
  lines: number,
  print: (text: string) => void
): Promise<boolean> {
  let chosen = cut
  let result = await runSeed(seed, undefined, chosen, expected)
  if (minimize && result.violations.length > 0) {
    chosen = await minimizeCluster(seed, result, expected, print)
    result = await runSeed(seed, undefined, chosen, expected)
  }
  const { lines: log, violations, happened, ...rest } = result
  if (lines > 0) for (const line of log.slice(-lines)) print(line)
  console.log(rest)
  print(`faults of each group in their order: ${happened.join(' ')}`)
  for (const violation of violations) print(`VIOLATION ${violation}`)
  if (violations.length > 0) print(`again: ${clusterCommand(seed, chosen, expected)}`)
  return violations.length === 0
}
