import { BoundedMap } from '../../../platform/index.ts'
import type { PopQueueRef } from './popTypes.ts'

const TOPICS_MAX = 2_048
const QUEUES_MAX = 16

/**
 * The names of each topic's last group, by queue id. A delivery looks its queue up a dozen times,
 * and a new string must be hashed and compared again.
 */
const recent = new BoundedMap<string, { readonly group: string; readonly names: string[] }>(
  TOPICS_MAX
)

/** Returns `topic@group@queueId`, the key of a group's queue in maps and records. */
export function popQueueName({ topic, group, queueId }: PopQueueRef): string {
  if (!(queueId >= 0 && queueId < QUEUES_MAX)) return `${topic}@${group}@${queueId}`
  let known = recent.get(topic)
  if (known?.group !== group) {
    known = { group, names: [] }
    recent.set(topic, known)
  }
  known.names[queueId] ??= `${topic}@${group}@${queueId}`
  return known.names[queueId]
}
