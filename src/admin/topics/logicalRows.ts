import { queueKey } from '../../client/index.ts'
import {
  logicalBrokerName,
  logicalOffset,
  type OffsetWrapper,
  type QueueTable,
  type Segment,
  type TopicOffset
} from '../../protocol/index.ts'
import { type Configs, leadingSegments } from './staticTopics.ts'

/** Builds the rows of a static topic's logical queues from those of its physical queues. */

function logicalQueues(topic: string, configs: Configs) {
  const scope = [...configs.values()][0]?.mappingDetail.scope ?? ''
  const brokerName = logicalBrokerName(scope)
  return [...leadingSegments(configs)].map(([queueId, segments]) => ({
    queue: { topic, brokerName, queueId },
    segments
  }))
}

function finderOf<T>(table: QueueTable<T>, topic: string): (segment: Segment) => T | undefined {
  const rows = new Map(table.map(([queue, row]) => [queueKey(queue), row]))
  return ({ bname, queueId }) => rows.get(queueKey({ topic, brokerName: bname, queueId }))
}

export function logicalStats(
  topic: string,
  configs: Configs,
  table: QueueTable<TopicOffset>
): QueueTable<TopicOffset> {
  const find = finderOf(table, topic)
  return logicalQueues(topic, configs).map(({ queue, segments }) => {
    const [first, last] = [segments[0]!, segments.at(-1)!]
    const updated = segments.map(segment => find(segment)?.lastUpdateTimestamp ?? 0)
    return [
      queue,
      {
        minOffset: logicalOffset(first, find(first)?.minOffset ?? 0),
        maxOffset: logicalOffset(last, find(last)?.maxOffset ?? 0),
        lastUpdateTimestamp: Math.max(...updated)
      }
    ]
  })
}

/** A group's lag is the sum of its lag in all segments. */
export function logicalProgress(
  topic: string,
  configs: Configs,
  table: QueueTable<OffsetWrapper>
): QueueTable<OffsetWrapper> {
  const find = finderOf(table, topic)
  return logicalQueues(topic, configs).map(({ queue, segments }) => {
    const rows = segments.map(find).filter(row => row !== undefined)
    const sum = (of: (row: OffsetWrapper) => number): number =>
      rows.reduce((total, row) => total + of(row), 0)
    const last = segments.at(-1)!
    const brokerOffset = logicalOffset(last, find(last)?.brokerOffset ?? 0)
    return [
      queue,
      {
        brokerOffset,
        consumerOffset: brokerOffset - sum(row => row.brokerOffset - row.consumerOffset),
        pullOffset: brokerOffset - sum(row => row.brokerOffset - row.pullOffset),
        lastTimestamp: Math.max(0, ...rows.map(({ lastTimestamp }) => lastTimestamp))
      }
    ]
  })
}
