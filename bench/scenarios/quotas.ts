/**
 * Two teams on one group. Measures the latency of team A alone and while team B sends at ten times
 * its quota, and the leader's CPU time per message with and without quotas that are not reached.
 * Both are ratios of adjacent measurements, in alternating order, because a machine's speed drifts.
 * Exits with 1 if A's p99 grows by more than half, if A loses a message, or if the cost exceeds 3 %.
 *
 *   npm run build -- --all && node build/bench/scenarios/quotas.js [--rounds 11] [--seconds 3]
 *     [--rate 2000] [--quota 500] [--times 10] [--cost-rounds 100] [--members 3] [--checkout DIR]
 *
 * A busy machine cannot resolve 3 % that way. `--profile 15` instead samples the leader's main
 * thread for that many seconds of load, and exits with 1 unless the code of quotas has less than
 * 3 % of its busy time. That includes what accounts without quotas also pay.
 *
 * `--rounds 0` or `--cost-rounds 0` omits that part. `--checkout` runs the brokers of another built
 * checkout. Needs Linux.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join, resolve } from 'node:path'
import process from 'node:process'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Admin } from '../../src/client/index.ts'
import { Brokers, CLUSTER } from '../brokers.ts'
import { cpuNanos } from '../harness/processes.ts'
import { NEIGHBOUR, OPERATOR, USER } from '../harness/security.ts'
import { runLoad, until } from '../harness/system.ts'
import type { Report } from '../loads/window.ts'
import { median, medianRange } from '../report/figures.ts'
import { shareOf } from '../report/profileShare.ts'

const P99_RATIO_MAX = 1.5
const COST_RATIO_MAX = 1.03
/** Duration of one measurement of the cost, ms. */
const SLICE_MS = 200
const WARM_UP_SECONDS = 5
/** The code that counts and limits. `metered.js` is left out, because it calls the handlers. */
const QUOTA_CODE = /\/features\/quotas\/(?!metered)|\/time\/(rate|fairRate)\.js|\/congestion\.js/
const PROFILE = join(tmpdir(), `ledgermq-quotas-${process.pid}.cpuprofile`)
const UNREACHED = {
  sendBytesPerSecond: 2 ** 40,
  sendMessagesPerSecond: 2 ** 30,
  storedBytes: 2 ** 50
}

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '11' },
    seconds: { type: 'string', default: '3' },
    rate: { type: 'string', default: '2000' },
    quota: { type: 'string', default: '500' },
    times: { type: 'string', default: '10' },
    'cost-rounds': { type: 'string', default: '100' },
    members: { type: 'string', default: '3' },
    profile: { type: 'string' },
    checkout: { type: 'string' }
  }
})
const seconds = Number(values.seconds)
const rate = Number(values.rate)
const quota = Number(values.quota)
const floodRate = Number(values.times) * quota

const brokers = await Brokers.start({
  name: 'quotas',
  members: values.members === '1' ? 1 : 3,
  checkout: values.checkout,
  ...(values.profile === undefined ? {} : { startFirst: startProfiled }),
  settings: {
    ...(values.profile === undefined || values.members === '1' ? {} : { preferredLeaderId: 'n0' }),
    authenticationEnabled: 'true',
    authorizationEnabled: 'true',
    initAuthenticationUser: JSON.stringify({
      username: OPERATOR.accessKey,
      password: OPERATOR.secretKey
    })
  }
})
const admin = new Admin({ nameServers: brokers.namesrv, ...OPERATOR })
let address = ''
let leaderPid = ''
try {
  await createTeams()
  const isMet = values.profile ? await measureShare(Number(values.profile)) : await measurePairs()
  process.exitCode = isMet ? 0 : 1
} finally {
  await admin.close()
  await brokers.end()
}

/** Resolves to whether the goals are met. */
async function measurePairs(): Promise<boolean> {
  console.log('| | median | 90 % confidence interval |\n|---|---|---|')
  const isIsolated = values.rounds === '0' || (await measureLatency(Number(values.rounds)))
  const costRounds = Number(values['cost-rounds'])
  return (costRounds === 0 || (await measureCost(costRounds))) && isIsolated
}

