/**
 * Measures ordering by key on one broker: memory per key and pop latency, or the send rate.
 *
 *   node build/bench/scenarios/manyKeys.js [--keys 1000000] [--news 100000]
 *   node build/bench/scenarios/manyKeys.js --sends [--keys 1000000] [--seconds 3] [--rounds 5]
 *
 * The first form runs a broker with ASYNC_FLUSH in this process, so that its heap can be read.
 * Every key gets a message, which the group consumes. Then `--news` keys get another one. These are
 * popped and not acknowledged, the state in which a key uses the most memory.
 *
 * `--sends` compares 1 KiB sends with a key to two topics, alternately, on three brokers that
 * flush.
 */

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { type Broker, LiveConfig, openBroker } from '../../src/broker/index.ts'
import { createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import {
  BatchAckMessageRequestBody,
  encodeProperties,
  MessageProperty,
  POP_ORDER_REVIVE_QUEUE,
  parsePopInfo,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  request
} from '../../src/protocol/index.ts'
import { RemotingClient } from '../../src/remoting/index.ts'
import { CLUSTER } from '../../src/store/index.ts'
import { Brokers } from '../brokers.ts'
import { runLoad } from '../harness/system.ts'
import { untilServed } from '../loads/probe.ts'
import { pause } from '../loads/rateLimitedSends.ts'
import { median } from '../report/figures.ts'

const { values: options } = parseArgs({
  options: {
    keys: { type: 'string', default: '1000000' },
    news: { type: 'string', default: '100000' },
    sends: { type: 'boolean', default: false },
    seconds: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '5' }
  }
})
const keys = Number(options.keys)
const updates = Number(options.news)
const KEYED = 'Keyed'
const PLAIN = 'Plain'
const GROUP = 'workers'
const QUEUES = 8
const TIMEOUT_MS = 60_000
const TIMED_POPS = 2_000
const CONSUMERS = 16
/** Time in which a checkpoint takes what has changed, ms. */
const CHECKPOINT_MS = 3_000

const platform = createRealPlatform()
const { clock, network } = platform
const tool = new RemotingClient({ clock, network, logger: silentLogger })
let address = ''

async function invoke(
  code: number,
  fields: Record<string, string | number>,
  body: Buffer | null = null
): Promise<RemotingCommand> {
  const texts = Object.entries(fields).map(([name, value]) => [name, String(value)])
  const command = request(code, Object.fromEntries(texts), body)
  const response = await tool.invoke(address, command, TIMEOUT_MS)
  if (response.code === 0 || response.code === ResponseCode.POLLING_TIMEOUT) return response
  throw new Error(`code ${code}: ${response.code} ${response.remark}`)
}

async function createTopics(): Promise<void> {
  await untilServed(tool, [address], PLAIN, TIMEOUT_MS)
  const queues = { readQueueNums: QUEUES, writeQueueNums: QUEUES, perm: 6 }
  await invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, { topic: PLAIN, ...queues })
  await invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, {
    topic: KEYED,
    ...queues,
    attributes: '+order.by=KEY'
  })
}

/** Stores a message of 128 B for each of the first keys. */
async function fill({ term, storeHost }: Broker, count: number): Promise<void> {
  const hosts = { bornHost: storeHost, storeHost, bornTimestamp: 0, preparedTransactionOffset: 0 }
  const head = { topic: KEYED, flag: 0, sysFlag: 0, reconsumeTimes: 0, body: Buffer.alloc(128) }
  for (let from = 0; from < count; from += 1_000) {
    const messages = Array.from({ length: Math.min(1_000, count - from) }, (_, i) => ({
      ...hosts,
      ...head,
      queueId: i % QUEUES,
      properties: encodeProperties([[MessageProperty.SHARDING_KEY, `device-${from + i}`]])
    }))
    const result = await term.append(messages, { payer: CLUSTER })
    if (!result.stored) throw new Error(`not stored: ${result.reason}`)
  }
}

