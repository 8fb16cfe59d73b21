/**
 * Measures many lite topics on one broker: memory per topic, open files, startup time, and the send
 * rate compared with an ordinary topic:
 *
 *   node build/bench/scenarios/lite.js [--lites 1000000] [--clients 1000] [--seconds 5]
 *     [--rounds 5] [--sends | --rocketmq 5.5.0 [--heap 4g] [--set storeType=defaultRocksDB]]
 *
 * `--sends` measures only sends: 1 KiB, to the leader of three brokers that flush, like the other
 * figures. Otherwise it uses one broker with ASYNC_FLUSH and 128 B, where the relative overhead of
 * lite topics is highest. With `--rocketmq` the broker is that RocketMQ version, with these
 * settings (JDK 17 and Maven). Every lite topic has three messages and one subscriber. As many
 * messages are first stored in an ordinary topic, so that the difference is due to the lite topics
 * only. Needs an idle machine for some minutes: memory is read when the broker is idle.
 */
import { execFile } from 'node:child_process'
import { readdir } from 'node:fs/promises'
import process from 'node:process'
import { parseArgs, promisify } from 'node:util'
import { createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import {
  LiteSubscription,
  LiteSubscriptionCtlRequestBody,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  request,
  SubscriptionGroupConfig
} from '../../src/protocol/index.ts'
import { RemotingClient } from '../../src/remoting/index.ts'
import { Brokers } from '../brokers.ts'
import { anonymousMb, residentMb, rested } from '../harness/processes.ts'
import { runLoad } from '../harness/system.ts'
import { untilServed } from '../loads/probe.ts'
import { pause } from '../loads/rateLimitedSends.ts'
import { RocketMqMaster } from '../peers/rocketmqMaster.ts'
import { median } from '../report/figures.ts'

const { values: options } = parseArgs({
  options: {
    lites: { type: 'string', default: '1000000' },
    clients: { type: 'string', default: '1000' },
    seconds: { type: 'string', default: '5' },
    rounds: { type: 'string', default: '5' },
    sends: { type: 'boolean', default: false },
    rocketmq: { type: 'string' },
    heap: { type: 'string', default: '4g' },
    set: { type: 'string', multiple: true, default: [] }
  }
})
const lites = Number(options.lites)
const clients = Number(options.clients)
const MESSAGES = options.sends ? 1 : 3
const BODY_BYTES = options.sends ? 1024 : 128
const PARENT = 'Lites'
const PLAIN = 'Plain'
const GROUP = 'lite-readers'
const TIMEOUT_MS = 60_000
/** Time in which RocketMQ writes its queues. */
const DISPATCH_MS = 15_000
const START_TIMEOUT_MS = 600_000
const BUSY_PAUSE_MS = 100
const BYTES_A_MB = 1024 * 1024

const { clock, network } = createRealPlatform()
const tool = new RemotingClient({ clock, network, logger: silentLogger })
const broker = await (options.rocketmq === undefined ? ours() : theirs(options.rocketmq))
const { address } = broker

type Broker = Pick<RocketMqMaster, 'address' | 'pid' | 'startMaster' | 'stopMaster' | 'stop'>

async function ours(): Promise<Broker> {
  const plan = options.sends
    ? ({ members: 3, settings: {} } as const)
    : ({ members: 1, settings: { flushDiskType: 'ASYNC_FLUSH' } } as const)
  const brokers = await Brokers.start({ name: 'lite', ...plan })
  return {
    address: brokers.addresses[await brokers.leader()]!,
    get pid() {
      return brokers.pid(0)
    },
    startMaster: async () => brokers.startMember(0),
    stopMaster: () => brokers.endMember(0, 'SIGTERM'),
    stop: () => brokers.end()
  }
}

/** Lite topics need the first two settings, a million subscriptions the third. */
async function theirs(version: string): Promise<Broker> {
  const settings = Object.fromEntries([
    ['enableLmq', 'true'],
    ['enableMultiDispatch', 'true'],
    ['maxLiteSubscriptionCount', String(lites)],
    ...options.set.map(line => line.split('=', 2))
  ])
  const master = await RocketMqMaster.start(version, { heap: options.heap, settings })
  const interrupted = (): void => {
    void master.stop().finally(() => process.exit(1))
  }
  process.once('SIGINT', interrupted).once('SIGTERM', interrupted)
  return master
}

/** Sends a request, and retries while the broker reports that it is busy. */
async function invoke(
  code: number,
  fields: Record<string, string>,
  body: Buffer | null = null
): Promise<RemotingCommand> {
  for (;;) {
    const response = await tool.invoke(address, request(code, fields, body), TIMEOUT_MS)
    if (response.code === 0 || response.code === ResponseCode.POLLING_TIMEOUT) return response
    if (response.code !== ResponseCode.SYSTEM_BUSY)
      throw new Error(`code ${code}: ${response.code} ${response.remark}`)
    await pause(BUSY_PAUSE_MS)
  }
}

async function createTopic(topic: string, attributes: string): Promise<void> {
  await invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, {
    topic,
    defaultTopic: 'TBW102',
    readQueueNums: '4',
    writeQueueNums: '4',
    perm: '6',
    topicFilterType: 'SINGLE_TAG',
    topicSysFlag: '0',
    order: 'false',
    attributes
  })
}

