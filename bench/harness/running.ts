import process from 'node:process'
import type { Series } from '../report/figures.ts'
import type { Row } from '../report/results.ts'
import { LOADS, type Load, type Options } from './options.ts'
import { alternate, inSlices, orderOf } from './rounds.ts'
import type { System } from './system.ts'

/** Load on each system before the first round. */
const FIRST_LOAD_SECONDS = 10

const running = new Set<System>()
let ending: Promise<unknown> | null = null

/** Ends all systems that run, once. */
export function stopAll(): Promise<unknown> {
  ending ??= Promise.allSettled([...running].map(system => system.stop()))
  return ending
}

/** Stops these, so that the next measurement has the machine to itself. */
export async function stop(systems: readonly System[]): Promise<void> {
  await Promise.all(systems.map(system => system.stop()))
  for (const system of systems) running.delete(system)
}

/** Resolves to null when the system serves, otherwise to the reason why it is left out. */
export async function start(system: System): Promise<string | null> {
  running.add(system)
  return system.start()
}

/** Reports a peer or row that cannot be measured. The run continues, and then exits with 1. */
export function reportSkipped(name: string, reason: string): void {
  console.error(`Skipped ${name}: ${reason}.`)
  process.exitCode = 1
}

/** Starts the peers, and returns those that serve. */
export async function startPeers(peers: readonly System[]): Promise<System[]> {
  const serving: System[] = []
  for (const peer of peers) {
    const reason = await start(peer).catch((error: Error) => error.message)
    if (reason === null) serving.push(peer)
    else reportSkipped(peer.name, reason)
  }
  return serving
}

/** Nobody's first seconds count: a JVM and V8 compile in them. */
export async function warmUp(systems: readonly System[]): Promise<void> {
  const timing = { seconds: FIRST_LOAD_SECONDS, warmupSeconds: 0, rate: null }
  for (const system of systems) await system.measure(LOADS[0]!, timing)
}

/** One load in a closed loop, in rounds. */
export async function measureRow(
  load: Load,
  systems: readonly System[],
  { seconds, warmupSeconds, rounds }: Options
): Promise<Row> {
  const timing = { seconds, warmupSeconds, rate: null }
  const measures = systems.map(system => () => system.measure(load, timing))
  const reports = await alternate(rounds, systems, measures)
  const series = systems.map(
    ({ name, space }, i): Series => ({ system: name, space, reports: reports[i]! })
  )
  return { load, series: series.filter(each => each.reports.length > 0) }
}

/** Load on each new cluster before its one measurement. */
const PAIR_WARMUP_SECONDS = 5

/**
 * Measures a load `pairs` times, each time with new processes: how V8 optimizes one, and where its
 * memory lies, is luck that lasts as long as it runs.
 */
export async function measurePairs(
  load: Load,
  create: () => System[],
  { seconds, pairs }: Options
): Promise<Row> {
  const series = create().map(({ name, space }): Series => ({ system: name, space, reports: [] }))
  const { length } = series
  const timing = {
    seconds: seconds * length,
    warmupSeconds: PAIR_WARMUP_SECONDS * length,
    rate: null
  }
  for (let pair = 0; pair < pairs; pair++) {
    const systems = create()
    const order = orderOf(pair, length)
    for (const i of order) await start(systems[i]!)
    for (const system of systems) await system.rest?.()
    const reports = await inSlices(order.map(i => () => systems[i]!.measure(load, timing)))
    for (const [at, report] of reports.entries())
      if (report) series[order[at]!]!.reports.push(report)
    await stop(systems)
  }
  return { load, series: series.filter(each => each.reports.length > 0) }
}
