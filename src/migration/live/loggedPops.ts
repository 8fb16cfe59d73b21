import { ByteRange, getBodyRange, MessageProperty, RequestCode } from '../../protocol/index.ts'
import type { Command, ConsumerOffset, Store } from '../../store/index.ts'
import { propertyOf, type StoredMessageView } from '../../store/parts.ts'
import { PopsInFlight } from '../files/popsInFlight.ts'
import type { RemoteBroker } from './remoteBroker.ts'
import { popsFrom, recordPopsFrom } from './state.ts'

const deliveredName = Buffer.from(MessageProperty.TIMER_DEQUEUE_MS)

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
  readonly #body = new ByteRange()

  constructor(store: Store) {
    this.#store = store
  }

  /** Adds a record for a revive topic, whose properties have been scanned. */
  see(bytes: Buffer, message: StoredMessageView, isWaiting: boolean): void {
    // The timer wheel has delivered a record that was seen before.
    const isRepeated = propertyOf(message, deliveredName) !== null
    // Or it has rolled it.
    if (isRepeated && isWaiting) return
    const stage = isWaiting ? 'waiting' : isRepeated ? 'repeated' : 'due'
    getBodyRange(bytes, message.at, this.#body)
    const tags = bytes.toString('latin1', message.tagsStart, message.tagsEnd)
    const body = bytes.subarray(this.#body.start, this.#body.end)
    this.#pops.add(stage, tags, body, message.storeTimestamp, message.physicalOffset)
  }

  /** Returns the first message of each queue that is in flight at `timeMs`. */
  first(timeMs: number): ConsumerOffset[] {
    return this.#pops.first(timeMs)
  }

  /**
   * Returns the commands that record the start of the next copy. This one is at `position`, which
   * the master wrote at `timeMs`.
   */
  *progress(position: number, timeMs: number): Iterable<Command> {
    const from = Math.min(position, this.#pops.oldestPosition(timeMs))
    if (from > (popsFrom(this.#store) ?? -1)) yield recordPopsFrom(from)
  }
}
