/**
 * Two teams on one group. Measures the latency of team A alone, and while team B sends at ten times
 * its quota, and the leader's CPU time per message with and without quotas that are not reached.
 * Exits with 1 if A's p99 grows by more than half, if A loses a message, or if the cost exceeds 3 %.
 *
 *   npm run build -- --all && node build/bench/scenarios/quotas.js [--rounds 5] [--seconds 3]
 *     [--rate 2000] [--quota 500] [--members 3]
 *
 * Needs Linux.
 */
import { execFile } from 'node:child_process'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { parseArgs, promisify } from 'node:util'
import { Admin } from '../../src/client/index.ts'
import { Brokers, CLUSTER } from '../brokers.ts'
import { NEIGHBOUR, OPERATOR, USER } from '../harness/security.ts'
import { until } from '../harness/system.ts'
import type { Report } from '../loads/window.ts'
import { median } from '../report/figures.ts'

const P99_RATIO_MAX = 1.5
const COST_RATIO_MAX = 1.03
const QUEUES = 4
/** Messages of one measurement of the cost. They are small, so that a cost per message shows. */
const COST_MESSAGES = 150_000
const UNREACHED = {
  sendBytesPerSecond: 2 ** 40,
  sendMessagesPerSecond: 2 ** 30,
  storedBytes: 2 ** 50
}

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '3' },
    rate: { type: 'string', default: '2000' },
    quota: { type: 'string', default: '500' },
    members: { type: 'string', default: '3' }
  }
})
const [rounds, seconds, rate, quota] = [
  values.rounds,
  values.seconds,
  values.rate,
  values.quota
].map(Number) as [number, number, number, number]

const brokers = await Brokers.start({
  name: 'quotas',
  members: values.members === '1' ? 1 : 3,
  settings: {
    authenticationEnabled: 'true',
    authorizationEnabled: 'true',
    initAuthenticationUser: JSON.stringify({
      username: OPERATOR.accessKey,
      password: OPERATOR.secretKey
    })
  }
})
const admin = new Admin({ nameServers: brokers.namesrv, ...OPERATOR })
try {
  const leader = await brokers.leader()
  const address = brokers.addresses[leader]!
  await until(30_000, () => admin.auth.user(address, OPERATOR.accessKey).catch(() => null))
  for (const [{ accessKey: username, secretKey: password }, topic] of [
    [USER, 'A'],
    [NEIGHBOUR, 'B']
  ] as const) {
    await admin.createTopic(CLUSTER, topic, { queues: QUEUES })
    await admin.auth.createUser(address, { username, password })
    const entries = [
      { resource: `Topic:${topic}`, actions: ['Pub'], sourceIps: [], decision: 'Allow' }
    ]
    await admin.auth.createAcl(address, `User:${username}`, { policies: [{ entries }] })
  }
  await admin.quotas.set(address, NEIGHBOUR.accessKey, { sendMessagesPerSecond: quota })

  const load = async (
    options: Record<string, string | number>,
    ...flags: string[]
  ): Promise<Report> => {
    const all = { address, security: 'accounts', pid: `leader=${brokers.pid(leader)}`, ...options }
    const { stdout } = await promisify(execFile)(process.execPath, [
      fileURLToPath(new URL('../loads/sendLoad.js', import.meta.url)),
      ...Object.entries(all).flatMap(([name, value]) => [`--${name}`, String(value)]),
      ...flags
    ])
    return JSON.parse(stdout) as Report
  }
  const storedOfA = async (): Promise<number> => {
    const queues = Array.from({ length: QUEUES }, (_, queueId) => ({
      topic: 'A',
      brokerName: 'bench',
      queueId
    }))
    let count = 0
    for (const queue of queues)
      count += (await admin.messages.maxOffset(queue)) - (await admin.messages.minOffset(queue))
    return count
  }
  const saturate = async (): Promise<number> =>
    (await load({ topic: 'A', size: 128, messages: COST_MESSAGES })).cpuMicrosPerMessage['leader']!
  // For the compiler.
  await saturate()

  const cpu = { with: [] as number[], without: [] as number[] }
  for (let round = 0; round < 4 * rounds; round++) {
    const hasQuotas = round % 4 === 1 || round % 4 === 2
    if (hasQuotas) await admin.quotas.set(address, USER.accessKey, UNREACHED)
    else await admin.quotas.delete(address, USER.accessKey)
    cpu[hasQuotas ? 'with' : 'without'].push(await saturate())
  }

  const timeA = (): Promise<Report> => load({ topic: 'A', rate, seconds, warmup: 2 })
  const alone: Report[] = []
  const beside: Report[] = []
  const ofB: Report[] = []
  for (let round = 0; round < rounds; round++) {
    alone.push(await timeA())
    // Enough sends in flight that delayed responses do not slow B down.
    const flood = {
      topic: 'B',
      rate: 10 * quota,
      inflight: quota * 4,
      seconds: seconds + 1,
      warmup: 2
    }
    const [a, b] = await Promise.all([timeA(), load(flood, '--neighbour')])
    beside.push(a)
    ofB.push(b)
  }
  // A timed load does not know how many of its last sends were stored, so this one counts.
  const before = await storedOfA()
  const flooding = load(
    { topic: 'B', rate: 10 * quota, inflight: quota * 4, seconds, warmup: 1 },
    '--neighbour'
  )
  await load({ topic: 'A', rate, messages: rate * seconds })
  await flooding
  const lost = before + rate * seconds - (await storedOfA())
  const rejected = [...alone, ...beside].reduce((sum, { refused = 0 }) => sum + refused, 0)

  const p99s = (reports: Report[]): number[] => reports.map(({ p99Ms = Number.NaN }) => p99Ms)
  const line = (name: string, all: number[]): void =>
    console.log(`| ${name} | ${median(all).toFixed(2)} | ${all.join(', ')} |`)
  console.log('| | median | rounds |\n|---|---|---|')
  line(`p99 of A alone at ${rate}/s, ms`, p99s(alone))
  line(`p99 of A while B sends ${10 * quota}/s, ms`, p99s(beside))
  line(
    `messages of B that are stored, per second (quota ${quota})`,
    ofB.map(each => each.messagesPerSecond)
  )
  line(
    'rejected sends of B',
    ofB.map(({ refused = 0 }) => refused)
  )
  line("leader's CPU per message without quotas, µs", cpu.without)
  line('with quotas that are not reached, µs', cpu.with)
  const p99Ratio = median(p99s(beside)) / median(p99s(alone))
  const costRatio = median(cpu.with) / median(cpu.without)
  console.log(
    `\np99 ratio ${p99Ratio.toFixed(2)}, cost ratio ${costRatio.toFixed(3)}; A: ${lost} lost, ${rejected} rejected`
  )
  const isMet =
    p99Ratio <= P99_RATIO_MAX && costRatio <= COST_RATIO_MAX && lost === 0 && rejected === 0
  process.exitCode = isMet ? 0 : 1
} finally {
  await admin.close()
  await brokers.end()
}
