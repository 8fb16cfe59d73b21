/**
 * The attributes of a consumer group that decide whether a full disk may delete its backlog
 * (docs/operating/raft.md#protect-a-consumer-group).
 */

/** `true` or `false`. Without it, `protectUnconsumedMessages` decides. */
export const PROTECTED_ATTRIBUTE = 'backlog.protected'
/** The topics whose backlog is neither kept nor reported as at risk, separated by semicolons. */
export const RELEASED_ATTRIBUTE = 'backlog.released.topics'

/** Returns whether a value of `PROTECTED_ATTRIBUTE` protects its group. */
export function isProtecting(value: string | undefined, byDefault = false): boolean {
  return value === undefined ? byDefault : value.toLowerCase() === 'true'
}

/** Returns the topics in a value of `RELEASED_ATTRIBUTE`. */
export function releasedTopics(value: string | undefined): string[] {
  return value ? value.split(';') : []
}
