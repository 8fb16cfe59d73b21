/** Reads state that a RocketMQ master keeps in system queues. */
import { decodeStoredMessages, getQueueOffset, SystemTopic } from '../../protocol/index.ts'
import type { ConsumerOffset } from '../../store/index.ts'
import { firstOpenHalf } from '../files/loggedTransactions.ts'
import { isReviveTopic } from '../files/logScan.ts'
import { PopsInFlight } from '../files/popsInFlight.ts'
import { offsetOf, type SharedSettings } from '../files/sourceSettings.ts'

const REVIVE_GROUP = 'CID_RMQ_SYS_REVIVE_GROUP'

/** Returns the messages of a queue from an offset on, as stored, several at a time. */
export type QueueReader = (topic: string, queueId: number, offset: number) => AsyncIterable<Buffer>

/**
 * A master's half messages, some of which are committed or rolled back
 * (`MasterLogCopy.unresolved`).
 */
export class HalfMessages {
  readonly #read: QueueReader
  #halves: Buffer[] = []
  #next = 0

  constructor(read: QueueReader) {
    this.#read = read
  }

  /**
   * Reads what was added since the last call. Resolves to all that may be open, the oldest first.
   */
  async poll(settings: SharedSettings): Promise<readonly Buffer[]> {
    const first = firstOpenHalf(settings)
    this.#halves = this.#halves.filter(half => getQueueOffset(half, 0) >= first)
    this.#next = Math.max(this.#next, first)
    for await (const bytes of this.#read(SystemTopic.TRANS_HALF, 0, this.#next)) {
      let at = 0
      for (const { totalSize, queueOffset } of decodeStoredMessages(bytes)) {
        this.#halves.push(bytes.subarray(at, at + totalSize))
        this.#next = queueOffset + 1
        at += totalSize
      }
    }
    return this.#halves
  }
}

/**
 * Resolves to the first messages that the master should have revived by now for POP consumers, but
 * has not. `LoggedPops` knows the others.
 */
export async function readOverduePops(
  settings: SharedSettings,
  read: QueueReader,
  nowMs: number
): Promise<readonly ConsumerOffset[]> {
  const pops = new PopsInFlight()
  for (const { topicName, readQueueNums } of settings.topics.values()) {
    if (!isReviveTopic(topicName)) continue
    for (let queueId = 0; queueId < readQueueNums; queueId++) {
      const begin = offsetOf(settings, REVIVE_GROUP, topicName, queueId)
      for await (const bytes of read(topicName, queueId, begin))
        for (const { properties, body } of decodeStoredMessages(bytes))
          pops.add(properties.get('TAGS') ?? '', body, 0)
    }
  }
  return pops.overdue(nowMs)
}