/**
 * Messages name a lite topic in both cases, and an ordinary topic ignores it: the load program does
 * the same work for both, on messages of the same size.
 */
async function load(topic: string, args: readonly string[]): Promise<number> {
  const common = ['--address', address, '--topic', topic, '--rotate', '--size', String(BODY_BYTES)]
  const report = await runLoad('loads/sendLoad.js', [...common, '--lites', String(lites), ...args])
  return (report as { messagesPerSecond: number }).messagesPerSecond
}

/** Stores three messages for each lite topic, or as many in an ordinary topic. */
async function fill(topic: string): Promise<void> {
  await load(topic, ['--connections', '1', '--messages', String(lites * MESSAGES)])
}

function nameOf(lite: number): string {
  return `lite-${String(lite).padStart(7, '0')}`
}

async function subscribe(): Promise<void> {
  const each = Math.ceil(lites / clients)
  for (let client = 0; client < clients; client++) {
    const from = client * each
    const change = LiteSubscription.of({
      action: 'COMPLETE_ADD',
      clientId: `client-${client}`,
      group: GROUP,
      topic: PARENT,
      liteTopicSet: Array.from({ length: Math.min(each, lites - from) }, (_, i) => nameOf(from + i))
    })
    const body = LiteSubscriptionCtlRequestBody.encode({ subscriptionSet: [change] })
    await invoke(RequestCode.LITE_SUBSCRIPTION_CTL, {}, body)
  }
}

/** Returns the number of bytes that a client gets. */
async function pop(client: number): Promise<number> {
  const { body } = await invoke(RequestCode.POP_LITE_MESSAGE, {
    clientId: `client-${client}`,
    consumerGroup: GROUP,
    topic: PARENT,
    maxMsgNum: '32',
    invisibleTime: '60000',
    pollTime: '0',
    bornTime: String(Date.now())
  })
  return body?.length ?? 0
}

interface State {
  readonly memoryMb: number
  readonly files: number
}

async function check(what: string): Promise<State> {
  const { pid } = broker
  if (options.rocketmq === undefined) await rested(pid)
  else {
    // It is never idle for long.
    await pause(DISPATCH_MS)
    await promisify(execFile)('jcmd', [pid, 'GC.run'])
  }
  const state = {
    memoryMb: anonymousMb(pid),
    files: (await readdir(`/proc/${pid}/fd`)).length
  }
  process.stdout.write(
    `${what}: ${state.memoryMb} MB, ${residentMb(pid)} MB with pages of files, ${state.files} open files\n`
  )
  return state
}

/** Resolves to the time from startup until messages are stored, and delivered, s. */
async function restart(client: number | null): Promise<string> {
  await broker.stopMaster()
  const beganMs = performance.now()
  await broker.startMaster()
  await untilServed(tool, [address], PLAIN, START_TIMEOUT_MS)
  if (client !== null && (await pop(client)) === 0) process.stdout.write('nothing is given out\n')
  return ((performance.now() - beganMs) / 1_000).toFixed(1)
}

const bytesEach = (with_: State, without: State): string =>
  (((with_.memoryMb - without.memoryMb) * BYTES_A_MB) / lites).toFixed(0)

async function compareMemory(): Promise<void> {
  await fill(PLAIN)
  const plain = await check('ordinary messages')
  const plainStart = await restart(null)
  const plainAgain = await check('after a restart')
  await fill(PARENT)
  await subscribe()
  const lite = await check(`${lites} lite topics`)
  const start = await restart(clients - 1)
  const again = await check('after a restart')
  process.stdout.write(
    `each takes ${bytesEach(lite, plain)} bytes, ${bytesEach(again, plainAgain)} after a restart; ` +
      `ready after ${start} s, ${plainStart} s without them\n`
  )
}

async function compareSends(): Promise<void> {
  const rates: [number[], number[]] = [[], []]
  for (let round = 0; round < Number(options.rounds); round++) {
    rates[0].push(await load(PLAIN, ['--seconds', options.seconds]))
    rates[1].push(await load(PARENT, ['--seconds', options.seconds]))
  }
  const [one, many] = [median(rates[0]), median(rates[1])]
  const ratio = median(rates[1].map((rate, round) => rate / rates[0][round]!))
  process.stdout.write(
    `sends a second: ${one} to one topic, ${many} to ${lites} lite topics, × ${ratio.toFixed(2)} round by round\n`
  )
}

try {
  await untilServed(tool, [address], PLAIN, START_TIMEOUT_MS)
  await createTopic(PLAIN, '')
  await createTopic(PARENT, '+message.type=LITE')
  const attributes = new Map([['+lite.bind.topic', PARENT]])
  const group = SubscriptionGroupConfig.of({ groupName: GROUP, attributes })
  const body = SubscriptionGroupConfig.encode(group)
  await invoke(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, body)

  if (options.sends) await fill(PARENT)
  else await compareMemory()
  await compareSends()
} finally {
  await broker.stop()
  await tool.close()
}
