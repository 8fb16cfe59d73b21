/**
 * Measures three brokers whose small disks turn over many times, with default retention.
 *
 *   node build/bench/scenarios/retention.js [--disk 512] [--turnovers 20] [--rounds 5]
 *     [--only turnover|read|pass]
 *
 * `--disk` is in MiB, and a segment is 1/32 of it. Needs Linux and root.
 */
import { existsSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { createRealPlatform } from '../../src/platform/index.ts'
import { LedgerMq } from '../clusters/ledgermq.ts'
import { onCloudDisks } from '../harness/cloudDisk.ts'
import { evictFiles } from '../harness/pageCache.ts'
import { BACKLOG_TOPICS, BacklogLoad } from '../loads/backlogLoad.ts'
import { PassLoad } from '../loads/passLoad.ts'
import { type Sends, TURNOVER_BODY_BYTES, TurnoverLoad } from '../loads/turnoverLoad.ts'
import { median } from '../report/figures.ts'
import { machine } from '../rows/table.ts'

const { values } = parseArgs({
  options: {
    disk: { type: 'string', default: '512' },
    turnovers: { type: 'string', default: '20' },
    rounds: { type: 'string', default: '5' },
    only: { type: 'string' }
  }
})
const MIB = 1024 * 1024
/** A stored message of the load, with its header, topic and id. */
const MESSAGE_BYTES = TURNOVER_BODY_BYTES + 91 + 4 + 42
/** One message in so many is kept. */
const KEPT_PERIOD = 10
/** Turnovers of the disk by which the group lags then, so that it reads only moved messages. */
const LAG_TURNOVERS = 1.25
/** Turnovers in which it catches up again. */
const READ_TURNOVERS = 0.25
const POLL_MS = 50
/** The backlog of `bench-backlog`, on a disk that it nearly fills. */
const READ_MESSAGES = 1_000_000
const READ_DISK_MIB = 1_920
/** The part of that backlog that has certainly been moved. */
const READ_FRACTION = 0.6
/** Topics, each with a group, for which a pass of retention is timed. */
const PASS_TOPICS = [500, 5_000] as const
const PASSES = 15
/** The files of so many queues appear at once, and must be small next to the disk. */
const PASS_DISK_MIB = 2_048

const platform = createRealPlatform()

function record(what: string, value: number | string): void {
  console.log(`| ${what} | ${typeof value === 'number' ? Number(value.toPrecision(3)) : value} |`)
}

async function withCluster(
  diskMib: number,
  settings: readonly string[],
  work: (system: LedgerMq) => Promise<void>
): Promise<void> {
  const segments = `mappedFileSizeCommitLog=${(diskMib * MIB) / 32}`
  const system = new LedgerMq('fresh', 'fresh', [segments, ...settings], { diskMib })
  try {
    await system.start()
    await work(system)
  } finally {
    await system.stop()
  }
}

/** Returns a function that adds up the sizes of all files of moved messages that it has seen. */
function movedFilesOf(store: string): () => number {
  const directory = join(store, 'raft', 'moved')
  const sizes = new Map<string, number>()
  return () => {
    for (const name of existsSync(directory) ? readdirSync(directory) : []) {
      const file = statSync(join(directory, name), { throwIfNoEntry: false })
      if (file !== undefined && !name.includes('.')) sizes.set(`${name} ${file.size}`, file.size)
    }
    return [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0)
  }
}

async function turnover(system: LedgerMq, diskMib: number): Promise<void> {
  const diskMessages = (diskMib * MIB) / MESSAGE_BYTES
  const rounds = Number(values.rounds)
  const load = new TurnoverLoad(platform, (await system.target()).address)
  const written = movedFilesOf(system.stores[0]!)
  const timer = setInterval(written, POLL_MS)
  let rejected = 0
  const run = async (turnovers: number): Promise<{ rate: number; p99Ms: number }> => {
    const beganMs = performance.now()
    const goesOn = (sends: Sends): boolean => sends.latenciesMs.length < turnovers * diskMessages
    const sends = await load.send(KEPT_PERIOD, goesOn)
    rejected += sends.rejected.Loud + sends.rejected.Slow
    const sorted = Float64Array.from(sends.latenciesMs).sort()
    const rate = (1_000 * sorted.length) / (performance.now() - beganMs)
    return { rate, p99Ms: sorted[Math.floor(sorted.length * 0.99)]! }
  }
  await load.start()
  await run(1)
  // In turns, nothing is kept and a tenth is. The group reads its backlog between the rounds.
  const each = Math.max(
    0.5,
    (Number(values.turnovers) / rounds - LAG_TURNOVERS - READ_TURNOVERS) / 2
  )
  const ratios = { rate: [] as number[], p99: [] as number[] }
  let [keptBytes, writtenBytes] = [0, 0]
  for (let round = 0; round < rounds; round++) {
    const plain = await run(each)
    load.distance = (LAG_TURNOVERS * diskMessages) / KEPT_PERIOD
    await run(LAG_TURNOVERS)
    const before = written()
    const kept = await run(each)
    keptBytes += (each * diskMessages * MESSAGE_BYTES) / KEPT_PERIOD
    writtenBytes += written() - before
    load.distance = 0
    await run(READ_TURNOVERS)
    ratios.rate.push(kept.rate / plain.rate)
    ratios.p99.push(kept.p99Ms / plain.p99Ms)
    record(
      `round ${round + 1}: sends a second`,
      `${Math.round(plain.rate)}, ${Math.round(kept.rate)}`
    )
  }
  clearInterval(timer)
  record('send rate with 10 % kept, against nothing kept', median(ratios.rate))
  record('p99 with 10 % kept, against nothing kept', median(ratios.p99))
  record('bytes written to moved files, for each kept byte', writtenBytes / keptBytes)
  load.distance = Number.POSITIVE_INFINITY
  const filling = await load.send(2, sends => sends.rejected.Slow === 0)
  record("share of the disk in one backlog's messages", load.backlog / diskMessages)
  const beside = await load.send(KEPT_PERIOD, sends => sends.latenciesMs.length < 2 * diskMessages)
  rejected += filling.rejected.Loud + beside.rejected.Loud
  await load.close()
  record('owed messages lost', load.lost)
  record('sends rejected of topics without a debt', rejected)
  if (load.lost + rejected > 0) process.exitCode = 1
}

async function readMoved(system: LedgerMq): Promise<void> {
  const { address, leaderPid } = await system.target()
  const store = system.stores[system.addresses.indexOf(address)]!
  const load = new BacklogLoad(platform, address)
  await load.createTopics()
  await load.fill(sent => sent < READ_MESSAGES)
  await system.idle()
  const isMoved = (done: number): boolean => done < (READ_FRACTION * READ_MESSAGES) / BACKLOG_TOPICS
  await load.catchUp({ services: BACKLOG_TOPICS }, done => done < READ_MESSAGES / 2)
  await evictFiles(store)
  const beganMs = performance.now()
  const done = await onCloudDisks([leaderPid], store, () => load.catchUp({ services: 1 }, isMoved))
  record(
    'one service, moved, from a cloud disk: a second',
    (1_000 * done) / (performance.now() - beganMs)
  )
  load.close()
}

/** Times the leader's survey and decision on a full disk, where each topic has a moved backlog. */
async function timePasses(system: LedgerMq): Promise<void> {
  const load = new PassLoad(platform, (await system.target()).address)
  const perTopicMs: number[] = []
  for (const topics of PASS_TOPICS) {
    await load.growTo(topics)
    await load.fill(PASS_DISK_MIB * MIB)
    await system.idle()
    const passesMs: number[] = []
    for (let pass = 0; pass < 2 * PASSES; pass++) passesMs.push(await load.timePass())
    // The first half warms the code up.
    const passMs = median(passesMs.slice(PASSES))
    record(`a pass with ${topics} topics and groups, ms`, passMs)
    perTopicMs.push(passMs / topics)
  }
  record('cost for each topic, at ten times the topics', perTopicMs[1]! / perTopicMs[0]!)
  load.close()
}

console.log(`${machine()}\n\n| figure | value |\n|---|---|`)
const diskMib = Number(values.disk)
const isChosen = (part: string): boolean => (values.only ?? part) === part
if (isChosen('turnover')) await withCluster(diskMib, [], system => turnover(system, diskMib))
// No group has an offset yet, so this setting makes the messages owed.
if (isChosen('read')) await withCluster(READ_DISK_MIB, ['cleanFileForciblyEnable=false'], readMoved)
if (isChosen('pass')) await withCluster(PASS_DISK_MIB, [], timePasses)
