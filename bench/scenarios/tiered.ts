/**
 * Measures tiered storage on SeaweedFS, with three brokers on this machine (figures:
 * docs/operating/tiered-storage.md).
 *
 *   node build/bench/scenarios/tiered.js disk|disk-rocketmq|read|sends [--day 16] [--rounds 9]
 *        [--rate 2000] [--seconds 3] [--set KEY=VALUE]
 *
 * Time is scaled down to bytes: a "day" is `--day` MiB of 1 KiB bodies, and a segment is a quarter
 * of that. Sealed segments are deleted from disk as soon as they are uploaded.
 *
 *   disk           one member's store after 30 days
 *   disk-rocketmq  the same for RocketMQ 5.5.0 with its tiered store, which writes to a directory
 *   read           a consumer that reads 30 days from the bucket, alternating with `rclone cat`
 *   sends          send latency at a fixed rate, alternately with and without that consumer
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { Admin } from '../../src/client/index.ts'
import { KEYS, ObjectStore, tieredKeys } from '../../test/helpers/objectStores.ts'
import { LedgerMq, QUEUES } from '../clusters/ledgermq.ts'
import { LOADS, type Load } from '../harness/options.ts'
import {
  freePorts,
  loadArgs,
  loadStarts,
  makeDirectory,
  runLoad,
  until
} from '../harness/system.ts'
import { pause } from '../loads/rateLimitedSends.ts'
import type { Report } from '../loads/window.ts'
import { MASTER_CLUSTER, RocketMqMaster } from '../peers/rocketmqMaster.ts'
import { median, medianRange } from '../report/figures.ts'

const MIB = 1024 * 1024
const DAYS = 30
const WAIT_MS = 600_000
const [SENDS] = LOADS as [Load]
/** Each open send keeps its queue, and a consumer would spin on an empty one. */
const OLD: Load = { ...SENDS, topic: 'BenchHistory', inflight: QUEUES, batch: 32 }

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    day: { type: 'string', default: '16' },
    rounds: { type: 'string', default: '9' },
    rate: { type: 'string', default: '2000' },
    seconds: { type: 'string', default: '3' },
    set: { type: 'string', multiple: true, default: [] }
  }
})
const segmentBytes = (Number(values.day) * MIB) / 4
const messages = (DAYS * Number(values.day) * MIB) / OLD.sizeBytes
const rounds = Array.from({ length: Number(values.rounds) }, (_, i) => i + 1)
const directory = await makeDirectory('history')

/** Returns the space that a directory takes, MiB. */
function usedMib(path: string): number {
  // `du` fails if a file goes while it counts.
  const text = execFileSync('sh', ['-c', 'du -sk "$0" 2>/dev/null || true', path])
  return Math.round((Number.parseInt(String(text), 10) || 0) / 102.4) / 10
}

/** Resolves when the directory has had the same size for three seconds. */
async function settled(path: string): Promise<number> {
  for (let before = -1; ; await pause(3000)) {
    const now = usedMib(path)
    if (now === before) return now
    before = now
  }
}

/** Resolves when the log that the broker has now has left its disk, except for the last segment. */
async function offloaded(nameServers: string, address: string): Promise<void> {
  const admin = new Admin({ nameServers })
  const offset = async (which: string): Promise<number> =>
    Number((await admin.brokers.runtimeInfo(address)).get(`commitLog${which}Offset`))
  const end = await offset('Max')
  await until(WAIT_MS, async () => ((await offset('Min')) + segmentBytes >= end ? true : null))
  await admin.close()
}

async function rocketMqDisk(): Promise<void> {
  const tier = join(directory, 'tier')
  const master = await RocketMqMaster.start('5.5.0', {
    settings: {
      messageStorePlugIn: 'org.apache.rocketmq.tieredstore.TieredMessageStore',
      tieredBackendServiceProvider: 'org.apache.rocketmq.tieredstore.provider.PosixFileSegment',
      tieredStoreFilePath: tier,
      tieredStoreGroupCommitTimeout: '1000',
      mappedFileSizeCommitLog: String(segmentBytes),
      deleteWhen: Array.from({ length: 24 }, (_, hour) => hour).join(';'),
      cleanResourceInterval: '200',
      deleteCommitLogFilesInterval: '0'
    }
  })
  const admin = new Admin({ nameServers: master.nameServer })
  try {
    await until(WAIT_MS, async () => {
      await admin.createTopic(MASTER_CLUSTER, OLD.topic, { queues: QUEUES })
      return true
    })
    const target = ['--address', master.address, '--topic', OLD.topic, '--batch', String(OLD.batch)]
    // The tiered store begins at the end of a queue that it has not seen yet.
    const send = (count: number): Promise<unknown> =>
      runLoad('loads/sendLoad.js', [
        ...[...target, '--messages', String(count)],
        ...loadArgs(OLD, { seconds: 0, warmupSeconds: 0, rate: null })
      ])
    await send(8 * OLD.batch)
    await until(WAIT_MS, async () => (usedMib(tier) > 0.1 ? true : null))
    await send(messages)
    await until(WAIT_MS, async () => (usedMib(tier) >= DAYS * Number(values.day) ? true : null))
    await admin.brokers.updateConfig(master.address, 'fileReservedTime', '0')
    await offloaded(master.nameServer, master.address)
    console.log({ storeMib: await settled(master.store), tierDirectoryMib: await settled(tier) })
  } finally {
    await admin.close()
    await master.stop()
  }
}

