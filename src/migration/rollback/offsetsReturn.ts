import { forEachConcurrently, groupBy } from '../../platform/index.ts'
import { RequestCode, SYSTEM_GROUP_PREFIX } from '../../protocol/index.ts'
import type { ConsumerOffset } from '../../store/index.ts'
import type { RemoteBroker } from '../live/remoteBroker.ts'
import { queueName } from './readBack.ts'

/** Groups the offsets of clients' groups by `topic/queueId`. */
export function byQueue(offsets: readonly ConsumerOffset[]): Map<string, ConsumerOffset[]> {
  const ofClients = offsets.filter(({ group }) => !group.startsWith(SYSTEM_GROUP_PREFIX))
  return groupBy(ofClients, queueName)
}

/**
 * Commits offsets, and reads them back. RocketMQ 5.5.0 may lose one of a group's concurrent first
 * commits for a topic (`ConsumerOffsetManager.commitOffset`), so the missing ones are repeated.
 */
export async function putOffsets(
  master: RemoteBroker,
  offsets: readonly ConsumerOffset[]
): Promise<void> {
  const missing = async (): Promise<ConsumerOffset[]> => {
    const { offsets: stored, groups } = await master.shared()
    const key = (o: ConsumerOffset): string => `${o.group} ${o.topic}/${o.queueId} ${o.offset}`
    const known = new Set(stored.map(key))
    const names = new Set(groups.map(({ groupName }) => groupName))
    // RocketMQ 5 rejects the offsets of a deleted group.
    return offsets.filter(offset => names.has(offset.group) && !known.has(key(offset)))
  }
  for (let left = await missing(); left.length > 0; ) {
    await forEachConcurrently(left, async ({ group, topic, queueId, offset }) => {
      const fields = { consumerGroup: group, topic, queueId, commitOffset: offset }
      await master.request(RequestCode.UPDATE_CONSUMER_OFFSET, fields)
    })
    const before = left.length
    left = await missing()
    if (left.length >= before)
      throw new Error(`RocketMQ has not kept the offset of ${left[0]!.group} in ${left[0]!.topic}`)
  }
}
