/** Readers that keep checkpoints of their own and calculate with offsets, like Spark and Flink. */
import { silentLogger } from '../../../../src/platform/index.ts'
import { RemotingClient } from '../../../../src/remoting/index.ts'
import {
  JavaQueue,
  litePull,
  NoMessageFailure,
  ReaderFailure,
  readCounting,
  seek
} from '../../../helpers/javaReaders.ts'
import type { SeededRandom } from '../../../helpers/seededRandom.ts'
import type { Environment } from './environment.ts'

const RETRY_MS = 500
const LONG_POLL_MS = 2_000
const TIMEOUT_MS = 5_000

export interface CalculatingReader {
  readonly environment: Environment
  readonly random: SeededRandom
  readonly names: { consumerGroup: string; topic: string; queueId: number }
  /** Resolves to whether the reader has slept. */
  awake(): Promise<boolean>
  consumed(body: string): void
}

/** Returns a queue that is read over new connections, at whichever broker accepts writes. */
function connect({ environment, names }: Pick<CalculatingReader, 'environment' | 'names'>) {
  const { clock, network } = environment.clients.platform
  const client = new RemotingClient({ clock, network, logger: silentLogger })
  let address: string | undefined
  const queue = new JavaQueue(command => {
    const leader = environment.brokers.find(each =>
      environment.running.get(each)?.admission.acceptsWrites()
    )
    address ??= leader && environment.addressOf(leader)
    if (leader === undefined || address !== environment.addressOf(leader))
      throw new Error('no leader')
    return client.invoke(address, command, TIMEOUT_MS)
  }, names)
  return { queue, close: () => client.close() }
}

/** Runs `job` again whenever it ends or the cluster fails it. Its own failure is a violation. */
async function restarting(
  reader: CalculatingReader,
  job: (queue: JavaQueue) => Promise<void>
): Promise<never> {
  for (;;) {
    const { queue, close } = connect(reader)
    await job(queue).catch((error: unknown) => {
      if (error instanceof ReaderFailure)
        throw new Error(`calculated: ${reader.names.consumerGroup}: ${error.message}`)
    })
    await close()
    await reader.environment.scheduler.delay(RETRY_MS)
  }
}

/** Reads batches up to the queue's end, and repeats a batch that has failed. */
export function count(reader: CalculatingReader): Promise<never> {
  let offset = 0
  let until: number | null = null
  let undoneWipes = 0
  return restarting(reader, async queue => {
    for (;;) {
      if (until === null) undoneWipes = reader.environment.undoneWipes
      until ??= await queue.max()
      // Spark reports an end before its checkpoint, and the guide then demands a new checkpoint.
      if (until < offset) offset = 0
      await reader.awake()
      try {
        for (const body of await readCounting(queue, offset, until)) reader.consumed(body)
        offset = until
      } catch (error) {
        // A backup knows nothing of a later wipe, whose log had higher offsets. A batch that was
        // planned on that log never ends, and the guide demands a new checkpoint here too.
        const isAtEnd = error instanceof NoMessageFailure
        if (!isAtEnd || reader.environment.undoneWipes === undoneWipes) throw error
        if (until <= (await queue.max())) throw error
        reader.environment.count('batch beyond the end')
        offset = 0
      }
      until = null
      await reader.environment.scheduler.delay(reader.random.waitMs(RETRY_MS))
    }
  })
}

/** Seeks to its checkpoint at each start, which is after the last message that it has read. */
export function seekAndRead(reader: CalculatingReader): Promise<never> {
  let checkpoint = 0
  return restarting(reader, async queue => {
    await seek(queue, checkpoint).catch(async (error: unknown) => {
      if (!(error instanceof ReaderFailure)) throw error
      // The second attempt fails if the topic is deleted, and its bounds are 0.
      await seek(queue, checkpoint)
    })
    reader.environment.count('seeks')
    for (let offset = checkpoint; !(await reader.awake()); ) {
      const { messages, next } = await litePull(queue, offset, LONG_POLL_MS)
      for (const { body, queueOffset } of messages) {
        reader.consumed(String(body))
        checkpoint = queueOffset + 1
      }
      offset = next
    }
  })
}

/** Resolves to the bodies that a new job reads, if it tolerates no gap in the queue's range. */
export async function readStrictly(
  reader: Pick<CalculatingReader, 'environment' | 'names'>
): Promise<string[] | null> {
  const { queue, close } = connect(reader)
  try {
    return await readCounting(queue, await queue.min(), await queue.max(), true)
  } catch (error) {
    if (error instanceof ReaderFailure)
      throw new Error(`calculated: a new job: ${error.message}`, { cause: error })
    return null
  } finally {
    await close()
  }
}