/** Resolves to the number of messages. */
async function pop(maxMsgNums: number, acknowledges: boolean): Promise<number> {
  const of = { consumerGroup: GROUP, topic: KEYED }
  const times = { invisibleTime: 3_600_000, pollTime: 0, bornTime: 0 }
  const fields = { ...of, ...times, queueId: -1, maxMsgNums, initMode: 0, order: 'true' }
  const response = (await invoke(RequestCode.POP_MESSAGE, fields)).extFields!
  const queues = parsePopInfo(response['startOffsetInfo']!, response['msgOffsetInfo']!)
  const handle = { ...of, ...times, retry: '0', reviveQueueId: POP_ORDER_REVIVE_QUEUE }
  const acks = queues.map(({ queueId, startOffset, offsets }) => {
    const bits = Buffer.alloc(((offsets.at(-1)! - startOffset) >> 3) + 1)
    for (const offset of offsets)
      bits[(offset - startOffset) >> 3]! |= 1 << ((offset - startOffset) & 7)
    return { ...handle, queueId, startOffset, popTime: Number(response['popTime']), bits }
  })
  if (acknowledges && acks.length > 0)
    await invoke(
      RequestCode.BATCH_ACK_MESSAGE,
      {},
      BatchAckMessageRequestBody.encode({ brokerName: '', acks })
    )
  return queues.reduce((sum, { offsets }) => sum + offsets.length, 0)
}

async function popAll(count: number, acknowledges: boolean): Promise<void> {
  let popped = 0
  const consume = async (): Promise<void> => {
    while (popped < count) {
      const got = await pop(32, acknowledges)
      popped += got
    }
  }
  await Promise.all(Array.from({ length: CONSUMERS }, consume))
}

async function heapBytes(): Promise<number> {
  await pause(CHECKPOINT_MS)
  setFlagsFromString('--expose-gc')
  runInNewContext('gc')()
  return process.memoryUsage().heapUsed
}

async function measureKeys(): Promise<void> {
  const directory = await mkdtemp(`${tmpdir()}/ledgermq-keys-`)
  const settings = {
    storePathRootDir: directory,
    brokerIP1: '127.0.0.1',
    listenPort: '0',
    flushDiskType: 'ASYNC_FLUSH',
    mappedFileSizeCommitLog: '67108864'
  }
  const config = new LiveConfig(Object.entries(settings), {}, platform)
  const broker = await openBroker(config, platform, silentLogger)
  try {
    await broker.start()
    address = broker.address
    await createTopics()
    await fill(broker, keys)
    const before = await heapBytes()
    const startedMs = clock.monotonicMs()
    await popAll(keys, true)
    const rate = Math.round((keys * 1_000) / (clock.monotonicMs() - startedMs))
    await fill(broker, updates)
    const timesMs: number[] = []
    for (let i = 0; i < Math.min(TIMED_POPS, updates); i++) {
      const askedMs = performance.now()
      if ((await pop(1, false)) !== 1) throw new Error('a pop found nothing')
      timesMs.push(performance.now() - askedMs)
    }
    const waiting = (await heapBytes()) - before
    await popAll(updates - timesMs.length, false)
    const taken = (await heapBytes()) - before
    timesMs.sort((a, b) => a - b)
    const ms = (share: number): string => timesMs[Math.floor(timesMs.length * share)]!.toFixed(2)
    const each = (bytes: number, count: number): string => (bytes / count).toFixed(0)
    process.stdout.write(
      `${keys} keys consumed at ${rate} messages a second\n` +
        `${updates} with news: a pop takes ${ms(0.5)} ms with its commit and its client (99 %: ${ms(0.99)} ms)\n` +
        `heap for each key: ${each(waiting, keys)} bytes while the news wait, ${each(taken, keys)} when all are in flight (${each(taken, updates)} for each of those)\n`
    )
  } finally {
    await tool.close()
    await broker.stop()
    await rm(directory, { recursive: true })
  }
}

async function compareSends(): Promise<void> {
  const brokers = await Brokers.start({ name: 'keys', members: 3, settings: {} })
  try {
    address = brokers.addresses[await brokers.leader()]!
    await createTopics()
    const load = async (topic: string): Promise<number> => {
      const times = ['--seconds', options.seconds, '--warmup', '1']
      const args = ['--address', address, '--topic', topic, '--rotate', '--keys', String(keys)]
      const report = await runLoad('loads/sendLoad.js', [...args, ...times])
      return (report as { messagesPerSecond: number }).messagesPerSecond
    }
    const pairs: [number, number][] = []
    for (let round = 0; round < Number(options.rounds); round++)
      pairs.push([await load(PLAIN), await load(KEYED)])
    const of = (value: (pair: [number, number]) => number): number => median(pairs.map(value))
    process.stdout.write(
      `sends a second: ${of(([plain]) => plain)} by queue, ${of(([, keyed]) => keyed)} by key, × ${of(([plain, keyed]) => keyed / plain).toFixed(2)} round by round\n`
    )
  } finally {
    await tool.close()
    await brokers.end()
  }
}

await (options.sends ? compareSends() : measureKeys())
