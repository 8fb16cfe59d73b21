import { type MessageQueue, subscribeQueues } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { type Command, type CommandContext, CommandError, value } from '../cli/command.ts'

const SECONDS = 10
const BYTES = 1024
const DEFAULT_IN_FLIGHT = 256
const PULL_MESSAGES = 32
const MIB = 1024 * 1024
/** Latencies are counted in buckets that grow by 2 %, starting at 0.01 ms. */
const STEP = Math.log(1.02)
const SHORTEST_MS = 0.01

export const bench: Command = {
  name: 'bench',
  description: 'Measure the send and consume throughput and latency of a topic',
  options: [
    value('t', 'topic', 'topic to send to; its consumers get these messages (default: a new one)'),
    value('c', 'clusterName', 'cluster for a new topic (default: the only one)'),
    value('s', 'size', `bytes of each message (default ${BYTES})`),
    value('o', 'open', `sends in flight (default ${DEFAULT_IN_FLIGHT}; 1: one after the other)`),
    value('d', 'duration', `seconds of sending (default ${SECONDS})`)
  ],
  async run(context) {
    const { args, admin } = context
    const seconds = args.integer('d', SECONDS)
    const open = args.integer('o', DEFAULT_IN_FLIGHT)
    const bytes = args.integer('s', BYTES)
    if (seconds < 1 || open < 1 || bytes < 1)
      throw new CommandError('-d, -o and -s need at least 1')
    const topic = args.get('t') ?? `Bench-${context.platform.random.bytes(4).toString('hex')}`
    const load = { topic, seconds, open, bytes }
    // Never delete a topic that the user named: it may exist without a route, for example after a
    // name server restart.
    if (args.has('t')) return await measure(context, load)
    const cluster = args.get('c') ?? (await soleCluster(context))
    try {
      await admin.createTopic(cluster, topic)
      await measure(context, load)
    } finally {
      await admin
        .deleteTopic(cluster, topic)
        .catch(error => context.warn(`The topic ${topic} was not deleted: ${reasonOf(error)}`))
    }
  }
}

async function soleCluster({ admin }: CommandContext): Promise<string> {
  const names = [...(await admin.nameServers.clusters()).clusters.keys()]
  if (names.length === 1) return names[0]!
  throw new CommandError(
    names.length === 0 ? 'no broker is registered' : `name a cluster with -c: ${names.join(', ')}`
  )
}

interface Load {
  readonly topic: string
  readonly seconds: number
  readonly open: number
  readonly bytes: number
}

async function measure(context: CommandContext, load: Load): Promise<void> {
  const { admin } = context
  const queues = subscribeQueues(await admin.route(load.topic))
  const startOffsets = await Promise.all(queues.map(queue => admin.messages.maxOffset(queue)))
  const line = '%-8s  %12s  %12s  %10s  %10s  %10s  %10s%n'
  context.head(
    line,
    '#Test',
    '#Messages/s',
    '#MiB/s',
    '#Median ms',
    '#P99 ms',
    '#P999 ms',
    '#Longest ms'
  )
  printRates(context, line, 'send', await measureSends(context, load), load.bytes)
  printRates(
    context,
    line,
    'consume',
    await measureReads(context, queues, startOffsets),
    load.bytes
  )
}

interface Measured {
  readonly count: number
  readonly tookMs: number
  readonly latencies: Latencies
}

function printRates(
  context: CommandContext,
  line: string,
  what: string,
  { count, tookMs, latencies }: Measured,
  bytes: number
): void {
  const perSecond = (count * 1_000) / tookMs
  const [median, p99, p999] = [0.5, 0.99, 0.999].map(quantile => latencies.at(quantile).toFixed(2))
  context.print(
    line,
    what,
    Math.round(perSecond),
    ((perSecond * bytes) / MIB).toFixed(1),
    median!,
    p99!,
    p999!,
    latencies.longestMs.toFixed(2)
  )
}

async function measureSends(
  context: CommandContext,
  { topic, seconds, open, bytes }: Load
): Promise<Measured> {
  const { clock } = context.platform
  const body = Buffer.alloc(bytes, 'x')
  const producer = await context.producer('PID_BENCH')
  try {
    // Opens the connections before the measurement.
    await producer.send({ topic, body })
    const latencies = new Latencies()
    const beganMs = clock.monotonicMs()
    const endMs = beganMs + seconds * 1_000
    const sendLoop = async (): Promise<void> => {
      for (let nowMs = clock.monotonicMs(); nowMs < endMs; ) {
        await producer.send({ topic, body })
        const thenMs = clock.monotonicMs()
        latencies.add(thenMs - nowMs)
        nowMs = thenMs
        context.progress('sending', nowMs - beganMs, endMs - beganMs)
      }
    }
    await Promise.all(Array.from({ length: open }, sendLoop))
    return { count: latencies.count, tookMs: clock.monotonicMs() - beganMs, latencies }
  } finally {
    await producer.close()
  }
}

/** Reads all queues concurrently, starting at `begins`. Latencies are measured per pull. */
async function measureReads(
  context: CommandContext,
  queues: readonly MessageQueue[],
  startOffsets: readonly number[]
): Promise<Measured> {
  const { messages } = context.admin
  const { clock } = context.platform
  const latencies = new Latencies()
  const ends = await Promise.all(queues.map(queue => messages.maxOffset(queue)))
  const beganMs = clock.monotonicMs()
  let count = 0
  const readAll = async (queue: MessageQueue, at: number): Promise<void> => {
    for (let offset = startOffsets[at]!; offset < ends[at]!; ) {
      const requestedMs = clock.monotonicMs()
      const result = await messages.pull(queue, offset, { maxMessages: PULL_MESSAGES })
      latencies.add(clock.monotonicMs() - requestedMs)
      count += result.messages.length
      if (result.nextOffset <= offset) return
      offset = result.nextOffset
    }
  }
  await Promise.all(queues.map(readAll))
  return { count, tookMs: Math.max(1, clock.monotonicMs() - beganMs), latencies }
}

/** A latency histogram. It stores no samples, so memory use is constant. */
class Latencies {
  count = 0
  longestMs = 0
  readonly #counts: number[] = []

  add(ms: number): void {
    const at = Math.max(0, Math.ceil(Math.log(ms / SHORTEST_MS) / STEP))
    this.#counts[at] = (this.#counts[at] ?? 0) + 1
    this.count += 1
    this.longestMs = Math.max(this.longestMs, ms)
  }

  /** Returns the latency at this quantile, in ms. */
  at(quantile: number): number {
    let left = this.count * quantile
    for (let at = 0; at < this.#counts.length; at++) {
      left -= this.#counts[at] ?? 0
      if (left <= 0) return Math.min(this.longestMs, SHORTEST_MS * Math.exp(at * STEP))
    }
    return this.longestMs
  }
}
