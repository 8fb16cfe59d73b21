/**
 * RocketMQ's Java client for gRPC in front of a proxy and three brokers, ours, then RocketMQ's:
 *
 *   node build/bench/scenarios/grpc.js [--rocketmq 5.5.0] [--size 1024] [--threads 64] [--seconds 5] [--rounds 5]
 *     [--against CHECKOUT] [--only receive] [--warm-up 40]
 *
 * Measures sends, and receptions whose messages are acknowledged one by one, by all threads; then one
 * send at a time, also by the remoting client, without the proxy; at last sends by a client that leaves the CPU to the
 * proxy (`proxyLoad.ts`). Prints medians. Only one side runs at a time: beside an idle RocketMQ, our proxy had but a third
 * of its rate. `--against` replaces RocketMQ by another built checkout. Needs a JDK 17, Maven, and 3 GB of memory.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import process from 'node:process'
import { createInterface } from 'node:readline'
import { parseArgs } from 'node:util'
import { Admin } from '../../src/client/index.ts'
import {
  buildJava,
  classPathOf,
  interopFolder
} from '../../test/programs/interop/defaultClients.ts'
import { type Cluster, ours, startProxy, theirs } from '../clusters/proxied.ts'
import { cpuSeconds } from '../harness/processes.ts'
import { Children, makeDirectory, runLoad } from '../harness/system.ts'
import { median } from '../report/figures.ts'

const { values: options } = parseArgs({
  options: {
    rocketmq: { type: 'string', default: '5.5.0' },
    against: { type: 'string' },
    only: { type: 'string' },
    /** Time of the first calls, in which Java compiles, s. RocketMQ has half of its rate after a quarter of it. */
    'warm-up': { type: 'string', default: '40' },
    size: { type: 'string', default: '1024' },
    threads: { type: 'string', default: '64' },
    seconds: { type: 'string', default: '5' },
    rounds: { type: 'string', default: '5' }
  }
})
const TOPIC = 'GrpcLoad'
const QUEUES = 8
/** Receptions may be faster than the sends before them. */
const BACKLOG = 50_000
/** More than the client receives in a second. */
const RECEIVED_MAX = 10_000
/** Part of each call that `Load` does not count, s. */
const WARMUP_SECONDS = 2
const JAVA_SOURCES = 'test/programs/interop/grpc/java'

const directory = await makeDirectory('grpc')

/** Calls of the Java program, and the number of threads. */
const ALL_TASKS = [
  ['send', options.threads],
  ['receive', options.threads],
  ['send', '1'],
  ['remoting', '1']
] as const
const TASKS = ALL_TASKS.filter(([call]) => call === (options.only ?? call))

interface Result {
  readonly perSecond: number
  readonly medianMs: number
  readonly failed: number
  /** CPU time for each message, µs. */
  readonly proxyUs: number
  readonly clientUs: number
  /** CPU time of all three brokers for each message, µs; NaN if they are RocketMQ's. */
  readonly brokersUs: number
}

/** A cluster with its proxy and its Java client. */
class Side {
  readonly #name: string
  readonly #children = new Children()
  readonly #java: ChildProcess
  readonly #lines: AsyncIterator<string>
  readonly #port: number
  readonly #proxyPid: string
  readonly #brokerPids: readonly string[]

  private constructor(
    cluster: Cluster,
    args: readonly string[],
    port: number,
    proxy: ChildProcess
  ) {
    this.#name = cluster.name
    this.#brokerPids = cluster.brokerPids ?? []
    this.#port = port
    this.#proxyPid = String(proxy.pid)
    this.#java = spawn('java', args, { stdio: ['pipe', 'pipe', 'inherit'] })
    this.#children.add(this.#java)
    this.#lines = createInterface({ input: this.#java.stdout! })[Symbol.asyncIterator]()
  }

