import { type MessageQueue, subscribeQueues } from '../../client/index.ts'
import { isFailoverError, withFailoverRetries } from '../../client/parts.ts'
import { createHistogram, type Histogram, reasonOf } from '../../platform/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { integer, integerOr, value } from '../cli/options.ts'
import { table } from '../text/format.ts'
import { Tally } from './tally.ts'

const SECONDS = 10
const BYTES = 1024
const DEFAULT_IN_FLIGHT = 256
const PULL_MESSAGES = 32
/** Time for which reads wait for a new leader, ms. */
const FAILOVER_MS = 30_000
const MIB = 1024 * 1024
const NS_PER_MS = 1_000_000

const RATES = table(
  '%-8s  %12s  %12s  %10s  %10s  %10s  %10s%n',
  '#Test|#Messages/s|#MiB/s|#Median ms|#P99 ms|#P999 ms|#Longest ms',
  '%-8s  %12s  %12.1f  %10.2f  %10.2f  %10.2f  %10.2f%n'
)

export const bench = command({
  name: 'bench',
  description:
    'Measure the send and consume throughput and latency of a topic, and check that no message is lost',
  example: '-s 100 -d 5',
  options: {
    topic: value('t', 'topic to send to; its consumers get these messages (default: a new one)'),
    clusterName: value('c', 'cluster for a new topic (default: the only one)'),
    size: integerOr('s', 'bytes of each message', BYTES),
    open: value(
      'o',
      `sends in flight (default ${DEFAULT_IN_FLIGHT}; 1: one after the other)`,
      integer,
      DEFAULT_IN_FLIGHT
    ),
    duration: integerOr('d', 'seconds of sending', SECONDS)
  },
  async *run(context, { duration: seconds, open, size: bytes, ...options }) {
    const { admin } = context
    if (seconds < 1 || open < 1 || bytes < 1)
      throw new CommandError('-d, -o and -s need at least 1')
    const topic = options.topic ?? `Bench-${context.platform.random.bytes(4).toString('hex')}`
    const load = { topic, seconds, open, bytes }
    // Never delete a topic that the user named: it may exist without a route, for example after a
    // name server restart.
    if (options.topic !== null) return yield* measure(context, load)
    const cluster = options.clusterName ?? (await soleCluster(context))
    try {
      await admin.createTopic(cluster, topic)
      yield* measure(context, load)
    } finally {
      await admin
        .deleteTopic(cluster, topic)
        .catch(error => context.warn(`The topic ${topic} was not deleted: ${reasonOf(error)}`))
    }
  },
  head: RATES.head,
  text: ({ test, messagesPerSecond, mibPerSecond, medianMs, p99Ms, p999Ms, longestMs }) =>
    RATES.row(test, messagesPerSecond, mibPerSecond, medianMs, p99Ms, p999Ms, longestMs)
})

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

async function* measure(context: CommandContext, load: Load) {
  const { admin } = context
  const queues = subscribeQueues(await admin.route(load.topic))
  const startOffsets = await Promise.all(queues.map(queue => admin.messages.maxOffset(queue)))
  const tally = new Tally()
  yield ratesOf('send', await measureSends(context, load, tally), load.bytes)
  yield ratesOf('consume', await measureReads(context, queues, startOffsets, tally), load.bytes)
  const { acknowledged, failed, lost, duplicates } = tally
  context.note(
    'Acknowledged: %d, lost: %d, duplicates: %d, failed sends: %d%n',
    acknowledged,
    lost,
    duplicates,
    failed
  )
  if (lost > 0) throw new CommandError(`${lost} acknowledged messages could not be read back`)
}

interface Measured {
  readonly count: number
  readonly tookMs: number
  /** In nanoseconds. */
  readonly latencies: Histogram
}

function ratesOf(test: 'send' | 'consume', { count, tookMs, latencies }: Measured, bytes: number) {
  const perSecond = (count * 1_000) / tookMs
  return {
    test,
    messagesPerSecond: Math.round(perSecond),
    mibPerSecond: (perSecond * bytes) / MIB,
    medianMs: latencies.percentile(50) / NS_PER_MS,
    p99Ms: latencies.percentile(99) / NS_PER_MS,
    p999Ms: latencies.percentile(99.9) / NS_PER_MS,
    longestMs: latencies.max / NS_PER_MS
  }
}

async function measureSends(
  context: CommandContext,
  { topic, seconds, open, bytes }: Load,
  tally: Tally
): Promise<Measured> {
  const { clock } = context.platform
  const body = Buffer.alloc(bytes, 'x')
  const producer = await context.producer('PID_BENCH')
  // Opens the connections before the measurement.
  await producer.send({ topic, body })
  const latencies = createHistogram()
  const beganMs = clock.monotonicMs()
  const endMs = beganMs + seconds * 1_000
  const sendLoop = async (): Promise<void> => {
    for (let nowMs = clock.monotonicMs(); nowMs < endMs; ) {
      const flag = tally.next()
      try {
        await producer.send({ topic, body, flag })
        tally.acknowledge(flag)
        latencies.record(nanosecondsOf(clock.monotonicMs() - nowMs))
      } catch (error) {
        if (!isFailoverError(error)) throw error
        tally.failed++
      }
      nowMs = clock.monotonicMs()
      context.progress('sending', nowMs - beganMs, endMs - beganMs)
    }
  }
  await Promise.all(Array.from({ length: open }, sendLoop))
  return { count: latencies.count, tookMs: clock.monotonicMs() - beganMs, latencies }
}

/** Reads all queues concurrently, starting at `startOffsets`. Latencies are measured per pull. */
async function measureReads(
  context: CommandContext,
  queues: readonly MessageQueue[],
  startOffsets: readonly number[],
  tally: Tally
): Promise<Measured> {
  const { messages } = context.admin
  const { clock } = context.platform
  const latencies = createHistogram()
  const atLeader = <T>({ topic }: MessageQueue, call: () => Promise<T>): Promise<T> =>
    withFailoverRetries(context.admin.requester, topic, FAILOVER_MS, call)
  const ends = await Promise.all(
    queues.map(queue => atLeader(queue, () => messages.maxOffset(queue)))
  )
  const beganMs = clock.monotonicMs()
  let count = 0
  const readAll = async (queue: MessageQueue, at: number): Promise<void> => {
    for (let offset = startOffsets[at]!; offset < ends[at]!; ) {
      const requestedMs = clock.monotonicMs()
      const result = await atLeader(queue, () =>
        messages.pull(queue, offset, { maxMessages: PULL_MESSAGES })
      )
      latencies.record(nanosecondsOf(clock.monotonicMs() - requestedMs))
      count += result.messages.length
      for (const { flag } of result.messages) tally.read(flag)
      if (result.nextOffset <= offset) return
      offset = result.nextOffset
    }
  }
  await Promise.all(queues.map(readAll))
  return { count, tookMs: Math.max(1, clock.monotonicMs() - beganMs), latencies }
}

/** Converts a latency for a histogram, which takes only positive integers. */
function nanosecondsOf(ms: number): number {
  return Math.max(1, Math.round(ms * NS_PER_MS))
}
