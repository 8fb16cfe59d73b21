import type { PopQueueRef } from './popTypes.ts'

/** Maximum number of cached names. The cache is cleared when it is full. */
const NAMES_MAX = 2_048

/**
 * The last name of each topic. A delivery looks its queue up a dozen times, and a new string must be
 * hashed and compared again.
 */
const recent = new Map<string, { group: string; queueId: number; name: string }>()

/** Returns `topic@group@queueId`, the key of a group's queue in maps and records. */
export function popQueueName({ topic, group, queueId }: PopQueueRef): string {
  const known = recent.get(topic)
  if (known?.queueId === queueId && known.group === group) return known.name
  const name = `${topic}@${group}@${queueId}`
  if (recent.size >= NAMES_MAX) recent.clear()
  recent.set(topic, { group, queueId, name })
  return name
}