  static async start(cluster: Cluster, children: Children): Promise<Side> {
    const { nameServer, address } = cluster
    const { port, proxy } = await startProxy(cluster, children, directory)
    const admin = new Admin({ nameServers: nameServer })
    await admin.createTopic(cluster.cluster, TOPIC, { queues: QUEUES })
    await admin.close()
    const out = interopFolder('grpc/java')
    const java = ['-Xmx384m', `-Duser.home=${directory}`, '-cp', classPathOf(out), 'Load']
    const load = [`127.0.0.1:${port}`, nameServer, TOPIC, options.size]
    const side = new Side(cluster, [...java, ...load], port, proxy)
    await side.#lines.next()
    // The group starts with the messages sent after its first call.
    await side.measure('receive', '1', 1)
    const fill = ['--address', address, '--topic', TOPIC, '--size', options.size]
    const seconds =
      Number(options['warm-up']) +
      Number(options.rounds) * (Number(options.seconds) + WARMUP_SECONDS)
    const backlog = BACKLOG + (options.only === 'receive' ? seconds * RECEIVED_MAX : 0)
    await runLoad('loads/sendLoad.js', [...fill, '--messages', String(backlog)])
    return side
  }

  async measure(call: string, threads: string, seconds: number): Promise<Result> {
    const pids = [this.#proxyPid, String(this.#java.pid), ...this.#brokerPids]
    const before = pids.map(cpuSeconds)
    this.#java.stdin!.write(`${call} ${threads} ${seconds}\n`)
    const { value, done } = await this.#lines.next()
    if (done) throw new Error(`the Java client of ${this.#name} has ended`)
    const [perSecond = 0, medianMs = 0, failed = 0, messages = 0] = value.split(' ').map(Number)
    const [proxyUs = 0, clientUs = 0, ...brokers] = pids.map(
      (pid, i) => ((cpuSeconds(pid) - before[i]!) / messages) * 1e6
    )
    const brokersUs = brokers.length === 0 ? Number.NaN : brokers.reduce((a, b) => a + b)
    return { perSecond, medianMs, failed, proxyUs, clientUs, brokersUs }
  }

  /** Prints the rate of sends by a client that takes little CPU. */
  async loadProxy({ nameServer, cluster }: Cluster): Promise<void> {
    const words = Object.entries({
      namesrv: nameServer,
      cluster,
      proxy: `  light client=${this.#port}:${this.#proxyPid}`,
      size: options.size,
      inflight: options.threads,
      seconds: options.seconds,
      rounds: options.rounds
    }).flatMap(([name, value]) => [`--${name}`, value])
    const program = join(import.meta.dirname, '../loads/proxyLoad.js')
    await once(spawn(process.execPath, [program, ...words], { stdio: 'inherit' }), 'exit')
  }

  stop(): Promise<void> {
    return this.#children.stop()
  }
}

/** Prints medians for a cluster that runs alone. Returns messages a second for each of the tasks. */
async function measureAll(start: () => Promise<Cluster>): Promise<number[]> {
  const children = new Children()
  let side: Side | null = null
  const cluster = await start()
  try {
    side = await Side.start(cluster, children)
    console.log(cluster.name)
    for (const [call, threads] of TASKS.slice(0, 2))
      await side.measure(call, threads, Number(options['warm-up']))
    const rates: number[] = []
    for (const [call, threads] of TASKS) {
      const results: Result[] = []
      for (let round = 0; round < Number(options.rounds); round++)
        results.push(await side.measure(call, threads, Number(options.seconds)))
      const of = (key: keyof Result): number => median(results.map(result => result[key]))
      const each = results.map(({ perSecond }) => perSecond).join(', ')
      const cost = `CPU of the proxy ${of('proxyUs').toFixed(0)} µs, of the client ${of('clientUs').toFixed(0)} µs, of the brokers ${of('brokersUs').toFixed(0)} µs, failed ${of('failed')}`
      console.log(
        `  ${call}, threads: ${threads}: ${of('perSecond')} a second (${each}), p50 ${of('medianMs').toFixed(2)} ms, ${cost}`
      )
      rates.push(of('perSecond'))
    }
    if (options.only === undefined) await side.loadProxy(cluster)
    return rates
  } finally {
    await side?.stop()
    await children.stop()
    await cluster.stop()
  }
}

try {
  await buildJava(JAVA_SOURCES, interopFolder('grpc/java'))
  const rates = await measureAll(ours)
  const baselineRates = await measureAll(() =>
    options.against === undefined ? theirs(options.rocketmq, directory) : ours(options.against)
  )
  for (const [i, [call, threads]] of TASKS.entries())
    console.log(`${call}, threads: ${threads}: × ${(rates[i]! / baselineRates[i]!).toFixed(2)}`)
} finally {
  await rm(directory, { recursive: true, force: true })
}
process.exit(0)
