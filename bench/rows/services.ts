import { createRealPlatform } from '../../src/platform/index.ts'
import type { Options } from '../harness/options.ts'
import { costs, cpuOf, watchedProcesses } from '../harness/processes.ts'
import { orderOf } from '../harness/rounds.ts'
import type { System } from '../harness/system.ts'
import { ServiceLoad } from '../loads/serviceLoad.ts'
import type { ServiceReport, ServiceSeries } from '../report/serviceFigures.ts'

/** The first warm-up lasts as long as so many measurements, unless the system needs longer. */
const WARM_UP_MEASUREMENTS = 3

/** Row `services`: all rates on each system, in alternating rounds. Yields the results so far after each round. */
export async function* measureServices(
  systems: readonly System[],
  options: Options
): AsyncGenerator<ServiceSeries[]> {
  for (const system of systems) await prepare(system, options)
  const byRate = options.rates.map(rate =>
    systems.map(({ name }): ServiceSeries => ({ system: name, rate, reports: [] }))
  )
  for (let round = 0; round < options.rounds; round++) {
    for (const i of orderOf(round, systems.length)) {
      for (const system of systems) await system.rest?.()
      const reports = await measureRates(systems[i]!, options)
      for (const [at, report] of reports.entries()) byRate[at]![i]!.reports.push(report)
    }
    yield byRate.flat()
  }
}

/** Creates the topics and warms the system up. */
async function prepare(system: System, { shape, rates, seconds }: Options): Promise<void> {
  const { address } = await system.target!()
  const load = new ServiceLoad(createRealPlatform(), address, shape)
  try {
    await load.createTopics()
    await load.subscribe()
    // In steps, so that a cold system can catch up after each.
    const steps = Math.max(WARM_UP_MEASUREMENTS, (system.warmUpSecondsMin ?? 0) / seconds)
    for (let step = 0; step < steps; step++) await load.run(Math.max(...rates), seconds)
  } finally {
    load.close()
  }
}

/** Connects anew, so that the long polls of one system take no CPU time from the next. */
async function measureRates(
  system: System,
  { shape, rates, seconds, warmupSeconds }: Options
): Promise<ServiceReport[]> {
  const { address, leaderPid, followerPids } = await system.target!()
  const followers = followerPids.map((pid, i) => `follower${i + 1}=${pid}`)
  const watched = watchedProcesses([`leader=${leaderPid}`, ...followers])
  const load = new ServiceLoad(createRealPlatform(), address, shape)
  try {
    await load.subscribe()
    const reports: ServiceReport[] = []
    for (const rate of rates) {
      await load.run(rate, warmupSeconds)
      const before = cpuOf(watched)
      const latencies = await load.run(rate, seconds)
      const cpu = costs(watched, before, rate * seconds).cpuMicrosPerMessage
      reports.push({
        ...latencies,
        leaderUs: cpu['leader']!,
        followersUs: cpu['follower1']! + cpu['follower2']!,
        loadUs: cpu['load']!
      })
    }
    return reports
  } finally {
    load.close()
  }
}
