/**
 * Measures how fast consumers of 100 topics catch up, on LedgerMQ and on RocketMQ 5.5.1 in
 * controller mode. Each round starts one cluster at a time, and fills it anew.
 *
 *   node build/bench/scenarios/backlog.js [--messages 1000000] [--seconds 4] [--rounds 3]
 *     [--only ledgermq|rocketmq] [--json FILE]
 *
 * Needs Linux and root, and Java and Maven for RocketMQ.
 */
import { writeFile } from 'node:fs/promises'
import { parseArgs } from 'node:util'
import { createRealPlatform } from '../../src/platform/index.ts'
import { LedgerMq } from '../clusters/ledgermq.ts'
import { onCloudDisks } from '../harness/cloudDisk.ts'
import { SERVICE_SHAPE } from '../harness/options.ts'
import { evictFiles, unmapFiles } from '../harness/pageCache.ts'
import { orderOf } from '../harness/rounds.ts'
import { BACKLOG_TOPICS, BacklogLoad, type Continues } from '../loads/backlogLoad.ts'
import { ServiceLoad } from '../loads/serviceLoad.ts'
import { RocketMq } from '../peers/rocketmq.ts'
import type { BacklogDay, SavedBacklog } from '../report/results.ts'
import { machine, NO_FAST_FAILURE } from '../rows/table.ts'

const { values } = parseArgs({
  options: {
    messages: { type: 'string', default: '1000000' },
    seconds: { type: 'string', default: '4' },
    rounds: { type: 'string', default: '3' },
    only: { type: 'string' },
    json: { type: 'string' }
  }
})
const messages = Number(values.messages)
const seconds = Number(values.seconds)
/** A reader is warm when a step of half a measurement gains less than this over the one before. */
const WARM_GAIN_MAX = 1.1
/** Length of a step of the ordinary day. A cold JVM's p99 is hundreds of milliseconds. */
const DAY_SECONDS = 8
const DAY_WARM_P99_MS = 100
const DAY_WARM_STEPS_MAX = 7

type Reader = (load: BacklogLoad, continues: Continues) => Promise<number>

const CACHED: Record<string, Reader> = {
  'all services': (load, go) => load.catchUp({ services: BACKLOG_TOPICS, repeats: true }, go),
  'one service': (load, go) => load.catchUp({ services: 1, repeats: true }, go),
  'ten, with a tag filter': (load, go) =>
    load.catchUp({ services: 10, expression: 'tag0', repeats: true }, go),
  'one, by POP': (load, go) => load.pop(go),
  "a group's progress": (load, go) => load.progress(go),
  'offset by time': (load, go) => load.offsetByTime(go),
  'query by key': (load, go) => load.queryByKey(go)
}
const ONCE: Record<string, Reader> = {
  one: (load, go) => load.catchUp({ services: 1 }, go),
  all: (load, go) => load.catchUp({ services: BACKLOG_TOPICS }, go)
}
const SYSTEMS = {
  ledgermq: () => new LedgerMq('fresh'),
  rocketmq: () => new RocketMq({ version: '5.5.1', mode: 'controller', more: NO_FAST_FAILURE })
}

/** Resolves to the reader's count a second. */
async function rateOf(load: BacklogLoad, reader: Reader, forSeconds = seconds): Promise<number> {
  const beganMs = performance.now()
  const done = await reader(load, () => performance.now() < beganMs + forSeconds * 1_000)
  return Math.round((done * 1_000) / (performance.now() - beganMs))
}

async function warmUp(load: BacklogLoad, reader: Reader): Promise<void> {
  for (let before = 0; ; ) {
    const rate = await rateOf(load, reader, seconds / 2)
    if (rate <= before * WARM_GAIN_MAX) return
    before = rate
  }
}

/** Like `rateOf`, beside a producer that sends one message at a time. */
async function rateBesideSends(load: BacklogLoad, reader: Reader): Promise<number> {
  let isReading = true
  const reading = rateOf(load, reader).finally(() => {
    isReading = false
  })
  return (await Promise.all([reading, load.fill(() => isReading, 1)]))[0]
}

