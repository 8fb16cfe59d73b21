/** Messages in the retry topics of a group that pops in order. */
import type { RemotingCommand } from '../../../protocol/index.ts'
import type { PopQueueRef, TopicSettings } from '../../../store/index.ts'
import { retryTopicsOfPop } from '../../metadata/topics/index.ts'
import type { ConsumeContext } from '../context.ts'
import type { PopRequest } from './popRequest.ts'

type Needs = Pick<ConsumeContext, 'store' | 'config' | 'gate'>

/** Delivers from a retry topic, unordered. Returns or resolves to null if it has no messages. */
export type TakeRetries = (pop: PopRequest) => Promise<RemotingCommand | null> | null

/** Returns a retry topic with undelivered messages; undefined if none has any. */
export function remainingRetryTopic(
  broker: Needs,
  topic: string,
  group: string
): TopicSettings | undefined {
  const { tables, queues } = broker.store
  const left = queuesOf(broker, retryTopicsOfPop(topic, group, broker), group).find(
    ({ topic, queueId }) =>
      queues.maxOffset(topic, queueId) >
      Math.max(tables.consumerOffset(group, topic, queueId), queues.minOffset(topic, queueId))
  )
  return left && tables.topics.get(left.topic)
}

/** Returns all read queues of the topics. */
export function queuesOf(
  { store }: Needs,
  topics: readonly string[],
  group: string
): PopQueueRef[] {
  return topics.flatMap(topic => {
    const length = store.tables.topics.get(topic)?.readQueueNums ?? 0
    return Array.from({ length }, (_, queueId) => ({ group, topic, queueId }))
  })
}
