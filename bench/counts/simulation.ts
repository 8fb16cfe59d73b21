import type { Network, Platform } from '../../src/platform/index.ts'
import { FrameReader } from '../../src/protocol/index.ts'
import { SeededRandom } from '../../test/helpers/seededRandom.ts'
import { ModelCluster, NAME_SERVER } from '../../test/programs/model/cluster.ts'
import { guardGlobals } from '../../test/programs/sim/guard.ts'
import type { Addresses } from '../harness/system.ts'
import type { CallCounter } from './calls.ts'
import type { Counts, CountsByKind } from './compare.ts'

/** The simulated disks are in memory, so their files are smaller than by default. */
const SETTINGS = { mappedFileSizeCommitLog: '16777216', mappedFileSizeConsumeQueue: '60000' }
/** Lets a new leader register, and raise the feature level. */
const START_MS = 3_000
/** A workload that takes more virtual time hangs. */
const RUN_MS_MAX = 300_000
const DIGITS = 4

/** Counts during `work`, and divides by the number of messages to which it resolves. */
type Measure = (work: () => Promise<number>) => Promise<Counts>

export interface Workload {
  readonly name: string
  /** Additional settings of the brokers. */
  readonly settings?: Readonly<Record<string, string>>
  run(platform: Platform, target: Addresses, measure: Measure): Promise<CountsByKind>
}

/**
 * Gives disks and links constant latencies. With random ones, one more packet anywhere would change
 * all later batches, and with them the counts.
 */
class NoJitter extends SeededRandom {
  /** Processes, whose names contain `#`, still need random ids and election timeouts. */
  override fork(name: string): SeededRandom {
    return name.includes('#') ? super.fork(name) : this
  }

  override next(): number {
    return 0.5
  }

  override between(low: number, high: number): number {
    return (low + high) / 2
  }

  override skewed(low: number, high: number): number {
    return Math.sqrt(low * high)
  }

  override chance(): boolean {
    return false
  }
}

/** Counts the frames that clients write. It parses them only in `take`, so that this adds no calls. */
class RequestCounter {
  readonly network: Network
  readonly #written: { reader: FrameReader; bytes: Buffer }[] = []

  constructor(network: Network) {
    this.network = {
      ...network,
      connect: options => {
        const socket = network.connect(options)
        const write = socket.write.bind(socket)
        const reader = new FrameReader()
        socket.write = buffers => {
          this.#written.push({ reader, bytes: Buffer.concat(buffers) })
          return write(buffers)
        }
        return socket
      }
    }
  }

  /** Returns the requests since the last `take`. */
  take(): number {
    let requests = 0
    for (const { reader, bytes } of this.#written.splice(0)) {
      reader.push(bytes)
      while (reader.next() !== null) requests += 1
    }
    return requests
  }
}

/** Runs a workload on a new simulated group of three. Rejects if it fails or uses real time. */
export async function count(workload: Workload, calls: CallCounter): Promise<CountsByKind> {
  let counts: CountsByKind | undefined
  let cause: unknown
  const fail = (error: unknown): void => {
    cause ??= error
    scheduler.stop()
  }
  const settings = { ...SETTINGS, ...workload.settings }
  const cluster = new ModelCluster({ members: 3, settings }, new NoJitter(1), fail)
  const { scheduler } = cluster
  const run = async (): Promise<void> => {
    counts = await countOn(cluster, workload, calls)
    scheduler.stop()
  }
  scheduler.after(0, null, 'sim', () => void run().catch(fail))
  await scheduler.run(RUN_MS_MAX).finally(guardGlobals(fail))
  if (counts === undefined) throw new Error(`${workload.name} did not complete`, { cause })
  return counts
}

async function countOn(
  cluster: ModelCluster,
  workload: Workload,
  calls: CallCounter
): Promise<CountsByKind> {
  await cluster.start()
  await cluster.scheduler.delay(START_MS)
  const { address, store } = await cluster.leader()
  const requests = new RequestCounter(cluster.platform.network)
  const platform = { ...cluster.platform, network: requests.network }
  return workload.run(platform, { nameServer: NAME_SERVER, address }, async work => {
    const before = { ...store.raft.status().counters }
    requests.take()
    calls.take()
    const readBefore = cluster.readBytes
    const messages = await work()
    const { brokerCalls, clientCalls } = calls.take()
    const after = store.raft.status().counters
    const each = (total: number): number => Number((total / messages).toPrecision(DIGITS))
    return {
      brokerCalls: each(brokerCalls),
      clientCalls: each(clientCalls),
      requests: each(requests.take()),
      logEntries: each(after.entriesWritten - before.entriesWritten),
      logBytes: each(after.writtenBytes - before.writtenBytes),
      readBytes: each(cluster.readBytes - readBefore)
    }
  })
}
