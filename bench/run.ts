/**
 * Benchmarks a cluster of three real processes against the floor and its peers, all on this
 * machine, in interleaved rounds:
 *
 *   npm run bench -- [--quick] [--rows LIST] [--seconds 10] [--rounds 5]
 *     [--peers nats,rocketmq,rocketmq5,kafka] [--space warm,fresh] [--no-floor] [--json FILE]
 *     [--zones [RTT_MS,FSYNC_MS]]
 *   npm run bench -- --guard
 *
 * bench/usage.md describes the rows, the columns and the other options. Our clusters use
 * PORT_OFFSET (default 21000).
 */
import { writeFile } from 'node:fs/promises'
import process from 'node:process'
import { Floor } from './clusters/floor.ts'
import { LedgerMq } from './clusters/ledgermq.ts'
import { LOADS, type Options, parseOptions } from './harness/options.ts'
import { measureRow, start, stopAll, warmUp } from './harness/running.ts'
import type { System } from './harness/system.ts'
import { GUARD_RATIO, guardVerdict, medianOf, ratio } from './report/figures.ts'
import { machine, table } from './rows/table.ts'

/** Measurements that must all be too slow: a shared host can spoil one. */
const GUARD_TRIES = 3

/** Compares ours with the floor. Returns false if ours is below what it must reach. */
async function guard(options: Options): Promise<boolean> {
  const systems = [new LedgerMq('warm', 'warm', options.settings), new Floor('warm')]
  for (const system of systems) await start(system)
  await warmUp(systems)
  let isFast = false
  for (let tried = 0; tried < GUARD_TRIES && !isFast; tried++)
    isFast = await isFastEnough(systems, options)
  return isFast
}

async function isFastEnough(systems: readonly System[], options: Options): Promise<boolean> {
  const [load] = LOADS
  const { series } = await measureRow(load!, systems, options)
  const [own, floor] = series
  for (const { system, reports } of series) {
    const rate = medianOf(reports, report => report.messagesPerSecond)
    console.log(`${system}, ${load!.name}: ${rate} messages/s`)
  }
  const value = ratio(own!.reports, floor!.reports)
  const verdict = guardVerdict(value)
  console.log(verdict.sentence)
  if (options.jsonFile !== null) {
    const result = { machine: machine(), ratio: value, required: GUARD_RATIO, series }
    await writeFile(options.jsonFile, `${JSON.stringify(result, null, 1)}\n`)
  }
  return verdict.passed
}

async function main(): Promise<number> {
  let options: Options
  try {
    options = parseOptions(process.argv.slice(2))
  } catch (error) {
    console.error((error as Error).message)
    return 2
  }
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.once(signal, () => void stopAll().then(() => process.exit(130)))
  }
  try {
    if (options.mode === 'guard') return (await guard(options)) ? 0 : 1
    await table(options)
    return 0
  } finally {
    await stopAll()
  }
}

const exitCode = await main()
// A skipped peer or row has already set the code.
process.exitCode ||= exitCode
