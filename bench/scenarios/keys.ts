/**
 * Order by key with many consumers, for one system:
 *
 *   node build/bench/scenarios/keys.js [--system ledgermq|rocketmq|pulsar] [--version V] [--seconds 10]
 *     [--queues 8] [--consumers 64] [--work 50] [--keys 1000] [--stuck 1] [--rows steady,changing]
 *
 * Consumers work off a backlog, one message at a time each. `--stuck` percent of the keys are never
 * acknowledged. "steady" keeps the number of consumers. "changing" doubles and halves it every
 * `--seconds`. Prints the rate, its share of what the consumers could do, and messages out of order.
 * The peers need a JDK 17 and Maven.
 */
import { rm } from 'node:fs/promises'
import process from 'node:process'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { ours, theirs } from '../clusters/proxied.ts'
import { makeDirectory, until } from '../harness/system.ts'
import { grpcSide } from '../loads/keyConsumers.ts'
import { type KeyLoad, type KeySide, OrderCheck } from '../loads/keyLoad.ts'
import { startPulsar } from '../peers/pulsar.ts'

const { values: options } = parseArgs({
  options: {
    system: { type: 'string', default: 'ledgermq' },
    version: { type: 'string' },
    seconds: { type: 'string', default: '10' },
    queues: { type: 'string', default: '8' },
    consumers: { type: 'string', default: '64' },
    work: { type: 'string', default: '50' },
    keys: { type: 'string', default: '1000' },
    stuck: { type: 'string', default: '1' },
    rows: { type: 'string', default: 'steady,changing' }
  }
})
const load: KeyLoad = {
  queues: Number(options.queues),
  keys: Number(options.keys),
  workMs: Number(options.work)
}
const consumers = Number(options.consumers)
const stepMs = Number(options.seconds) * 1_000
/** Consumers in each step of a row. The first step is not counted. */
const ROWS: Readonly<Record<string, readonly number[]>> = {
  steady: [consumers, consumers],
  changing: [consumers, 2 * consumers, consumers, 2 * consumers, consumers]
}
/** The first step is shorter. */
const WARMUP_SHARE = 0.5
/** Time for which a row waits for its first message, ms. Stuck keys may block all queues. */
const FIRST_MESSAGE_MS = 20_000
/** Keys advance unevenly, and none should run out of messages. */
const BACKLOG_FACTOR = 1.2

async function start(directory: string): Promise<KeySide> {
  switch (options.system) {
    case 'ledgermq':
      return grpcSide(await ours(), true, load, directory)
    case 'rocketmq':
      return grpcSide(await theirs(options.version ?? '5.5.0', directory), false, load, directory)
    case 'pulsar':
      return startPulsar(options.version ?? '4.0.7', load, directory)
    default:
      throw new Error(`--system ${options.system}: use ledgermq, rocketmq or pulsar`)
  }
}

/** Returns the messages that so many consumers can handle in a step each. */
function capacity(steps: readonly number[]): number {
  return steps.reduce((sum, count) => sum + (count * stepMs) / load.workMs, 0)
}

/** Prints a row. Resolves to whether each key kept its order. */
async function measure(side: KeySide, row: string): Promise<boolean> {
  if (ROWS[row] === undefined) throw new Error(`--rows ${row}: use steady or changing`)
  const [first = 0, ...steps] = ROWS[row]
  const most = capacity(ROWS[row].map(count => Math.min(count, side.parallelMax)))
  const rounds = Math.ceil((most * BACKLOG_FACTOR) / load.keys)
  const stuckKeys = Math.round((load.keys * Number(options.stuck)) / 100)
  const check = new OrderCheck()
  await side.fill({ topic: `Keys_${row}`, rounds, stuckKeys }, check)
  await side.resize(first)
  await until(FIRST_MESSAGE_MS, async () => (check.done > 0 ? true : null)).catch(() =>
    console.log(`  no message was handled within ${FIRST_MESSAGE_MS / 1_000} s`)
  )
  await pause(stepMs * WARMUP_SHARE)
  const before = { done: check.done, ms: performance.now() }
  for (const count of steps) await Promise.all([side.resize(count), pause(stepMs)])
  const perSecond = ((check.done - before.done) * 1_000) / (performance.now() - before.ms)
  const limit = (capacity(steps) * 1_000) / (steps.length * stepMs)
  await side.resize(0)
  console.log(
    `  ${row}: ${perSecond.toFixed(0)} a second, ${(perSecond / limit).toFixed(2)} of ${limit.toFixed(0)}; ` +
      `of all ${check.done} messages, ${check.outOfOrder} out of order and ${check.repeated} repeated`
  )
  return check.outOfOrder === 0
}

const directory = await makeDirectory('keys')
const side = await start(directory)
let isInOrder = true
try {
  console.log(side.name)
  for (const row of options.rows.split(',')) isInOrder = (await measure(side, row)) && isInOrder
} finally {
  await side.stop()
  await rm(directory, { recursive: true, force: true })
}
process.exit(isInOrder ? 0 : 1)
