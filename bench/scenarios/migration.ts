/**
 * Measures how fast three members copy a running RocketMQ, and how fast they verify the copy:
 *
 *   node build/bench/scenarios/migration.js --source dledger|master [--version 4.9.7] [--mb 2000]
 *     [--rounds 3] [--against CHECKOUT] [--seconds 30] [--directory DIR] [--set KEY=VALUE]
 *
 * RocketMQ first stores `--mb` of 1 KiB messages in 32 queues. With `--directory`, its stores are
 * kept there for later runs. `--against` alternates with another built checkout, whose copy ends
 * after `--seconds`. `--set` adds a setting of RocketMQ. Needs JDK 17 and Maven. Linux only.
 */
import { join, resolve } from 'node:path'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { Admin } from '../../src/client/index.ts'
import { runLoad, until } from '../harness/system.ts'
import { type CopySource, measureCopy, type Phase } from '../loads/migrationLoad.ts'
import { LEDGER_CLUSTER, LEDGER_NAME, RocketMq, VERSION } from '../peers/rocketmq.ts'
import { MASTER_CLUSTER, MASTER_NAME, RocketMqMaster } from '../peers/rocketmqMaster.ts'
import { median } from '../report/figures.ts'

const { values: options } = parseArgs({
  options: {
    source: { type: 'string', default: 'dledger' },
    version: { type: 'string', default: VERSION },
    mb: { type: 'string', default: '2000' },
    rounds: { type: 'string', default: '3' },
    against: { type: 'string' },
    seconds: { type: 'string', default: '30' },
    directory: { type: 'string' },
    set: { type: 'string', multiple: true, default: [] }
  }
})
const START_MS = 180_000
const TOPICS = 8
const BATCH = 4
const FILL_MESSAGES = 100_000
/** A stored message with a body of 1 KiB has at least this size. */
const MESSAGE_BYTES = 1_130
const kept = options.directory && { directory: join(resolve(options.directory), options.source) }

interface Started extends CopySource {
  readonly leader: string
  stop(): Promise<void>
}

async function startGroup(): Promise<Started> {
  // Sends wait for long on a busy machine.
  const more = ['waitTimeMillsInSendQueue=10000', ...options.set]
  const system = new RocketMq({ version: options.version, more, ...kept })
  const reason = await system.start()
  if (reason !== null) throw new Error(reason)
  const { nameServer, address, leaderPid } = await system.target()
  return {
    addresses: system.addresses.join(';'),
    nameServer,
    clusterName: LEDGER_CLUSTER,
    brokerName: LEDGER_NAME,
    pid: String(leaderPid),
    leader: address,
    stop: () => system.stop()
  }
}

async function startMaster(): Promise<Started> {
  const settings = Object.fromEntries(options.set.map(line => line.split('=')))
  const master = await RocketMqMaster.start(options.version, { settings, ...kept })
  const { address, nameServer, pid } = master
  return {
    addresses: address,
    nameServer,
    clusterName: MASTER_CLUSTER,
    brokerName: MASTER_NAME,
    pid,
    leader: address,
    stop: () => master.stop()
  }
}

async function fill({ leader, nameServer }: Started): Promise<void> {
  const admin = new Admin({ nameServers: nameServer })
  try {
    for (;;) {
      const info = await until(START_MS, () => admin.brokers.runtimeInfo(leader))
      const left = Number(options.mb) * 1e6 - Number(info.get('commitLogMaxOffset'))
      if (left <= 0) return
      const messages = Math.min(FILL_MESSAGES, BATCH * Math.ceil(left / MESSAGE_BYTES / BATCH))
      const load = { address: leader, topics: TOPICS, batch: BATCH, inflight: 16, messages }
      const args = Object.entries(load).flatMap(([name, value]) => [`--${name}`, String(value)])
      await until(START_MS, () => runLoad('loads/sendLoad.js', [...args, '--rotate']))
    }
  } finally {
    await admin.close()
  }
}

function print(name: string, { mebibytes, mibPerSecond, cpuMs, memoryMb }: Phase): void {
  const cpu = cpuMs.map(ms => ms.toFixed(1)).join(', ')
  const cells = [name, mebibytes.toFixed(0), mibPerSecond.toFixed(1), cpu, memoryMb.join(', ')]
  process.stdout.write(`| ${cells.join(' | ')} |\n`)
}

function ratesOf(phases: readonly Phase[]): number[] {
  return phases.map(({ mibPerSecond }) => mibPerSecond)
}

/** Prints the median rate, its range and its ratio to the median of `other`, and the peak memory. */
function summarize(name: string, phases: readonly Phase[], other: readonly Phase[]): void {
  if (phases.length === 0) return
  const rates = ratesOf(phases)
  const range = `${Math.min(...rates).toFixed(1)} to ${Math.max(...rates).toFixed(1)}`
  const ratio = other.length === 0 ? '' : (median(rates) / median(ratesOf(other))).toFixed(2)
  const peaks = [0, 1].map(half => Math.max(...phases.map(({ memoryMb }) => memoryMb[half]!)))
  const cells = [name, `${median(rates).toFixed(1)} (${range})`, ratio, peaks.join(', ')]
  process.stdout.write(`| ${cells.join(' | ')} |\n`)
}

const source = await (options.source === 'master' ? startMaster() : startGroup())
try {
  await fill(source)
  process.stdout.write(
    "| | MiB | MiB/s | CPU, ms per MiB: RocketMQ, leader, follower | leader's memory in each half, MiB |\n" +
      '|---|---|---|---|---|\n'
  )
  const [others, copies, verifications]: [Phase[], Phase[], Phase[]] = [[], [], []]
  for (let round = 0; round < Number(options.rounds); round++) {
    // This build goes first, and so meets the cold JVM and page cache.
    const own = { checkout: resolve('.'), seconds: Number.POSITIVE_INFINITY, verifies: true }
    const { copy, verify } = await measureCopy(source, own)
    copies.push(copy)
    verifications.push(verify!)
    print('copy', copy)
    print('verify', verify!)
    if (options.against === undefined) continue
    const other = { checkout: resolve(options.against), seconds: Number(options.seconds) }
    others.push((await measureCopy(source, { ...other, verifies: false })).copy)
    print('copy, other build', others.at(-1)!)
  }
  process.stdout.write(
    "\n| | MiB/s, median (range) | times the row above | leader's peak memory in each half, MiB |\n" +
      '|---|---|---|---|\n'
  )
  summarize('copy, other build', others, [])
  summarize('copy', copies, others)
  summarize('verify', verifications, copies)
} finally {
  await source.stop()
}