/** Resolves to the MiB a second at which rclone reads the parts of the log. */
async function rcloneCat({ url }: ObjectStore): Promise<number> {
  const folder = String(execFileSync('scripts/object-store.sh', ['install', 'rclone'])).trim()
  const keys = [
    '--s3-access-key-id',
    KEYS.accessKeyId,
    '--s3-secret-access-key',
    KEYS.secretAccessKey
  ]
  const position = [
    ':s3:history/mq',
    '--include',
    '**/log/*',
    '--s3-endpoint',
    url,
    '--s3-provider',
    'SeaweedFS'
  ]
  const beganMs = performance.now()
  const child = spawn(join(folder, 'rclone'), ['cat', '--config', '', ...keys, ...position], {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: {}
  })
  let bytes = 0
  child.stdout.on('data', (chunk: Buffer) => {
    bytes += chunk.length
  })
  const [status] = await once(child, 'close')
  if (status !== 0) throw new Error(`rclone ended with ${status}`)
  return Math.round(bytes / MIB / ((performance.now() - beganMs) / 1000))
}

async function measureDisk(ours: LedgerMq): Promise<void> {
  const store = join(ours.directory, 'node00')
  const [storeMib, bucketMib] = [await settled(store), usedMib(directory)]
  const parts = ['raft', 'consumequeue', 'index', 'pages', 'state'].map(name => [
    name,
    usedMib(join(store, name))
  ])
  console.log({ storeMib, ...Object.fromEntries(parts), bucketMib })
}

/** Prints two figures for each round, taken in alternating order, and the median of their ratios. */
async function compare(sides: Record<string, () => Promise<number>>): Promise<void> {
  const names = Object.keys(sides) as [string, string]
  // The first run of each also compiles its code.
  for (const name of names) await sides[name]!()
  const ratios: number[] = []
  for (const round of rounds) {
    const figures: Record<string, number> = {}
    for (const name of round % 2 === 1 ? names : names.toReversed())
      figures[name] = await sides[name]!()
    console.log(`round ${round}:`, names.map(name => `${name} ${figures[name]}`).join(', '))
    ratios.push(figures[names[0]]! / figures[names[1]]!)
  }
  const [middle, low, high] = [median(ratios), ...medianRange(ratios)].map(each => each.toFixed(2))
  console.log(`${names.join(' / ')}: ${middle} (${low} – ${high})`)
}

/** Resolves to the throughput of a consumer that reads from tiered storage, MiB/s. */
async function consume(ours: LedgerMq): Promise<number> {
  return ((await ours.consume(OLD)) as Report & { mibPerSecond: number }).mibPerSecond
}

async function measureSends(ours: LedgerMq): Promise<void> {
  const timing = { seconds: Number(values.seconds), warmupSeconds: 1, rate: Number(values.rate) }
  const p99Ms = async (): Promise<number> => {
    const { p99Ms, refused, lastRejection } = await ours.measure(SENDS, timing)
    if (refused !== 0) throw new Error(`${refused} sends were rejected: ${lastRejection}`)
    return p99Ms!
  }
  // One process for all rounds: the start of another would slow the sends more than its pulls do.
  const started = once(loadStarts, 'start') as Promise<[ChildProcess]>
  const reading = ours.consume(OLD, ['--mode', 'again', '--warmup', '0', '--seconds', '86400'])
  const [consumer] = await started
  let readMs = 0
  await compare({
    besideP99Ms: async () => {
      const beganMs = performance.now()
      consumer.kill('SIGCONT')
      return await p99Ms().finally(() => {
        consumer.kill('SIGSTOP')
        readMs += performance.now() - beganMs
      })
    },
    aloneP99Ms: p99Ms
  }).finally(() => {
    consumer.kill('SIGINT')
    consumer.kill('SIGCONT')
  })
  const read = (await reading) as Report & { messages: number }
  const mib = (read.messages * OLD.sizeBytes) / MIB
  console.log(`The consumer read ${Math.round(mib / (readMs / 1000))} MiB of bodies a second.`)
}

async function ownRow(row: string): Promise<void> {
  const objects = new ObjectStore('seaweedfs', directory, await freePorts(8))
  const settings = {
    ...tieredKeys(objects.url),
    mappedFileSizeCommitLog: segmentBytes,
    fileReservedTime: 0
  }
  const ours = new LedgerMq('fresh', 'others', [
    ...Object.entries(settings).map(pair => pair.join('=')),
    ...values.set
  ])
  try {
    await Promise.all([objects.start(), ours.start()])
    await ours.createTopics([OLD.topic])
    await ours.fill(OLD, messages)
    const { nameServer, address } = await ours.target()
    await offloaded(nameServer, address)
    if (row === 'disk') await measureDisk(ours)
    else if (row === 'sends') await measureSends(ours)
    else
      await compare({
        consumerMibPerSecond: () => consume(ours),
        rcloneMibPerSecond: () => rcloneCat(objects)
      })
  } finally {
    await ours.stop()
    await objects.kill()
  }
}

const [row = ''] = positionals
try {
  if (row === 'disk-rocketmq') await rocketMqDisk()
  else if (['disk', 'read', 'sends'].includes(row)) await ownRow(row)
  else throw new Error('name a row: disk, disk-rocketmq, read or sends')
} finally {
  await rm(directory, { recursive: true, force: true })
}
process.exit(0)
