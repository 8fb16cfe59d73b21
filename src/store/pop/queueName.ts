import { BoundedMap } from '../../platform/index.ts'
import type { PopQueueRef } from './popTypes.ts'

const NAMES_MAX = 2_048

/**
 * The last name of each topic. A delivery looks its queue up a dozen times, and a new string must
 * be hashed and compared again.
 */
const recent = new BoundedMap<string, { group: string; queueId: number; name: string }>(NAMES_MAX)

/** Returns `topic@group@queueId`, the key of a group's queue in maps and records. */
export function popQueueName({ topic, group, queueId }: PopQueueRef): string {
  const known = recent.get(topic)
  if (known?.queueId === queueId && known.group === group) return known.name
  const name = `${topic}@${group}@${queueId}`
  if (known === undefined) recent.set(topic, { group, queueId, name })
  else Object.assign(known, { group, queueId, name })
  return name
}