/** Starts a broker without its supervisor. It is not bundled, so that samples name their files. */
function startProfiled(args: string[], env: NodeJS.ProcessEnv): ChildProcess {
  const program = resolve(values.checkout ?? '.', 'build/src/launch/mqbroker.js')
  const profiling = ['--cpu-prof', '--cpu-prof-interval=500', `--cpu-prof-dir=${tmpdir()}`]
  const options = [...profiling, `--cpu-prof-name=${basename(PROFILE)}`, '--max-semi-space-size=32']
  return spawn(process.execPath, [...options, program, ...args], {
    env: { UV_THREADPOOL_SIZE: '8', MALLOC_ARENA_MAX: '2', ...env },
    stdio: ['ignore', 'ignore', 'inherit']
  })
}

async function createTeams(): Promise<void> {
  if (values.profile)
    await until(120_000, async () => ((await brokers.leader()) === 0 ? true : null))
  const leader = await brokers.leader()
  address = brokers.addresses[leader]!
  leaderPid = brokers.pid(leader)
  await until(30_000, () => admin.auth.user(address, OPERATOR.accessKey).catch(() => null))
  for (const [{ accessKey: username, secretKey: password }, topic] of [
    [USER, 'A'],
    [NEIGHBOUR, 'B']
  ] as const) {
    await admin.createTopic(CLUSTER, topic, { queues: 4 })
    await admin.auth.createUser(address, { username, password })
    const entries = [
      { resource: `Topic:${topic}`, actions: ['Pub'], sourceIps: [], decision: 'Allow' }
    ]
    await admin.auth.createAcl(address, `User:${username}`, { policies: [{ entries }] })
  }
  await admin.quotas.set(address, NEIGHBOUR.accessKey, { sendMessagesPerSecond: quota })
}

function load(options: Record<string, string | number>, ...flags: string[]): Promise<Report> {
  const all = { address, security: 'accounts', pid: `leader=${leaderPid}`, ...options }
  const args = Object.entries(all).flatMap(([name, value]) => [`--${name}`, String(value)])
  return runLoad('loads/sendLoad.js', [...args, ...flags])
}

/** Has so many sends in flight that delayed responses do not slow B down. */
function flood(forSeconds: number): Promise<Report> {
  const options = { topic: 'B', rate: floodRate, inflight: floodRate / 2, seconds: forSeconds }
  return load(options, '--neighbour')
}

async function storedOfA(): Promise<number> {
  let count = 0
  for (const [, { maxOffset }] of (await admin.topics.stats(address, 'A')).offsetTable)
    count += maxOffset
  return count
}

/** Resolves to whether the goal is met. */
async function measureLatency(rounds: number): Promise<boolean> {
  // A timed load does not know how many of its last sends were stored, so this one counts them.
  // It also warms the brokers up.
  const messages = rate * WARM_UP_SECONDS
  await Promise.all([load({ topic: 'A', rate, messages }), flood(WARM_UP_SECONDS - 1)])
  const lost = messages - (await storedOfA())
  const alone: Report[] = []
  const beside: Report[] = []
  const ofB: Report[] = []
  const timeA = (): Promise<Report> => load({ topic: 'A', rate, seconds })
  for (let round = 0; round < rounds; round++) {
    if (round % 2 === 0) alone.push(await timeA())
    const [a, b] = await Promise.all([timeA(), flood(seconds + 0.5)])
    beside.push(a)
    ofB.push(b)
    if (round % 2 === 1) alone.push(await timeA())
  }
  const compare = (name: string, pick: (report: Report) => number): number => {
    print(`${name}, alone`, alone.map(pick))
    print(`${name}, beside B`, beside.map(pick))
    return print(`${name}, ratio`, ratios(beside.map(pick), alone.map(pick)))
  }
  compare('p50 of A, ms', ({ p50Ms }) => p50Ms!)
  const p99Ratio = compare('p99 of A, ms', ({ p99Ms }) => p99Ms!)
  compare("leader's CPU, % of a core", report => cpuPercent(report, 'leader'))
  print(
    `stored messages of B per second (sends ${floodRate}, quota ${quota})`,
    ofB.map(({ messagesPerSecond }) => messagesPerSecond)
  )
  print(
    'rejected sends of B per round',
    ofB.map(({ refused = 0 }) => refused)
  )
  print(
    "CPU of B's load program, % of a core",
    ofB.map(report => cpuPercent(report, 'load'))
  )
  const rejected = [...alone, ...beside].reduce((sum, { refused = 0 }) => sum + refused, 0)
  console.log(`| lost and rejected messages of A | ${lost} and ${rejected} | |`)
  return p99Ratio <= P99_RATIO_MAX && lost === 0 && rejected === 0
}

