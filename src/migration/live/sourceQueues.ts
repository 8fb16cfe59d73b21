/** Reads state that a RocketMQ master keeps in system queues. */
import { decodeStoredMessages } from '../../protocol/index.ts'
import type { ConsumerOffset } from '../../store/index.ts'
import { isReviveTopic } from '../files/logScan.ts'
import { PopsInFlight, REVIVE_GROUP } from '../files/popsInFlight.ts'
import { offsetOf, type SharedSettings } from '../files/sourceSettings.ts'

/** Returns the messages of a queue from an offset on, as stored, several at a time. */
export type QueueReader = (topic: string, queueId: number, offset: number) => AsyncIterable<Buffer>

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
          pops.add('due', properties.get('TAGS') ?? '', body, 0)
    }
  }
  return pops.overdue(nowMs)
}
