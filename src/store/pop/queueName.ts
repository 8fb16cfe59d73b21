import type { PopQueueRef } from './popTypes.ts'

/** A queue is usually looked up several times in a row, and a new string must be hashed again. */
let last = { topic: '', group: '', queueId: -1, name: '@@-1' }

/** Returns `topic@group@queueId`, the key of a group's queue in maps and records. */
export function popQueueName({ topic, group, queueId }: PopQueueRef): string {
  if (topic !== last.topic || group !== last.group || queueId !== last.queueId)
    last = { topic, group, queueId, name: `${topic}@${group}@${queueId}` }
  return last.name
}