/**
 * Switches the quotas on and off under one saturating load. Its messages are small, so that a cost
 * per message shows. Resolves to whether the goal is met.
 */
async function measureCost(rounds: number): Promise<boolean> {
  // A slice takes longer than SLICE_MS: its requests queue up with the sends.
  const loadSeconds = (2 * rounds * 1.25 * SLICE_MS) / 1_000
  const loading = load({ topic: 'A', size: 128, warmup: WARM_UP_SECONDS, seconds: loadSeconds })
  const endMs = performance.now() + (WARM_UP_SECONDS + loadSeconds) * 1_000
  await sleep(WARM_UP_SECONDS * 1_000)
  const cpu = { with: [] as number[], without: [] as number[] }
  for (let round = 0; round < rounds && performance.now() < endMs - 4 * SLICE_MS; round++)
    for (const hasQuotas of round % 2 === 0 ? [true, false] : [false, true]) {
      if (hasQuotas) await admin.quotas.set(address, USER.accessKey, UNREACHED)
      else await admin.quotas.delete(address, USER.accessKey)
      const [stored, nanos] = [await storedOfA(), cpuNanos(leaderPid)]
      await sleep(SLICE_MS)
      const messages = (await storedOfA()) - stored
      cpu[hasQuotas ? 'with' : 'without'].push((cpuNanos(leaderPid) - nanos) / messages / 1_000)
    }
  await loading
  print("leader's CPU per message without quotas, µs", cpu.without)
  print('with quotas that are not reached, µs', cpu.with)
  return print(`ratio of ${cpu.with.length} pairs`, ratios(cpu.with, cpu.without)) <= COST_RATIO_MAX
}

/** Profiles the leader under the same load, with quotas. Resolves to whether the goal is met. */
async function measureShare(seconds: number): Promise<boolean> {
  await admin.quotas.set(address, USER.accessKey, UNREACHED)
  const sinceMicros = Number(process.hrtime.bigint() / 1_000n) + WARM_UP_SECONDS * 1e6
  const report = await load({ topic: 'A', size: 128, warmup: WARM_UP_SECONDS, seconds })
  await brokers.endMember(0, 'SIGTERM')
  const profile = JSON.parse(readFileSync(PROFILE, 'utf8'))
  rmSync(PROFILE)
  const { busy, byFunction } = shareOf(profile, QUOTA_CODE, sinceMicros)
  const percent = (share: number): string => `${(100 * share).toFixed(2)} %`
  console.log(`${report.messagesPerSecond} messages a second, ${busy} samples`)
  console.log('| function, with its callees | share of the busy time |\n|---|---|')
  for (const [name, count] of [...byFunction].sort(([, a], [, b]) => b - a))
    console.log(`| ${name || '(anonymous)'} | ${percent(count / busy)} |`)
  const share = [...byFunction.values()].reduce((sum, count) => sum + count, 0) / busy
  const margin = 1.96 * Math.sqrt((share * (1 - share)) / busy)
  console.log(`| all, with the 95 % confidence interval | ${percent(share)} ± ${percent(margin)} |`)
  // Each send is charged, so a profile without that function shows that the code has moved.
  return byFunction.has('charge') && 1 / (1 - share - margin) <= COST_RATIO_MAX
}

function cpuPercent({ cpuMicrosPerMessage, messagesPerSecond }: Report, name: string): number {
  return (cpuMicrosPerMessage[name]! * messagesPerSecond) / 10_000
}

function ratios(some: readonly number[], others: readonly number[]): number[] {
  return some.map((each, round) => each / others[round]!)
}

/** Prints a row of the table, and returns its median. */
function print(name: string, samples: readonly number[]): number {
  const text = (value: number): string => String(Number(value.toPrecision(4)))
  console.log(
    `| ${name} | ${text(median(samples))} | ${medianRange(samples).map(text).join(' – ')} |`
  )
  return median(samples)
}
