import { decodeStoredMessage, MessageProperty, RequestCode } from '../../protocol/index.ts'
import type { Command, ConsumerOffset, Store } from '../../store/index.ts'
import { propertyOf, type StoredMessageView } from '../../store/parts.ts'
import { type Batch, PopsInFlight } from '../files/popsInFlight.ts'
import { retryDigest } from '../files/sourceTimer.ts'
import type { RemoteBroker } from './remoteBroker.ts'
import { POPS_FROM } from './state.ts'

const deliveredName = Buffer.from(MessageProperty.TIMER_DEQUEUE_MS)
const RETRIES_MAX = 50_000

/** With this setting, RocketMQ keeps POP checkpoints in RocksDB, where no request reads them. */
export const POPS_IN_ROCKSDB = 'popConsumerKVServiceEnable'

/**
 * Makes a master keep its POP checkpoints in the log, and moves those in RocksDB there. It must
 * accept writes: it deletes them in any case. The setting is never restored, because the master
 * would then pop from the offsets that it had in memory before.
 */
export async function movePopsToLog(master: RemoteBroker): Promise<void> {
  const settings = await master.settings()
  if (settings.get('popConsumerKVServiceInit') !== 'true') return
  if (settings.get('brokerRole') === 'SLAVE')
    throw new Error(`${master.address} accepts no writes: try again`)
  if (settings.get(POPS_IN_ROCKSDB) === 'true')
    await master.configure({ [POPS_IN_ROCKSDB]: 'false' })
  await master.request(RequestCode.POP_ROLLBACK)
}

/**
 * Tracks the messages that POP consumers have in flight at a running master. Its checkpoints and
 * acknowledgements wait in the timer wheel until the invisible time ends, so only the log shows
 * them. The store records where the oldest is, and the next copy reads the log from there.
 */
export class LoggedPops {
  readonly #store: Store
  readonly #pops = new PopsInFlight()

  constructor(store: Store) {
    this.#store = store
  }

  /** Whether `settle` must be called to free memory. */
  get isFull(): boolean {
    return this.#pops.retryCount >= RETRIES_MAX
  }

  /** Adds a record for a revive topic, whose properties have been scanned. */
  see(bytes: Buffer, message: StoredMessageView): void {
    const tags = bytes.toString('latin1', message.tagsStart, message.tagsEnd)
    // The timer wheel has delivered or rolled a checkpoint that was seen before.
    if (tags === 'ck' && propertyOf(message, deliveredName) !== null) return
    this.#pops.add(bytes, message)
  }

  /** Remembers a record of a queue if it is the retry of a popped message. */
  seeQueued(topic: string, message: StoredMessageView): void {
    this.#pops.seeQueued(topic, message)
  }

  /** Ends the messages whose retries were seen. The store must have all that was seen. */
  async settle(): Promise<void> {
    if (this.#pops.retryCount === 0) return
    const { queues, lookups } = this.#store
    await this.#pops.dropRetried(
      ({ topic, queueId }) => queues.minOffset(topic, queueId),
      async ({ topic, queueId }, offset) => {
        const unit = await lookups.unit(topic, queueId, offset)
        const bytes = unit === null ? null : await lookups.messageAt(unit.physicalOffset)
        return bytes === null ? null : retryDigest(decodeStoredMessage(bytes))
      }
    )
  }

  /** Resolves to the first message of each queue that is in flight. */
  async first(): Promise<ConsumerOffset[]> {
    await this.settle()
    return this.#pops.first()
  }

  /** Resolves to the batches that are due at `timeMs`, and whose retries the log lacks. */
  async due(timeMs: number): Promise<Batch[]> {
    await this.settle()
    return this.#pops.due(timeMs)
  }

  /** Resolves to the commands that record the start of the next copy. This one is at `position`. */
  async progress(position: number): Promise<Command[]> {
    await this.settle()
    const from = Math.min(position, this.#pops.oldestPosition())
    return from > (POPS_FROM.get(this.#store) ?? -1) ? [POPS_FROM.put(from)] : []
  }
}
