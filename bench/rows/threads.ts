import type { Load, Options } from '../harness/options.ts'
import { orderOf } from '../harness/rounds.ts'
import { start, startPeers, stop } from '../harness/running.ts'
import type { System } from '../harness/system.ts'
import type { Report } from '../loads/window.ts'
import { medianRatio } from '../report/figures.ts'
import type { Row } from '../report/results.ts'

/** Load on a new cluster before it is measured, unless the system needs longer. */
const FIRST_WARM_UP_SECONDS = 10
/** The cluster is warm by then, so this only covers the start of the load program. */
const LOAD_WARM_UP_SECONDS = 0.3

/** Like Java's producer, each thread sends to the next queue. */
function threads(count: number, connections: number): Load {
  return {
    row: 'threads',
    name: count === 1 ? '1 thread' : `${count} threads`,
    topic: 'BenchSingle',
    sizeBytes: 1024,
    connections,
    inflight: count / connections,
    batch: 1,
    rotate: true
  }
}

const BUSIEST = threads(64, 4)
const OTHERS_PER_SECOND = 1_000
const OTHERS: Load = { ...threads(20, 20), topic: 'Bench1024' }
const BESIDE_OTHERS: Load = { ...threads(1, 1), name: '1 thread beside 1 000 sends/s of others' }
const THREAD_LOADS: readonly Load[] = [
  threads(1, 1),
  threads(2, 2),
  threads(4, 4),
  threads(6, 3),
  threads(16, 4),
  threads(32, 4),
  BUSIEST,
  BESIDE_OTHERS
]

/**
 * Row `threads`: all loads on one system, then on the next. In rounds, all systems keep running. In
 * pairs, each starts anew and has the machine to itself. Yields the results so far after each round
 * or pair. `create` returns new systems, ours first.
 */
export async function* measureThreads(
  create: () => System[],
  { pairs, rounds, seconds }: Pick<Options, 'pairs' | 'rounds' | 'seconds'>
): AsyncGenerator<Row[]> {
  let systems = create()
  const rows = THREAD_LOADS.map(
    (load): Row => ({
      load,
      series: systems.map(({ name, space }) => ({ system: name, space, reports: [] }))
    })
  )
  const skipped = new Set<number>()
  const prepare = async (i: number): Promise<void> => {
    const system = systems[i]!
    if (i === 0) await start(system)
    else if ((await startPeers([system])).length === 0) skipped.add(i)
    if (skipped.has(i)) return stop([system])
    const warmUp = Math.max(FIRST_WARM_UP_SECONDS, system.warmUpSecondsMin ?? 0)
    await system.measure(BUSIEST, { seconds: warmUp, warmupSeconds: 0, rate: null })
  }
  if (pairs === 0) for (const i of systems.keys()) await prepare(i)
  for (let round = 0; round < (pairs || rounds); round++) {
    if (pairs > 0 && round > 0) systems = create()
    for (const i of orderOf(round, systems.length)) {
      if (pairs > 0 && !skipped.has(i)) await prepare(i)
      if (skipped.has(i)) continue
      const system = systems[i]!
      await system.rest?.()
      for (const { load, series } of rows)
        series[i]!.reports.push(await measureLoad(system, load, seconds))
      if (pairs > 0) await stop([system])
    }
    yield rows.map(({ load, series }) => ({
      load,
      series: series.filter(({ reports }) => reports.length > 0)
    }))
  }
  if (pairs === 0) await stop(systems.filter((_, i) => !skipped.has(i)))
}

/** Returns a table of each load's p50 as a multiple of the first load's: medians of the rounds. */
export function slowdownLines(rows: readonly Row[]): string[] {
  const bases = rows[0]!.series
  const lines = rows
    .slice(1)
    .map(({ load, series }) => [
      load.name,
      ...series.map(({ reports }, i) =>
        medianRatio(reports, bases[i]!.reports, report => report.p50Ms).toFixed(2)
      )
    ])
  const head = ['p50, as a multiple of that of 1 thread', ...bases.map(({ system }) => system)]
  return [head, head.map(() => '---'), ...lines].map(cells => `| ${cells.join(' | ')} |`)
}

async function measureLoad(system: System, load: Load, seconds: number): Promise<Report> {
  const timing = { seconds, warmupSeconds: LOAD_WARM_UP_SECONDS, rate: null }
  if (load !== BESIDE_OTHERS) return (await system.measure(load, timing))!
  // The others run in a process of their own, and for longer, because it may start earlier.
  const longer = { ...timing, seconds: seconds + LOAD_WARM_UP_SECONDS, rate: OTHERS_PER_SECOND }
  const [own, others] = await Promise.all([
    system.measure(load, timing),
    system.measure(OTHERS, longer)
  ])
  const lastRejection = own!.lastRejection ?? others!.lastRejection
  if (lastRejection === undefined) return own!
  return { ...own!, refused: own!.refused! + others!.refused!, lastRejection }
}