/** Measures consumers that are up to date, alone and beside ten services that catch up. */
async function ordinaryDay(load: BacklogLoad, address: string): Promise<BacklogDay> {
  const day = new ServiceLoad(createRealPlatform(), address, SERVICE_SHAPE)
  const p99Ms = async (rate: number): Promise<number> =>
    (await day.run(rate, DAY_SECONDS)).consumerP99Ms!
  try {
    await day.createTopics()
    await day.subscribe()
    for (let step = 0; step < DAY_WARM_STEPS_MAX; step++)
      if ((await p99Ms(1_500)) < DAY_WARM_P99_MS && step > 0) break
    await load.catchUp({ services: 10 }, () => true)
    const alone = await p99Ms(1_000)
    const catchUp: Reader = (_, go) =>
      load.catchUp({ services: 10, repeats: true, rate: 20_000 }, go)
    const [beside, rate] = await Promise.all([p99Ms(1_000), rateOf(load, catchUp, DAY_SECONDS)])
    return { aloneMs: alone, besideMs: beside, catchUpRate: rate, quietMs: await p99Ms(200) }
  } finally {
    day.close()
  }
}

async function measure(system: LedgerMq | RocketMq): Promise<SavedBacklog['runs'][number]> {
  const { address, leaderPid, followerPids } = await system.target()
  const pids = [leaderPid, ...followerPids]
  const load = new BacklogLoad(createRealPlatform(), address)
  const rates: Record<string, number> = {}
  const record = (row: string, rate: number): void => {
    rates[row] = rate
    console.log(`| ${system.name} | ${row} | ${rate} |`)
  }
  const onCloud = (reader: Reader): Promise<number> =>
    onCloudDisks(pids, system.directory, () => rateBesideSends(load, reader))
  const evict = async (): Promise<void> => {
    await unmapFiles(system.directory, pids)
    await evictFiles(system.directory)
  }
  try {
    await load.createTopics()
    // The first rows cannot be repeated, so pulls warm up on the start of the backlog.
    await load.fill(sent => sent < messages / 5)
    await warmUp(load, CACHED['all services']!)
    await load.fill(sent => sent < (messages * 4) / 5)
    load.failedSends = 0
    for (const [name, reader] of Object.entries(ONCE))
      record(`${name}, cloud disk, right after writing`, await onCloud(reader))
    await ONCE['all']!(load, () => true)
    for (const [row, reader] of Object.entries(CACHED)) {
      await warmUp(load, reader)
      record(row, await rateOf(load, reader))
    }
    for (const [name, reader] of Object.entries(ONCE)) {
      await evict()
      record(`${name}, from the disk`, await rateOf(load, reader))
      await evict()
      record(`${name}, from a cloud disk`, await onCloud(reader))
    }
    console.log(`| ${system.name} | failed sends on a cloud disk | ${load.failedSends} |`)
    const day = await ordinaryDay(load, address)
    console.log(`| ${system.name} | an ordinary day | ${JSON.stringify(day)} |`)
    return { system: system.name, day, rates, failedSends: load.failedSends }
  } finally {
    load.close()
  }
}

const systems = Object.entries(SYSTEMS).filter(([name]) => name === (values.only ?? name))
if (systems.length === 0) throw new Error(`--only takes ${Object.keys(SYSTEMS).join(' or ')}`)
const saved: SavedBacklog = { machine: machine(), messages, runs: [] }
console.log('| system | reader | a second |\n|---|---|---|')
for (let round = 0; round < Number(values.rounds); round++)
  for (const i of orderOf(round, systems.length)) {
    const system = systems[i]![1]()
    try {
      const problem = await system.start()
      if (problem !== null) throw new Error(`${system.name} cannot run: ${problem}`)
      saved.runs.push(await measure(system))
    } finally {
      await system.stop()
    }
    if (values.json) await writeFile(values.json, `${JSON.stringify(saved, null, 1)}\n`)
  }
